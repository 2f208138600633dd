import {
  BACKLOG_TOPIC_PREFIX,
  type BacklogTopic,
  DASHBOARD_TOPIC_PREFIX,
  type DataReport,
  type FollowerReport,
  type LatencyHistograms,
  type NodeReport,
} from '../../protocol/dashboard-events.ts';
import type { EventFields, Topic } from '../../protocol/events.ts';
import type { Output } from '../../raft/output.ts';
import { trustedMatch } from '../../raft/state/progress.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Member, Millis, NodeId } from '../../raft/types.ts';
import type { LogStore } from '../../storage/log-store.ts';
import type { StateMachine } from '../../storage/state-machine.ts';
import type { RaftNetwork } from '../../transport/network.ts';
import { Histogram } from '../../util/metrics.ts';
import type { DashboardAuth } from '../access/dashboard-auth.ts';
import type { SpaceStatus } from '../disk/gauges.ts';
import { listSpaceWarnings } from '../disk/space-warnings.ts';
import type { RaftMetrics } from './metrics/raft.ts';
import type { ServiceMetrics } from './metrics/requests.ts';
import type { PeerStatus } from './peer-status.ts';
import type { RecentEvents } from './recent-events.ts';

/** The time between reports while the node's state is changing. */
const REPORT_INTERVAL_MS = 250;
/** The time between reports while the node is idle. */
const IDLE_REPORT_INTERVAL_MS = 1000;

/** The part of the node context that reports are built from. */
type ReporterContext = {
  readonly network: Pick<RaftNetwork, 'listSubscriptions'>;
  readonly log: Pick<LogStore, 'bytesAfter'>;
  readonly stateMachine: Pick<StateMachine, 'applied'>;
  readonly version: string;
  readonly dashboardAuth?: DashboardAuth | undefined;
  readonly serviceMetrics?: ServiceMetrics | undefined;
  readonly raftMetrics?: RaftMetrics | undefined;
  readonly peerStatus?: PeerStatus | undefined;
  readonly space?: { readonly gauges: { readonly status: SpaceStatus } } | undefined;
};

type Publisher = { publish<T extends Topic>(topic: T, fields: EventFields[T]): void };

/**
 * Publishes the node's status and recent events for dashboards. While no dashboard is subscribed,
 * it only records events.
 */
export class Reporter {
  readonly recentEvents: RecentEvents;
  /** The members in the latest configuration. */
  members: readonly Member[] = [];
  readonly #startedAt = Date.now();
  #topics: readonly string[] = [];
  #checkedAt: Millis = Number.NEGATIVE_INFINITY;
  #reportedAt: Millis = Number.NEGATIVE_INFINITY;
  #reportedStatus: RaftStatus | null = null;
  #reportedApplied = 0;

  constructor(recentEvents: RecentEvents) {
    this.recentEvents = recentEvents;
  }

  onLinkChange(): void {
    this.#reportedAt = Number.NEGATIVE_INFINITY;
    this.reportSoon();
  }

  /** Makes the next turn publish a report if the status has changed. */
  reportSoon(): void {
    this.#checkedAt = Number.NEGATIVE_INFINITY;
  }

  /**
   * Called after every turn. A node takes a turn at least once per heartbeat, so reports need no
   * timer.
   */
  onTurn({ status, state }: Output, context: ReporterContext, publisher: Publisher): void {
    const { now } = state;
    if (now - this.#checkedAt < REPORT_INTERVAL_MS) return;
    this.#checkedAt = now;
    const topics = context.network.listSubscriptions(DASHBOARD_TOPIC_PREFIX);
    this.#publishBacklogs(topics, publisher);
    const events = this.recentEvents.drainUnpublished();
    if (topics.length === 0) return;
    if (events.happenings.length + events.letters.length > 0)
      publisher.publish('page.news', events);
    const { applied } = context.stateMachine;
    const isUnchanged = status === this.#reportedStatus && applied === this.#reportedApplied;
    if (isUnchanged && now - this.#reportedAt < IDLE_REPORT_INTERVAL_MS) return;
    this.#reportedStatus = status;
    this.#reportedApplied = applied;
    this.#reportedAt = now;
    publisher.publish('page.report', this.#buildReport(status, state, context));
  }

  /** Sends the retained events on each newly subscribed backlog topic. */
  #publishBacklogs(topics: readonly string[], publisher: Publisher): void {
    const previous = this.#topics;
    if (topics === previous) return;
    this.#topics = topics;
    for (const topic of topics) {
      if (!topic.startsWith(BACKLOG_TOPIC_PREFIX) || previous.includes(topic)) continue;
      publisher.publish(topic as BacklogTopic, this.recentEvents.backlog);
      this.#reportedAt = Number.NEGATIVE_INFINITY;
    }
  }

  #buildReport(status: RaftStatus, state: RaftState, context: ReporterContext): NodeReport {
    const { stateMachine, log, version } = context;
    const { role, term, leader, first, commit, last, configuration } = status;
    const { voters, outgoing, learners } = configuration;
    const members = { index: status.configurationIndex, voters, outgoing, learners };
    const { applied } = stateMachine;
    const health = context.peerStatus?.current.health;
    const followers = state.role.name === 'leader' ? [...state.role.progress] : [];
    const others = followers.map(([id, progress]): FollowerReport => {
      const matchIndex = trustedMatch(progress);
      const lag = matchIndex === 0 ? null : state.log.last.index - matchIndex;
      return [id, lag, this.recentEvents.roundTripsMs.get(id) ?? null];
    });
    return {
      run: this.#startedAt,
      version,
      http: context.dashboardAuth?.http ?? null,
      role,
      term,
      leader,
      first,
      commit,
      applied,
      last,
      members,
      links: state.failover.connected,
      others,
      logBytes: log.bytesAfter(first - 1),
      work: readHistograms(context),
      ...(health && { health }),
      ...(context.space && { space: describeData(context.space.gauges.status, state.id) }),
    };
  }
}

function readHistograms(context: ReporterContext): LatencyHistograms | null {
  const [requests, raftMetrics] = [context.serviceMetrics?.requests, context.raftMetrics];
  if (!requests || !raftMetrics) return null;
  const { bounds, counts: syncs } = Histogram.read([raftMetrics.syncs]);
  const [writes, reads] = [requests.read('write').counts, requests.read('read').counts];
  return { bounds, syncs, writes, reads };
}

function describeData(space: SpaceStatus, self: NodeId): DataReport {
  const { free, data = 0, dataLimit = 0, limit, node } = space;
  const warnings = listSpaceWarnings(space, limit === 'disk' && node === self);
  return { data, dataLimit: free === undefined ? null : dataLimit, warnings };
}
