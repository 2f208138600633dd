import type { Snapshot } from '../../raft/log/snapshot.ts';
import { configurationAt } from '../../raft/state/configurations.ts';
import type { Index, Millis } from '../../raft/types.ts';
import { StorageError } from '../../util/errors.ts';
import { SerialQueue } from '../../util/serial-queue.ts';
import { Timer } from '../timer.ts';
import type { SnapshotContext } from './context.ts';
import { computeRetentionIndex } from './retention.ts';

/** A snapshot up to here is cheap enough to be taken whenever `everyEntries` says so, in bytes. */
const SMALL_BYTES = 4 << 20;
/** Bytes that the log must have grown by for each byte of a larger one, so that copying is a small part of the work. */
const LOG_GROWTH_FACTOR = 4;
/** So much is enough, or a quarter of the snapshot: after a power cut all of it is applied again. */
const LOG_GROWTH_CAP_BYTES = 64 << 20;
/** After a larger one a node rests so many times as long as that took, so that they take a tenth of its time. */
const COOLDOWN_FACTOR = 9;

/** Takes snapshots of this node's own state machine: one at a time, when enough has happened. */
export class Snapshotter {
  readonly #context: SnapshotContext;
  /** Copying the state and replacing it take turns. */
  readonly #queue = new SerialQueue();
  #inProgress: Promise<Snapshot | null> | null = null;
  /** Where the last one was not taken: it is tried again when as much has happened once more. */
  #failedAt: Index = 0;
  #cooldownUntil: Millis = Number.NEGATIVE_INFINITY;
  /** Retries after the cooldown, because no further entry may be applied to trigger a snapshot. */
  readonly #cooldownTimer: Timer;

  constructor(context: SnapshotContext) {
    this.#context = context;
    this.#cooldownTimer = new Timer(context.clock, () => this.takeIfDue());
  }

  install(snapshot: Snapshot): Promise<void> {
    return this.#queue.run(async () => {
      await this.#context.store.install(snapshot);
      // the log has begun anew after it
      await this.#context.store.setLogBase(snapshot.index);
    });
  }

  /**
   * Takes one if so much was applied since the newest, and no other node is sending us one. All of the
   * database is copied, however little of it has changed: so the larger the newest one is, the more must
   * have been written since, or a large database would do nothing else. Where so much is written within
   * seconds it waits a while, but not beyond `everyBytes`.
   */
  takeIfDue(): void {
    const { clock, stateMachine, log, store, traffic, everyEntries, everyBytes } = this.#context;
    if (this.#inProgress || traffic.incoming) return;
    const previous = Math.max(store.newest?.index ?? 0, this.#failedAt);
    const entries = stateMachine.applied - previous;
    if (entries <= 0) return;
    const bytes = log.bytesAfter(previous);
    const size = store.newest?.bytes ?? 0;
    const requiredBytes = Math.min(
      LOG_GROWTH_FACTOR * (size - SMALL_BYTES),
      Math.max(LOG_GROWTH_CAP_BYTES, size / 4),
    );
    const isFull = bytes >= everyBytes;
    if (!isFull && (entries < everyEntries || bytes < requiredBytes)) return;
    const cooldownMs = isFull ? 0 : this.#cooldownUntil - clock.now();
    if (cooldownMs <= 0) this.take().catch(() => undefined);
    else if (!this.#cooldownTimer.isPending) this.#cooldownTimer.start(cooldownMs);
  }

  stop(): void {
    this.#cooldownTimer.stop();
  }

  /** Takes one now, or waits for the one that is under way. @returns the newest then; null if there is none. */
  take(): Promise<Snapshot | null> {
    this.#inProgress ??= this.#queue
      .run(() => this.#createSnapshot())
      .finally(() => {
        this.#inProgress = null;
      });
    return this.#inProgress;
  }

  async #createSnapshot(): Promise<Snapshot | null> {
    const { clock, stateMachine, log, store, keepBytes, getStatus, onEvent, onError } =
      this.#context;
    const previous = store.newest;
    if (stateMachine.applied === 0 || stateMachine.applied === previous?.index) return previous;
    const startedAt = clock.now();
    try {
      const snapshot = await store.create((index) => configurationAt(getStatus(), index));
      this.#startCooldown(snapshot, startedAt);
      if (snapshot === null) this.#failedAt = stateMachine.applied;
      else if (snapshot !== previous) {
        const retentionIndex = computeRetentionIndex(snapshot.index, log, keepBytes);
        const inputs = [{ kind: 'SnapshotCreated', snapshot, retentionIndex } as const];
        onEvent({ kind: 'taken', snapshot, inputs });
      }
      return snapshot;
    } catch (reason) {
      this.#failedAt = stateMachine.applied;
      const isFull = reason instanceof StorageError && reason.code === 'FULL';
      if (isFull) onEvent({ kind: 'failed', reason: reason.message, inputs: [] });
      else onError(reason);
      return null;
    }
  }

  #startCooldown(snapshot: Snapshot | null, startedAt: Millis): void {
    this.stop();
    const now = this.#context.clock.now();
    const isLarge = snapshot !== null && snapshot.bytes > SMALL_BYTES;
    this.#cooldownUntil = isLarge ? now + COOLDOWN_FACTOR * (now - startedAt) : now;
  }
}
