import { REPACK_SHARE_MIN } from '../../kv/lmdb/page-fill.ts';
import type { Input } from '../../raft/input.ts';
import type { Index, Millis } from '../../raft/types.ts';
import { CHECK_MS, RETRY_MS } from '../../storage/space/intervals.ts';
import { HEADROOM_BYTES, isNoSpaceError } from '../../storage/space/volume.ts';
import { SerialQueue } from '../../util/serial-queue.ts';
import type { ServiceContext } from '../context.ts';
import { type Budget, COPY_HEADROOM_BYTES, measureData } from '../disk/budget.ts';
import type { DiskUsage, NodeSpace } from '../disk/node-space.ts';
import type { Snapshotter } from '../snapshots/snapshotter.ts';

/** An idle node defragments its file once more than half of it, and this much, is free. */
const IDLE_GAIN_BYTES_MIN = 16 << 20;

export type ReclaimerContext = Pick<ServiceContext, 'clock' | 'logger' | 'stateMachine'> & {
  readonly space: NodeSpace;
  /** Null if the state machine does not support snapshots. */
  readonly snapshotter: Pick<Snapshotter, 'take' | 'discardRetained'> | null;
  /** Passes an input to the Raft core. */
  readonly submit: (input: Input) => void;
  readonly measureBudget: () => Budget;
  /** Called after each round, so that the caller can measure again. */
  readonly onReclaimed: () => void;
  /** Receives any failure other than a lack of space. Such a failure must stop the node. */
  readonly onError: (reason: unknown) => void;
};

/** The result of a check, and what the other nodes need of this one. */
export type Measurement = {
  readonly disk: DiskUsage;
  readonly budget: Budget;
  /** Whether a decision waits for the exact size of the data, which takes a flush. */
  readonly needsExactData: boolean;
  /** Of the followers without room to catch up, the smallest that the data fits on, or null. */
  readonly follower: { readonly applied: Index; readonly installable: number } | null;
};

/** The size of the database file before and after a defragmentation. */
export type DefragResult = { readonly before: number; readonly after: number };

/**
 * Returns unused space to the file system. Deleted data lingers in the change history, the journal,
 * the free and sparse pages of the database file, the log and the snapshots. The reclaimer works in
 * rounds, one at a time, for as long as the budget is low.
 */
export class Reclaimer {
  /** True while a flush is in progress, so that the data may look larger than it is. */
  isFlushing = false;
  readonly #context: ReclaimerContext;
  readonly #queue = new SerialQueue();
  #rounds = 0;
  #requestedRounds = 0;
  /** The measurements that started the last round. Without a change, another would gain nothing. */
  #lastRound = '';
  #snapshotFailedAt: Millis = Number.NEGATIVE_INFINITY;
  #repackFailedAt: Millis = Number.NEGATIVE_INFINITY;
  /** Whether a write or a follower waits for the space in sparse pages. */
  #isRepackRequested = false;
  /** The free space at the last check, and what older snapshots and a copy in progress held then. */
  #roomForCopy = 0;
  /** The index of the last snapshot that replaced the whole log. */
  #compactedIndex: Index = 0;
  /**
   * Whether the database file may have shrunk below the size of the newest snapshot. After a power
   * failure on a full disk, a node can rebuild its database only from a snapshot that fits that file.
   */
  #maySnapshotExceedFile = true;
  #idleCheck: { readonly at: Millis; readonly usedBytes: number | undefined };

  constructor(context: ReclaimerContext) {
    const usedBytes = context.stateMachine.managedStorage?.usage?.usedBytes;
    this.#context = context;
    this.#idleCheck = { at: context.clock.now(), usedBytes };
  }

  /** Whether snapshots keep failing, so that the log is not garbage that a write can wait for. */
  get hasSnapshotFailed(): boolean {
    return this.#context.clock.now() - this.#snapshotFailedAt < RETRY_MS;
  }

  /**
   * Makes the next round merge the pages that deletes have left sparse, if that is possible and
   * worthwhile. Returns whether it is, which means that the data is about to shrink.
   */
  requestRepack(): boolean {
    this.#isRepackRequested = this.#repackGain > 0;
    return this.#isRepackRequested;
  }

  get #repackGain(): number {
    const { clock, stateMachine } = this.#context;
    const usage = stateMachine.managedStorage?.usage;
    if (!usage?.sparseBytes || clock.now() - this.#repackFailedAt < RETRY_MS) return 0;
    const { usedBytes, journalBytes, sparseBytes } = usage;
    const fits = usedBytes - journalBytes - sparseBytes + COPY_HEADROOM_BYTES <= this.#roomForCopy;
    return fits && sparseBytes >= measureData(usage) * REPACK_SHARE_MIN ? sparseBytes : 0;
  }

