import { partitionBySize } from '../../protocol/client/multi-request.ts';
import {
  BATCH_TOPIC_PREFIX,
  type BatchTopic,
  batchTopic,
  createHeartbeatFields,
  type EventFields,
  encodeEvent,
  HEARTBEAT_TOPIC,
  KEY_TOPIC_PREFIX,
  type KeyChange,
  keyTopic,
  PROGRESS_TOPIC_PREFIX,
  type PreviousRevs,
  progressTopic,
  type Topic,
} from '../../protocol/events.ts';
import { Raw } from '../../protocol/msgpack/raw.ts';
import type { Snapshot } from '../../raft/log/snapshot.ts';
import type { Message } from '../../raft/message.ts';
import type { Output } from '../../raft/output.ts';
import { committedClusterId } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Millis } from '../../raft/types.ts';
import type { Applied, Change } from '../../storage/state-machine.ts';
import type { LinkEvent } from '../../transport/network.ts';
import type { LoopWorld } from '../context.ts';
import { membersOf, versionNews } from '../requests/local-queries.ts';
import { otherEnd, type SnapshotNews } from '../snapshots/events.ts';
import { MARK_INTERVAL_MS, Marks } from './watch-progress.ts';

/** `raft.commit` is told at most this often, in ms. */
const COMMIT_INTERVAL_MS = 10;
/** Whoever first watches a node later than this after its start is not told that it started. */
const ANNOUNCE_MS = 5000;
/** A batch of changes is full with so many bytes of keys and values. */
const BATCH_BYTES = 64 << 10;

/**
 * The event feed (docs/events.md): what happens in this node, published for whoever subscribes. The
 * leader's beat is one of these events; peers subscribe to it like anybody else.
 */
export class Feed {
  readonly #world: LoopWorld;
  #seq = 0;
  #isAnnounced = false;
  #past: RaftStatus | null = null;
  readonly #newsOfVersion = versionNews();
  #commit = 0;
  #commitAt = Number.NEGATIVE_INFINITY;
  #installing: Snapshot | null = null;
  readonly #marks: Marks<Change>;
  #markedAt = Number.NEGATIVE_INFINITY;

  constructor(world: LoopWorld) {
    this.#world = world;
    this.#marks = new Marks(world.machine.rev);
  }

