import { amplifies } from '../../../protocol/client/amplification.ts';
import type { FastPathBatch } from '../../../protocol/client/fast-batch.ts';
import type { ErrorReply, Request } from '../../../protocol/client/request.ts';
import { isQuorum, quorumValue, votersOf } from '../../../raft/membership/quorum.ts';
import type { RaftStatus } from '../../../raft/state/status.ts';
import type { Index, Millis, NodeId, Term } from '../../../raft/types.ts';
import type { ServiceContext } from '../../context.ts';
import { DryRuns, type Projection } from './dry-runs.ts';
import {
  DRY_RUN_DEFERRED,
  diskExhausted,
  diskFull,
  HANDING_OVER,
  MEASURING,
  quotaExceeded,
  writeTooLarge,
} from './errors.ts';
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
/** With more space than this left for writes, a low amplification is not worth a dry run. */
const AMPLE_BYTES = 64 << 20;
/**
 * The disk space that writes may add while disks are too full for them, if they add no stored data.
 * A released job, for example, needs rows of its own.
 */
const OVERDRAFT_BYTES = 256 << 10;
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
 *
 * The ledger charges a write the size of its request, or what a dry run writes if the operation
 * amplifies. At the quota, a dry run decides.
 */
export class SpaceGuard {
  readonly #context: GuardContext;
  readonly #ledger = new WriteLedger();
  readonly #dryRuns: DryRuns;
  #limits: SpaceLimits | null = null;
  /** The term in which this node is the leader, or null. */
  #term: Term | null = null;
  /** The last log index when this node became the leader. */
  #inheritedIndex: Index = 0;
  /** Writes need no individual examination while the ledger's total stays within this. */
  #openUntil = 0;
  /** The part of `OVERDRAFT_BYTES` that was used since the disks last had space. */
  #overdraft = 0;
  #rejectedAt: Millis = Number.NEGATIVE_INFINITY;
  #quotaRejection = { at: Number.NEGATIVE_INFINITY, storedBytes: 0 };

  constructor(context: GuardContext) {
    this.#context = context;
    this.#dryRuns = new DryRuns(context, this.#ledger);
  }

  /** Whether the stored data has reached the quota, or came too close to it for a recent write. */
  get isQuotaReached(): boolean {
    const { clock, quotaBytes } = this.#context;
    const stored = this.#storedBytes;
    if (stored === null) return false;
    const { at, storedBytes } = this.#quotaRejection;
    return stored >= quotaBytes || (stored >= storedBytes && clock.now() - at < QUOTA_REACHED_MS);
  }

