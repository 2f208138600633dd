import type { Snapshot } from '../../raft/log/snapshot.ts';
import { configurationAt } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Index, Millis } from '../../raft/types.ts';
import { isNoSpaceError } from '../../storage/space/volume.ts';
import { describeException } from '../../util/describe-exception.ts';
import { UnsupportedValueError } from '../../util/errors.ts';
import { SerialQueue } from '../../util/serial-queue.ts';
import { Timer } from '../common/timer.ts';
import type { RaftContext } from '../context.ts';
import type { SnapshotContext } from './context.ts';
import {
  computeLogLimits,
  computeRetention,
  findMinRetentionIndex,
  LOG_PER_SNAPSHOT_BYTE,
  SMALL_LOG_BYTES,
} from './retention.ts';

/** A snapshot up to this size is cheap enough to take every `everyEntries` entries. */
const SMALL_SNAPSHOT_BYTES = 4 << 20;
/**
 * The log must grow by this many bytes for each byte of the snapshot above `SMALL_SNAPSHOT_BYTES`,
 * so that snapshots remain a small share of the total work.
 */
const LOG_GROWTH_FACTOR = 4;
/**
 * The cooldown after a large snapshot, as a multiple of its duration. It caps snapshots at 10% of
 * the time.
 */
const COOLDOWN_FACTOR = 9;
/** The minimum time between attempts to replace a damaged snapshot, which fail on a full disk. */
const REPLACE_INTERVAL_MS = 5000;
const NO_LIMIT = { entries: Number.POSITIVE_INFINITY, bytes: Number.POSITIVE_INFINITY };

/**
 * Returns the growth of the log that justifies a snapshot. A node replays all of that log after a
 * power failure, so it exceeds `SMALL_LOG_BYTES` only if copying is expensive. `everyBytes` asks for
 * less of it.
 */
function computeRequiredBytes(snapshotBytes: number, everyBytes: number): number {
  const largeLogBytes = everyBytes
    ? snapshotBytes / 4
    : LOG_PER_SNAPSHOT_BYTE * (snapshotBytes - SMALL_LOG_BYTES);
  return Math.min(
    LOG_GROWTH_FACTOR * (snapshotBytes - SMALL_SNAPSHOT_BYTES),
    Math.max(SMALL_LOG_BYTES, largeLogBytes),
  );
}

/** Takes snapshots of this node's state machine, one at a time, and installs received ones. */
export class Snapshotter {
  readonly #context: SnapshotContext;
  /** Serializes taking and installing snapshots. */
  readonly #queue = new SerialQueue();
  #inProgress: Promise<Snapshot | null> | null = null;
  /** The applied index at the last failed attempt. The thresholds are counted from there. */
  #failedAtIndex: Index = 0;
  /** The index of the last snapshot that this node took because it was due. */
  #scheduledIndex: Index | null = null;
  #cooldownUntil: Millis = Number.NEGATIVE_INFINITY;
  #nextReplaceAt: Millis = Number.NEGATIVE_INFINITY;
  /**
   * Calls `takeIfDue` after the cooldown, since an idle node applies no entry that would call it.
   */
  readonly #cooldownTimer: Timer;

  constructor(context: SnapshotContext) {
    this.#context = context;
    this.#cooldownTimer = new Timer(context.clock, () => this.takeIfDue());
  }

