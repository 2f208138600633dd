import { readQuorum } from '../../protocol/client/arguments.ts';
import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import { findOperation } from '../../protocol/client/operations.ts';
import { readString } from '../../protocol/msgpack/scan.ts';
import { Span } from '../../protocol/msgpack/span.ts';
import {
  encodePeerMessage,
  type ReadIndex,
  type ReadIndexReply,
} from '../../protocol/peer/envelope.ts';
import { isQuorum } from '../../raft/membership/quorum.ts';
import type { Index, NodeId } from '../../raft/types.ts';
import { notLeader } from '../requests/errors.ts';
import { sendFailed } from '../requests/forward.ts';
import type { PendingRequest } from '../requests/pending.ts';
import type { RequestContext } from '../requests/responder.ts';
import type { ReadQueue } from './read-queue.ts';

type OutgoingRequest = { readonly leader: NodeId; readonly reads: readonly PendingRequest[] };

/** A `ReadIndex` request from another node, with the ID that the reply must carry. */
type IncomingRequest = { readonly node: NodeId; readonly internalId: number };

/**
 * Determines the log index that must be applied before a read is served (ReadIndex, thesis §6.4).
 * The `ReadQueue` then waits for that index and serves the read locally, so values never travel
 * between nodes.
 *
 *     stale read, or quorum confirmed by the client ─────────────────────────────► queue
 *     on the only voter ─────────────────────────────────────────► index ────────► queue
 *     on the leader ──► core (heartbeat round or leader lease) ──► index ────────► queue
 *     on a follower ──► batch ──► ReadIndex ──► leader ──► ReadIndexReply ───────► queue
 *
 * One request for an index covers a whole batch of reads. Its ID is never reused, so a late reply
 * cannot be matched to a later batch.
 */
export class ReadCoordinator {
  readonly #context: RequestContext;
  readonly #queue: Pick<ReadQueue, 'add'>;
  /** The reads to be sent to the leader at the end of this event loop iteration. */
  #readsToSend: PendingRequest[] = [];
  /** This node's outstanding requests for an index, by internal ID. */
  readonly #outgoing = new Map<number, OutgoingRequest>();
  /** Other nodes' requests, by the internal ID under which they were submitted to the core. */
  readonly #incoming = new Map<number, IncomingRequest>();

  constructor(context: RequestContext, queue: Pick<ReadQueue, 'add'>) {
    this.#context = context;
    this.#queue = queue;
  }

  /** Adds validated reads. */
  add(batch: readonly PendingRequest[]): void {
    const { clock, identity, replies } = this.#context;
    const status = this.#context.getStatus();
    const readsNeedingIndex: PendingRequest[] = [];
    const ownIndex = this.#findOwnIndex();
    for (const pending of batch) {
      if (parseReadMode(pending) === 'stale' || this.#acceptQuorumRead(pending))
        this.#queue.add(pending, 0);
      else if (ownIndex !== null) this.#queue.add(pending, ownIndex);
      else readsNeedingIndex.push(pending);
    }
    if (readsNeedingIndex.length === 0) return;
    if (!status?.leader || status.leader === identity.node)
      return this.#requestIndex(readsNeedingIndex);
    if (this.#readsToSend.length === 0) {
      clock.defer(() => {
        this.#requestIndex(this.#readsToSend.splice(0));
        replies.flush();
      });
    }
    this.#readsToSend.push(...readsNeedingIndex);
  }

  /**
   * Returns the commit index if this leader is the only voter, because no other node can then have been
   * elected. A service in a worker thread has no `quorumId`. Its status may be older than a new voter.
   */
  #findOwnIndex(): Index | null {
    const { identity, quorumId } = this.#context;
    const status = this.#context.getStatus();
    if (quorumId === undefined || !status?.hasCommitted) return null;
    return isQuorum(status.configuration, (id) => id === identity.node) ? status.commit : null;
  }

