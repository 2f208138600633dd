import type { Index, Millis } from '../../../raft/types.ts';
import type { StorageUsage } from '../../../storage/space/managed-storage.ts';
import { StorageError } from '../../../util/errors.ts';
import { SerialQueue } from '../../../util/serial-queue.ts';
import type { ServiceContext } from '../../context.ts';
import type { Snapshotter } from '../../snapshots/snapshotter.ts';
import { type Budget, computeBudget, historyBytesWhenLow } from './budget.ts';
import type { DiskUsage, NodeSpace } from './node-space.ts';

const MIB = 1 << 20;
/** On a nearly full disk, a copy is worthwhile if it frees this much, and this share of its size. */
const GAIN_BYTES_MIN = MIB / 4;
const GAIN_SHARE = 1 / 8;
/** With ample space, the file is defragmented once more than half of it, and this much, is free. */
const IDLE_GAIN_BYTES_MIN = 16 * MIB;
/** A busy node waits for this much, which is more than flushes and trimming free and soon reuse. */
const BUSY_GAIN_BYTES_MIN = 1024 * MIB;
/** A node is idle if it applies fewer than `IDLE_ENTRIES` in this time. */
const IDLE_MS = 5000;
const IDLE_ENTRIES = 1000;
/** The pause after a round, as a multiple of its duration. It is short while writes are rejected. */
const COOLDOWN_FACTOR = 4;
const FULL_COOLDOWN_FACTOR = 0.5;
const COOLDOWN_MS_MIN = 250;
const COMPACTION_POLL_MS = 100;
/** The space that a snapshot needs in addition to its content. */
const SNAPSHOT_OVERHEAD_BYTES = MIB / 2;

export type ReclaimerContext = Pick<ServiceContext, 'clock' | 'logger' | 'stateMachine'> & {
  readonly space: NodeSpace;
  /** Null if the state machine does not support snapshots. */
  readonly snapshotter: Pick<Snapshotter, 'take' | 'discardRetained'> | null;
  /** Called after each round, so that the caller can measure again. */
  readonly onReclaimed: () => void;
  /** Receives any failure other than a lack of space. Such a failure must stop the node. */
  readonly onError: (reason: unknown) => void;
};

/** The size of the database file before and after a defragmentation. */
export type DefragResult = { readonly before: number; readonly after: number };

/**
 * Returns unused space to the file system. Deleted data lingers in four places: the change history,
 * the free pages of the database file, the log and the snapshots. On a nearly full disk, the
 * reclaimer clears all four. Otherwise it only defragments a mostly empty file.
 */
export class Reclaimer {
  readonly #context: ReclaimerContext;
  readonly #queue = new SerialQueue();
  #rounds = 0;
  #requestedRounds = 0;
  #isLow = false;
  #spareBytes = 0;
  #lastEnd = { at: Number.NEGATIVE_INFINITY, durationMs: 0 };
  /** The applied index and the free space when the last round on a nearly full disk started. */
  #lastRound: { readonly applied: Index; readonly free: number } | null = null;
  /** The smallest size of the log since the last snapshot that was taken to shorten it. */
  #logFloor = 0;
  #idleCheck: { readonly at: Millis; readonly applied: Index };

  constructor(context: ReclaimerContext) {
    this.#context = context;
    this.#idleCheck = { at: context.clock.now(), applied: context.stateMachine.applied };
  }

  get isRunning(): boolean {
    return this.#rounds > 0;
  }

