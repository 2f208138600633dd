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
import { sendFailed } from './forward.ts';
import type { PendingRequest } from './pending.ts';
import type { ReadQueue } from './read-queue.ts';
import type { RequestContext } from './responder.ts';

type OutgoingRequest = { readonly leader: NodeId; readonly reads: readonly PendingRequest[] };

/** Another node that takes us for the leader, and what it calls its question. */
type IncomingRequest = { readonly node: NodeId; readonly token: number };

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
export class ReadCoordinator {
  readonly #context: RequestContext;
  readonly #queue: ReadQueue;
  /** What leaves together at the end of this trip of the loop, to whoever leads by then. */
  #batch: PendingRequest[] = [];
  /** By the token of the question. */
  readonly #outgoing = new Map<number, OutgoingRequest>();
  /** By the token that our core has for theirs. */
  readonly #incoming = new Map<number, IncomingRequest>();

  constructor(context: RequestContext, queue: ReadQueue) {
    this.#context = context;
    this.#queue = queue;
  }

  /** Reads of clients that have been checked. */
  add(batch: readonly PendingRequest[]): void {
    const { clock, identity, replies } = this.#context;
    const view = this.#context.getStatus();
    const needIndex: PendingRequest[] = [];
    for (const pending of batch) {
      if (parseReadMode(pending) === 'stale' || this.#acceptQuorumRead(pending))
        this.#queue.add(pending, 0);
      else needIndex.push(pending);
    }
    if (needIndex.length === 0) return;
    if (!view?.leader || view.leader === identity.node) return this.#requestIndex(needIndex);
    if (this.#batch.length === 0) {
      clock.defer(() => {
        this.#requestIndex(this.#batch.splice(0));
        replies.flush();
      });
    }
    this.#batch.push(...needIndex);
  }

  /**
   * Whether this node may answer at once, as whoever leads in the term that the reply names, because the client finds
   * out itself whether that is still so: it asks the others of which term they know, after it has begun to read. If a
   * quorum knows of no other, nobody else was elected before, for that takes one of them (thesis §6.4).
   */
  #acceptQuorumRead(pending: PendingRequest): boolean {
    const { identity, stateMachine, quorumId } = this.#context;
    const view = this.#context.getStatus();
    const quorumIds = parseQuorum(pending);
    if (quorumIds.length === 0 || quorumId === undefined || !view) return false;
    if (!view.hasCommitted || stateMachine.applied < view.commit) return false;
    const { configuration, term } = view;
    const asked = configuration.members.filter(
      ({ incarnation }) => incarnation !== null && quorumIds.includes(incarnation),
    );
    const isContacted = (id: NodeId): boolean =>
      id === identity.node || asked.some((member) => member.id === id);
    if (!isQuorum(configuration, isContacted)) return false;
    pending.term = term;
    return true;
  }

  /** Asks whoever leads, be it this node. */
  #requestIndex(batch: readonly PendingRequest[]): void {
    const { responder, identity, network, pending } = this.#context;
    const view = this.#context.getStatus();
    const leader = view?.leader;
    if (!leader) return this.#reject(batch, null);
    for (const byLease of [false, true]) {
      const reads = batch.filter(
        (read) => isUnanswered(read) && (parseReadMode(read) === 'lease') === byLease,
      );
      if (reads.length === 0) continue;
      const internalId = pending.allocateIds();
      this.#outgoing.set(internalId, { leader, reads });
      if (leader === identity.node) this.#submitToCore(internalId, byLease);
      else if (
        !network.toPeer(
          leader,
          encodePeerMessage('AskIndex', { internalId, byLease }, leader, identity),
        )
      ) {
        this.#outgoing.delete(internalId);
        const error = sendFailed(this.#context, leader);
        for (const read of reads) responder.reply(read, error);
      }
    }
  }

  #submitToCore(token: number, byLease: boolean): void {
    this.#context.submit({
      kind: 'ReadIndexRequested',
      requestIds: [token],
      ...(byLease && { byLease }),
    });
  }

  /** Another node has reads, and takes us for the leader: our core knows whether we are. */
  onReadIndex(node: NodeId, { internalId, byLease }: ReadIndex): void {
    const localId = this.#context.pending.allocateIds();
    this.#incoming.set(localId, { node, token: internalId });
    this.#submitToCore(localId, byLease);
  }

  /** Our core has answered questions, of ours or of other nodes. @param index null if this node does not lead. */
  onCoreResult(tokens: readonly number[], index: Index | null): void {
    const { identity, replies } = this.#context;
    for (const localId of tokens) {
      const incoming = this.#incoming.get(localId);
      if (!incoming) this.onReadIndexReply(identity.node, { internalId: localId, index });
      else {
        const { node, token: internalId } = incoming;
        this.#incoming.delete(localId);
        replies.send(node, encodePeerMessage('Index', { internalId, index }, node, identity));
      }
    }
  }

  /** Whom we asked names an index, or does not lead. */
  onReadIndexReply(
    from: NodeId,
    { internalId, index }: Pick<ReadIndexReply, 'internalId' | 'index'>,
  ): void {
    const asked = this.#outgoing.get(internalId);
    if (asked?.leader !== from) return;
    this.#outgoing.delete(internalId);
    if (index === null) this.#reject(asked.reads, from);
    else for (const read of asked.reads.filter(isUnanswered)) this.#queue.add(read, index);
  }

  /** Whoever was asked and `isLost` will not answer, or says what is no longer so. */
  failRequests(isLost: (leader: NodeId) => boolean): void {
    for (const [internalId, { leader, reads }] of this.#outgoing) {
      // nor is an answer needed that nobody waits for any more
      if (isLost(leader) || !reads.some(isUnanswered))
        this.onReadIndexReply(leader, { internalId, index: null });
    }
  }

  /** Whom they asked does not lead: who else does is told, if anybody. They had no effect and may be asked again. */
  #reject(reads: readonly PendingRequest[], asked: NodeId | null): void {
    const { responder } = this.#context;
    const view = this.#context.getStatus();
    const leader = view?.leader === asked ? null : (view?.leader ?? null);
    for (const read of reads) responder.reply(read, notLeader(view, leader));
  }
}

function isUnanswered({ remaining }: PendingRequest): boolean {
  return remaining > 0;
}

function parseQuorum(pending: PendingRequest): readonly number[] {
  if (pending.request instanceof FastPathBatch || parseReadMode(pending) !== 'linearizable')
    return [];
  const quorum = pending.request.args.get('quorum');
  return (quorum && readQuorum(quorum)) ?? [];
}

function parseReadMode({ request }: PendingRequest): string {
  const read = request instanceof FastPathBatch ? undefined : request.args.get('read');
  return (read && readString(read)) ?? 'linearizable';
}
