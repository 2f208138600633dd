import type { Snapshot } from '../../raft/log/snapshot.ts';
import { configurationAt } from '../../raft/state/configurations.ts';
import type { Index, Millis } from '../../raft/types.ts';
import { StorageError } from '../../util/errors.ts';
import { InTurn } from '../../util/serial-queue.ts';
import { Timer } from '../timer.ts';
import type { SnapshotContext } from './context.ts';
import { outgrownBefore } from './retention.ts';

/** A snapshot up to here is cheap enough to be taken whenever `everyEntries` says so, in bytes. */
const SMALL_BYTES = 4 << 20;
/** Bytes that the log must have grown by for each byte of a larger one, so that copying is a small part of the work. */
const WORTH = 4;
/** So much is enough, or a quarter of the snapshot: after a power cut all of it is applied again. */
const ENOUGH_BYTES = 64 << 20;
/** After a larger one a node rests so many times as long as that took, so that they take a tenth of its time. */
const REST = 9;

/** Takes snapshots of this node's own state machine: one at a time, when enough has happened. */
export class TakeSnapshots {
  readonly #site: SnapshotContext;
  /** Copying the state and replacing it take turns. */
  readonly #inTurn = new InTurn();
  #underWay: Promise<Snapshot | null> | null = null;
  /** Where the last one was not taken: it is tried again when as much has happened once more. */
  #failedAt: Index = 0;
  #restsUntil: Millis = Number.NEGATIVE_INFINITY;
  /** Retries after the cooldown, because no further entry may be applied to trigger a snapshot. */
  readonly #cooldownTimer: Timer;

  constructor(site: SnapshotContext) {
    this.#site = site;
    this.#cooldownTimer = new Timer(site.clock, () => this.takeIfDue());
  }

  install(snapshot: Snapshot): Promise<void> {
    return this.#inTurn.run(async () => {
      await this.#site.store.install(snapshot);
      // the log has begun anew after it
      await this.#site.store.setLogBase(snapshot.index);
    });
  }

  /**
   * Takes one if so much was applied since the newest, and no other node is sending us one. All of the
   * database is copied, however little of it has changed: so the larger the newest one is, the more must
   * have been written since, or a large database would do nothing else. Where so much is written within
   * seconds it waits a while, but not beyond `everyBytes`.
   */
  takeIfDue(): void {
    const { clock, machine, log, store, traffic, everyEntries, everyBytes } = this.#site;
    if (this.#underWay || traffic.incoming) return;
    const past = Math.max(store.newest?.index ?? 0, this.#failedAt);
    const entries = machine.applied - past;
    if (entries <= 0) return;
    const bytes = log.bytesAfter(past);
    const size = store.newest?.bytes ?? 0;
    const worth = Math.min(WORTH * (size - SMALL_BYTES), Math.max(ENOUGH_BYTES, size / 4));
    const isFull = bytes >= everyBytes;
    if (!isFull && (entries < everyEntries || bytes < worth)) return;
    const restMs = isFull ? 0 : this.#restsUntil - clock.now();
    if (restMs <= 0) this.take().catch(() => undefined);
    else if (!this.#cooldownTimer.isPending) this.#cooldownTimer.start(restMs);
  }

  stop(): void {
    this.#cooldownTimer.stop();
  }

  /** Takes one now, or waits for the one that is under way. @returns the newest then; null if there is none. */
  take(): Promise<Snapshot | null> {
    this.#underWay ??= this.#inTurn
      .run(() => this.#copy())
      .finally(() => {
        this.#underWay = null;
      });
    return this.#underWay;
  }

  async #copy(): Promise<Snapshot | null> {
    const { clock, machine, log, store, keepBytes, view, onEvent, onError } = this.#site;
    const past = store.newest;
    if (machine.applied === 0 || machine.applied === past?.index) return past;
    const begunAt = clock.now();
    try {
      const snapshot = await store.create((index) => configurationAt(view(), index));
      this.#rest(snapshot, begunAt);
      if (snapshot === null) this.#failedAt = machine.applied;
      else if (snapshot !== past) {
        const retentionIndex = outgrownBefore(snapshot.index, log, keepBytes);
        const inputs = [{ kind: 'SnapshotCreated', snapshot, retentionIndex } as const];
        onEvent({ kind: 'taken', snapshot, inputs });
      }
      return snapshot;
    } catch (reason) {
      this.#failedAt = machine.applied;
      const isFull = reason instanceof StorageError && reason.code === 'FULL';
      if (isFull) onEvent({ kind: 'failed', reason: reason.message, inputs: [] });
      else onError(reason);
      return null;
    }
  }

  #rest(after: Snapshot | null, begunAt: Millis): void {
    this.stop();
    const now = this.#site.clock.now();
    const isLarge = after !== null && after.bytes > SMALL_BYTES;
    this.#restsUntil = isLarge ? now + REST * (now - begunAt) : now;
  }
}
