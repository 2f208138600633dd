import { RANGE_KEYS_MAX } from '../../kv/keys/range-page.ts';
import { partitionBySize } from '../../protocol/client/multi-request.ts';
import {
  BATCH_TOPIC_PREFIX,
  batchTopic,
  createHeartbeatFields,
  type EventFields,
  type EventHeader,
  encodeEvent,
  HEARTBEAT_TOPIC,
  KEY_TOPIC_PREFIX,
  type KeyChange,
  keyTopic,
  type PreviousRevs,
  type Topic,
} from '../../protocol/events.ts';
import { Raw } from '../../protocol/msgpack/raw.ts';
import type { WatchBundleRequest } from '../../protocol/watch-bundles.ts';
import type { Snapshot } from '../../raft/log/snapshot.ts';
import type { Message } from '../../raft/message.ts';
import type { Output } from '../../raft/output.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Applied, Change } from '../../storage/state-machine.ts';
import type { LinkEvent } from '../../transport/network.ts';
import type { Clock } from '../common/clock.ts';
import type { RaftContext } from '../context.ts';
import { type SnapshotEvent, snapshotPeerFields } from '../observability/snapshot-events.ts';
import { buildMembersReply } from '../requests/local-queries.ts';
import type { StatusChange } from '../turns/status-change.ts';
import type { TurnFilter } from '../turns/turn-filter.ts';
import { ProgressPublisher } from './progress-publisher.ts';
import type { PrefixBatch } from './watch-progress.ts';

/** The minimum interval between two `raft.commit` events. */
const COMMIT_INTERVAL_MS = 10;
/** `node.start` is published only if a subscriber connects within this time after startup. */
const ANNOUNCE_START_TIMEOUT_MS = 5000;
/** The maximum size of the keys and values in one batch event. */
const BATCH_BYTES_MAX = 64 << 10;
/** The size of the additional copies that bundles get of the changes that are applied together. */
const COPIED_BYTES_MAX = 16 << 20;
/** The number of events per event loop iteration. It equals the largest batch of applied puts. */
const STEP_EVENTS = 1024;

/** A change, with the rev of the last change that its log entry made. */
type EntryChange = Change & { readonly entryEndRev: number };

/**
 * Publishes this node's events to its subscribers (see docs/protocol.md#events). The leader's heartbeat is
 * one of these events, and peers subscribe to it in the same way as clients.
 */
export class EventPublisher {
  readonly #context: RaftContext;
  /** The sequence number of the last published event. */
  #seq = 0;
  #isStartAnnounced = false;
  #publishedCommit = 0;
  #commitPublishedAt = Number.NEGATIVE_INFINITY;
  #pendingSnapshot: Snapshot | null = null;
  readonly #pacer: EventPacer;
  readonly #progress: ProgressPublisher<EntryChange>;

  constructor(context: RaftContext, turnFilter: Pick<TurnFilter, 'electionDelayMs'>) {
    this.#context = context;
    this.#pacer = new EventPacer(context.clock);
    this.#progress = new ProgressPublisher(context, turnFilter, this.publish.bind(this));
  }

  /** Stops the timer of the progress notifications, and publishes the events that wait. */
  stop(): void {
    this.#progress.stop();
    this.#pacer.flush();
  }

  /** Publishes an event, unless its topic has no subscriber. Only a heartbeat overtakes others. */
  publish<T extends Topic>(topic: T, fields: EventFields[T]): void {
    if (!this.#pacer.hasBacklog || topic === HEARTBEAT_TOPIC) this.#publishNow(topic, fields);
    else this.#pacer.add(() => this.#publishNow(topic, fields));
  }

  #publishNow<T extends Topic>(topic: T, fields: EventFields[T]): void {
    const { network } = this.#context;
    if (!network.hasSubscriber(topic)) return;
    const { node, at, seq } = this.nextHeader();
    network.publish(topic, encodeEvent({ node, at, seq, ...fields }));
  }