  install(snapshot: Snapshot): Promise<void> {
    return this.#queue.run(async () => {
      await this.#context.store.install(snapshot);
      // The log now starts at the snapshot, so older snapshots can be deleted.
      await this.#context.store.setLogBase(snapshot.index);
    });
  }

  /**
   * Takes a snapshot if enough has been applied since the last one, and none is being received.
   *
   * A snapshot copies the whole database, however little has changed, so the required log growth
   * rises with the snapshot size. A cooldown spaces out large snapshots under heavy load. Reaching
   * `everyBytes`, if it is set, or a limit of the log overrides both rules.
   */
  takeIfDue(): void {
    const { clock, stateMachine, log, store, transfers, everyEntries, everyBytes } = this.#context;
    if (this.#inProgress || transfers.incoming) return;
    const previousIndex = Math.max(store.newest?.index ?? 0, this.#failedAtIndex);
    const share = this.#computeShare();
    const newEntries = stateMachine.applied - previousIndex;
    if (newEntries <= 0) return;
    const newBytes = log.bytesAfter(previousIndex);
    const snapshotBytes = store.newest?.bytes ?? 0;
    const requiredBytes = computeRequiredBytes(snapshotBytes, everyBytes);
    const { after } = computeLogLimits(snapshotBytes, this.#context.space?.gauges);
    const { entries, bytes } = everyBytes
      ? { ...NO_LIMIT, bytes: everyBytes }
      : (this.#context.logMax ?? NO_LIMIT);
    const isOverdue = newBytes >= share * Math.min(bytes, after) || newEntries >= share * entries;
    if (!isOverdue && (newEntries < share * everyEntries || newBytes < share * requiredBytes))
      return;
    if (stateMachine.deployment?.uncheckedReason) return;
    const cooldownMs = isOverdue ? 0 : this.#cooldownUntil - clock.now();
    if (cooldownMs <= 0) void this.#takeScheduled();
    else if (!this.#cooldownTimer.isPending) this.#cooldownTimer.start(cooldownMs);
  }

  async #takeScheduled(): Promise<void> {
    const snapshot = await this.take().catch(() => null);
    this.#scheduledIndex = snapshot?.index ?? this.#scheduledIndex;
  }

  /**
   * Returns the share of the thresholds at which the next snapshot is due. All nodes apply the same
   * log, so they would take their snapshots together and leave no fast quorum. Each voter therefore
   * shortens one interval by a different amount, whenever it may have the same snapshot as the
   * others: after a start, an install or a requested snapshot.
   */
  #computeShare(): number {
    const { store, identity, getStatus } = this.#context;
    if (store.newest?.index === this.#scheduledIndex) return 1;
    const { voters } = getStatus().configuration;
    if (voters.length <= 1) return 1;
    return 1 - (voters.indexOf(identity.node) + 1) / (2 * voters.length);
  }

  /**
   * Takes a snapshot in place of one that could not be read, unless a newer one exists. The log may
   * be compacted up to the lost snapshot, so a follower cannot catch up until it is replaced.
   */
  replace(lost: Snapshot): void {
    const { clock, store } = this.#context;
    if ((store.newest?.index ?? 0) >= lost.index || clock.now() < this.#nextReplaceAt) return;
    this.#nextReplaceAt = clock.now() + REPLACE_INTERVAL_MS;
    this.take().catch(() => undefined);
  }

  stop(): void {
    this.#cooldownTimer.stop();
  }

  /**
   * Takes a snapshot, or joins the one in progress. Resolves to the newest snapshot, or to null if
   * none could be taken.
   */
  take(): Promise<Snapshot | null> {
    this.#inProgress ??= this.#queue
      .run(() => this.#createSnapshot())
      .finally(() => {
        this.#inProgress = null;
      });
    return this.#inProgress;
  }

  /** Like `take`, but never settles for a snapshot that was started before the last entry. */
  async takeCurrent(): Promise<Snapshot | null> {
    const { applied } = this.#context.stateMachine;
    const snapshot = await this.take();
    return snapshot !== null && snapshot.index < applied ? this.take() : snapshot;
  }

  /** Discards the previous snapshot, and the log before the newest one, which needs no free space. */
  discardRetained(): Promise<void> {
    const { store, stateMachine } = this.#context;
    return this.#queue.run(async () => {
      await store.removeFallback();
      const { newest } = store;
      // The core must not hear of a received snapshot in this way before it has installed it.
      if (newest && newest.index <= stateMachine.applied) this.#announce('retention', newest);
    });
  }

  #announce(kind: 'taken' | 'retention', snapshot: Snapshot): void {
    const { log, keepBytes, space, stateMachine, onEvent } = this.#context;
    const limits = computeRetention(snapshot, log, keepBytes, space?.gauges);
    const retentionIndex = Math.max(limits.retentionIndex, findMinRetentionIndex(stateMachine));
    const input = { kind: 'SnapshotCreated', snapshot, ...limits, retentionIndex } as const;
    onEvent({ kind, snapshot, inputs: [input] });
  }

  async #createSnapshot(): Promise<Snapshot | null> {
    const { clock, stateMachine, store, getStatus, onEvent, onError } = this.#context;
    const previous = store.newest;
    if (stateMachine.applied === 0 || stateMachine.applied === previous?.index) return previous;
    const uncheckedReason = stateMachine.deployment?.uncheckedReason;
    if (uncheckedReason) {
      onEvent({ kind: 'failed', reason: uncheckedReason, inputs: [] });
      return null;
    }
    const startedAt = clock.now();
    // A node that is short of space keeps neither an older snapshot nor the log before the new one.
    const gauges = this.#context.space?.gauges;
    const isReclaiming = gauges?.reclaimer.isReclaiming;
    // The free space that a node keeps for a snapshot includes that of the older one.
    const needsRoom = gauges && gauges.disk.free < gauges.disk.required + (previous?.bytes ?? 0);
    try {
      if (isReclaiming || needsRoom) await store.removeFallback();
      const snapshot = await store.create((index) => configurationAt(getStatus(), index));
      if (isReclaiming) await store.removeFallback();
      this.#startCooldown(snapshot, startedAt);
      if (snapshot === null) this.#failedAtIndex = stateMachine.applied;
      else if (snapshot !== previous) this.#announce('taken', snapshot);
      return snapshot;
    } catch (reason) {
      this.#failedAtIndex = stateMachine.applied;
      // The log still holds the state, so the node can keep serving without a snapshot.
      if (!isNoSpaceError(reason) && !(reason instanceof UnsupportedValueError)) {
        onError(reason);
        throw reason;
      }
      onEvent({ kind: 'failed', reason: reason.message, inputs: [] });
      return null;
    }
  }

  #startCooldown(snapshot: Snapshot | null, startedAt: Millis): void {
    this.stop();
    const now = this.#context.clock.now();
    const isLarge = snapshot !== null && snapshot.bytes > SMALL_SNAPSHOT_BYTES;
    this.#cooldownUntil = isLarge ? now + COOLDOWN_FACTOR * (now - startedAt) : now;
  }
}

/**
 * Takes a snapshot of an embedded machine after its node has stopped gracefully, so that the next
 * start, which may run new code, replays no entry. If that fails, the log still holds the state.
 */
export async function takeFinalSnapshot(
  { stateMachine, snapshots, logger }: Pick<RaftContext, 'stateMachine' | 'snapshots' | 'logger'>,
  status: RaftStatus | null,
): Promise<void> {
  if (!snapshots || !status || !stateMachine.deployment?.needsSnapshot()) return;
  const { uncheckedReason } = stateMachine.deployment;
  if (uncheckedReason !== null) {
    const reason =
      `${uncheckedReason}, so its next start replays the log. Before you change the code, run a ` +
      'majority of the nodes together, and await `ready` before `stop()`';
    return logger.warn('snapshot.failed', { reason });
  }
  // A newer snapshot may have arrived, and have replaced the log.
  if (stateMachine.applied <= (snapshots.store.newest?.index ?? 0)) return;
  try {
    const snapshot = await snapshots.store.create((index) => configurationAt(status, index));
    if (snapshot) logger.info('snapshot.taken', { index: snapshot.index, bytes: snapshot.bytes });
  } catch (error) {
    logger.warn('snapshot.failed', { reason: describeException(error).reason });
  }
}