  /** The size of the data that counts against the quota, or null if no quota applies. */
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
    this.#dryRuns.forgetApplied();
    const endOf = (id: NodeId): number => (running.has(id) ? this.#endOf(reports.get(id)) : 0);
    const ends = [endOf(self), quorumValue(configuration, endOf)];
    if (Math.min(...ends) - ledger.total > OVERDRAFT_BYTES) this.#overdraft = 0;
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
    // A follower forwards the writes, and the leader decides.
    if (this.#term === null) return true;
    this.#context.refresh(this.#context.clock.now());
    return this.#admitUnexamined(bytes + ids.length * WRITE_OVERHEAD_BYTES, isInSession, null);
  }

  /** Admits a valid write and returns null, or returns the reply that rejects it. */
  admit(request: Request): ErrorReply | null {
    if (this.#term === null) return null;
    const { session, seq, frame } = request;
    const { stateMachine, clock, refresh } = this.#context;
    refresh(clock.now());
    const cost = this.#needsDryRun(request) ? this.#dryRuns.project(request) : undefined;
    if (cost === null) return DRY_RUN_DEFERRED;
    const amplifiedBytes = cost ? Math.max(cost.writtenBytes, cost.growth) : 0;
    const bytes = Math.max(frame.length, amplifiedBytes) + WRITE_OVERHEAD_BYTES;
    const write = session === null || seq === null ? null : `${session}/${seq}`;
    if (this.#admitUnexamined(bytes, write !== null, request)) return null;
    const error = this.#examine(request, bytes, cost);
    // A retry of an applied write must get its original result, which the log provides.
    if (error === null || (write !== null && (stateMachine.isDuplicate?.(request) ?? true))) {
      this.#ledger.add(bytes, write);
      this.#retain(request);
      return null;
    }
    if (error.code === 'BUSY') return error;
    this.#closeFastPath();
    // `NO_SPACE` would be wrong if an earlier attempt is in the log and has yet to be applied.
    return write !== null && this.#ledger.mayHold(write, stateMachine.applied) ? MEASURING : error;
  }

  /** Records that the admitted writes were proposed, the last of them with this internal ID. */
  onProposed(lastId: number): void {
    this.#ledger.seal(lastId);
  }

  get #hasAmpleSpace(): boolean {
    return this.#openUntil - this.#ledger.total > AMPLE_BYTES;
  }

  #needsDryRun(request: Request): boolean {
    if (this.#context.stateMachine.managedStorage?.accounting === undefined) return false;
    return amplifies(request, this.#hasAmpleSpace ? 'high' : 'low');
  }

  /** @param request Null for a batch. */
  #admitUnexamined(bytes: number, isInSession: boolean, request: Request | null): boolean {
    if (this.#ledger.total + bytes > this.#openUntil) return false;
    this.#ledger.addUnidentified(bytes, isInSession);
    this.#retain(request);
    return true;
  }

  /** Only the dry runs close to the quota need to know the writes in progress. */
  #retain(request: Request | null): void {
    const isNeeded = this.#context.quotaBytes > 0 && !this.#hasAmpleSpace;
    this.#dryRuns.onAdmitted(isNeeded ? request : null);
  }

  #closeFastPath(): void {
    this.#rejectedAt = this.#context.clock.now();
    this.#openUntil = 0;
  }

  /** @param cost The result of a dry run, if the write amplifies. */
  #examine(request: Request, bytes: number, cost?: Projection): ErrorReply | null {
    const limits = this.#limits;
    if (limits === null) return null;
    if (limits.isExhausted) {
      return findSuccessors(limits).length > 0 ? HANDING_OVER : diskExhausted(limits.self);
    }
    const { stateMachine } = this.#context;
    const mayGrow = stateMachine.mayGrow?.(request) ?? request.frame.length > SMALL_REQUEST_BYTES;
    if (!mayGrow && !cost) return null;
    const diskError = this.#checkDisks(limits, bytes);
    if (diskError === null) return this.#checkQuota(request, bytes, cost);
    if (
      !mayGrow &&
      cost &&
      cost.growth <= 0 &&
      this.#overdraft + cost.rowGrowth <= OVERDRAFT_BYTES
    ) {
      // The dry run of a new leader may have missed the jobs that the write refers to.
      if (stateMachine.applied < this.#inheritedIndex) return MEASURING;
      const quotaError = this.#checkQuota(request, bytes, cost);
      if (quotaError === null) this.#overdraft += Math.max(0, cost.rowGrowth);
      return quotaError;
    }
    return diskError === MEASURING
      ? (this.#checkQuota(request, bytes, cost) ?? MEASURING)
      : diskError;
  }

  #checkDisks(limits: SpaceLimits, bytes: number): ErrorReply | null {
    if (findSuccessors(limits).length > 0) return HANDING_OVER;
    const errors = [this.#checkDisk(limits, limits.self, bytes), this.#checkQuorum(limits, bytes)];
    const final = errors.find((error) => error !== null && error !== MEASURING);
    return final ?? (errors.includes(MEASURING) ? MEASURING : null);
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
    if (report.isFull)
      return diskFull(node, report, this.#context.stateMachine.managedStorage?.accounting);
    // One write may exceed `writable`, or else large writes would never use up the headroom.
    if (this.#bytesAfter(report.applied) >= report.writable) return MEASURING;
    return bytes > report.largestWrite ? writeTooLarge(node, report, bytes) : null;
  }

  #checkQuota(request: Request, bytes: number, cost?: Projection): ErrorReply | null {
    const { stateMachine, quotaBytes, clock } = this.#context;
    const stored = this.#storedBytes;
    if (stored === null) return null;
    if (stateMachine.applied < this.#inheritedIndex) return MEASURING;
    if (stored + this.#bytesAfter(stateMachine.applied) + bytes <= quotaBytes) return null;
    const projection = cost ?? this.#dryRuns.project(request);
    if (projection === null) return DRY_RUN_DEFERRED;
    const { pendingGrowth, growth, isExact } = projection;
    if (isExact && (growth <= 0 || stored + pendingGrowth + growth <= quotaBytes)) return null;
    if (growth <= 0 || stored + growth <= quotaBytes) {
      // The fast path does not retain its puts, so it would keep the retry from being exact too.
      if (!isExact) this.#closeFastPath();
      return MEASURING;
    }
    this.#quotaRejection = { at: clock.now(), storedBytes: stored };
    this.#context.onQuotaExceeded();
    return quotaExceeded(growth, stored, quotaBytes, stateMachine.managedStorage?.accounting);
  }

  /** Returns the size of the admitted writes that come after `index`. */
  #bytesAfter(index: Index): number {
    return this.#ledger.total - this.#ledger.totalAt(index);
  }
}