  /** Returns the header of an event that the caller is about to publish. */
  nextHeader(): EventHeader {
    const { clock, identity } = this.#context;
    this.#seq += 1;
    return { node: identity.node, at: clock.wall(), seq: this.#seq };
  }

  /** Publishes the leader's heartbeat. One publish reaches every follower, and a lone node may need none. */
  publishHeartbeat(heartbeat: Message<'Heartbeat'>, { configuration }: RaftStatus): void {
    const { identity, reporter, clock, network } = this.#context;
    if (configuration.members.length !== 1 || network.hasSubscriberUnder(HEARTBEAT_TOPIC))
      this.publish(HEARTBEAT_TOPIC, createHeartbeatFields(heartbeat, identity));
    reporter?.recentEvents.onHeartbeatSent(heartbeat, clock.now());
  }

  onLeadershipChange({ previous, status }: StatusChange): void {
    const { role, term, leader } = status;
    if (!this.#isStartAnnounced) this.#announceStart();
    if (role !== previous?.role) this.publish('raft.role', { role, term });
    if (leader !== previous?.leader) this.publish('raft.leader', { leader, term });
    this.#context.reporter?.reportSoon();
  }

  onMembershipChange({ previous, status }: StatusChange): void {
    if (this.#context.reporter) this.#context.reporter.members = status.configuration.members;
    if (!previous || status.configuration === previous.configuration) return;
    const { members, joint, index } = buildMembersReply(status);
    this.publish('raft.members', { members, joint, index });
  }

  onNotices({ applyBatch }: Output): void {
    this.#pendingSnapshot = applyBatch?.install ?? this.#pendingSnapshot;
  }

  /** Publishes the periodic events. They need no timer, because each heartbeat starts a turn. */
  onTurn(output: Output): void {
    const { status } = output;
    const { now } = output.state;
    const { stateMachine, reporter } = this.#context;
    reporter?.onTurn(output, this.#context, this);
    if (!this.#isStartAnnounced) this.#announceStart();
    this.#progress.onTurn(output.state);
    if (
      status.commit === this.#publishedCommit ||
      now - this.#commitPublishedAt < COMMIT_INTERVAL_MS
    ) {
      return;
    }
    this.#publishedCommit = status.commit;
    this.#commitPublishedAt = now;
    const { applied, rev } = stateMachine;
    this.publish('raft.commit', { commit: status.commit, applied, rev });
  }

  /** Publishes `node.start` once there is a subscriber, since reconnecting takes a moment. */
  #announceStart(): void {
    const { startedAt, network, version, clock } = this.#context;
    const isLate = clock.now() - startedAt >= ANNOUNCE_START_TIMEOUT_MS;
    if (!isLate && !network.hasSubscriber('node.start')) return;
    this.#isStartAnnounced = true;
    if (!isLate) this.publish('node.start', { version });
  }

  onShutdown(): void {
    this.publish('node.stop', { version: this.#context.version });
  }

  /** Publishes that a snapshot was taken, sent or received. `onApplied` publishes an install. */
  onSnapshot(event: SnapshotEvent): void {
    if (event.kind === 'failed' || event.kind === 'damaged' || event.kind === 'lost') return;
    const { kind, snapshot } = event;
    const { index, bytes } = snapshot;
    this.publish('raft.snapshot', { kind, index, bytes, ...snapshotPeerFields(event) });
  }

  onApplied(batch: readonly Applied[]): void {
    const { network, stateMachine } = this.#context;
    if (this.#pendingSnapshot && stateMachine.applied >= this.#pendingSnapshot.index) {
      const { index, bytes } = this.#pendingSnapshot;
      this.#pendingSnapshot = null;
      this.publish('raft.snapshot', { kind: 'installed', index, bytes });
    }
    const hasKeySubscribers = network.hasSubscriberUnder(KEY_TOPIC_PREFIX);
    // Usually no client is watching, so the changes need no processing.
    if (!this.#progress.updatePrefixes() && !hasKeySubscribers) return;
    const { prefixes } = this.#progress;
    for (const { changes, count = 1 } of batch) {
      for (const { rev, key, value } of changes) {
        // A result that covers several entries has one change for each of them.
        const entryEndRev = count > 1 ? rev : (changes.at(-1) as Change).rev;
        const change = { rev, key, value, entryEndRev };
        const previousRevs = prefixes.record(change);
        if (hasKeySubscribers) this.#queueChange(change, previousRevs);
      }
    }
    this.#pacer.advance();
    for (const drained of limitCopies(prefixes.drainBatches())) this.#publishBatch(drained);
  }

  onBundleRequest(request: WatchBundleRequest): void {
    this.#progress.prefixes.editBundle(request);
  }

  #queueChange(change: EntryChange, after: PreviousRevs): void {
    const topic = keyTopic(change.key);
    if (!this.#context.network.hasSubscriber(topic)) return;
    this.#pacer.add(() => {
      const fields = toKeyChange(change, change.rev < change.entryEndRev);
      this.#publishNow(topic, after.length === 0 ? fields : { ...fields, after });
    });
  }

  #publishBatch({ prefix, after: since, changes: all, confirms }: PrefixBatch<EntryChange>): void {
    const topic = batchTopic(prefix);
    let after = since;
    let nextIndex = 0;
    for (const part of partitionBySize(all, BATCH_BYTES_MAX, measureChange)) {
      const { rev } = part.at(-1) as Change;
      const changes = part.map((change) => {
        nextIndex += 1;
        return toKeyChange(change, all[nextIndex]?.entryEndRev === change.entryEndRev);
      });
      this.publish(topic, { after, rev, changes, boundaries: true, ...(confirms && { confirms }) });
      after = rev;
    }
  }

  onLink({ peer, up }: LinkEvent): void {
    this.#context.reporter?.onLinkChange();
    this.publish(up ? 'peer.up' : 'peer.down', { peer });
  }
}

/**
 * Omits the batches of bundles once they have repeated too much, as when many clients watch one large
 * value. The copies would overflow the event port, so those clients fetch the changes instead.
 */
export function limitCopies<C extends Change>(
  batches: readonly PrefixBatch<C>[],
): readonly PrefixBatch<C>[] {
  if (batches.length < 2) return batches;
  const seen = new Set<C>();
  let copiedBytes = 0;
  return batches.filter(({ changes, confirms }) => {
    if (confirms === undefined) return true;
    const bytes = changes.reduce((sum, it) => sum + (seen.has(it) ? measureChange(it) : 0), 0);
    if (copiedBytes + bytes > COPIED_BYTES_MAX) return false;
    copiedBytes += bytes;
    for (const change of changes) seen.add(change);
    return true;
  });
}

function measureChange({ key, value }: Change): number {
  return key.length + (value?.length ?? 0);
}

/** Returns whether anyone subscribes to the changes of any key. */
export function hasWatchers(network: RaftContext['network']): boolean {
  return (
    network.hasSubscriberUnder(KEY_TOPIC_PREFIX) || network.hasSubscriberUnder(BATCH_TOPIC_PREFIX)
  );
}

/** Returns whether a subscriber would notice late applying. `raft.commit` has the applied index. */
export function hasObservers(network: RaftContext['network']): boolean {
  return hasWatchers(network) || network.hasSubscriber('raft.commit');
}

function toKeyChange({ rev, key, value }: Change, continues: boolean): KeyChange {
  // Object literals are much faster than spreading, and one write can have thousands of changes.
  if (value === null)
    return continues ? { rev, key, deleted: true, continues } : { rev, key, deleted: true };
  const raw = new Raw(value);
  return continues ? { rev, key, value: raw, continues } : { rev, key, value: raw };
}

/**
 * Spreads events over event loop iterations, and keeps their order. One range delete can change
 * thousands of keys, and the event of each costs more than its deletion.
 */
export class EventPacer {
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #waiting: (() => void)[] = [];
  #isScheduled = false;

  constructor(clock: Pick<Clock, 'defer'>) {
    this.#clock = clock;
  }

  get hasBacklog(): boolean {
    return this.#waiting.length > 0;
  }

  /** Queues a function that publishes an event. Unless there was a backlog, `advance` must follow. */
  add(publish: () => void): void {
    this.#waiting.push(publish);
  }

  /** Publishes the next events. It leaves at most those of one write, so writes cannot outrun it. */
  advance(): void {
    this.flush(Math.max(STEP_EVENTS, this.#waiting.length - RANGE_KEYS_MAX));
    if (!this.hasBacklog || this.#isScheduled) return;
    this.#isScheduled = true;
    this.#clock.defer(() => {
      this.#isScheduled = false;
      this.advance();
    });
  }

  flush(count = this.#waiting.length): void {
    for (const publish of this.#waiting.splice(0, count)) publish();
  }
}
