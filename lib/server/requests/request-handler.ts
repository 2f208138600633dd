import { errorReply } from '../../protocol/client/request.ts';
import type { PeerMessage } from '../../protocol/peer/envelope.ts';
import type { RejectedRequests } from '../../raft/output.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId } from '../../raft/types.ts';
import type { Applied } from '../../storage/state-machine.ts';
import type { ClientMessage, LinkEvent } from '../../transport/network.ts';
import type { ServiceWorld } from '../context.ts';
import type { Decided } from '../output-summary.ts';
import { Administration } from './admin.ts';
import { Admission } from './admission.ts';
import { DatabaseComparison } from './consistency-check.ts';
import { refusalOf } from './errors.ts';
import { doubtLeader, forward, loseContact, overdue } from './forward.ts';
import { type Pending, PendingTable } from './pending.ts';
import { ReadQueue } from './read-queue.ts';
import { Reads } from './reads.ts';
import { Replies } from './reply-buffer.ts';
import { RequestExceptions } from './request-exceptions.ts';
import { Answers, type DeskWorld } from './responder.ts';
import { answerWrites, loseWrites, placeWrites, propose, skipWrites } from './writes.ts';

/** A read that has waited so long until its index is applied here goes on to the leader. */
const LATE_READ_MS = 250;

/**
 * Where clients are served: every request that reaches this node gets exactly one answer from here,
 * be it a result, a refusal (it had no effect and never will) or `unknown`.
 *
 *     message ─► Admission ─► pending ─┬ read ───────────────────► Reads ─► ReadQueue ─┐
 *                    │                 ├ write, this node leads ─► writes.ts ──────────┤
 *                    │                 ├ of operators, likewise ─► Administration ─────┼─► Answers ─► Replies
 *                    │                 └ another node leads ─────► forwards.ts ────────┤
 *                    └─ refused, or about this node ───────────────────────────────────┘
 *
 * Each of these says in its own drawing what a request waits for there. None of them calls back: what the core has
 * decided, what was applied and what other nodes say is handed to them from here.
 *
 * Several requests at a time, in both directions: a message to or from a client or a peer costs much more than what is
 * in it. Plain puts and gets stay runs (lib/protocol/client/fast-batch.ts) from the message to the reply.
 */
export class Desk {
  readonly #world: DeskWorld;
  readonly #admission: Admission;
  readonly #queue: ReadQueue;
  readonly #reads: Reads;
  readonly #administration: Administration;
  readonly #comparison: DatabaseComparison;
  #status: RaftStatus | null = null;

  constructor(outside: ServiceWorld, core: Pick<DeskWorld, 'submit' | 'snapshotter'>) {
    const pending = new PendingTable(outside.firstToken, outside.limits);
    const linked = new Set<NodeId>();
    const replies = new Replies({ ...outside, linked });
    const exceptions = new RequestExceptions(outside);
    const answers = new Answers({ ...outside, pending, replies, exceptions });
    const getStatus = (): RaftStatus | null => this.#status;
    const world = { ...outside, ...core, pending, linked, replies, answers, exceptions, getStatus };
    this.#world = world;
    this.#queue = new ReadQueue(world);
    this.#reads = new Reads(world, this.#queue);
    this.#administration = new Administration(world);
    this.#admission = new Admission(world, this.#administration);
    this.#comparison = new DatabaseComparison(world);
  }

  /** True once nobody waits for an answer any more, and a leader that leaves has tried to hand over. */
  get isDone(): boolean {
    return this.#world.pending.size === 0 && !this.#administration.isHandingOver;
  }

  /** Sends what has been answered. Whoever calls any of the others calls this when it is done. */
  flush(): void {
    this.#world.replies.flush();
  }

  /** True while an answer waits for room in the link to a node: `onTime` tries again. */
  get isHeld(): boolean {
    return this.#world.replies.isHeld;
  }

  onMessage(message: ClientMessage): void {
    this.#dispatch(this.#admission.fromClient(message));
  }

  /** What another desk sent; mail of the core itself is not for us. */
  onMail(mail: PeerMessage): void {
    if (mail.kind === 'Forward') this.#dispatch(this.#admission.fromNode(mail));
    if (mail.kind === 'Answer') {
      this.#world.answers.onAnswer(mail.from, mail);
      this.#comparison.onAnswer(mail.from, mail);
    }
    if (mail.kind === 'AskIndex') this.#reads.onAsk(mail.from, mail);
    if (mail.kind === 'Index') {
      this.#reads.onIndex(mail.from, mail);
      this.#queue.serve();
    }
  }

