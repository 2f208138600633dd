import { errorReply } from '../../protocol/client/request.ts';
import type { PeerMessage } from '../../protocol/peer/envelope.ts';
import type { RejectedRequests } from '../../raft/output.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { NodeId } from '../../raft/types.ts';
import type { Applied } from '../../storage/state-machine.ts';
import type { ClientMessage, LinkEvent } from '../../transport/network.ts';
import type { ServiceContext } from '../context.ts';
import type { OutputSummary } from '../output-summary.ts';
import { AdminRequests } from './admin.ts';
import { Admission } from './admission.ts';
import { ConsistencyCheck } from './consistency-check.ts';
import { toErrorReply } from './errors.ts';
import { deadlineExceeded, failForwardedTo, forward, shortenForwardDeadlines } from './forward.ts';
import { type PendingRequest, PendingTable } from './pending.ts';
import { ReadQueue } from './read-queue.ts';
import { ReadCoordinator } from './reads.ts';
import { ReplyBuffer } from './reply-buffer.ts';
import { RequestExceptions } from './request-exceptions.ts';
import { type RequestContext, Responder } from './responder.ts';
import {
  assignLogIndexes,
  failUncommittedWrites,
  failWritesInSnapshot,
  propose,
  replyToWrites,
} from './writes.ts';

/** A read that has waited so long until its index is applied here goes on to the leader. */
const DELAYED_READ_MS = 250;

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
export class RequestHandler {
  readonly #context: RequestContext;
  readonly #admission: Admission;
  readonly #queue: ReadQueue;
  readonly #reads: ReadCoordinator;
  readonly #admin: AdminRequests;
  readonly #consistencyCheck: ConsistencyCheck;
  #status: RaftStatus | null = null;

  constructor(service: ServiceContext, core: Pick<RequestContext, 'submit' | 'snapshotter'>) {
    const pending = new PendingTable(service.firstInternalId, service.limits);
    const connectedPeers = new Set<NodeId>();
    const replies = new ReplyBuffer({ ...service, connectedPeers });
    const exceptions = new RequestExceptions(service);
    const responder = new Responder({ ...service, pending, replies, exceptions });
    const getStatus = (): RaftStatus | null => this.#status;
    const context = {
      ...service,
      ...core,
      pending,
      connectedPeers,
      replies,
      responder,
      exceptions,
      getStatus,
    };
    this.#context = context;
    this.#queue = new ReadQueue(context);
    this.#reads = new ReadCoordinator(context, this.#queue);
    this.#admin = new AdminRequests(context);
    this.#admission = new Admission(context, this.#admin);
    this.#consistencyCheck = new ConsistencyCheck(context);
  }

  /** True once nobody waits for an answer any more, and a leader that leaves has tried to hand over. */
  get isIdle(): boolean {
    return this.#context.pending.size === 0 && !this.#admin.isTransferring;
  }

  /** Sends what has been answered. Whoever calls any of the others calls this when it is done. */
  flush(): void {
    this.#context.replies.flush();
  }

  /** True while an answer waits for room in the link to a node: `onTime` tries again. */
  get hasBacklog(): boolean {
    return this.#context.replies.hasBacklog;
  }

  onClientMessage(message: ClientMessage): void {
    this.#dispatch(this.#admission.fromClient(message));
  }

  /** What another desk sent; mail of the core itself is not for us. */
  onPeerMessage(message: PeerMessage): void {
    if (message.kind === 'Forward') this.#dispatch(this.#admission.fromNode(message));
    if (message.kind === 'Answer') {
      this.#context.responder.onForwardReply(message.from, message);
      this.#consistencyCheck.onReply(message.from, message);
    }
    if (message.kind === 'AskIndex') this.#reads.onReadIndex(message.from, message);
    if (message.kind === 'Index') {
      this.#reads.onReadIndexReply(message.from, message);
      this.#queue.serve();
    }
  }

