import type { Snapshot } from '../../raft/log/snapshot.ts';
import { peersOf } from '../../raft/membership/quorum.ts';
import type { Output } from '../../raft/output.ts';
import type { RaftState } from '../../raft/state/state.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Millis, NodeId } from '../../raft/types.ts';
import type { SnapshotContext } from './context.ts';
import { SnapshotDownloads, type SnapshotRange } from './downloads.ts';
import { SnapshotReceiver } from './receiver.ts';
import { refreshSnapshot } from './refresh.ts';
import { type SendAction, SnapshotSender } from './sender.ts';
import { Snapshotter } from './snapshotter.ts';

/** `RetentionWarning` is repeated at this interval for as long as its cause lasts. */
const WARNING_INTERVAL_MS = 60_000;

/** The snapshot operations that clients can request. */
export type SnapshotService = {
  /** Takes a snapshot of everything applied so far. Resolves to null if none can be taken. */
  readonly take: () => Promise<Snapshot | null>;
  /** See `Snapshotter.discardRetained`. */
  readonly discardRetained: () => Promise<void>;
  /** Like `take`, but also pins the snapshot for `readDownload`. */
  readonly openDownload: () => Promise<Snapshot | null>;
  /** Resolves to null if the snapshot is gone or damaged. */
  readonly readDownload: (range: SnapshotRange) => Promise<Uint8Array | null>;
};

/**
 * Owns the components that take, send and receive this node's snapshots. The Raft core decides
 * which snapshot goes to which follower; these components handle the files and the bytes.
 */
export class SnapshotManager {
  readonly snapshotter: Snapshotter;
  readonly receiver: SnapshotReceiver;
  readonly retentionWarning: RetentionWarning;
  readonly #context: SnapshotContext;
  readonly #senders = new Map<NodeId, SnapshotSender>();
  readonly #downloads: SnapshotDownloads;

  constructor(context: SnapshotContext) {
    const onEvent: SnapshotContext['onEvent'] = (event) => {
      context.onEvent(event);
      if (event.kind === 'lost') this.snapshotter.replace(event.snapshot);
      // The transfer of an older snapshot may hold the space that the failed one needs.
      if (event.kind === 'failed') for (const it of this.#senders.values()) it.abortIfOutdated();
    };
    this.#context = { ...context, onEvent };
    this.snapshotter = new Snapshotter(this.#context);
    this.receiver = new SnapshotReceiver(this.#context);
    this.#downloads = new SnapshotDownloads(this.#context);
    this.retentionWarning = new RetentionWarning(this.#context);
  }

  readonly service: SnapshotService = {
    take: () => this.snapshotter.takeCurrent(),
    discardRetained: () => this.snapshotter.discardRetained(),
    openDownload: async () => {
      const snapshot = await this.snapshotter.takeCurrent();
      if (snapshot) this.#downloads.open(snapshot);
      return snapshot;
    },
    readDownload: (range) => this.#downloads.read(range),
  };

  /** Starts outgoing transfers, and passes followers' replies to them. */
  onNotices({ snapshotActions, state }: Output): void {
    for (const action of snapshotActions) {
      if (action.kind === 'reply') this.#senders.get(action.from)?.onReply(action.message);
      if (action.kind === 'send') this.#startSender(action, state.settings.electionMsMin);
    }
  }

  stop(): void {
    this.snapshotter.stop();
    this.#downloads.stop();
    for (const to of [...this.#senders.keys()]) this.#stopSender(to);
  }

  /** Only the leader of the current term sends snapshots, and only to members. */
  stopObsoleteSenders(status: RaftStatus): void {
    const followers = status.role === 'leader' ? peersOf(status.configuration, status.id) : [];
    for (const [to, { action }] of this.#senders) {
      if (!followers.includes(to) || action.term !== status.term) this.#stopSender(to);
    }
  }

  #startSender(action: SendAction, electionMsMin: Millis): void {
    const { to, snapshot } = action;
    // Under heavy load, the log can be long again by the time that a snapshot is complete.
    const refresh = this.#senders.get(to)?.hasRefreshed
      ? null
      : () => refreshSnapshot(this.#context, this.snapshotter, snapshot);
    this.#stopSender(to);
    this.#senders.set(to, new SnapshotSender(action, this.#context, electionMsMin, refresh));
  }

  #stopSender(to: NodeId): void {
    this.#senders.get(to)?.stop();
    this.#senders.delete(to);
  }
}

/**
 * Warns when the leader keeps more log than `snapshot.keepEntries` and `snapshot.keepBytes` allow,
 * because a follower needs the entries after its snapshot (see lib/raft/snapshot.ts).
 */
export class RetentionWarning {
  readonly #context: SnapshotContext;
  #warnedAt: Millis = Number.NEGATIVE_INFINITY;

  constructor(context: SnapshotContext) {
    this.#context = context;
  }

  check({ role, snapshot, log, settings, retentionIndex, applyingIndex, now }: RaftState): void {
    if (role.name !== 'leader' || snapshot === null || now - this.#warnedAt < WARNING_INTERVAL_MS)
      return;
    const configured = Math.max(snapshot.index - settings.keepEntries, retentionIndex);
    const discardable = Math.min(configured, applyingIndex);
    const base = log.base.index;
    if (discardable <= base) return;
    const { logger, log: store } = this.#context;
    for (const [to, { pendingSnapshot, match }] of role.progress) {
      if (pendingSnapshot === 0 || match >= discardable) continue;
      this.#warnedAt = now;
      const bytes = store.bytesAfter(base) - store.bytesAfter(discardable);
      logger.warn('snapshot.retaining', { to, entries: discardable - base, bytes });
    }
  }
}
