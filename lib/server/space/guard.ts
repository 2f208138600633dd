import type { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import { type ErrorReply, errorReply, type Request } from '../../protocol/client/request.ts';
import type { Index, Millis, NodeId, Term } from '../../raft/types.ts';
import type { ServiceContext } from '../context.ts';
import type { OutputSummary } from '../output-summary.ts';
import { WriteLedger } from './ledger.ts';
import type { SpaceReport } from './reports.ts';

/** The space that a write takes in addition to its request, for headers in the log and database. */
const WRITE_OVERHEAD_BYTES = 64;
/**
 * If a state machine does not implement `mayGrow`, a request up to this size is assumed not to grow
 * its state, because it may be a delete.
 */
const SMALL_REQUEST_BYTES = 1024;
/** After a rejection, every write is examined individually for this long. */
const EXAMINE_MS = 1000;
/** A rejection marks the quota as reached for this long, unless the stored data shrinks. */
const QUOTA_REACHED_MS = 60_000;

/** The latest measurements on which the guard bases its decisions. */
export type SpaceLimits = {
  /** The report of this node, and of each other member that is short of space. */
  readonly reports: ReadonlyMap<NodeId, SpaceReport>;
  /** Whether this node has no space for a write of any kind. */
  readonly isExhausted: boolean;
};

export type GuardContext = Pick<ServiceContext, 'clock' | 'identity' | 'stateMachine'> & {
  /** 0 if there is no quota. */
  readonly quotaBytes: number;
  /** Measures again, and calls `update`, if the last measurement is too old. */
  readonly refresh: (now: Millis) => void;
  /** Called when a write is rejected because of the quota. */
  readonly onQuotaExceeded: () => void;
};

/**
 * Decides on the leader whether there is space for a write, before the write is proposed. Applying
 * an entry therefore never depends on a disk or a setting.
 *
 * A write that does not fit gets `NO_SPACE`, which is final. A write that may fit once the writes in
 * progress are measured gets `BUSY`, which clients retry.
 */
export class SpaceGuard {
  readonly #context: GuardContext;
  readonly #ledger = new WriteLedger();
  #limits: SpaceLimits = { reports: new Map(), isExhausted: false };
  /** The term in which this node is the leader, or null. */
  #term: Term | null = null;
  /** The last log index when this node became the leader. */
  #inheritedIndex: Index = 0;
  /** Writes need no individual examination while the ledger's total stays within this. */
  #openUntil = 0;
  #rejectedAt: Millis = Number.NEGATIVE_INFINITY;
  #quotaRejection = { at: Number.NEGATIVE_INFINITY, storedBytes: 0 };

  constructor(context: GuardContext) {
    this.#context = context;
  }

  /** Whether the stored data has reached the quota, or came too close to it for a recent write. */
  get isQuotaReached(): boolean {
    const { clock, quotaBytes } = this.#context;
    const stored = this.#storedBytes;
    if (stored === null) return false;
    const { at, storedBytes } = this.#quotaRejection;
    return stored >= quotaBytes || (stored >= storedBytes && clock.now() - at < QUOTA_REACHED_MS);
  }

  /** The size of the keys and values, or null if no quota applies. */
  get #storedBytes(): number | null {
    const { quotaBytes, stateMachine } = this.#context;
    return quotaBytes > 0 ? (stateMachine.managedStorage?.storedBytes ?? null) : null;
  }

  update(limits: SpaceLimits): void {
    const { clock, stateMachine, quotaBytes } = this.#context;
    const { applied } = stateMachine;
    const reports = [...limits.reports.values()];
    const ledger = this.#ledger;
    this.#limits = limits;
    ledger.forget(Math.min(applied, ...reports.map((report) => report.applied)));
    const ends = reports.map((report) => {
      return report.isFull ? 0 : ledger.totalAt(report.applied) + report.writable;
    });
    const stored = this.#storedBytes;
    if (stored !== null) {
      ends.push(applied < this.#inheritedIndex ? 0 : ledger.totalAt(applied) + quotaBytes - stored);
    }
    const mustExamine = limits.isExhausted || clock.now() - this.#rejectedAt < EXAMINE_MS;
    this.#openUntil = mustExamine ? 0 : Math.min(...ends);
  }

  onOutput({ status, accepted, rejected }: OutputSummary): void {
    const term = status.leader === this.#context.identity.node ? status.term : null;
    if (term !== this.#term) {
      this.#term = term;
      this.#inheritedIndex = status.last;
      this.#ledger.reset(status.last);
      this.update(this.#limits);
    }
    for (const { requestIds } of accepted) this.#ledger.settle(requestIds.at(-1) ?? 0, status.last);
    for (const { requestIds } of rejected) this.#ledger.settle(requestIds.at(-1) ?? 0, status.last);
  }

  /** Admits a batch of puts as a whole. If it returns false, each put must go through `admit`. */
  admitBatch({ bytes, ids, isInSession }: FastPathBatch): boolean {
    return this.#admitUnexamined(bytes + ids.length * WRITE_OVERHEAD_BYTES, isInSession);
  }

  /** Admits a valid write and returns null, or returns the reply that rejects it. */
  admit(request: Request): ErrorReply | null {
    const { session, seq, frame } = request;
    const bytes = frame.length + WRITE_OVERHEAD_BYTES;
    const write = session === null || seq === null ? null : `${session}/${seq}`;
    if (this.#admitUnexamined(bytes, write !== null)) return null;
    const { stateMachine, clock } = this.#context;
    const error = this.#examine(request, bytes);
    // A retry of an applied write must get its original result, which the log provides.
    if (error === null || (write !== null && (stateMachine.isDuplicate?.(request) ?? true))) {
      this.#ledger.add(bytes, write);
      return null;
    }
    if (error === MEASURING) return error;
    this.#rejectedAt = clock.now();
    this.#openUntil = 0;
    // `NO_SPACE` would be wrong if an earlier attempt is in the log and has yet to be applied.
    return write !== null && this.#ledger.mayHold(write, stateMachine.applied) ? MEASURING : error;
  }

  /** Records that the admitted writes were proposed, the last of them with this internal ID. */
  onProposed(lastId: number): void {
    this.#ledger.seal(lastId);
  }

  #admitUnexamined(bytes: number, isInSession: boolean): boolean {
    // A follower forwards the write, and the leader decides.
    if (this.#term === null) return true;
    this.#context.refresh(this.#context.clock.now());
    if (this.#ledger.total + bytes > this.#openUntil) return false;
    this.#ledger.addUnidentified(bytes, isInSession);
    return true;
  }

  #examine(request: Request, bytes: number): ErrorReply | null {
    const { stateMachine, identity } = this.#context;
    if (this.#limits.isExhausted) return diskExhausted(identity.node);
    const mayGrow = stateMachine.mayGrow?.(request) ?? request.frame.length > SMALL_REQUEST_BYTES;
    if (!mayGrow) return null;
    let isMeasuring = false;
    for (const [node, report] of this.#limits.reports) {
      if (report.isFull) return diskFull(node, report);
      // One write may exceed `writable`, or else large writes would never use up the headroom.
      if (this.#bytesAfter(report.applied) >= report.writable) isMeasuring = true;
      else if (bytes > report.largestWrite) return writeTooLarge(node, report, bytes);
    }
    return this.#checkQuota(request) ?? (isMeasuring ? MEASURING : null);
  }

  #checkQuota(request: Request): ErrorReply | null {
    const { stateMachine, quotaBytes, clock } = this.#context;
    const stored = this.#storedBytes;
    if (stored === null) return null;
    if (stateMachine.applied < this.#inheritedIndex) return MEASURING;
    const growth = stateMachine.managedStorage?.estimateGrowth(request) ?? 0;
    if (growth === 0) return null;
    if (stored + growth <= quotaBytes) {
      const fits = stored + growth + this.#bytesAfter(stateMachine.applied) <= quotaBytes;
      return fits ? null : MEASURING;
    }
    this.#quotaRejection = { at: clock.now(), storedBytes: stored };
    this.#context.onQuotaExceeded();
    return errorReply(
      'NO_SPACE',
      `the write would add ${growth} bytes to the ${stored} bytes of keys and values, which ` +
        `exceeds the quota of ${quotaBytes} bytes; delete keys or raise db.quotaBytes`,
    );
  }

  /** Returns the size of the admitted writes that come after `index`. */
  #bytesAfter(index: Index): number {
    return this.#ledger.total - this.#ledger.totalAt(index);
  }
}

const MEASURING = errorReply(
  'BUSY',
  'little space is left, and the writes in progress must be stored first; retry with backoff',
);

function diskFull(node: NodeId, { free, required }: SpaceReport): ErrorReply {
  return errorReply(
    'NO_SPACE',
    `the disk of node ${node} is nearly full: ${free} bytes are free, and ${required} are kept ` +
      'for the log and snapshots; delete keys or free up space on that disk',
  );
}

function writeTooLarge(node: NodeId, { free }: SpaceReport, bytes: number): ErrorReply {
  return errorReply(
    'NO_SPACE',
    `the disk of node ${node} has ${free} bytes free, which is too little for a write of ${bytes} ` +
      'bytes; write less at a time, or free up space on that disk',
  );
}

function diskExhausted(node: NodeId): ErrorReply {
  return errorReply(
    'NO_SPACE',
    `the disk of node ${node} is full and its reserve is used up, so it cannot log any write, ` +
      'including deletes; free up space on that disk',
  );
}