  /**
   * Starts a round if one is due.
   *
   * @param isFull true if the disk is reported as full. If it is not, but has no headroom, writes are
   * waiting for the result, which overrides the cooldown.
   */
  onMeasured({ free, log }: DiskUsage, { isLow, headroom, spare }: Budget, isFull: boolean): void {
    const { clock, stateMachine } = this.#context;
    const { applied, managedStorage: storage } = stateMachine;
    this.#logFloor = Math.min(this.#logFloor, log);
    this.#isLow = isLow;
    if (this.#requestedRounds === 0) {
      this.#spareBytes = spare;
      this.#publish();
      storage?.limitHistory(isLow ? historyBytesWhenLow(free) : Infinity);
    }
    const factor = isFull ? FULL_COOLDOWN_FACTOR : COOLDOWN_FACTOR;
    const cooldownMs = Math.max(COOLDOWN_MS_MIN, factor * this.#lastEnd.durationMs);
    const isUrgent = headroom <= 0 && !isFull;
    if (this.isRunning || (clock.now() < this.#lastEnd.at + cooldownMs && !isUrgent)) return;
    const last = this.#lastRound;
    if (!isLow) {
      this.#lastRound = null;
      if (this.#isIdle()) this.#start(() => this.#tidy());
      else if (isMostlyFree(storage?.usage, BUSY_GAIN_BYTES_MIN)) {
        this.#start(() => this.#defragmentFile());
      }
    } else if (last?.applied !== applied || Math.abs(free - last.free) >= GAIN_BYTES_MIN) {
      this.#lastRound = { applied, free };
      this.#start(() => this.#reclaim());
    }
  }

  /**
   * Reclaims all the space that it can, on request. Resolves to null if it was interrupted.
   *
   * @throws {StorageError} FULL or IO.
   */
  defragment(dropHistory: boolean): Promise<DefragResult | null> {
    const { stateMachine } = this.#context;
    this.#requestedRounds += 1;
    return this.#run(async () => {
      try {
        this.#publish();
        if (dropHistory) stateMachine.managedStorage?.limitHistory(0);
        await stateMachine.managedStorage?.flush();
        const result = await this.#defragmentFile();
        if (result !== null) await this.#takeSnapshot();
        return result;
      } finally {
        this.#requestedRounds -= 1;
      }
    });
  }

  /**
   * Starts a round that keeps no spare log, and that ends with a snapshot if `prepare` resolves to
   * true. Measurements do not change the limit of the history while it runs.
   */
  startSnapshotRound(prepare: () => Promise<boolean>, onEnd: () => void): void {
    this.#requestedRounds += 1;
    this.#start(async () => {
      try {
        if (!(await prepare())) return;
        this.#spareBytes = 0;
        this.#publish();
        await this.#takeSnapshot();
      } finally {
        this.#requestedRounds -= 1;
        onEnd();
      }
    });
  }

  #sleep(ms: Millis): Promise<void> {
    return new Promise((resolve) => this.#context.clock.after(ms, resolve));
  }