  /** Passes checked requests on: to the core if we lead, else to the leader. */
  #dispatch(taken: readonly Pending[]): void {
    const isLeader = this.#status?.leader === this.#world.identity.node;
    const writes: Pending[] = [];
    const reads: Pending[] = [];
    const abroad: Pending[] = [];
    for (const pending of taken) {
      if (pending.kind === 'read') reads.push(pending);
      else if (pending.kind === 'snapshot') this.#administration.takeSnapshot(pending);
      else if (!isLeader) abroad.push(pending);
      else if (pending.kind === 'write') writes.push(pending);
      else this.#administration.ask(pending);
    }
    if (writes.length > 0) propose(this.#world, writes);
    if (abroad.length > 0) forward(this.#world, abroad);
    if (reads.length > 0) this.#reads.take(reads);
    this.#queue.serve();
  }

  onDecided(decided: Decided): void {
    const { accepted, rejected, readable, applyBatch, status } = decided;
    const past = this.#status;
    this.#status = status;
    if (applyBatch?.install) {
      this.#queue.pause(applyBatch.install.index);
      skipWrites(this.#world, applyBatch.install.index);
    }
    this.#administration.onDecided(decided);
    for (const run of accepted) placeWrites(this.#world, run);
    for (const refusal of rejected) this.#onRefused(refusal);
    for (const { requestIds, index } of readable) this.#reads.onAnswered(requestIds, index);
    if (past?.role === 'leader' && !(status.role === 'leader' && status.term === past.term)) {
      loseWrites(this.#world, past.commit, LOST);
      this.#administration.lose(LOST);
    }
    if (past?.leader && past.leader !== status.leader) doubtLeader(this.#world, past.leader);
    if (past?.leader !== status.leader) this.#reads.giveUp((leader) => leader !== status.leader);
    if (readable.length > 0) this.#queue.serve();
  }

  #onRefused(refused: RejectedRequests): void {
    const refusal = refusalOf(refused, this.#status);
    for (const token of refused.requestIds) {
      if (this.#administration.holds(token, refused)) continue;
      const pending = this.#world.pending.find(token);
      if (pending) this.#world.answers.give(pending, refusal);
    }
    this.#reads.onAnswered(refused.requestIds, null);
  }

  /** Entries were applied: their clients are answered, and reads that waited for them served. */
  onApplied(batch: readonly Applied[]): void {
    answerWrites(this.#world, batch);
    this.#comparison.onApplied();
    this.#queue.serve();
  }

  onLink({ peer, up }: LinkEvent): void {
    if (up) this.#world.linked.add(peer);
    else {
      this.#world.linked.delete(peer);
      loseContact(this.#world, peer);
      this.#reads.giveUp((leader) => leader === peer);
    }
  }

  onTime(): void {
    const now = this.#world.clock.now();
    this.#administration.onTime(now);
    this.#world.counts?.setGauge('pendingRequests', this.#world.pending.size);
    this.#world.counts?.setGauge('pendingBytes', this.#world.pending.bytes);
    const leader = this.#status?.leader ?? null;
    for (const pending of this.#world.pending.filter(({ deadline }) => deadline <= now)) {
      this.#world.answers.give(pending, overdue(pending, leader));
    }
    this.#reads.giveUp(() => false);
    // reads do not wait for the disk of this node where the leader can serve them
    const isHelped = leader !== null && leader !== this.#world.identity.node;
    forward(this.#world, this.#queue.takeLate(isHelped ? LATE_READ_MS : Number.POSITIVE_INFINITY));
  }

  /** Takes nothing new from here on; a leader makes somebody else lead. */
  close(): void {
    this.#admission.isClosing = true;
    if (this.#status?.role === 'leader') this.#administration.handOver();
  }

  /** Answers whoever still waits: what is in the log may yet happen, the rest will not. */
  giveUp(): void {
    this.#administration.isHandingOver = false;
    const unknown = errorReply('LEADERSHIP_LOST', 'this node stopped before the outcome was known');
    const rejected = errorReply('SHUTTING_DOWN', 'this node is stopping: ask another');
    for (const pending of this.#world.pending.filter(() => true)) {
      this.#world.answers.give(pending, pending.kind === 'read' ? rejected : unknown);
    }
  }
}

const LOST = errorReply('LEADERSHIP_LOST', 'this node stopped leading before that was committed');
