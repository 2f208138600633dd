import { DEFAULT_LIMITS } from '../../kv/engine/write-back-store.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import type { SpaceReport } from '../../protocol/peer/node-report.ts';
import { isQuorum, quorumValue, votersOf } from '../../raft/membership/quorum.ts';
import { LARGE_WRITE_FACTOR } from '../../raft/state/capacity.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import { CHECK_MS } from '../../storage/space/intervals.ts';
import { PAGE_OVERHEAD } from '../../storage/space/volume.ts';
import type { ServiceContext } from '../context.ts';
import { COPIES, measureData, publishLimit } from '../disk/budget.ts';
import {
  cannotAllocate,
  dataLimitReached,
  diskFull,
  HANDING_OVER,
  MEASURING,
  RECLAIMING,
  TRIMMING,
} from './errors.ts';
import type { WriteLedger } from './ledger.ts';
import {
  type ClusterSpace,
  type Demand,
  findDrainRoom,
  findSuccessors,
  fits,
  limitFor,
  usesReserve,
} from './quorum.ts';
import { LIMIT_REACHED_MS } from './quota.ts';

/** The latest measurements on which the leader bases its decisions. */
export type SpaceLimits = ClusterSpace & {
  /** The live data at the time of the measurement. */
  readonly data: number;
  /** Whether this node has no space for a write of any kind. */
  readonly isExhausted: boolean;
  /** The cause and the remedy for each node that cannot use the free space of its file system. */
  readonly failures?: ReadonlyMap<NodeId, string>;
};

export type DiskCheckContext = Pick<ServiceContext, 'clock' | 'stateMachine'> & {
  /** Returns true while a flush is finding out what deletes have freed. */
  readonly isFlushing: () => boolean;
  /** Asks for the space that deletes have left within pages. Returns true if some is on its way. */
  readonly requestRepack: () => boolean;
  /** Transfers leadership to one of these voters. */
  readonly transferTo: (successors: readonly NodeId[]) => void;
};

/**
 * Decides whether a write fits on the disks of the leader and of a quorum of voters. The data is the
 * same on all nodes, so the leader compares its own with the limit of each.
 */
export class DiskCheck {
  readonly #context: DiskCheckContext;
  readonly #ledger: WriteLedger;
  #limitReached: { readonly at: Millis; readonly node: NodeId; readonly demand: Demand } | null =
    null;
  #rejectedAt: Millis = Number.NEGATIVE_INFINITY;

  constructor(context: DiskCheckContext, ledger: WriteLedger) {
    this.#context = context;
    this.#ledger = ledger;
  }

  /** Whether a write was rejected just now, so that its retry may be waiting for a flush. */
  get hasRejected(): boolean {
    return this.#context.clock.now() - this.#rejectedAt < CHECK_MS.idle;
  }

