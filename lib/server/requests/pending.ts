import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import type { Request, RequestId } from '../../protocol/client/request.ts';
import type { Index, Millis, NodeId, Term } from '../../raft/types.ts';
import type { NodeLimits } from '../context.ts';
import type { Requester } from './reply-buffer.ts';

/** Reads have no effect; what the others may do is unknown once contact is lost. */
export type RequestKind = 'write' | 'read' | 'transfer' | 'change' | 'snapshot';

/** In the place of the id of a request that has its answer. */
const REPLIED = -1;

/**
 * What waits for an answer as one: a run of plain requests, or a single request of any kind. The first goes by `token`,
 * and those behind it by the numbers that follow; in the log they lie side by side as well.
 */
export class PendingRequest {
  readonly internalId: number;
  readonly requester: Requester;
  readonly request: Request | FastPathBatch;
  readonly kind: RequestKind;
  /** When it arrived at this node. */
  readonly receivedAt: Millis;
  /** Brought forward once whoever it was forwarded to leads no more. */
  deadline: Millis;
  /** The node it was forwarded to, or null while it is ours to answer. */
  forwardedTo: NodeId | null = null;
  /** Of a read whose client asks a quorum itself: the term in which this node leads, which the reply has to name. */
  term: Term | null = null;
  /** The log index that the first became, or 0; and the one behind the last of them that may still be ours. */
  index: Index = 0;
  end: Index = 0;
  readonly count: number;
  readonly bytes: number;
  /** How many have no answer yet. */
  remaining: number;
  readonly #ids: RequestId[];

  constructor(
    internalId: number,
    requester: Requester,
    request: Request | FastPathBatch,
    kind: RequestKind,
    receivedAt: Millis,
  ) {
    this.internalId = internalId;
    this.requester = requester;
    this.request = request;
    this.kind = kind;
    this.receivedAt = receivedAt;
    this.deadline = receivedAt + request.timeoutMs;
    this.#ids = request instanceof FastPathBatch ? request.ids : [request.id];
    this.count = this.#ids.length;
    this.bytes = request instanceof FastPathBatch ? request.bytes : request.frame.length;
    this.remaining = this.count;
  }

  frame(position: number): Uint8Array {
    return this.request instanceof FastPathBatch
      ? this.request.request(position)
      : this.request.frame;
  }

  /** What the client calls the request at `place`; null if that has its answer. */
  idAt(position: number): RequestId | null {
    const id = this.#ids[position] as RequestId;
    return id === REPLIED ? null : id;
  }

  /** Notes that the request at `place` has its answer. */
  markReplied(position: number): void {
    this.#ids[position] = REPLIED;
    this.remaining -= 1;
  }
}

/**
 * Every unanswered request of a node, by token and by log index. Bounded: `hasRoom` says whether more may be taken.
 */
export class PendingTable {
  readonly #limits: NodeLimits;
  /** By token, rising. Those that are closed go once they are half of them. */
  #byId: PendingRequest[] = [];
  #finishedCount = 0;
  /** Those that are in the log, by index, rising. */
  readonly #byIndex: PendingRequest[] = [];
  /** Requests without an answer, and the bytes of their frames. */
  size = 0;
  bytes = 0;
  #nextId: number;

  /**
   * @param firstToken tokens count up from here. They must not repeat those of an earlier run of
   *   this node: a late answer of the leader to one of these would be taken for another's.
   */
  constructor(firstInternalId: number, limits: NodeLimits) {
    this.#nextId = firstInternalId;
    this.#limits = limits;
  }

  /** Whether `count` requests may be taken that have so many bytes together. One alone may be of any size. */
  hasCapacity(count: number, bytes: number): boolean {
    const { pendingRequests, pendingBytes } = this.#limits;
    const needed = count === 1 ? 1 : bytes;
    return this.size + count <= pendingRequests && this.bytes + needed <= pendingBytes;
  }

  /** Names that this run of the node has not used before. @returns the first. */
  allocateIds(count = 1): number {
    const internalId = this.#nextId;
    this.#nextId += count;
    return internalId;
  }

  add(
    requester: Requester,
    request: Request | FastPathBatch,
    kind: RequestKind,
    now: Millis,
  ): PendingRequest {
    const count = request instanceof FastPathBatch ? request.ids.length : 1;
    const pending = new PendingRequest(this.allocateIds(count), requester, request, kind, now);
    this.#byId.push(pending);
    this.size += count;
    this.bytes += pending.bytes;
    return pending;
  }

  /** Whose `token` is, unless all of it is answered. */
  find(internalId: number): PendingRequest | null {
    let [low, high] = [0, this.#byId.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#byId[middle] as PendingRequest).internalId > internalId) high = middle;
      else low = middle + 1;
    }
    const found = this.#byId[low - 1];
    return found && found.remaining > 0 && internalId < found.internalId + found.count
      ? found
      : null;
  }

  /** The requests became the log entries from `index` on. */
  assignIndex(pending: PendingRequest, index: Index): void {
    // what was there before is another's now, and has been answered
    while ((this.#byIndex.at(-1)?.index ?? 0) >= index) this.#byIndex.pop();
    pending.index = index;
    pending.end = index + pending.count;
    this.#byIndex.push(pending);
  }

  /**
   * Who waits for the entry at `index`, or else for the next one after it. Forgets those before it: indexes are asked
   * for as they are applied.
   */
  findFromIndex(index: Index): PendingRequest | null {
    const byIndex = this.#byIndex;
    let [first] = byIndex;
    while (first && first.end <= index) {
      byIndex.shift();
      [first] = byIndex;
    }
    return first ?? null;
  }

  markReplied(pending: PendingRequest, position: number): void {
    pending.markReplied(position);
    this.size -= 1;
    if (pending.remaining > 0) return;
    this.bytes -= pending.bytes;
    while (this.#byIndex[0]?.remaining === 0) this.#byIndex.shift();
    this.#finishedCount += 1;
    if (this.#finishedCount * 2 < this.#byId.length) return;
    this.#byId = this.#byId.filter(({ remaining }) => remaining > 0);
    this.#finishedCount = 0;
  }

  filter(predicate: (pending: PendingRequest) => boolean): readonly PendingRequest[] {
    return this.#byId.filter((pending) => pending.remaining > 0 && predicate(pending));
  }
}
