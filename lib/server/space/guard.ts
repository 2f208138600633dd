import { isPublish } from '../../kv/space/growth.ts';
import { amplifies } from '../../protocol/client/amplification.ts';
import { parseOperation } from '../../protocol/client/command.ts';
import type { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import { findOperation } from '../../protocol/client/operations.ts';
import type { ErrorReply, Request } from '../../protocol/client/request.ts';
import { quorumValue } from '../../raft/membership/quorum.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Index, Millis, NodeId, Term } from '../../raft/types.ts';
import { CHECK_MS } from '../../storage/space/intervals.ts';
import type { ServiceContext } from '../context.ts';
import { AMPLE_BYTES, COPIES } from '../disk/budget.ts';
import { DiskCheck, type DiskCheckContext, type SpaceLimits } from './disk-check.ts';
import { DryRuns, type Projection } from './dry-runs.ts';
import { DRY_RUN_DEFERRED, diskExhausted, HANDING_OVER, MEASURING } from './errors.ts';
import { JobCredit } from './job-credit.ts';
import { WriteLedger } from './ledger.ts';
import { type Demand, findSuccessors } from './quorum.ts';
import { Quota, type QuotaContext } from './quota.ts';

/** The space that a write takes in addition to its request, for headers in the log and database. */
const WRITE_OVERHEAD_BYTES = 64;
/**
 * If a state machine does not implement `mayGrow`, a request up to this size is assumed not to grow
 * its state, because it may be a delete.
 */
const SMALL_REQUEST_BYTES = 1024;
/** A lock up to this size needs no credit. It ends with its lease, and `client.leases` bounds those. */
const SMALL_LOCK_BYTES = 256;

export type GuardContext = Pick<ServiceContext, 'identity'> &
  DiskCheckContext &
  QuotaContext & {
    /** Measures again, and calls `update`, if the last measurement is too old. */
    readonly refresh: (now: Millis) => void;
    readonly onRejected: (error: ErrorReply) => void;
  };

/**
 * Decides on the leader whether there is space for a write, before the write is proposed. Applying
 * an entry therefore never depends on a disk or a setting.
 *
 * A write gets `NO_SPACE`, which is final, if the live data is in its way. If it may fit once garbage
 * is reclaimed, once the writes in progress are measured, or under another leader, it gets `BUSY`,
 * which clients retry. A write that running jobs will make up for is exempt from the limits (`JobCredit`).
 *
 * The ledger charges a write the size of its request, or what a dry run writes if the operation
 * amplifies. Far from any limit, that sum is all that a write costs.
 */
export class SpaceGuard {
  readonly disks: DiskCheck;
  readonly quota: Quota;
  readonly #context: GuardContext;
  readonly #ledger = new WriteLedger();
  readonly #dryRuns: DryRuns;
  #credit = new JobCredit();
  #limits: SpaceLimits | null = null;
  /** The term in which this node is the leader, or null. */
  #term: Term | null = null;
  /** Writes need no individual examination while the ledger's total stays within this. */
  #openUntil = 0;
  #rejectedAt: Millis = Number.NEGATIVE_INFINITY;

  constructor(context: GuardContext) {
    this.#context = context;
    this.#dryRuns = new DryRuns(context, this.#ledger);
    this.disks = new DiskCheck(context, this.#ledger);
    this.quota = new Quota(context, this.#ledger);
  }

  update(limits: SpaceLimits): void {
    const { clock, stateMachine } = this.#context;
    const { self, configuration, reports } = limits;
    this.#limits = limits;
    const measuredAt = (id: NodeId): Index => reports.get(id)?.applied ?? stateMachine.applied;
    this.#ledger.forget(Math.min(measuredAt(self), quorumValue(configuration, measuredAt)));
    this.#dryRuns.forgetApplied();
    const mustExamine = limits.isExhausted || clock.now() - this.#rejectedAt < CHECK_MS.idle;
    this.#openUntil = mustExamine ? 0 : Math.min(this.disks.findEnd(limits), this.quota.findEnd());
  }

  onStatusChange(status: RaftStatus): void {
    const term = status.leader === this.#context.identity.node ? status.term : null;
    if (term === this.#term) return;
    this.#term = term;
    this.#ledger.reset(status.last);
    this.#credit = new JobCredit();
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
    const { stateMachine, clock, refresh, onRejected } = this.#context;
    refresh(clock.now());
    const needsDryRun = this.#canDryRun && amplifies(request, this.#hasAmpleSpace ? 'high' : 'low');
    if (needsDryRun && this.#admitExpires(request)) return null;
    const cost = needsDryRun ? this.#dryRuns.project(request) : undefined;
    if (cost === null) return DRY_RUN_DEFERRED;
    const amplifiedBytes = cost ? Math.max(cost.writtenBytes, cost.growth) : 0;
    const bytes = Math.max(frame.length, amplifiedBytes) + WRITE_OVERHEAD_BYTES;
    const write = session === null || seq === null ? null : `${session}/${seq}`;
    if (this.#admitUnexamined(bytes, write !== null, request)) return null;
    const error = this.#limits && this.#examine(this.#limits, request, bytes, cost);
    // A retry of an applied write must get its original result, which the log provides.
    if (error === null || (write !== null && (stateMachine.isDuplicate?.(request) ?? true))) {
      this.#ledger.add(bytes, write);
      this.#retain(request);
      return null;
    }
    // The fast path records neither its puts nor their sessions, which the retry needs to know.
    this.#rejectedAt = clock.now();
    this.#openUntil = 0;
    onRejected(error);
    if (error.code === 'BUSY') return error;
    // `NO_SPACE` would be wrong if an earlier attempt is in the log and has yet to be applied.
    return write !== null && this.#ledger.mayHold(write, stateMachine.applied) ? MEASURING : error;
  }

  /** Records that the admitted writes were proposed, the last of them with this internal ID. */
  onProposed(lastId: number): void {
    this.#ledger.seal(lastId);
  }

  /** Whether this node is the leader, and a single write may reach a limit. */
  get isNearLimit(): boolean {
    return this.#term !== null && !this.#hasAmpleSpace;
  }

  /** Returns whether the live data, less `freedBytes`, leaves room for a worker's write, without any credit. */
  hasRoom(writeBytes: number, freedBytes = 0): boolean {
    this.#context.refresh(this.#context.clock.now());
    const bytes = writeBytes + WRITE_OVERHEAD_BYTES;
    return (
      this.quota.hasRoom(bytes - freedBytes) &&
      (!this.#limits || this.disks.hasRoom(this.#limits, bytes, freedBytes))
    );
  }

  /** Returns how much publishes can certainly add, or null while a new leader cannot know. */
  findPublishRoom(): number | null {
    const { stateMachine, refresh, clock } = this.#context;
    if (stateMachine.applied < this.#ledger.inheritedIndex) return null;
    refresh(clock.now());
    const diskEnd = this.#limits ? this.disks.findEnd(this.#limits) : Number.POSITIVE_INFINITY;
    return Math.max(0, Math.floor(Math.min(diskEnd, this.quota.findEnd()) - this.#ledger.total));
  }

  get #hasAmpleSpace(): boolean {
    return this.#openUntil - this.#ledger.total > AMPLE_BYTES;
  }

  get #canDryRun(): boolean {
    return this.#context.stateMachine.managedStorage?.accounting !== undefined;
  }

  /**
   * Far from any limit, the size of its values is all that an `expire` needs. Dry runs would defer a burst
   * of them with `BUSY`, and the client would have to resend every later call for those keys.
   */
  #admitExpires(request: Request): boolean {
    const valueBytes = this.#hasAmpleSpace
      ? this.#context.stateMachine.measureExpires?.(request)
      : null;
    if (valueBytes == null) return false;
    const bytes = request.frame.length + valueBytes + WRITE_OVERHEAD_BYTES;
    return this.#admitUnexamined(bytes, request.seq !== null, request);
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

  /** @param cost The result of a dry run, if the write amplifies. */
  #examine(
    limits: SpaceLimits,
    request: Request,
    bytes: number,
    cost: Projection | undefined,
  ): ErrorReply | null {
    if (limits.isExhausted) {
      const successors = findSuccessors(limits, { bytes, data: null, isPublish: false });
      return successors.length > 0
        ? HANDING_OVER
        : diskExhausted(limits.self, limits.failures?.get(limits.self));
    }
    const { stateMachine } = this.#context;
    const { frame } = request;
    const mayGrow = stateMachine.mayGrow?.(request) ?? frame.length > SMALL_REQUEST_BYTES;
    const isRelease = request.op === 'queue.release';
    if (findOperation(request.op, true)?.settlesJobs) this.#onSettlement(request, 0);
    if (!mayGrow && !cost) return null;
    let projection: Projection | null | undefined = cost;
    const project = (): Projection | null => (projection ??= this.#dryRuns.project(request));
    const addsNoData = !mayGrow && cost !== undefined && cost.growth <= 0;
    const demand = {
      bytes,
      data: this.disks.measureData(limits),
      isPublish: this.#canDryRun && isPublish(request),
      isSmallUpkeep: addsNoData && isRelease && addsFewRows(request, cost),
      isDraining: addsNoData && isRelease && this.#isReleaseNeeded(request),
    };
    // A transaction that only reads and deletes adds at most a reply, and sessions bound those.
    if (addsNoData && !isRelease) return this.quota.check(demand, project);
    let error =
      this.#checkDisks(limits, request, demand, project) ?? this.quota.check(demand, project);
    if (!mayGrow || !projection) return error;
    if (error?.code === 'NO_SPACE' || error === MEASURING)
      error = this.#checkDraining(limits, request, demand, projection, error);
    const { growth, finishedBytes: freed = 0 } = projection;
    if (error === null && freed > 0)
      this.#onSettlement(request, Math.max(0, freed + Math.min(growth, 0)));
    return error;
  }

  /**
   * On a full disk, a worker keeps a failed job while others can free the space for its rows. That gains
   * nothing if no job is ready, or if the job only returns to its place.
   */
  #isReleaseNeeded(request: Request): boolean {
    const release = parseOperation<'queue.release'>(request);
    if ('ok' in release) return false;
    if (release.as === 'interrupted' && !release.delay) return true;
    return this.#context.stateMachine.queues?.countReady(release.queue).ready === 0;
  }

  #onSettlement(request: Request, reusedBytes: number): void {
    const jobs = this.#context.stateMachine.queues?.sizes;
    if (jobs) this.#credit.onSettlement(request, reusedBytes, jobs);
  }

  /** Examines a write that a limit has rejected with `error`, and admits it if jobs make up for it. */
  #checkDraining(
    limits: SpaceLimits,
    request: Request,
    demand: Demand,
    projection: Projection,
    error: ErrorReply,
  ): ErrorReply | null {
    const { stateMachine, clock } = this.#context;
    const { growth, finishedBytes = 0 } = projection;
    const jobs = stateMachine.queues?.sizes;
    if (!jobs || stateMachine.applied < this.#ledger.inheritedIndex) return error;
    if (request.op === 'queue.take' || stateMachine.isDuplicate?.(request)) return error;
    // An acknowledgement has already spent the space of its jobs.
    if (finishedBytes > 0 && growth > 0) return error;
    const draining = { ...demand, data: null, isDraining: true };
    if (!this.disks.accepts(limits, draining))
      return jobs.running > 0 ? this.disks.reject(limits, draining) : error;
    const quotaError = growth > 0 ? null : this.quota.check(demand, () => projection);
    if (quotaError || finishedBytes > 0) return quotaError;
    const loan = { request, bytes: measureLoan(request, growth), isFinal: error !== MEASURING };
    return this.#credit.borrow(loan, jobs, clock.now()) ? null : error;
  }

  /** The data limit does not apply to a write that adds no data, which only a dry run can show. */
  #checkDisks(
    limits: SpaceLimits,
    request: Request,
    demand: Demand,
    project: () => Projection | null,
  ): ErrorReply | null {
    const { disks } = this;
    if (disks.accepts(limits, { ...demand, isSmallUpkeep: false })) return null;
    // The dry run of a new leader may miss the keys and jobs that the write refers to.
    if (this.#context.stateMachine.applied < this.#ledger.inheritedIndex) return MEASURING;
    const projection = this.#canDryRun ? project() : undefined;
    if (projection === null) return DRY_RUN_DEFERRED;
    if (!projection || projection.growth > 0) return disks.reject(limits, demand);
    const isUpkeep = isSmallDeclaration(request) && addsFewRows(request, projection);
    const upkeep = isUpkeep && { isSmallUpkeep: true, isDraining: true };
    const overwrite = { ...demand, ...upkeep, data: null };
    return disks.accepts(limits, overwrite) ? null : disks.reject(limits, overwrite);
  }
}

function addsFewRows({ frame }: Request, { rowGrowth }: Projection): boolean {
  return rowGrowth <= COPIES * (frame.length + WRITE_OVERHEAD_BYTES);
}

/** Applications declare their queues and repeating jobs at every start, before they run workers. */
function isSmallDeclaration(request: Request): boolean {
  if (request.frame.length > SMALL_REQUEST_BYTES) return false;
  if (request.op !== 'queue.publish') return request.op === 'queue.configure';
  const publish = parseOperation<'queue.publish'>(request);
  return !('ok' in publish) && publish.repeat !== null;
}

function measureLoan({ op, args }: Request, growth: number): number {
  if (op === 'lock.join' && growth <= SMALL_LOCK_BYTES) return 0;
  // An overwrite needs credit only on a full disk, where its log entry is what takes space.
  return growth > 0 ? growth : [...args.values()].reduce((sum, { bytes }) => sum + bytes.length, 0);
}
