import type { HealthReport, Problem } from '../../protocol/health.ts';
import { isMember, isVoter } from '../../raft/membership/quorum.ts';
import { type Progress, trustedMatch } from '../../raft/state/progress.ts';
import type { Leader, RaftState } from '../../raft/state/state.ts';
import type { Index, Millis, NodeId } from '../../raft/types.ts';
import type { Clock } from '../common/clock.ts';
import { Timer } from '../common/timer.ts';
import type { RaftContext } from '../context.ts';
import type { PeerStatus } from '../observability/peer-status.ts';
import { PeerTable } from '../peers/peer-table.ts';
import type { IdleDetector } from '../turns/idle-detector.ts';
import {
  deriveCondition,
  type LocalFacts,
  MAX_STALENESS_MS,
  type MemberFacts,
} from './condition.ts';
import { findLeaderCommit, LagMeter } from './freshness.ts';
import { SpareReports } from './reports.ts';
import { countFailuresTolerated, isSpare } from './spares.ts';

/** A longer gap between two samples means that this process was paused. */
const SAMPLE_GAP_MS_MAX = 1000;
const SAMPLE_INTERVAL_MS = 250;
/** The disk and the key files, which can change without a turn, are not checked more often. */
const IDLE_SAMPLE_INTERVAL_MS = 1000;

/**
 * Collects the facts about this node and, on a leader, about the other members. It publishes their
 * conditions to `PeerStatus`, from which every health signal of the node reads them. It samples the
 * Raft state between turns, so it adds no work to a request.
 */
export class HealthMonitor {
  /** This table gets no link events, so that a follower does not become a spare by reconnecting. */
  readonly peers: PeerTable;
  readonly #reports: SpareReports;
  readonly #context: RaftContext;
  readonly #peerStatus: PeerStatus;
  readonly #database = new LagMeter();
  /** A leader creates new progress records in each term, so a follower's lag starts as unknown. */
  readonly #logs = new WeakMap<Progress, LagMeter>();
  #state: RaftState | null = null;
  #isShuttingDown = false;
  #leaderlessSince: Millis | null = null;
  /** The time of the previous sample, unless the leader's commit index was unknown then. */
  #commitKnownAt: Millis = Number.NEGATIVE_INFINITY;
  /** On a leader with pending entries, its commit index and the time at which it was first seen. */
  #commitWait: { readonly commit: Index; readonly since: Millis } | null = null;

  constructor(context: RaftContext, peerStatus: PeerStatus) {
    this.#context = context;
    this.#peerStatus = peerStatus;
    this.peers = new PeerTable(context);
    this.#reports = new SpareReports(context.clock, this.peers);
  }

  /** @param state the live state, which later turns mutate. */
  onChange(state: RaftState): void {
    this.#state = state;
    this.peers.onStatus(state.status);
    this.sample();
  }

  onShutdown(): void {
    this.#isShuttingDown = true;
    this.sample();
  }

  /** Whether the node had no problem at the last sample, and has applied its whole log. */
  get isAtRest(): boolean {
    const { stateMachine, serviceMetrics } = this.#context;
    // A service thread can become blocked at any time, without a turn.
    if (serviceMetrics?.loops.service.isMonitored) return false;
    const isApplied = stateMachine.applied === this.#state?.log.last.index;
    return isApplied && this.#peerStatus.current.health?.problems.length === 0;
  }

  /** The caller must call this several times per second, unless the node is alone and at rest. */
  sample(): void {
    const state = this.#state;
    if (state === null) return;
    const now = this.#context.clock.now();
    const { id, role, status, configuration } = state;
    const { leader } = status;
    const { awaited, conflicts, silent } = this.#peerStatus.current;
    const differing = this.#context.stateMachine.digests?.differing ?? [];
    const problems = deriveCondition({
      id,
      limit: this.#findLimit(id),
      status: { leader, awaited, conflicts, silent, differing },
      local: this.#collectLocalFacts(state, now),
    });
    const health =
      role.name === 'leader' ? this.#judgeCluster(state, role, problems) : { problems };
    const keyProblems = this.#context.keyringWatcher?.problems;
    this.#peerStatus.update({ health, ...(keyProblems && { keyProblems }) });
    if (leader !== null && leader !== id && isVoter(configuration, id)) {
      this.#reports.update(leader, isSpare(problems));
    }
  }

