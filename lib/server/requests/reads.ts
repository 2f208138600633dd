import { readQuorum } from '../../protocol/client/arguments.ts';
import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import { readString } from '../../protocol/msgpack/scan.ts';
import {
  encodePeerMessage,
  type ReadIndex,
  type ReadIndexReply,
} from '../../protocol/peer/envelope.ts';
import { isQuorum } from '../../raft/membership/quorum.ts';
import type { Index, NodeId } from '../../raft/types.ts';
import { notLeader } from './errors.ts';
import { notTaken } from './forward.ts';
import type { Pending } from './pending.ts';
import type { ReadQueue } from './read-queue.ts';
import type { DeskWorld } from './responder.ts';

type Asked = { readonly leader: NodeId; readonly reads: readonly Pending[] };

/** Another node that takes us for the leader, and what it calls its question. */
type Asking = { readonly node: NodeId; readonly token: number };

/**
 * Finds out how far the database must be before a read is served, at any node (thesis §6.4). The queue waits for
 * that, and answers: what is read travels once.
 *
 *     stale, or its client asks a quorum ─────────────────────────────────► queue
 *     else, at the leader ──► Asked ──► (core: a round, or its lease) ──► index ──► queue
 *     else ──► gathered ──► AskIndex ──► (leader: the same) ──► Index ────────────► queue
 *
 * One question is for all reads of a trip round the loop, whoever is asked. Its token is the asker's, counts up in
 * each run of a node, and is never used twice, so no late answer is taken for another's.
 */
export class Reads {
  readonly #world: DeskWorld;
  readonly #queue: ReadQueue;
  /** What leaves together at the end of this trip of the loop, to whoever leads by then. */
  #gathered: Pending[] = [];
  /** By the token of the question. */
  readonly #asked = new Map<number, Asked>();
  /** By the token that our core has for theirs. */
  readonly #asking = new Map<number, Asking>();

  constructor(world: DeskWorld, queue: ReadQueue) {
    this.#world = world;
    this.#queue = queue;
  }

  /** Reads of clients that have been checked. */
  take(all: readonly Pending[]): void {
    const { clock, identity, replies } = this.#world;
    const view = this.#world.getStatus();
    const fresh: Pending[] = [];
    for (const pending of all) {
      if (modeOf(pending) === 'stale' || this.#isAskedAround(pending)) this.#queue.add(pending, 0);
      else fresh.push(pending);
    }
    if (fresh.length === 0) return;
    if (!view?.leader || view.leader === identity.node) return this.#ask(fresh);
    if (this.#gathered.length === 0) {
      clock.defer(() => {
        this.#ask(this.#gathered.splice(0));
        replies.flush();
      });
    }
    this.#gathered.push(...fresh);
  }

  /**
   * Whether this node may answer at once, as whoever leads in the term that the reply names, because the client finds
   * out itself whether that is still so: it asks the others of which term they know, after it has begun to read. If a
   * quorum knows of no other, nobody else was elected before, for that takes one of them (thesis §6.4).
   */
  #isAskedAround(pending: Pending): boolean {
    const { identity, machine, quorumId } = this.#world;
    const view = this.#world.getStatus();
    const others = othersOf(pending);
    if (others.length === 0 || quorumId === undefined || !view) return false;
    if (!view.hasCommitted || machine.applied < view.commit) return false;
    const { configuration, term } = view;
    const asked = configuration.members.filter(
      ({ incarnation }) => incarnation !== null && others.includes(incarnation),
    );
    const isAsked = (id: NodeId): boolean =>
      id === identity.node || asked.some((one) => one.id === id);
    if (!isQuorum(configuration, isAsked)) return false;
    pending.term = term;
    return true;
  }

  /** Asks whoever leads, be it this node. */
  #ask(all: readonly Pending[]): void {
    const { answers, identity, network, pending } = this.#world;
    const view = this.#world.getStatus();
    const leader = view?.leader;
    if (!leader) return this.#refuse(all, null);
    for (const byLease of [false, true]) {
      const reads = all.filter((read) => isOpen(read) && (modeOf(read) === 'lease') === byLease);
      if (reads.length === 0) continue;
      const internalId = pending.takeTokens();
      this.#asked.set(internalId, { leader, reads });
      if (leader === identity.node) this.#askCore(internalId, byLease);
      else if (
        !network.toPeer(
          leader,
          encodePeerMessage('AskIndex', { internalId, byLease }, leader, identity),
        )
      ) {
        this.#asked.delete(internalId);
        const refusal = notTaken(this.#world, leader);
        for (const read of reads) answers.give(read, refusal);
      }
    }
  }

  #askCore(token: number, byLease: boolean): void {
    this.#world.submit({
      kind: 'ReadIndexRequested',
      requestIds: [token],
      ...(byLease && { byLease }),
    });
  }

  /** Another node has reads, and takes us for the leader: our core knows whether we are. */
  onAsk(node: NodeId, { internalId, byLease }: ReadIndex): void {
    const own = this.#world.pending.takeTokens();
    this.#asking.set(own, { node, token: internalId });
    this.#askCore(own, byLease);
  }

  /** Our core has answered questions, of ours or of other nodes. @param index null if this node does not lead. */
  onAnswered(tokens: readonly number[], index: Index | null): void {
    const { identity, replies } = this.#world;
    for (const own of tokens) {
      const asking = this.#asking.get(own);
      if (!asking) this.onIndex(identity.node, { internalId: own, index });
      else {
        const { node, token: internalId } = asking;
        this.#asking.delete(own);
        replies.send(node, encodePeerMessage('Index', { internalId, index }, node, identity));
      }
    }
  }

  /** Whom we asked names an index, or does not lead. */
  onIndex(from: NodeId, { internalId, index }: Pick<ReadIndexReply, 'internalId' | 'index'>): void {
    const asked = this.#asked.get(internalId);
    if (asked?.leader !== from) return;
    this.#asked.delete(internalId);
    if (index === null) this.#refuse(asked.reads, from);
    else for (const read of asked.reads.filter(isOpen)) this.#queue.add(read, index);
  }

  /** Whoever was asked and `isLost` will not answer, or says what is no longer so. */
  giveUp(isLost: (leader: NodeId) => boolean): void {
    for (const [internalId, { leader, reads }] of this.#asked) {
      // nor is an answer needed that nobody waits for any more
      if (isLost(leader) || !reads.some(isOpen)) this.onIndex(leader, { internalId, index: null });
    }
  }

  /** Whom they asked does not lead: who else does is told, if anybody. They had no effect and may be asked again. */
  #refuse(reads: readonly Pending[], asked: NodeId | null): void {
    const { answers } = this.#world;
    const view = this.#world.getStatus();
    const leader = view?.leader === asked ? null : (view?.leader ?? null);
    for (const read of reads) answers.give(read, notLeader(view, leader));
  }
}

function isOpen({ left }: Pending): boolean {
  return left > 0;
}

function othersOf(pending: Pending): readonly number[] {
  if (pending.asked instanceof FastPathBatch || modeOf(pending) !== 'linearizable') return [];
  const quorum = pending.asked.args.get('quorum');
  return (quorum && readQuorum(quorum)) ?? [];
}

function modeOf({ asked }: Pending): string {
  const read = asked instanceof FastPathBatch ? undefined : asked.args.get('read');
  return (read && readString(read)) ?? 'linearizable';
}
