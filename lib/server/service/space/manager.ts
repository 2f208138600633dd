import { parseOperation } from '../../../protocol/client/command.ts';
import {
  type ErrorReply,
  errorReply,
  type Reply,
  type Request,
} from '../../../protocol/client/request.ts';
import type { PeerMessage } from '../../../protocol/peer/envelope.ts';
import { votersOnly } from '../../../raft/membership/quorum.ts';
import type { RaftStatus } from '../../../raft/state/status.ts';
import type { Millis, NodeId } from '../../../raft/types.ts';
import type { LinkEvent } from '../../../transport/network.ts';
import type { ServiceContext } from '../../context.ts';
import type { StatusChange } from '../../status-change.ts';
import { Timer } from '../../timer.ts';
import { OWN_TRANSFER_ID } from '../requests/pending.ts';
import { type Budget, computeBudget, computeInstallRoom } from './budget.ts';
import { SpaceGuard } from './guard.ts';
import { type ClusterSpace, findSuccessors, isNeeded } from './quorum.ts';
import { isFullDisk, Reclaimer, type ReclaimerContext } from './reclaimer.ts';
import { type SpaceReport, SpaceReports } from './reports.ts';
import { type ShrinkerContext, SnapshotShrinker } from './snapshot-shrinker.ts';

/** The time between checks on an idle node, on a busy or full one, and on a nearly full one. */
const IDLE_CHECK_MS = 1000;
const BUSY_CHECK_MS = 250;
const TIGHT_CHECK_MS = 25;
/**
 * A node without headroom delays writes for at least the first time, and for up to the second while
 * it or another node on its file system may be reclaiming space, before it reports its disk as full.
 */
const GRACE_MS_MIN = 250;
const GRACE_MS_MAX = 2000;
/** A transfer that fails has blocked all writes meanwhile, so the next attempt waits this long. */
const TRANSFER_RETRY_MS = 5000;

export type SpaceContext = Pick<ServiceContext, 'identity' | 'network'> &
  Omit<ReclaimerContext, 'onReclaimed'> &
  ShrinkerContext;

/**
 * Keeps a node from filling its disk (docs/disk-space.md). It measures the free space, exchanges
 * reports with the other nodes, and passes the results to the guard and the reclaimer. A leader that
 * is out of space transfers leadership if a quorum is not.
 */
export class SpaceManager {
  readonly guard: SpaceGuard;
  readonly #context: SpaceContext;
  readonly #reclaimer: Reclaimer;
  readonly #shrinker: SnapshotShrinker;
  readonly #reports: SpaceReports;
  readonly #timer: Timer;
  readonly #connectedPeers = new Set<NodeId>();
  /** The status at the last change of the leadership or the membership. */
  #status: RaftStatus | null = null;
  #own: { readonly report: SpaceReport; readonly budget: Budget } | null = null;
  #checkedAt: Millis = Number.NEGATIVE_INFINITY;
  #nextCheckAt: Millis = Number.POSITIVE_INFINITY;
  /** The time since which this node has had no headroom, or null if it has some. */
  #shortSince: Millis | null = null;
  #lastTransfer = { term: 0, at: 0, attempts: 0 };
  #isStopped = false;