  /** Passes checked requests on: to the core if we lead, else to the leader. */
  #dispatch(admitted: readonly PendingRequest[]): void {
    const isLeader = this.#status?.leader === this.#context.identity.node;
    const writes: PendingRequest[] = [];
    const reads: PendingRequest[] = [];
    const toForward: PendingRequest[] = [];
    for (const pending of admitted) {
      if (pending.kind === 'read') reads.push(pending);
      else if (pending.kind === 'snapshot') this.#admin.takeSnapshot(pending);
      else if (!isLeader) toForward.push(pending);
      else if (pending.kind === 'write') writes.push(pending);
      else this.#admin.submit(pending);
    }
    if (writes.length > 0) propose(this.#context, writes);
    if (toForward.length > 0) forward(this.#context, toForward);
    if (reads.length > 0) this.#reads.add(reads);
    this.#queue.serve();
  }

  onOutput(output: OutputSummary): void {
    const { accepted, rejected, readable, applyBatch, status } = output;
    const previous = this.#status;
    this.#status = status;
    if (applyBatch?.install) {
      this.#queue.pause(applyBatch.install.index);
      failWritesInSnapshot(this.#context, applyBatch.install.index);
    }
    this.#admin.onOutput(output);
    for (const batch of accepted) assignLogIndexes(this.#context, batch);
    for (const refusal of rejected) this.#onRejected(refusal);
    for (const { requestIds, index } of readable) this.#reads.onCoreResult(requestIds, index);
    if (
      previous?.role === 'leader' &&
      !(status.role === 'leader' && status.term === previous.term)
    ) {
      failUncommittedWrites(this.#context, previous.commit, LEADERSHIP_LOST);
      this.#admin.failSubmitted(LEADERSHIP_LOST);
    }
    if (previous?.leader && previous.leader !== status.leader)
      shortenForwardDeadlines(this.#context, previous.leader);
    if (previous?.leader !== status.leader)
      this.#reads.failRequests((leader) => leader !== status.leader);
    if (readable.length > 0) this.#queue.serve();
  }

  #onRejected(refused: RejectedRequests): void {
    const refusal = toErrorReply(refused, this.#status);
    for (const token of refused.requestIds) {
      if (this.#admin.deferIfBlocked(token, refused)) continue;
      const pending = this.#context.pending.find(token);
      if (pending) this.#context.responder.reply(pending, refusal);
    }
    this.#reads.onCoreResult(refused.requestIds, null);
  }

  /** Entries were applied: their clients are answered, and reads that waited for them served. */
  onApplied(batch: readonly Applied[]): void {
    replyToWrites(this.#context, batch);
    this.#consistencyCheck.onApplied();
    this.#queue.serve();
  }

  onLink({ peer, up }: LinkEvent): void {
    if (up) this.#context.connectedPeers.add(peer);
    else {
      this.#context.connectedPeers.delete(peer);
      failForwardedTo(this.#context, peer);
      this.#reads.failRequests((leader) => leader === peer);
    }
  }

  onTick(): void {
    const now = this.#context.clock.now();
    this.#admin.onTick(now);
    this.#context.serviceMetrics?.setGauge('pendingRequests', this.#context.pending.size);
    this.#context.serviceMetrics?.setGauge('pendingBytes', this.#context.pending.bytes);
    const leader = this.#status?.leader ?? null;
    for (const pending of this.#context.pending.filter(({ deadline }) => deadline <= now)) {
      this.#context.responder.reply(pending, deadlineExceeded(pending, leader));
    }
    this.#reads.failRequests(() => false);
    // reads do not wait for the disk of this node where the leader can serve them
    const canForward = leader !== null && leader !== this.#context.identity.node;
    forward(
      this.#context,
      this.#queue.removeDelayed(canForward ? DELAYED_READ_MS : Number.POSITIVE_INFINITY),
    );
  }

  /** Takes nothing new from here on; a leader makes somebody else lead. */
  close(): void {
    this.#admission.isClosing = true;
    if (this.#status?.role === 'leader') this.#admin.transferForShutdown();
  }

  /** Answers whoever still waits: what is in the log may yet happen, the rest will not. */
  failAll(): void {
    this.#admin.isTransferring = false;
    const unknown = errorReply('LEADERSHIP_LOST', 'this node stopped before the outcome was known');
    const rejected = errorReply('SHUTTING_DOWN', 'this node is stopping: ask another');
    for (const pending of this.#context.pending.filter(() => true)) {
      this.#context.responder.reply(pending, pending.kind === 'read' ? rejected : unknown);
    }
  }
}

const LEADERSHIP_LOST = errorReply(
  'LEADERSHIP_LOST',
  'this node stopped leading before that was committed',
);