  /**
   * Returns true if this leader can serve a read without confirming its leadership, because the
   * client confirms it instead.
   *
   * The reply names the leader's term. After starting the read, the client asks the nodes in the
   * read's `quorum` argument for their terms. If a quorum knows no later term, no other leader was
   * elected before the read, since an election needs a vote from a node in that quorum (thesis
   * §6.4).
   */
  #acceptQuorumRead(pending: PendingRequest): boolean {
    const { identity, stateMachine, quorumId } = this.#context;
    const status = this.#context.getStatus();
    const quorumIds = parseQuorum(pending);
    if (quorumIds.length === 0 || quorumId === undefined || !status) return false;
    if (!status.hasCommitted || stateMachine.applied < status.commit) return false;
    const { configuration, term } = status;
    const contacted = configuration.members.filter(
      ({ incarnation }) => incarnation !== null && quorumIds.includes(incarnation),
    );
    const isContacted = (id: NodeId): boolean =>
      id === identity.node || contacted.some((member) => member.id === id);
    if (!isQuorum(configuration, isContacted)) return false;
    pending.term = term;
    return true;
  }

  /** Requests a read index from the leader, which may be this node. */
  #requestIndex(batch: readonly PendingRequest[]): void {
    const { responder, identity, network, pending } = this.#context;
    const status = this.#context.getStatus();
    const leader = status?.leader;
    if (!leader) return this.#reject(batch, null);
    for (const byLease of [false, true]) {
      const reads = batch.filter(
        (read) => isUnanswered(read) && (parseReadMode(read) === 'lease') === byLease,
      );
      if (reads.length === 0) continue;
      const internalId = pending.allocateIds();
      this.#outgoing.set(internalId, { leader, reads });
      if (leader === identity.node) {
        this.#submitToCore(internalId, byLease);
        continue;
      }
      const frames = encodePeerMessage('ReadIndex', { internalId, byLease }, leader, identity);
      if (!network.toPeer(leader, frames)) {
        this.#outgoing.delete(internalId);
        const error = sendFailed(this.#context, leader);
        for (const read of reads) responder.reply(read, error);
      }
    }
  }

  #submitToCore(internalId: number, byLease: boolean): void {
    this.#context.submit({
      kind: 'ReadIndexRequested',
      requestIds: [internalId],
      ...(byLease && { byLease }),
    });
  }

  /** Handles another node's `ReadIndex`. The core decides whether this node is still the leader. */
  onReadIndex(node: NodeId, { internalId, byLease }: ReadIndex): void {
    const localId = this.#context.pending.allocateIds();
    this.#incoming.set(localId, { node, internalId });
    this.#submitToCore(localId, byLease);
  }

  /**
   * Handles the core's result for local and remote requests.
   * @param index the read index, or null if this node is not the leader.
   */
  onCoreResult(requestIds: readonly number[], index: Index | null): void {
    const { identity, replies } = this.#context;
    for (const localId of requestIds) {
      const incoming = this.#incoming.get(localId);
      if (!incoming) this.onReadIndexReply(identity.node, { internalId: localId, index });
      else {
        const { node, internalId } = incoming;
        this.#incoming.delete(localId);
        replies.send(
          node,
          encodePeerMessage('ReadIndexReply', { internalId, index }, node, identity),
        );
      }
    }
  }

  /** Queues the reads of a request, or rejects them if `index` is null (not the leader). */
  onReadIndexReply(
    from: NodeId,
    { internalId, index }: Pick<ReadIndexReply, 'internalId' | 'index'>,
  ): void {
    const outgoing = this.#outgoing.get(internalId);
    if (outgoing?.leader !== from) return;
    this.#outgoing.delete(internalId);
    if (index === null) this.#reject(outgoing.reads, from);
    else for (const read of outgoing.reads.filter(isUnanswered)) this.#queue.add(read, index);
  }

  /** Fails the read index requests sent to leaders for which `isLost` returns true. */
  failRequests(isLost: (leader: NodeId) => boolean): void {
    for (const [internalId, { leader, reads }] of this.#outgoing) {
      // Also drop requests whose reads have all timed out.
      if (isLost(leader) || !reads.some(isUnanswered)) {
        this.onReadIndexReply(leader, { internalId, index: null });
      }
    }
  }

  /** Rejects reads, naming the current leader if one is known. The reads are safe to retry. */
  #reject(reads: readonly PendingRequest[], queriedNode: NodeId | null): void {
    const { responder } = this.#context;
    const status = this.#context.getStatus();
    const leader = status?.leader === queriedNode ? null : (status?.leader ?? null);
    for (const read of reads) responder.reply(read, notLeader(this.#context, leader));
  }
}

function isUnanswered({ remaining }: PendingRequest): boolean {
  return remaining > 0;
}

function parseQuorum(pending: PendingRequest): readonly number[] {
  if (pending.request instanceof FastPathBatch || parseReadMode(pending) !== 'linearizable') {
    return [];
  }
  const quorum = pending.request.args.get('quorum');
  if (!quorum || !findOperation(pending.request.op, true)?.acceptsQuorum) return [];
  return readQuorum(Span.of(quorum.bytes)) ?? [];
}

export function parseReadMode({ request }: PendingRequest): string {
  const read = request instanceof FastPathBatch ? undefined : request.args.get('read');
  return (read && readString(read)) ?? 'linearizable';
}
