import {
  BATCH_TOPIC_PREFIX,
  type EventFields,
  EXACT_PROGRESS_TOPIC_PREFIX,
  NODE_PROGRESS_TOPIC,
  PROGRESS_TOPIC_PREFIX,
  type Topic,
  WATCH_STATUS_INTERVAL_MS,
  WATCH_STATUS_TOPIC,
  type WatchStatusFields,
} from '../../protocol/events.ts';
import { committedClusterId } from '../../raft/state/configurations.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import { Timer } from '../common/timer.ts';
import type { RaftContext } from '../context.ts';
import { findLeaderCommit, LagMeter } from '../health/freshness.ts';
import type { TurnFilter } from '../turns/turn-filter.ts';
import { type KeyRevision, PROGRESS_INTERVAL_MS, WatchProgress } from './watch-progress.ts';

type Publish = <T extends Topic>(topic: T, fields: EventFields[T]) => void;
type ClusterIdField = Pick<WatchStatusFields, 'history'>;

/** A subscription to any topic that starts with one of these keeps the timer running. */
const PERIODIC_TOPICS = [
  WATCH_STATUS_TOPIC,
  NODE_PROGRESS_TOPIC,
  EXACT_PROGRESS_TOPIC_PREFIX,
  PROGRESS_TOPIC_PREFIX,
];

/**
 * Publishes the progress of the watched prefixes and of the node. It has its own timer, so that
 * watchers cause no Raft turns, and that timer runs only while something subscribes to progress.
 */
export class ProgressPublisher<C extends KeyRevision> {
  readonly prefixes: WatchProgress<C>;
  readonly #context: RaftContext;
  readonly #turnFilter: Pick<TurnFilter, 'electionDelayMs'>;
  readonly #publish: Publish;
  readonly #timer: Timer;
  readonly #freshness = new LagMeter();
  /** Null before the first turn and after `stop`. */
  #state: RaftState | null = null;
  #progressRound = 0;
  #status: WatchStatusFields | null = null;
  #statusAt: Millis = Number.NEGATIVE_INFINITY;

  constructor(
    context: RaftContext,
    turnFilter: Pick<TurnFilter, 'electionDelayMs'>,
    publish: Publish,
  ) {
    this.prefixes = new WatchProgress(context.stateMachine.rev);
    this.#context = context;
    this.#turnFilter = turnFilter;
    this.#publish = publish;
    this.#timer = new Timer(context.clock, () => this.#onTimer());
    context.network.subscribers?.onChange(() => this.#start());
  }

  /** @param state the live state, which later turns mutate. */
  onTurn(state: RaftState): void {
    const isFirst = this.#state === null;
    this.#state = state;
    // A network that does not report new subscribers has to be asked.
    if (isFirst || !this.#context.network.subscribers) this.#start();
  }

  stop(): void {
    this.#state = null;
    this.#timer.stop();
  }

  /** Updates the watched prefixes, and returns whether there are any. */
  updatePrefixes(): boolean {
    const { network } = this.#context;
    this.prefixes.setSubscriptions(
      network.listSubscriptions(PROGRESS_TOPIC_PREFIX),
      network.listSubscriptions(BATCH_TOPIC_PREFIX),
      network.listSubscriptions(EXACT_PROGRESS_TOPIC_PREFIX),
    );
    return this.prefixes.size > 0;
  }

  #start(): void {
    if (!this.#timer.isPending && this.#state !== null && this.#isWanted()) this.#timer.start(0);
  }

  #isWanted(): boolean {
    return PERIODIC_TOPICS.some((topic) => this.#isSubscribed(topic));
  }

  /** Only an exact subscription counts, so that subscribers of all topics are not flooded. */
  #isSubscribed(topic: string): boolean {
    return this.#context.network.listSubscriptions(topic).length > 0;
  }

  #onTimer(): void {
    const state = this.#state;
    // The prefixes are updated first, so that those of the last subscriber are forgotten.
    this.updatePrefixes();
    if (state === null || !this.#isWanted()) return;
    this.#timer.start(PROGRESS_INTERVAL_MS);
    const { rev } = this.#context.stateMachine;
    this.prefixes.skipTo(rev);
    const clusterId = committedClusterId(state.status);
    const clusterIdField = clusterId === null ? {} : { history: clusterId };
    for (const { topic, fields } of this.prefixes.nextNotifications())
      this.#publish(topic, { ...fields, ...clusterIdField });
    // These events come last, so a full queue that dropped the notifications drops them too.
    if (this.#isSubscribed(NODE_PROGRESS_TOPIC)) {
      this.#progressRound += 1;
      const fields = { rev, every: this.prefixes.everyMs, round: this.#progressRound };
      this.#publish(NODE_PROGRESS_TOPIC, {
        ...fields,
        batches: true,
        exact: true,
        ...clusterIdField,
      });
    }
    if (this.#isSubscribed(WATCH_STATUS_TOPIC)) this.#publishStatus(state, rev, clusterIdField);
  }

  #publishStatus(state: RaftState, rev: number, clusterIdField: ClusterIdField): void {
    const now = this.#context.clock.now();
    const { term, configurationIndex: membersIndex } = state.status;
    const leader = this.#findFollowedLeader(state, now);
    const previous = this.#status;
    const isUnchanged =
      previous?.rev === rev && previous.leader === leader && previous.membersIndex === membersIndex;
    if (isUnchanged && now - this.#statusAt < WATCH_STATUS_INTERVAL_MS) return;
    const { notifiedRev: notified, everyMs: every } = this.prefixes;
    const round = (previous?.round ?? 0) + 1;
    this.#status = { rev, notified, every, round, term, leader, membersIndex, ...clusterIdField };
    this.#statusAt = now;
    this.#publish(WATCH_STATUS_TOPIC, this.#status);
  }

  /**
   * Returns the leader if this node has applied everything that was committed a moment ago. A node
   * that is cut off or lagging returns null, which makes its watchers ask the other nodes.
   */
  #findFollowedLeader(state: RaftState, now: Millis): NodeId | null {
    const { role, status } = state;
    const commit = findLeaderCommit(state);
    if (commit === null) return null;
    const heardAt =
      role.name === 'follower' ? role.lastContactAt + this.#turnFilter.electionDelayMs : now;
    const lagMs = this.#freshness.sample(heardAt, commit, this.#context.stateMachine.applied);
    return lagMs + (now - heardAt) < WATCH_STATUS_INTERVAL_MS ? status.leader : null;
  }
}