  constructor(context: SpaceContext) {
    this.#context = context;
    this.#reports = new SpaceReports(context);
    this.#reclaimer = new Reclaimer({ ...context, onReclaimed: () => this.checkSoon() });
    this.#shrinker = new SnapshotShrinker(context, this.#reclaimer);
    this.#timer = new Timer(context.clock, () => this.check());
    const refresh = (now: Millis): void => {
      if (now - this.#checkedAt > BUSY_CHECK_MS) this.check();
    };
    const { quotaBytes, gauges } = context.space;
    // A client that receives `NO_SPACE` may ask for the status at once.
    const onQuotaExceeded = (): void => {
      if (gauges.get('overQuotaNode') === 0) this.#publish();
    };
    this.guard = new SpaceGuard({ ...context, quotaBytes, refresh, onQuotaExceeded });
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer.stop();
  }

  onStatusChange({ previous, status }: StatusChange): void {
    this.#status = status;
    this.guard.onStatusChange(status);
    if (status.configuration !== previous?.configuration) this.#publish();
  }

  onLink({ peer, up }: LinkEvent): void {
    if (up) this.#connectedPeers.add(peer);
    else {
      this.#connectedPeers.delete(peer);
      this.#reports.forget(peer);
    }
    this.#publish();
    this.checkSoon();
  }

  isFullLearner(id: NodeId): boolean {
    const isLearner = this.#status?.configuration.learners.includes(id) ?? false;
    return isLearner && this.#reports.byNode.get(id)?.isFull === true;
  }

  onPeerMessage(message: PeerMessage): void {
    if (message.kind === 'ForwardReply' && this.#reports.receive(message)) this.#publish();
  }

  /** Brings the next check forward, because the disk usage has changed. */
  checkSoon(): void {
    this.#checkWithin(this.#own?.budget.isTight ? TIGHT_CHECK_MS : BUSY_CHECK_MS);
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
      this.#measure();
      this.#publish();
    } catch (reason) {
      this.#context.onError(reason);
    }
    if (this.#own?.report.isFull) this.#checkWithin(BUSY_CHECK_MS);
    else this.#checkWithin(this.#shortSince === null ? IDLE_CHECK_MS : TIGHT_CHECK_MS);
  }

  #measure(): void {
    const { space, stateMachine } = this.#context;
    const { volumeId: volume, gauges } = space;
    const disk = space.measure();
    const usage = stateMachine.managedStorage?.usage ?? null;
    const neighbors = [...this.#reports.byNode.values()]
      .filter((report) => report.volume === volume)
      .map(({ working }) => working);
    const budget = computeBudget(disk, usage, neighbors, gauges.get('awaitedBytes'));
    const { required, working, writable, largestWrite, headroom, margin } = budget;
    const { free } = disk;
    const wasFull = this.#own?.report.isFull ?? false;
    this.#shortSince = headroom > 0 ? null : (this.#shortSince ?? this.#checkedAt);
    const wasReclaiming = this.#reclaimer.isRunning;
    this.#reclaimer.onMeasured(disk, budget, wasFull);
    // Writes resume only with some headroom, so that the state does not flap.
    const isFull = wasFull
      ? headroom < margin / 2
      : this.#hasRunOut(free, margin, neighbors.length > 0);
    const { applied } = stateMachine;
    const isStuck = isFull && gauges.get('awaitedBytes') > 0 && !wasReclaiming;
    const installable = isStuck ? computeInstallRoom(disk, usage?.fileBytes ?? null).largest : 0;
    const sizes = { free, required, working, writable, largestWrite, installable };
    const report = { volume, applied, isFull, ...sizes };
    this.#own = { report, budget };
    this.#reports.send(budget.isTight ? report : null, this.#connectedPeers);
    gauges.set({ free, required, fileBytes: usage?.fileBytes ?? 0 });
    gauges.set({ usedBytes: usage?.usedBytes ?? 0 });
    gauges.set({ logRoom: budget.isTight ? budget.logRoom : Infinity, measuredIndex: applied });
    if (headroom > 0 && !isFull) gauges.set({ roomAtIndex: budget.isTight ? applied : Infinity });
    else gauges.set({ roomAtIndex: 0 });
    if (isFull && !wasFull) this.#context.logger.error('space.full', { free, required });
    if (wasFull && !isFull) this.#context.logger.info('space.available', { free, required });
  }

  #hasRunOut(free: number, margin: number, hasNeighbors: boolean): boolean {
    if (this.#shortSince === null) return false;
    const graceMs = this.#reclaimer.isRunning || hasNeighbors ? GRACE_MS_MAX : GRACE_MS_MIN;
    return free < margin / 4 || this.#checkedAt - this.#shortSince >= graceMs;
  }

  /** Passes the latest reports to the guard and the gauges. */
  #publish(): void {
    if (this.#own === null) return;
    const { identity, space, stateMachine, logger } = this.#context;
    const configuration = this.#status?.configuration ?? votersOnly([]);
    this.#reports.prune((node) => configuration.members.some(({ id }) => id === node));
    const reports = new Map([[identity.node, this.#own.report], ...this.#reports.byNode]);
    const running = new Set([identity.node, ...this.#connectedPeers]);
    const cluster = { self: identity.node, configuration, running, reports };
    this.guard.update({ ...cluster, isExhausted: this.#own.budget.isExhausted });
    this.#transferIfFull(cluster);
    this.#helpStuckFollowers(cluster);
    const [fullNode = 0] = [...reports].find(([, { isFull }]) => isFull) ?? [];
    const stored = stateMachine.managedStorage?.storedBytes ?? space.gauges.get('stored');
    const quota = stateMachine.managedStorage ? space.quotaBytes : 0;
    const { isQuotaReached } = this.guard;
    const wasQuotaReached = space.gauges.get('overQuotaNode') > 0;
    space.gauges.set({
      isNeeded: isNeeded(cluster) ? 1 : 0,
      fullNode,
      stored,
      quota,
      overQuotaNode: isQuotaReached ? identity.node : 0,
    });
    if (isQuotaReached && !wasQuotaReached) logger.error('quota.reached', { stored, quota });
    if (wasQuotaReached && !isQuotaReached) logger.info('quota.available', { stored, quota });
  }

  #helpStuckFollowers({ self, reports }: ClusterSpace): void {
    if (this.#status?.leader !== self) return;
    const behind = [...reports.values()].filter(({ applied }) => {
      return applied < this.#context.stateMachine.applied;
    });
    this.#shrinker.shrink(behind.flatMap(({ installable }) => installable || []));
  }

  #transferIfFull(cluster: ClusterSpace): void {
    const { clock, submit } = this.#context;
    if (this.#status?.leader !== cluster.self) return;
    const [{ term }, last] = [this.#status, this.#lastTransfer];
    const successors = findSuccessors(cluster);
    if (successors.length === 0) return;
    if (term === last.term && clock.now() < last.at + TRANSFER_RETRY_MS) return;
    this.#lastTransfer = { term, at: clock.now(), attempts: last.attempts + 1 };
    // Without a target, the core picks the first voter that is ready, which is faster.
    const isAnySuitable = successors.length === cluster.configuration.voters.length - 1;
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
      if (isFullDisk(reason)) return errorReply('NO_SPACE', reason.message);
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
