import { parseOperation } from '../../protocol/client/command.ts';
import {
  type ErrorReply,
  errorReply,
  type Reply,
  type Request,
} from '../../protocol/client/request.ts';
import type { SpaceReport } from '../../protocol/peer/node-report.ts';
import { votersOnly } from '../../raft/membership/quorum.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import {
  type AllocationFailure,
  classifyFailure,
  describeFailure,
} from '../../storage/space/allocation-failure.ts';
import { CHECK_MS, RETRY_MS } from '../../storage/space/intervals.ts';
import type { StorageUsage } from '../../storage/space/managed-storage.ts';
import { isNoSpaceError } from '../../storage/space/volume.ts';
import { Timer } from '../common/timer.ts';
import { OWN_TRANSFER_ID, type ServiceContext } from '../context.ts';
import {
  AMPLE_BYTES,
  type Budget,
  computeBudget,
  computeInstallable,
  measureSpace,
  totalFileBytes,
  warningLevel,
} from '../disk/budget.ts';
import { Neighbors } from '../disk/neighbors.ts';
import type { DiskUsage } from '../disk/node-space.ts';
import { SteadySpace } from '../disk/steady-space.ts';
import type { PeerTable, ReceivedReport } from '../peers/peer-table.ts';
import type { StatusChange } from '../turns/status-change.ts';
import type { SpaceLimits } from './disk-check.ts';
import { SpaceGuard } from './guard.ts';
import { findSuccessors, isNeeded } from './quorum.ts';
import { Reclaimer, type ReclaimerContext } from './reclaimer.ts';
import { SpaceSignals } from './signals.ts';

export type SpaceContext = Pick<ServiceContext, 'identity' | 'limits'> &
  Omit<ReclaimerContext, 'measureBudget' | 'onReclaimed'>;

/** The result of measuring this node's disk. */
type Check = {
  readonly disk: DiskUsage;
  readonly budget: Budget;
  readonly report: SpaceReport;
  readonly failure: AllocationFailure | null;
};

/**
 * Keeps a node from filling its disk (docs/operating.md#full-disks). It computes the budget, exchanges reports
 * with the other nodes, and passes the results to the guard, the reclaimer and the gauges. A leader
 * that is out of space transfers leadership if a quorum is not.
 *
 *     disk/node-space.ts ─► disk/budget.ts ─► this class ─┬─► guard.ts       admits or rejects writes
 *                                                 ▲       ├─► reclaimer.ts   frees garbage
 *                               reports of peers ─┘       ├─► disk/gauges.ts for the core and `status`
 *                                                         └─► signals.ts     logs the changes
 *
 * `Neighbors` and `SteadySpace` correct the measurement for other nodes on the same file system and for
 * files being removed. The guard asks `DiskCheck` about the disks of a quorum and `Quota` about
 * `db.quotaBytes`. Both add the writes that no measurement includes yet, from the `WriteLedger`.
 */
export class SpaceManager {
  readonly guard: SpaceGuard;
  readonly #context: SpaceContext;
  readonly #reclaimer: Reclaimer;
  readonly #peers: PeerTable;
  readonly #neighbors: Neighbors;
  readonly #signals: SpaceSignals;
  readonly #steadySpace = new SteadySpace();
  readonly #timer: Timer;
  /** The status at the last change of the leadership or the membership. */
  #status: RaftStatus | null = null;
  #own: Check | null = null;
  /** The last known usage of the database, which has none while a snapshot replaces it. */
  #usage: StorageUsage | null = null;
  #checkedAt: Millis = Number.NEGATIVE_INFINITY;
  #nextCheckAt: Millis = Number.POSITIVE_INFINITY;
  #lastTransfer = { term: 0, at: 0, attempts: 0 };
  #isStopped = false;