  /** Applies the limits of the history and the log, and starts a round if one is due. */
  onMeasured(measurement: Measurement): void {
    const { disk, budget, needsExactData, follower } = measurement;
    const { stateMachine, space } = this.#context;
    const { applied, managedStorage: storage } = stateMachine;
    const isLow = budget.isLow || space.gauges.awaitedSnapshot.bytes !== null;
    if (this.#requestedRounds === 0) {
      const forFollower = follower ? (follower.installable - budget.data) / 2 : Infinity;
      const { unflushedBytes = 0, historyBytes = 0 } = storage?.usage ?? {};
      const forData = space.historyFor?.(budget.data + unflushedBytes, historyBytes) ?? Infinity;
      storage?.limitHistory(Math.min(budget.historyLimit, forData, forFollower));
      space.gauges.reclaimer.set({ isReclaiming: isLow || follower !== null });
    }
    const copyBytes = storage?.usage?.copyBytes ?? 0;
    this.#roomForCopy = disk.free + disk.snapshots - disk.newestSnapshot + copyBytes;
    if (this.#rounds > 0) return;
    if (this.#isRepackDue(budget)) {
      this.#run(() => this.#repack(isLow)).catch(this.#context.onError);
      return;
    }
    const { installable } = follower ?? {};
    const round = [applied, disk.free, budget.space, isLow, needsExactData, installable].join();
    const work = round !== this.#lastRound && this.#findWork(measurement, isLow);
    if (work) this.#lastRound = round;
    const job = work || this.#findIdleWork(budget);
    if (job) this.#run(() => ignoreFullDisk(job())).catch(this.#context.onError);
  }

  /**
   * Reclaims all the space that it can, on request. Resolves to null if it was interrupted.
   *
   * @throws {StorageError} FULL or IO.
   */
  defragment(dropHistory: boolean): Promise<DefragResult | null> {
    const { stateMachine, space } = this.#context;
    this.#requestedRounds += 1;
    return this.#run(async () => {
      try {
        space.gauges.reclaimer.set({ isReclaiming: true });
        if (dropHistory) stateMachine.managedStorage?.limitHistory(0);
        await this.#flush();
        const result = await this.#defragmentFile();
        if (result === null) return null;
        await this.#attemptSnapshot();
        await this.#awaitCompaction();
        return result;
      } finally {
        this.#requestedRounds -= 1;
      }
    });
  }

  /** While nothing waits for it, a repack must double the room, so that repacks stay rare. */
  #isRepackDue({ data, dataLimit, isFull }: Budget): boolean {
    const room = isFull || this.#isRepackRequested ? 0 : Math.max(0, dataLimit - data);
    this.#isRepackRequested = false;
    return this.#repackGain > room;
  }

  async #repack(isLow: boolean): Promise<void> {
    const { clock, snapshotter } = this.#context;
    if (isLow) await snapshotter?.discardRetained();
    if (!(await ignoreFullDisk(this.#defragmentFile()))) this.#repackFailedAt = clock.now();
  }

  #findWork(measurement: Measurement, isLow: boolean): (() => Promise<unknown>) | null {
    const { disk, budget, needsExactData, follower } = measurement;
    const usage = this.#context.stateMachine.managedStorage?.usage;
    const { applied = Infinity, installable = Infinity } = follower ?? {};
    const isServed = applied < this.#compactedIndex && disk.newestSnapshot <= installable;
    const replacesLog = follower !== null && !isServed && budget.canCopy;
    if (isLow || replacesLog) {
      return async () => {
        if (isLow) await this.#reclaim();
        if (replacesLog) await this.#replaceLog(installable);
      };
    }
    if (!usage) return null;
    const isUncertain = usage.unflushedBytes > 0 || usage.hasUnflushedDeletes;
    if (isUncertain && needsExactData) return () => this.#flush();
    // A busy node soon reuses the pages that flushes and trimming free.
    if (this.#isMostlyFree(budget.logLimit)) return () => this.#defragmentFile();
    this.#maySnapshotExceedFile &&= disk.newestSnapshot > usage.fileBytes;
    return this.#maySnapshotExceedFile && budget.canCopy ? () => this.#takeSnapshot() : null;
  }

  #findIdleWork({ isFull, canCopy }: Budget): (() => Promise<unknown>) | null {
    const { clock, stateMachine } = this.#context;
    const { managedStorage: storage } = stateMachine;
    const [previous, now] = [this.#idleCheck, clock.now()];
    if (now - previous.at < RETRY_MS) return null;
    const usage = storage?.usage;
    this.#idleCheck = { at: now, usedBytes: usage?.usedBytes };
    // Only a snapshot shows that the state of a custom state machine has shrunk.
    if (!storage) return isFull && canCopy ? () => this.#takeSnapshot() : null;
    if (!usage || usage.fileBytes < IDLE_GAIN_BYTES_MIN) return null;
    if (usage.usedBytes !== previous.usedBytes) return null;
    return async () => {
      if (usage.hasUnflushedDeletes) await this.#flush();
      if (this.#isMostlyFree(IDLE_GAIN_BYTES_MIN)) await this.#defragmentFile();
    };
  }

  #isMostlyFree(bytesMin: number): boolean {
    const usage = this.#context.stateMachine.managedStorage?.usage;
    return !!usage && usage.fileBytes - usage.usedBytes > Math.max(bytesMin, usage.usedBytes);
  }

  async #run<T>(round: () => Promise<T>): Promise<T> {
    this.#rounds += 1;
    try {
      return await this.#queue.run(round);
    } finally {
      this.#rounds -= 1;
      this.#context.onReclaimed();
    }
  }

  /** Does what needs no copy of the database, and then the copy that frees the most. */
  async #reclaim(): Promise<void> {
    const { snapshotter, measureBudget } = this.#context;
    await snapshotter?.discardRetained();
    await ignoreFullDisk(this.#flush());
    const { gains, canCopy } = measureBudget();
    const names = (['defragment', 'snapshot'] as const).filter((it) => canCopy && gains[it] > 0);
    for (const name of names.toSorted((a, b) => gains[b] - gains[a])) {
      const step = name === 'defragment' ? this.#defragmentFile() : this.#takeSnapshot();
      if (await ignoreFullDisk<unknown>(step)) return;
    }
  }

  /** Replaces the log with a new snapshot, so that a follower skips what it has no room for. */
  async #replaceLog(installable: number): Promise<void> {
    const { snapshotter, stateMachine } = this.#context;
    await this.#flush();
    const usedBytes = stateMachine.managedStorage?.usage?.usedBytes ?? 0;
    if (usedBytes + HEADROOM_BYTES > installable) return;
    await this.#takeSnapshot();
    await snapshotter?.discardRetained();
  }

  async #flush(): Promise<void> {
    this.isFlushing = true;
    try {
      await this.#context.stateMachine.managedStorage?.flush();
    } finally {
      this.isFlushing = false;
    }
  }

  /** Resolves to true if there is a snapshot that the log did not start from before. */
  async #takeSnapshot(): Promise<boolean> {
    const { clock, snapshotter, stateMachine, submit } = this.#context;
    if (!snapshotter) return false;
    const isDue = clock.now() - this.#snapshotFailedAt >= CHECK_MS.idle;
    const snapshot = isDue ? await this.#attemptSnapshot() : null;
    const isNew = snapshot !== null && snapshot > this.#compactedIndex;
    if (isNew) this.#compactedIndex = snapshot;
    if (isNew || snapshot === null) this.#lastRound = '';
    // Trimming has made the database smaller than its snapshot, which only a later one can replace.
    else if (stateMachine.managedStorage) submit({ kind: 'ExpiryDue' });
    return isNew;
  }

  async #attemptSnapshot(): Promise<Index | null> {
    const { clock, snapshotter, stateMachine } = this.#context;
    const snapshot = await snapshotter?.take();
    const fileBytes = stateMachine.managedStorage?.usage?.fileBytes ?? 0;
    // A failure is not retried for this reason, because its cause may last, as a disk quota does.
    if (!snapshot || snapshot.bytes <= fileBytes) this.#maySnapshotExceedFile = false;
    this.#snapshotFailedAt = snapshot ? Number.NEGATIVE_INFINITY : clock.now();
    return snapshot?.index ?? null;
  }

  /** Waits until the log has stopped shrinking, because it is compacted in the background. */
  async #awaitCompaction(): Promise<void> {
    const { clock, space, snapshotter } = this.#context;
    // If nothing was applied since the newest snapshot, no new one has shortened the log.
    await snapshotter?.discardRetained();
    let [bytes, previousBytes] = [space.measure().log, Number.POSITIVE_INFINITY];
    while (bytes < previousBytes) {
      await new Promise<void>((resolve) => clock.after(CHECK_MS.busy, resolve));
      [previousBytes, bytes] = [bytes, space.measure().log];
    }
  }

  async #defragmentFile(): Promise<DefragResult | null> {
    const { stateMachine, space, logger } = this.#context;
    const { managedStorage: storage } = stateMachine;
    const before = storage?.usage?.fileBytes;
    if (before === undefined || !(await storage?.defragment())) return null;
    this.#isRepackRequested = false;
    this.#maySnapshotExceedFile = true;
    const result = { before, after: storage?.usage?.fileBytes ?? 0 };
    space.gauges.reclaimer.set({ defragmentations: space.gauges.reclaimer.defragmentations + 1 });
    logger.info('database.defragmented', result);
    return result;
  }
}

/** A step that does not fit is tried again when keys are deleted or the free space changes. */
async function ignoreFullDisk<T>(work: Promise<T>): Promise<T | null> {
  try {
    return await work;
  } catch (reason) {
    if (!isNoSpaceError(reason)) throw reason;
    return null;
  }
}
