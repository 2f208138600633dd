import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import { findOperation } from '../../protocol/client/operations.ts';
import type { ErrorReply, Reply, Request, RequestId } from '../../protocol/client/request.ts';
import type { Index, Millis, NodeId, Term } from '../../raft/types.ts';
import type { NodeLimits } from '../context.ts';
import type { Requester } from './reply-buffer.ts';

/**
 * The kind of a pending request; `change` is a membership change. Reads have no effect. For every
 * other kind, the outcome is unknown if contact with the leader is lost.
 */
export type RequestKind = 'write' | 'read' | 'transfer' | 'change' | 'snapshot' | 'send';

export type AnyReply = Reply | ErrorReply;

/** The number of renewals and releases that a node admits beyond its limits on pending requests. */
const UPKEEP_RESERVE = 4096;
/** Such requests are smaller than this, so the reserve is also limited in bytes. */
const UPKEEP_BYTES_MAX = 256;

/** Replaces the ID of a request once it has been replied to. */
const REPLIED = -1;

/**
 * A single request or a fast-path batch that is waiting for its replies. The requests of a batch
 * have consecutive internal IDs, starting at `internalId`, and become consecutive log entries.
 */
export class PendingRequest {
  readonly internalId: number;
  readonly requester: Requester;
  readonly request: Request | FastPathBatch;
  readonly kind: RequestKind;
  readonly receivedAt: Millis;
  /** Shortened if the node to which the request was forwarded loses leadership. */
  deadline: Millis;
  /** The node to which the request was forwarded, or null if this node handles it. */
  forwardedTo: NodeId | null = null;
  /** For a client-confirmed quorum read, the leader's term, which the reply must include. */
  term: Term | null = null;
  /** The log index of the first request, or 0 if the requests are not in the log. */
  index: Index = 0;
  /** The exclusive end of the log entries that may still belong to these requests. */
  end: Index = 0;
  /** The number of requests: 1, or the size of the fast-path batch. */
  readonly count: number;
  readonly bytes: number;
  /** The number of requests that have no reply yet. */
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

  /** Returns the client's ID for the request at `position`, or null if it has been replied to. */
  idAt(position: number): RequestId | null {
    const id = this.#ids[position] as RequestId;
    return id === REPLIED ? null : id;
  }

  markReplied(position: number): void {
    this.#ids[position] = REPLIED;
    this.remaining -= 1;
  }
}

/**
 * All of a node's pending requests, indexed by internal ID and by log index. Callers keep the table
 * bounded by checking `hasCapacity` before `add`.
 */
export class PendingTable {
  readonly #limits: NodeLimits;
  /** Sorted by internal ID. Finished requests are removed once they make up half of the array. */
  #byId: PendingRequest[] = [];
  #finishedCount = 0;
  /** The requests that are in the log, sorted by log index. */
  readonly #byIndex: PendingRequest[] = [];
  /** The number of dropped requests at the start of `#byIndex`. `shift` would copy a long array. */
  #droppedCount = 0;
  /** The number of requests without a reply. */
  size = 0;
  /** The total size of the frames of unfinished requests. */
  bytes = 0;
  #nextId: number;

  /**
   * @param firstInternalId the first ID to allocate. IDs must not repeat those of this node's
   * previous process, or a late reply from the leader could be matched to the wrong request.
   */
  constructor(firstInternalId: number, limits: NodeLimits) {
    this.#nextId = firstInternalId;
    this.#limits = limits;
  }

  /**
   * Returns true if `count` requests totaling `bytes` fit. A single request of any size fits
   * until the byte limit is reached.
   */
  hasCapacity(count: number, bytes: number): boolean {
    const { pendingRequests, pendingBytes } = this.#limits;
    const neededBytes = count === 1 ? 1 : bytes;
    return this.size + count <= pendingRequests && this.bytes + neededBytes <= pendingBytes;
  }

  /** Like `hasCapacity`, but a backlog of other requests must not make leases and sessions expire. */
  hasCapacityFor({ op, frame }: Request): boolean {
    if (this.hasCapacity(1, 0)) return true;
    const isUpkeep =
      frame.length <= UPKEEP_BYTES_MAX && findOperation(op, true)?.usesReserve === true;
    return isUpkeep && this.size < this.#limits.pendingRequests + UPKEEP_RESERVE;
  }

  /** Reserves `count` consecutive internal IDs and returns the first. */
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

  /** Returns the request or batch that owns an internal ID, or null if it is finished. */
  find(internalId: number): PendingRequest | null {
    let low = 0;
    let high = this.#byId.length;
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

  /** Records that the requests became the log entries starting at `index`. */
  assignIndex(pending: PendingRequest, index: Index): void {
    // Requests at these indexes were overwritten in the log, and have already been failed.
    while ((this.#byIndex.at(-1)?.index ?? 0) >= index) this.#byIndex.pop();
    this.#droppedCount = Math.min(this.#droppedCount, this.#byIndex.length);
    pending.index = index;
    pending.end = index + pending.count;
    this.#byIndex.push(pending);
  }

  /**
   * Returns the first request whose entries are at or after `index`. Earlier requests are dropped
   * from the index, so callers must look up indexes in ascending order.
   */
  findFromIndex(index: Index): PendingRequest | null {
    while (this.#oldestInLog && this.#oldestInLog.end <= index) this.#dropOldest();
    return this.#oldestInLog ?? null;
  }

  get #oldestInLog(): PendingRequest | undefined {
    return this.#byIndex[this.#droppedCount];
  }

  #dropOldest(): void {
    this.#droppedCount += 1;
    if (this.#droppedCount * 2 < this.#byIndex.length) return;
    this.#byIndex.splice(0, this.#droppedCount);
    this.#droppedCount = 0;
  }

  markReplied(pending: PendingRequest, position: number): void {
    pending.markReplied(position);
    this.size -= 1;
    if (pending.remaining > 0) return;
    this.bytes -= pending.bytes;
    while (this.#oldestInLog?.remaining === 0) this.#dropOldest();
    this.#finishedCount += 1;
    if (this.#finishedCount * 2 < this.#byId.length) return;
    this.#byId = this.#byId.filter(({ remaining }) => remaining > 0);
    this.#finishedCount = 0;
  }

  filter(predicate: (pending: PendingRequest) => boolean): readonly PendingRequest[] {
    return this.#byId.filter((pending) => pending.remaining > 0 && predicate(pending));
  }
}