  /** Returns the total of the ledger up to which writes of any kind certainly fit. */
  findEnd(limits: SpaceLimits): number {
    const { self, configuration, running, reports } = limits;
    const dataMax = this.#measureDataMax(limits);
    const endOf = (id: NodeId): number => {
      const report = reports.get(id);
      if (!running.has(id)) return 0;
      if (!report) return Number.POSITIVE_INFINITY;
      const end = this.#ledger.totalAt(report.applied) + report.writable;
      const room = (publishLimit(report.dataLimit) - dataMax) / PAGE_OVERHEAD;
      return Math.min(end, this.#ledger.total + room);
    };
    return Math.min(endOf(self), quorumValue(configuration, endOf));
  }

  /** Returns the live data as of the last write-back, which may be later than the measurement. */
  measureData(limits: SpaceLimits): number {
    const usage = this.#context.stateMachine.managedStorage?.usage;
    return usage ? measureData(usage) : limits.data;
  }

  /** Returns the node whose limit has rejected a recent write, until the data is a tenth below it. */
  findLimitingNode(limits: SpaceLimits): NodeId | null {
    if (this.#limitReached === null) return null;
    const { at, node, demand } = this.#limitReached;
    const report = limits.reports.get(node);
    const isRecent = this.#context.clock.now() - at < LIMIT_REACHED_MS;
    if (isRecent && report && limits.data >= publishLimit(limitFor(report, demand))) return node;
    this.#limitReached = null;
    return null;
  }

  /** Returns whether a write fits now. */
  accepts(limits: SpaceLimits, demand: Demand): boolean {
    return findObstacle(limits, (report) => this.#fitsNow(limits, report, demand)) === null;
  }

  /** Returns whether a worker's write fits once garbage is reclaimed. */
  hasRoom(limits: SpaceLimits, bytes: number, freedBytes: number): boolean {
    const data = this.measureData(limits) - freedBytes * PAGE_OVERHEAD;
    const demand = { bytes, data, isPublish: false };
    return findObstacle(limits, (report) => fits(report, demand)) === null;
  }

  /** Returns the reply to a write that does not fit now: `BUSY` if it will, or else `NO_SPACE`. */
  reject(limits: SpaceLimits, demand: Demand): ErrorReply {
    this.#rejectedAt = this.#context.clock.now();
    const node = findObstacle(limits, (report) => fits(report, demand));
    if (node === null) return RECLAIMING;
    const { clock, stateMachine, isFlushing, transferTo } = this.#context;
    const { managedStorage: storage } = stateMachine;
    const report = limits.reports.get(node) as SpaceReport;
    const hasRoom = demand.bytes <= report.largestWrite;
    if (hasRoom && (storage?.usage?.hasUnflushedDeletes || isFlushing())) return MEASURING;
    if (hasRoom && this.#context.requestRepack()) return RECLAIMING;
    const successors = findSuccessors(limits, demand);
    if (successors.length > 0) {
      transferTo(successors);
      return HANDING_OVER;
    }
    const failure = limits.failures?.get(node);
    if (failure) return cannotAllocate(node, failure);
    const file = node === limits.self ? storage?.usage : null;
    if (!hasRoom) return diskFull(node, report, demand.bytes, storage?.accounting, file);
    const historyBytes = (stateMachine.queues?.history.bytes ?? 0) * PAGE_OVERHEAD;
    if (fits(report, { ...demand, data: (demand.data ?? 0) - historyBytes })) return TRIMMING;
    this.#limitReached = { at: clock.now(), node, demand };
    return dataLimitReached(node, report, demand, storage?.accounting);
  }

  #fitsNow(limits: SpaceLimits, report: SpaceReport, demand: Demand): boolean {
    if (usesReserve(report, demand)) return true;
    const unmeasured = this.#ledger.bytesAfter(report.applied);
    const hasRoom =
      unmeasured + demand.bytes / LARGE_WRITE_FACTOR <= report.writable ||
      COPIES * unmeasured + demand.bytes < findDrainRoom(report, demand);
    if (!hasRoom || !fits(report, demand)) return false;
    if (demand.data === null) return true;
    // The writes that are not measured yet may exceed a limit by half of the workers' tenth. Without
    // that tolerance, the last writes before the limit would each have to wait for a flush.
    const tolerance = (report.dataLimit - publishLimit(report.dataLimit)) / 2;
    return this.#measureDataMax(limits) <= limitFor(report, demand) + tolerance;
  }

  /** Returns the most that the data can take once the admitted writes are flushed. */
  #measureDataMax(limits: SpaceLimits): number {
    const { applied, managedStorage } = this.#context.stateMachine;
    const unflushed = managedStorage?.usage?.unflushedBytes ?? 0;
    // The estimate allows for half-empty pages, except for the rows that await their write-back.
    const slack = Math.min(unflushed, DEFAULT_LIMITS.bytes);
    const inFlight = PAGE_OVERHEAD * this.#ledger.bytesAfter(applied);
    return this.measureData(limits) + unflushed + slack + inFlight;
  }
}

/** Returns a node that keeps the leader and a quorum from agreeing, or null. */
function findObstacle(
  { self, configuration, running, reports }: ClusterSpace,
  test: (report: SpaceReport) => boolean,
): NodeId | null {
  const agrees = (id: NodeId): boolean => {
    const report = reports.get(id);
    return !report || test(report);
  };
  if (!agrees(self)) return self;
  if (isQuorum(configuration, (id) => running.has(id) && agrees(id))) return null;
  // If no disk is to blame, too few voters are running, which is not for this check to report.
  return votersOf(configuration).find((id) => running.has(id) && !agrees(id)) ?? null;
}