  /** Publishes unless nobody has subscribed to a prefix of `topic`. */
  publish<T extends Topic>(topic: T, fields: EventFields[T]): void {
    const { network, clock, identity } = this.#world;
    if (!network.hasSubscriber(topic)) return;
    this.#seq += 1;
    const event = { node: identity.node, at: clock.wall(), seq: this.#seq, ...fields };
    network.publish(topic, encodeEvent(event));
  }

  /** The leader's beat: one publish, whatever the size of the cluster. */
  beat(heartbeat: Message<'Heartbeat'>): void {
    this.publish(HEARTBEAT_TOPIC, createHeartbeatFields(heartbeat, this.#world.identity));
  }

  onDecided(outcome: Output): void {
    const { status, applyBatch } = outcome;
    const { machine, reporter } = this.#world;
    reporter?.onDecided(outcome, this.#world, this);
    this.#installing = applyBatch?.install ?? this.#installing;
    const now = this.#world.clock.now();
    if (!this.#isAnnounced) this.#announce(now);
    const past = this.#past;
    if (status !== past) {
      this.#past = status;
      const { role, term, leader } = status;
      if (role !== past?.role) this.publish('raft.role', { role, term });
      if (leader !== past?.leader) this.publish('raft.leader', { leader, term });
      if (past && status.configuration !== past.configuration) {
        const { members, joint, index } = membersOf(status);
        this.publish('raft.members', { members, joint, index });
      }
      const version = this.#newsOfVersion(past, status);
      if (version) this.publish('cluster.version', version);
    }
    if (now - this.#markedAt >= MARK_INTERVAL_MS) this.#mark(now);
    if (status.commit === this.#commit || now - this.#commitAt < COMMIT_INTERVAL_MS) return;
    this.#commit = status.commit;
    this.#commitAt = now;
    const { applied, rev } = machine;
    this.publish('raft.commit', { commit: status.commit, applied, rev });
  }

  /** A node takes a turn at every heartbeat at least, so that marks need no timer of their own. */
  #mark(now: number): void {
    const { network, machine } = this.#world;
    this.#markedAt = now;
    this.#marks.watch(
      network.listSubscriptions(PROGRESS_TOPIC_PREFIX),
      network.listSubscriptions(BATCH_TOPIC_PREFIX),
    );
    this.#marks.skipTo(machine.rev);
    const history = this.#past && committedClusterId(this.#past);
    const whose = history === null ? {} : { history };
    for (const { prefix, ...fields } of this.#marks.due()) {
      this.publish(progressTopic(prefix), { ...fields, ...whose });
    }
  }

  /** Watchers need a moment to connect again to a node that has restarted. */
  #announce(now: Millis): void {
    const { startedAt, network, version } = this.#world;
    const isLate = now - startedAt >= ANNOUNCE_MS;
    if (!isLate && !network.hasSubscriber('node.start')) return;
    this.#isAnnounced = true;
    if (!isLate) this.publish('node.start', { version });
  }

  onLeaving(): void {
    this.publish('node.stop', { version: this.#world.version });
  }

  /** What was taken, sent or received; that it is installed shows when the state is there. */
  onSnapshot(news: SnapshotNews): void {
    if (news.kind === 'failed' || news.kind === 'damaged' || news.kind === 'lost') return;
    const { kind, snapshot } = news;
    const { index, bytes } = snapshot;
    this.publish('raft.snapshot', { kind, index, bytes, ...otherEnd(news) });
  }

  #onInstalled(): void {
    const { machine } = this.#world;
    if (!this.#installing || machine.applied < this.#installing.index) return;
    const { index, bytes } = this.#installing;
    this.#installing = null;
    this.publish('raft.snapshot', { kind: 'installed', index, bytes });
  }

  onApplied(batch: readonly Applied[]): void {
    this.#onInstalled();
    const { network } = this.#world;
    const [marked, batched] = [
      network.listSubscriptions(PROGRESS_TOPIC_PREFIX),
      network.listSubscriptions(BATCH_TOPIC_PREFIX),
    ];
    this.#marks.watch(marked, batched);
    const isEachWanted = network.hasSubscriberUnder(KEY_TOPIC_PREFIX);
    // mostly nobody watches, and then nothing need be made of what changed
    if (marked.length === 0 && batched.length === 0 && !isEachWanted) return;
    for (const { changes } of batch) {
      for (const change of changes) {
        const after = this.#marks.note(change);
        if (isEachWanted) this.#tellChange(change, after);
      }
    }
    for (const { prefix, after, changes } of this.#marks.takeBatches()) {
      this.#tellBatch(batchTopic(prefix), after, changes);
    }
  }

  #tellChange(change: Change, after: PreviousRevs): void {
    const topic = keyTopic(change.key);
    if (!this.#world.network.hasSubscriber(topic)) return;
    this.publish(topic, after.length === 0 ? told(change) : { ...told(change), after });
  }

  #tellBatch(topic: BatchTopic, since: number, changes: readonly Change[]): void {
    let after = since;
    const bytesOf = ({ key, value }: Change): number => key.length + (value?.length ?? 0);
    for (const part of partitionBySize(changes, BATCH_BYTES, bytesOf)) {
      const { rev } = part.at(-1) as Change;
      this.publish(topic, { after, rev, changes: part.map(told) });
      after = rev;
    }
  }

  onLink(link: LinkEvent): void {
    const { peer, up } = link;
    this.#world.reporter?.onLink(link);
    this.publish(up ? 'peer.up' : 'peer.down', { peer });
  }
}

function told({ rev, key, value }: Change): KeyChange {
  return value === null ? { rev, key, deleted: true } : { rev, key, value: new Raw(value) };
}