  #findLimit(id: NodeId): MemberFacts['limit'] {
    const gauges = this.#context.space?.gauges;
    if (gauges?.limits.fullNode === id) return 'disk';
    return gauges?.limits.overQuotaNode === id ? 'quota' : null;
  }

  #collectLocalFacts(state: RaftState, now: Millis): LocalFacts {
    const { stateMachine, serviceMetrics, snapshots } = this.#context;
    const { id, configuration, status, log } = state;
    const { applied } = stateMachine;
    const incoming = snapshots?.transfers.incoming;
    this.#leaderlessSince = status.leader === null ? (this.#leaderlessSince ?? now) : null;
    return {
      isShuttingDown: this.#isShuttingDown,
      // A leader sends snapshots only to members. A new one learns of its addition afterwards.
      isMember: !!incoming || configuration.members.some((member) => member.id === id),
      connected: state.failover.connected,
      leaderlessMs: now - (this.#leaderlessSince ?? now),
      isReplicationStalled: status.isReplicationStalled,
      commitWaitMs: this.#measureCommitWait(state, now),
      stalenessMs: this.#measureStaleness(state, now),
      commit: Math.max(state.commit, state.leaderCommit.index),
      last: log.last.index,
      persisted: log.persisted,
      applied,
      snapshot: Math.max(status.snapshot, incoming?.index ?? 0),
      threadBlockedMs: 1000 * (serviceMetrics?.loops.service.stalledSeconds ?? 0),
      diskWaitMs: now - (state.unpersistedSince ?? now),
      diskFailure: this.#context.space?.gauges.disk.failure ?? null,
      settings: state.settings,
    };
  }

  #measureCommitWait({ status: { role, commit, last } }: RaftState, now: Millis): Millis {
    if (role !== 'leader' || last === commit) this.#commitWait = null;
    else if (this.#commitWait?.commit !== commit) this.#commitWait = { commit, since: now };
    return now - (this.#commitWait?.since ?? now);
  }

  #measureStaleness(state: RaftState, now: Millis): Millis {
    const commit = findLeaderCommit(state);
    // After a pause or an outage, a follower reads old heartbeats first.
    const isCurrent =
      state.status.role === 'leader' || now - this.#commitKnownAt < SAMPLE_GAP_MS_MAX;
    this.#commitKnownAt = commit === null ? Number.NEGATIVE_INFINITY : now;
    const { applied } = this.#context.stateMachine;
    const stalenessMs = this.#database.sample(now, isCurrent ? commit : null, applied);
    // A rolling restart stops the next node once this one is ready, and writes then wait for it.
    const isCatchingUp = !this.#database.hasSettled && state.status.role !== 'leader';
    return isCatchingUp && stalenessMs <= MAX_STALENESS_MS ? Number.POSITIVE_INFINITY : stalenessMs;
  }

  #judgeCluster(state: RaftState, leader: Leader, own: readonly Problem[]): HealthReport {
    const { configuration } = state;
    const observed = [...leader.progress]
      .filter(([id]) => isMember(configuration, id))
      .flatMap(([id, progress]) =>
        deriveCondition(this.#collectFollowerFacts(state, id, progress)),
      );
    const problems = [...own, ...observed];
    const failuresTolerated = countFailuresTolerated(
      configuration,
      (id) =>
        isSpare(problems.filter(({ node }) => node === id)) &&
        this.peers.get(id, 'isSpare') !== false,
    );
    return { problems, failuresTolerated };
  }

  #collectFollowerFacts(state: RaftState, id: NodeId, progress: Progress): MemberFacts {
    const { commit, failover, settings } = state;
    const now = this.#context.clock.now();
    const log = this.#logs.getOrInsertComputed(progress, () => new LagMeter());
    const match = trustedMatch(progress);
    const hasReplied = now - progress.lastContactAt < settings.electionMsMax;
    const replication = {
      isReachable: hasReplied && failover.connected.includes(id),
      needsSnapshot: progress.mode === 'snapshot',
      stalenessMs: log.sample(now, findLeaderCommit(state), match),
      match,
      commit,
    };
    return { id, limit: this.#findLimit(id), replication };
  }
}

type Monitor = Pick<HealthMonitor, 'sample' | 'isAtRest'>;
type Idle = Pick<IdleDetector, 'isIdle' | 'onWake'>;

/** Samples the health of a node at regular intervals, and less often while a single node is idle. */
export class HealthSchedule {
  readonly #monitor: Monitor;
  readonly #idle: Idle;
  readonly #timer: Timer;
  #hasWoken = false;
  #isResting = false;

  constructor(clock: Pick<Clock, 'after'>, monitor: Monitor, idle: Idle) {
    this.#monitor = monitor;
    this.#idle = idle;
    this.#timer = new Timer(clock, () => this.#sample());
    this.#timer.start(SAMPLE_INTERVAL_MS);
    idle.onWake(() => {
      this.#hasWoken = true;
      // A stall is measured from the last good sample, which must not lie in the idle time.
      if (this.#isResting) this.#sample();
    });
  }

  stop(): void {
    this.#isResting = false;
    this.#timer.stop();
  }

  #sample(): void {
    this.#monitor.sample();
    this.#isResting = !this.#hasWoken && this.#idle.isIdle && this.#monitor.isAtRest;
    this.#hasWoken = false;
    this.#timer.start(this.#isResting ? IDLE_SAMPLE_INTERVAL_MS : SAMPLE_INTERVAL_MS);
  }
}
