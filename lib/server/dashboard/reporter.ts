import {
  BACKLOG_TOPIC_PREFIX,
  type BacklogTopic,
  DASHBOARD_TOPIC_PREFIX,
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
import type { LinkEvent, RaftNetwork } from '../../transport/network.ts';
import { Durations } from '../../util/metrics.ts';
import type { RaftCounts } from '../metrics/raft.ts';
import type { ServiceCounts } from '../metrics/requests.ts';
import type { PageDoor } from './auth.ts';
import type { Chronicle } from './recent-events.ts';

/** How often a node reports while something changes, and while nothing does. */
const REPORT_MS = 250;
const CALM_MS = 1000;

/** The part of the node context that reports are built from. */
type ReporterContext = {
  readonly clock: { readonly now: () => Millis };
  readonly network: Pick<RaftNetwork, 'listSubscriptions'>;
  readonly log: Pick<LogStore, 'bytesAfter'>;
  readonly machine: Pick<StateMachine, 'applied'>;
  readonly version: string;
  readonly page?: PageDoor | undefined;
  readonly counts?: ServiceCounts | undefined;
  readonly raftCounts?: RaftCounts | undefined;
};

type Publisher = { publish<T extends Topic>(topic: T, fields: EventFields[T]): void };

/** While no page is open anywhere it does nothing but remember. */
export class Reporter {
  readonly chronicle: Chronicle;
  readonly #run = Date.now();
  readonly #links = new Set<NodeId>();
  #topics: readonly string[] = [];
  #lookedAt: Millis = Number.NEGATIVE_INFINITY;
  #toldAt: Millis = Number.NEGATIVE_INFINITY;
  #view: RaftStatus | null = null;
  #reported: RaftStatus | null = null;
  #applied = 0;

  constructor(chronicle: Chronicle) {
    this.chronicle = chronicle;
  }

  get members(): readonly Member[] {
    return this.#view?.configuration.members ?? [];
  }

  onLink({ peer, up }: LinkEvent): void {
    if (up) this.#links.add(peer);
    else this.#links.delete(peer);
    this.#toldAt = Number.NEGATIVE_INFINITY;
    this.#lookedAt = Number.NEGATIVE_INFINITY;
  }

  /** A node takes a turn at every heartbeat at least, so that reports need no timer of their own. */
  onDecided(outcome: Output, world: ReporterContext, feed: Publisher): void {
    const { status, state } = outcome;
    this.chronicle.onDecided(outcome);
    const now = world.clock.now();
    const past = this.#view;
    this.#view = status;
    const isNews = status.role !== past?.role || status.leader !== past.leader;
    if (!isNews && now - this.#lookedAt < REPORT_MS) return;
    this.#lookedAt = now;
    const topics = world.network.listSubscriptions(DASHBOARD_TOPIC_PREFIX);
    this.#greet(topics, feed);
    const news = this.chronicle.takeNews();
    if (topics.length === 0) return;
    if (news.happenings.length + news.letters.length > 0) feed.publish('page.news', news);
    const { applied } = world.machine;
    const isCalm = status === this.#reported && applied === this.#applied;
    if (isCalm && now - this.#toldAt < CALM_MS) return;
    this.#reported = status;
    this.#applied = applied;
    this.#toldAt = now;
    feed.publish('page.report', this.#report(status, state, world));
  }

  /** Whoever has come with a topic of its own gets to know what it has missed. */
  #greet(topics: readonly string[], feed: Publisher): void {
    const before = this.#topics;
    if (topics === before) return;
    this.#topics = topics;
    for (const topic of topics) {
      if (!topic.startsWith(BACKLOG_TOPIC_PREFIX) || before.includes(topic)) continue;
      feed.publish(topic as BacklogTopic, this.chronicle.past);
      this.#toldAt = Number.NEGATIVE_INFINITY;
    }
  }

  #report(view: RaftStatus, state: RaftState, world: ReporterContext): NodeReport {
    const { machine, log, version } = world;
    const { role, term, leader, first, commit, last, configuration } = view;
    const { voters, outgoing, learners } = configuration;
    const members = { index: view.configurationIndex, voters, outgoing, learners };
    const { applied } = machine;
    return {
      run: this.#run,
      version,
      http: world.page?.http ?? null,
      role,
      term,
      leader,
      first,
      commit,
      applied,
      last,
      members,
      links: [...this.#links],
      others: this.#others(state),
      logBytes: log.bytesAfter(first - 1),
      work: workOf(world),
    };
  }

  #others({ role, log }: RaftState): readonly FollowerReport[] {
    if (role.name !== 'leader') return [];
    return [...role.progress].map(([id, progress]) => {
      const held = trustedMatch(progress);
      const lacks = held === 0 ? null : log.last.index - held;
      return [id, lacks, this.chronicle.delays.get(id) ?? null];
    });
  }
}

function workOf({ counts, raftCounts }: ReporterContext): LatencyHistograms | null {
  if (!counts || !raftCounts) return null;
  const { bounds, counts: syncs } = Durations.read([raftCounts.syncs]);
  const [writes, reads] = [counts.requests.read('write'), counts.requests.read('read')];
  return { bounds, syncs, writes: writes.counts, reads: reads.counts };
}