  #publish(): void {
    const isReclaiming = this.#isLow || this.#requestedRounds > 0;
    this.#context.space.gauges.set({
      isReclaiming: isReclaiming ? 1 : 0,
      spareBytes: this.#spareBytes,
    });
  }

  /** Returns true once per `IDLE_MS`, if few entries were applied in that time. */
  #isIdle(): boolean {
    const { at, applied } = this.#idleCheck;
    const now = this.#context.clock.now();
    if (now - at < IDLE_MS) return false;
    this.#idleCheck = { at: now, applied: this.#context.stateMachine.applied };
    return this.#idleCheck.applied - applied < IDLE_ENTRIES;
  }

  #start(round: () => Promise<unknown>): void {
    this.#run(() => ignoreFullDisk(round())).catch(this.#context.onError);
  }

  async #run<T>(round: () => Promise<T>): Promise<T> {
    const { clock, onReclaimed } = this.#context;
    const startedAt = clock.now();
    this.#rounds += 1;
    try {
      return await this.#queue.run(round);
    } finally {
      this.#rounds -= 1;
      const now = clock.now();
      this.#lastEnd = { at: now, durationMs: now - startedAt };
      onReclaimed();
    }
  }

  /** Defragments the file of an idle node if most of it is free. */
  async #tidy(): Promise<void> {
    const { managedStorage: storage } = this.#context.stateMachine;
    const before = storage?.usage;
    if (!storage || !before || before.fileBytes < IDLE_GAIN_BYTES_MIN) return;
    if (before.hasUnflushedDeletes) await storage.flush();
    if (isMostlyFree(storage.usage, IDLE_GAIN_BYTES_MIN)) await this.#defragmentFile();
  }

  /** Makes space on a nearly full disk. A step that does not fit may fit after the next one. */
  async #reclaim(): Promise<void> {
    const { managedStorage: storage } = this.#context.stateMachine;
    const appliedBytes = (await this.#context.snapshotter?.discardRetained()) ?? 0;
    if (storage) await ignoreFullDisk(storage.flush());
    const usage = storage?.usage;
    if (usage && freePageBytes(usage) > Math.max(GAIN_BYTES_MIN, usage.usedBytes * GAIN_SHARE)) {
      await ignoreFullDisk(this.#defragmentFile());
    }
    await this.#snapshotIfWorthwhile(appliedBytes);
  }

  /**
   * Takes a snapshot if that removes enough of the log, or replaces a larger snapshot.
   *
   * @param appliedBytes the size of the entries that were applied since the newest snapshot.
   */
  async #snapshotIfWorthwhile(appliedBytes: number): Promise<void> {
    const { space, stateMachine, snapshotter } = this.#context;
    const disk = space.measure();
    const { snapshot, margin } = computeBudget(
      disk,
      stateMachine.managedStorage?.usage ?? null,
      [],
    );
    const logGain = Math.max(appliedBytes, disk.log - this.#logFloor);
    const gain = logGain + Math.max(0, disk.snapshots - snapshot);
    const gainMin = Math.max(GAIN_BYTES_MIN, Math.min(snapshot * GAIN_SHARE, margin / 4));
    if (!snapshotter || gain < gainMin) return;
    const bytes = snapshot + SNAPSHOT_OVERHEAD_BYTES - (disk.snapshots - disk.newestSnapshot);
    if (disk.free < bytes) return;
    await this.#takeSnapshot();
  }

  /**
   * Takes a snapshot, and waits until the log has stopped shrinking. The log is compacted in the
   * background, and a disk must not be reported as full just before that frees space.
   */
  async #takeSnapshot(): Promise<void> {
    const { space, snapshotter } = this.#context;
    let bytes = space.measure().log;
    if (!(await snapshotter?.take())) return;
    // If nothing was applied since the newest snapshot, no new one has shortened the log.
    await snapshotter?.discardRetained();
    this.#logFloor = bytes;
    let previousBytes: number;
    do {
      await this.#sleep(COMPACTION_POLL_MS);
      previousBytes = bytes;
      bytes = space.measure().log;
    } while (bytes < previousBytes);
  }

  async #defragmentFile(): Promise<DefragResult | null> {
    const { stateMachine, space, logger } = this.#context;
    const { managedStorage: storage } = stateMachine;
    const before = storage?.usage?.fileBytes;
    if (before === undefined || !(await storage?.defragment())) return null;
    const result = { before, after: storage?.usage?.fileBytes ?? 0 };
    space.gauges.set({ defragmentations: space.gauges.get('defragmentations') + 1 });
    logger.info('database.defragmented', result);
    return result;
  }
}

function freePageBytes({ fileBytes, usedBytes }: StorageUsage): number {
  return fileBytes - usedBytes;
}

function isMostlyFree(usage: StorageUsage | null | undefined, bytesMin: number): boolean {
  return !!usage && freePageBytes(usage) > Math.max(bytesMin, usage.usedBytes);
}

export function isFullDisk(reason: unknown): reason is StorageError {
  return reason instanceof StorageError && reason.code === 'FULL';
}

/** A step that does not fit is tried again when keys are deleted or the free space changes. */
async function ignoreFullDisk(work: Promise<unknown>): Promise<void> {
  try {
    await work;
  } catch (reason) {
    if (!isFullDisk(reason)) throw reason;
  }
}
