import type { FastPathBatch } from '../../../protocol/client/fast-batch.ts';
import { type ErrorReply, errorReply, type Request } from '../../../protocol/client/request.ts';
import { isQuorum, quorumValue, votersOf } from '../../../raft/membership/quorum.ts';
import type { RaftStatus } from '../../../raft/state/status.ts';
import type { Index, Millis, NodeId, Term } from '../../../raft/types.ts';
import type { ServiceContext } from '../../context.ts';
import { WriteLedger } from './ledger.ts';
import { type ClusterSpace, findSuccessors } from './quorum.ts';
import type { SpaceReport } from './reports.ts';

/** The space that a write takes in addition to its request, for headers in the log and database. */
const WRITE_OVERHEAD_BYTES = 64;
/**
 * If a state machine does not implement `mayGrow`, a request up to this size is assumed not to grow
 * its state, because it may be a delete.
 */
const SMALL_REQUEST_BYTES = 1024;
/** The ledger does not wait longer for a node that falls behind, as one with a full disk does. */
const LEDGER_ENTRIES_MAX = 100_000;
/** After a rejection, every write is examined individually for this long. */
const EXAMINE_MS = 1000;
/** A rejection marks the quota as reached for this long, unless the stored data shrinks. */
const QUOTA_REACHED_MS = 60_000;

/** The latest measurements on which the guard bases its decisions. */
export type SpaceLimits = ClusterSpace & {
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
 * A write must fit on the disks of the leader and of a quorum of voters. If it does not, it gets
 * `NO_SPACE`, which is final. If it may fit once the writes in progress are measured, or under
 * another leader, it gets `BUSY`, which clients retry.
 */
export class SpaceGuard {
  readonly #context: GuardContext;
  readonly #ledger = new WriteLedger();
  #limits: SpaceLimits | null = null;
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

  /** The size of the keys, values and jobs, or null if no quota applies. */
  get #storedBytes(): number | null {
    const { quotaBytes, stateMachine } = this.#context;
    return quotaBytes > 0 ? (stateMachine.managedStorage?.storedBytes ?? null) : null;
  }

  update(limits: SpaceLimits): void {
    const { clock, stateMachine, quotaBytes } = this.#context;
    const { applied } = stateMachine;
    const { self, configuration, running, reports } = limits;
    const ledger = this.#ledger;
    this.#limits = limits;
    const measured = [...reports.values()].map((report) => report.applied);
    ledger.forget(Math.max(Math.min(applied, ...measured), applied - LEDGER_ENTRIES_MAX));
    const endOf = (id: NodeId): number => (running.has(id) ? this.#endOf(reports.get(id)) : 0);
    const ends = [endOf(self), quorumValue(configuration, endOf)];
    const stored = this.#storedBytes;
    if (stored !== null) {
      ends.push(applied < this.#inheritedIndex ? 0 : ledger.totalAt(applied) + quotaBytes - stored);
    }
    const mustExamine = limits.isExhausted || clock.now() - this.#rejectedAt < EXAMINE_MS;
    this.#openUntil = mustExamine ? 0 : Math.min(...ends);
  }

  /** Returns the total of the ledger up to which writes certainly fit on a node's disk. */
  #endOf(report: SpaceReport | undefined): number {
    if (!report) return Number.POSITIVE_INFINITY;
    return report.isFull ? 0 : this.#ledger.totalAt(report.applied) + report.writable;
  }

  onStatusChange(status: RaftStatus): void {
    const term = status.leader === this.#context.identity.node ? status.term : null;
    if (term === this.#term) return;
    this.#term = term;
    this.#inheritedIndex = status.last;
    this.#ledger.reset(status.last);
    if (this.#limits) this.update(this.#limits);
  }

  /** Records that the core has appended or rejected these writes, and that its log ends at `last`. */
  onDecided(requestIds: readonly number[], last: Index): void {
    this.#ledger.settle(requestIds.at(-1) ?? 0, last);
  }

  /** Admits a batch of puts as a whole. If it returns false, each put must go through `admit`. */
  admitBatch({ bytes, ids, isInSession }: FastPathBatch): boolean {
    return this.#admitUnexamined(bytes + ids.length * WRITE_OVERHEAD_BYTES, isInSession);
  }

  /** Admits a valid write and returns null, or returns the reply that rejects it. */
  admit(request: Request): ErrorReply | null {
    const { session, seq, frame } = request;
    const { stateMachine, clock } = this.#context;
    const rewrittenBytes = stateMachine.managedStorage?.estimateRewrite(request) ?? 0;
    const bytes = frame.length + rewrittenBytes + WRITE_OVERHEAD_BYTES;
    const write = session === null || seq === null ? null : `${session}/${seq}`;
    if (this.#admitUnexamined(bytes, write !== null)) return null;
    const error = this.#examine(request, bytes);
    // A retry of an applied write must get its original result, which the log provides.
    if (error === null || (write !== null && (stateMachine.isDuplicate?.(request) ?? true))) {
      this.#ledger.add(bytes, write);
      return null;
    }
    if (error.code === 'BUSY') return error;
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
    const limits = this.#limits;
    if (limits === null) return null;
    const { stateMachine } = this.#context;
    const mayGrow = stateMachine.mayGrow?.(request) ?? request.frame.length > SMALL_REQUEST_BYTES;
    if (!mayGrow && !limits.isExhausted) return null;
    if (findSuccessors(limits).length > 0) return HANDING_OVER;
    if (limits.isExhausted) return diskExhausted(limits.self);
    const errors = [this.#checkDisk(limits, limits.self, bytes), this.#checkQuorum(limits, bytes)];
    const final = errors.find((error) => error !== null && error !== MEASURING);
    return final ?? this.#checkQuota(request) ?? (errors.includes(MEASURING) ? MEASURING : null);
  }

  #checkQuorum(limits: SpaceLimits, bytes: number): ErrorReply | null {
    const { configuration, running } = limits;
    const voters = votersOf(configuration).filter((id) => running.has(id));
    const errors = new Map(voters.map((id) => [id, this.#checkDisk(limits, id, bytes)]));
    if (isQuorum(configuration, (id) => errors.get(id) === null)) return null;
    const mayFit = (id: NodeId): boolean => errors.get(id) === null || errors.get(id) === MEASURING;
    if (isQuorum(configuration, mayFit)) return MEASURING;
    // If no disk is to blame, too few voters are running, which is not for the guard to report.
    return [...errors].find(([id]) => !mayFit(id))?.[1] ?? null;
  }

  #checkDisk({ reports }: SpaceLimits, node: NodeId, bytes: number): ErrorReply | null {
    const report = reports.get(node);
    if (!report) return null;
    if (report.isFull) return diskFull(node, report);
    // One write may exceed `writable`, or else large writes would never use up the headroom.
    if (this.#bytesAfter(report.applied) >= report.writable) return MEASURING;
    return bytes > report.largestWrite ? writeTooLarge(node, report, bytes) : null;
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
      `the write would add ${growth} bytes to the ${stored} bytes of keys, values and jobs, ` +
        `which exceeds the quota of ${quotaBytes} bytes; delete keys or raise db.quotaBytes`,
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

const HANDING_OVER = errorReply(
  'BUSY',
  "the leader's disk is full, so it is transferring leadership; retry with backoff",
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