  /** @param peers the caller must update it before it passes an event to this class. */
  constructor(context: SpaceContext, peers: PeerTable) {
    const { clock, identity, logger, space } = context;
    const { quotaBytes, gauges } = space;
    this.#context = context;
    this.#peers = peers;
    this.#neighbors = new Neighbors(space);
    this.#signals = new SpaceSignals(logger, gauges, identity.node);
    this.#reclaimer = new Reclaimer({
      ...context,
      measureBudget: () => this.#measure().budget,
      onReclaimed: () => this.checkSoon(),
    });
    this.#timer = new Timer(clock, () => this.check());
    this.guard = new SpaceGuard({
      ...context,
      quotaBytes,
      isFlushing: () => this.#reclaimer.isFlushing,
      requestRepack: () => this.#reclaimer.requestRepack(),
      transferTo: (successors) => this.#transferTo(successors),
      refresh: (now) => {
        // The reserve of the log may last for less than the time between two checks.
        const hasNewFailure = gauges.log.reserve !== null && this.#own?.failure === null;
        if (now - this.#checkedAt > CHECK_MS.busy || hasNewFailure) this.check();
      },
      onRejected: ({ code }) => {
        if (code === 'BUSY') this.checkSoon();
        // A client that receives `NO_SPACE` may ask for the status at once.
        else if (gauges.status.limit === null) this.#publish();
      },
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer.stop();
  }

  onStatusChange({ previous, status }: StatusChange): void {
    this.#status = status;
    this.#neighbors.onMembers(status.configuration.members.map(({ id }) => id));
    this.guard.onStatusChange(status);
    if (status.configuration !== previous?.configuration) this.#publish();
  }

  onLinkChange(): void {
    this.#publish();
    this.checkSoon();
  }

  isFullLearner(id: NodeId): boolean {
    const isLearner = this.#status?.configuration.learners.includes(id) ?? false;
    return isLearner && this.#peers.get(id, 'space')?.isFull === true;
  }

  onReport({ from, space, spaceFailure }: ReceivedReport): void {
    if (space === undefined) return;
    if (spaceFailure === undefined) this.#peers.forget(from, 'spaceFailure');
    this.#publish();
  }

  /** Brings the next check forward, because the disk usage has changed. */
  checkSoon(): void {
    this.#checkWithin(this.#isTight ? CHECK_MS.tight : CHECK_MS.busy);
  }

  /** Whether writes can use up the room before an ordinary check would notice, or already have. */
  get #isTight(): boolean {
    if (this.#own === null) return false;
    const { writable, dataLimit, data } = this.#own.budget;
    return Math.min(writable, dataLimit - data) < AMPLE_BYTES || this.guard.disks.hasRejected;
  }

  #checkWithin(delayMs: Millis): void {
    const at = this.#context.clock.now() + delayMs;
    if (at >= this.#nextCheckAt || this.#isStopped) return;
    this.#nextCheckAt = at;
    this.#timer.start(delayMs);
  }

  /** Measures the disk, acts on the result, and schedules the next check. */
  check(): void {
    this.#checkedAt = this.#context.clock.now();
    this.#nextCheckAt = Number.POSITIVE_INFINITY;
    try {
      const own = this.#measure();
      this.#own = own;
      const failure = own.failure && { spaceFailure: describeFailure(own.failure) };
      this.#peers.send(this.#peers.connected, { space: own.report, ...failure });
      this.#reclaim(own);
      this.#setGauges(own);
      this.#publish();
    } catch (reason) {
      this.#context.onError(reason);
    }
    const isShort = this.#own?.budget.isLow || this.#own?.report.isFull;
    this.#checkWithin(isShort ? CHECK_MS.busy : CHECK_MS.idle);
  }

  /** The log and the database keep retrying what has failed, so a failure ends by itself. */
  #findFailure(): AllocationFailure | null {
    const { space } = this.#context;
    if (space.lacksInodes?.()) return 'inodes';
    const { segment, reserve } = space.gauges.log;
    return segment ?? reserve ?? classifyFailure(this.#usage?.writeError);
  }

  #measure(): Check {
    const { clock, space, stateMachine, snapshotter, limits } = this.#context;
    const { volumeId: volume, gauges } = space;
    const { applied, managedStorage } = stateMachine;
    this.#usage = managedStorage?.usage ?? this.#usage;
    const failure = this.#findFailure();
    const disk = space.measure(failure === null);
    const files = totalFileBytes(disk);
    const neighbors = this.#neighbors.update(disk, this.#peers.collect('space'));
    const measured = { space: measureSpace(disk, neighbors), files: Math.max(files, ...neighbors) };
    const isReplacing = (this.#usage?.copyBytes ?? 0) > 0;
    const budget = computeBudget(disk, this.#usage, {
      neighbors,
      space: this.#steadySpace.update({ ...measured, free: disk.free }, clock.now(), isReplacing),
      valueBytes: limits.valueBytes,
      canCompact: snapshotter !== null && !this.#reclaimer.hasSnapshotFailed,
    });
    const { required, dataLimit, canCopy } = budget;
    const isStuck =
      (gauges.awaitedEntry.bytes ?? 0) > budget.largestWrite ||
      gauges.awaitedSnapshot.bytes !== null;
    const { writable, largestWrite } = isStuck ? { writable: 0, largestWrite: 0 } : budget;
    const installable = isStuck ? computeInstallable(disk, !!managedStorage) : 0;
    const free = Math.min(disk.free, Number.MAX_SAFE_INTEGER);
    const sizes = { free, required, writable, largestWrite, dataLimit, files, installable };
    const isFull = budget.isFull || isStuck;
    return { disk, budget, failure, report: { volume, applied, isFull, canCopy, ...sizes } };
  }

  #reclaim({ disk, budget }: Check): void {
    const { identity, stateMachine } = this.#context;
    const isLeader = this.#status?.leader === identity.node;
    const stuck = [...this.#peers.collect('space')]
      .filter(([, it]) => isLeader && it.installable > 0 && it.applied < stateMachine.applied)
      .toSorted(([, a], [, b]) => a.installable - b.installable);
    const [node = null, follower = null] =
      stuck.find(([, it]) => it.installable > budget.data) ?? [];
    this.#signals.onHelping(node, follower?.installable ?? 0);
    const { unflushedBytes = 0, hasUnflushedDeletes = false } = this.#usage ?? {};
    // A flush starts early enough for as many writes again to arrive while it runs.
    const needsExactData =
      budget.data + 2 * unflushedBytes >= warningLevel(budget.dataLimit) ||
      this.guard.disks.hasRejected ||
      (stuck.length > 0 && hasUnflushedDeletes);
    if (stuck.length > 0) this.#reclaimer.requestRepack();
    this.#reclaimer.onMeasured({ disk, budget, needsExactData, follower });
  }

  #setGauges({ disk, budget, report, failure }: Check): void {
    const { required, data, dataLimit, writable, largestWrite } = budget;
    const { applied, isFull } = report;
    const { free, isExhausted } = disk;
    const { gauges } = this.#context.space;
    const { fileBytes = 0, usedBytes = 0 } = this.#usage ?? {};
    const logLimit = budget.canCopy && budget.logLimit > 0 ? budget.logLimit : null;
    gauges.disk.set({ failure, free, required, data, dataLimit, logLimit, fileBytes, usedBytes });
    const isAmple = !this.#isTight;
    const readyIndex = isAmple ? Number.POSITIVE_INFINITY : applied;
    gauges.room.set({
      largestWrite,
      writable,
      measuredIndex: applied,
      isAmple,
      isExhausted,
      readyIndex: isFull ? null : readyIndex,
    });
  }

  #collectLimits({ disk, budget, report, failure }: Check): SpaceLimits {
    const { identity } = this.#context;
    const configuration = this.#status?.configuration ?? votersOnly([]);
    const failures = new Map(this.#peers.collect('spaceFailure'));
    if (failure) failures.set(identity.node, describeFailure(failure));
    return {
      self: identity.node,
      configuration,
      running: new Set([identity.node, ...this.#peers.connected]),
      reports: new Map([[identity.node, report], ...this.#peers.collect('space')]),
      failures,
      data: budget.data,
      isExhausted: disk.isExhausted,
    };
  }

  /** Passes the latest reports to the guard, the gauges and the log. */
  #publish(): void {
    if (this.#own === null) return;
    const { space, stateMachine } = this.#context;
    const { managedStorage: storage } = stateMachine;
    const limits = this.#collectLimits(this.#own);
    const { self, data, reports } = limits;
    this.guard.update(limits);
    this.#transferTo(findSuccessors(limits, { bytes: 1, data, isPublish: false }));
    const limiting = this.guard.disks.findLimitingNode(limits);
    const [fullNode = null] = [...reports].find(([id, it]) => it.isFull || id === limiting) ?? [];
    space.gauges.room.set({ isNeeded: isNeeded(limits, this.#status?.leader ?? null) });
    space.gauges.limits.set({
      fullNode,
      stored: storage?.storedBytes ?? space.gauges.limits.stored,
      quota: storage && space.quotaBytes > 0 ? space.quotaBytes : null,
      overQuotaNode: this.guard.quota.isReached ? self : null,
    });
    this.#signals.update(this.#context.clock.now());
  }

  #transferTo(successors: readonly NodeId[]): void {
    const { clock, identity, submit } = this.#context;
    if (this.#status?.leader !== identity.node || successors.length === 0) return;
    const [{ term, configuration }, last] = [this.#status, this.#lastTransfer];
    // A transfer that fails has blocked all writes meanwhile.
    if (term === last.term && clock.now() < last.at + RETRY_MS) return;
    this.#lastTransfer = { term, at: clock.now(), attempts: last.attempts + 1 };
    // Without a target, the core picks the first voter that is ready, which is faster.
    const isAnySuitable = successors.length === configuration.voters.length - 1;
    const to = isAnySuitable ? null : (successors[last.attempts % successors.length] as NodeId);
    submit({ kind: 'TransferRequested', requestId: OWN_TRANSFER_ID, to });
  }

  /** Handles a `defrag` request. The promise never rejects. */
  async defragment(request: Request): Promise<Reply | ErrorReply> {
    const parsed = parseOperation<'defrag'>(request);
    if ('ok' in parsed) return parsed;
    if (!this.#context.stateMachine.managedStorage) return DEFRAG_UNSUPPORTED;
    try {
      const result = await this.#reclaimer.defragment(parsed.dropHistory);
      return result ? { ok: true, ...result } : DEFRAG_INTERRUPTED;
    } catch (reason) {
      if (isNoSpaceError(reason)) return errorReply('NO_SPACE', reason.message);
      this.#context.onError(reason);
      return DEFRAG_INTERRUPTED;
    }
  }
}

export const DEFRAG_UNSUPPORTED = errorReply(
  'BAD_REQUEST',
  'cannot defragment: this node runs a custom state machine, which manages its own files',
);
const DEFRAG_INTERRUPTED = errorReply(
  'BUSY',
  'the defragmentation gave way to heavy writes, a snapshot installation or a shutdown; retry later',
);
