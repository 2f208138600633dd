import type { Entry } from '../../raft/log/entry.ts';
import type { EntryId, HardState, Index, Millis } from '../../raft/types.ts';
import { assert } from '../../util/assert.ts';
import { InvariantViolation } from '../../util/errors.ts';
import type { BackgroundTimer } from '../fs/disk.ts';
import type { LogStore } from '../log-store.ts';
import { CHECK_MS } from '../space/intervals.ts';
import { HEADROOM_BYTES, isNoSpaceError, MINOR_SHARE } from '../space/volume.ts';
import { batchBytes } from './batch.ts';
import { type BatchContent, type CoalescedWrite, coalesce, type WalWrite } from './coalesce.ts';
import { PreallocatedSegment } from './preallocate.ts';
import type { AllocationListener } from './reserve.ts';
import { FIRST_BATCH_OFFSET, nextSegmentBytes, SECTOR_BYTES } from './segment.ts';
import type { EncodedBatch, SegmentWriter } from './segment-writer.ts';

export type WalOptions = {
  /**
   * The size that segments grow to. The first few segments are smaller, and a segment is larger if
   * one batch needs more space.
   */
  readonly segmentBytes: number;
  readonly timer: BackgroundTimer;
  /**
   * The size of the largest batch that may be synced in the calling thread instead of the thread
   * pool, or 0 to always use the pool.
   * @default 4096
   */
  readonly inThreadBytes?: number;
  /**
   * The log writes a seal, an empty batch that shows that all earlier batches are durable, after it
   * has been idle for between `idleMs` and twice `idleMs`.
   * @default 50
   */
  readonly idleMs?: Millis;
  readonly onAllocation?: AllocationListener;
};

const IN_THREAD_BYTES = 4096;
const IDLE_MS = 50;
/** If syncs average longer than this, syncing in this thread would stall the whole node. */
const IN_THREAD_MS_MAX = 1;
/** A batch with more entries than this indicates load, so it is synced in the thread pool. */
const IN_THREAD_ENTRIES_MAX = 2;
/** A node without peers has no messages to handle during a sync, so its limits are this much higher. */
const ALONE_SCALE = 16;
/** The smoothing factor of the moving average of sync times: each sync has a weight of 1/8. */
const SYNCS_AVERAGED = 8;

/** The write-ahead log: a chain of batches, one per sync, in preallocated segment files. */
export class Wal implements LogStore {
  readonly #options: Required<WalOptions>;
  readonly #writer: SegmentWriter;
  readonly #preallocated: PreallocatedSegment;
  /** The error that every call throws once the log has failed or been closed. */
  #closeReason: Error | null = null;
  /** True once `close` has been called. No commit may start before the final seal is written. */
  #isClosing = false;
  pendingCommit: Promise<void> | null = null;
  /**
   * The write of a seal, if one is in progress. The promise never rejects; a failure is stored in
   * `#closeReason`.
   */
  #pendingSeal: Promise<void> | null = null;
  #commitCount = 0;
  #stopTimer: (() => void) | null = null;
  #averageSyncMs = 0;
  readonly #failed = Promise.withResolvers<never>();
  readonly failed: Promise<never> = this.#failed.promise;

  constructor(writer: SegmentWriter, options: WalOptions) {
    this.#options = {
      inThreadBytes: IN_THREAD_BYTES,
      idleMs: IDLE_MS,
      onAllocation: () => {},
      ...options,
    };
    this.#writer = writer;
    this.#preallocated = new PreallocatedSegment(writer.files, options.timer);
    // Callers need not observe `failed`, because their next call throws the same error.
    this.failed.catch(() => {});
    if (!writer.hasSeal) this.#startTimer();
  }

  commit(writes: readonly WalWrite[], isAlone = false): Promise<void> | void {
    this.#assertOpen();
    assert(!this.#isClosing, 'the log is being closed');
    assert(this.pendingCommit === null, 'another commit is already in progress');
    const content = coalesce(writes, this.#writer.hard, this.#writer.entryIndex.last);
    if (content === null) return;
    this.#commitCount += 1;
    this.#startTimer();
    if (this.#canSyncInThread(content, isAlone)) {
      this.#storeInThread(content);
      return;
    }
    this.pendingCommit = this.#commitAsync(content);
    return this.pendingCommit;
  }

  async read(from: Index, bytesMax: number): Promise<readonly Entry[]> {
    this.#assertOpen();
    const { entryIndex, files } = this.#writer;
    // The entry may have been compacted since the caller checked.
    return from <= entryIndex.base.index ? [] : files.read(entryIndex, from, bytesMax);
  }

  async compact(upTo: Index): Promise<EntryId> {
    this.#assertOpen();
    const { entryIndex, files } = this.#writer;
    const segment = entryIndex.compact(Math.min(upTo, entryIndex.last.index));
    if (segment !== null) await files.removeBefore(segment);
    return this.#writer.entryIndex.base;
  }

  bytesAfter(index: Index): number {
    return this.#writer.entryIndex.bytesAfter(index);
  }

  /**
   * Waits for the commit in progress, writes a final seal unless the log has failed, and closes the
   * files.
   */
  async close(): Promise<void> {
    this.#isClosing = true;
    // Ignore a failed commit here. Its caller receives the error, and `#closeReason` stores it.
    await this.pendingCommit?.catch(() => {});
    this.#stopTimer?.();
    await this.#pendingSeal;
    try {
      if (this.#closeReason === null && !this.#writer.hasSeal)
        await this.#store(this.#emptyContent());
    } finally {
      this.#closeReason ??= new InvariantViolation('the log is closed');
      await this.#preallocated.close();
      await this.#writer.files.close();
    }
  }

  async #commitAsync(content: CoalescedWrite): Promise<void> {
    try {
      if (this.#pendingSeal !== null) await this.#pendingSeal;
      if (content.base !== null) await this.#reset(content.hard, content.base);
      if (content.base === null || content.entries.length > 0) await this.#store(content);
    } finally {
      this.pendingCommit = null;
    }
  }

  async #store(content: BatchContent): Promise<void> {
    this.#assertOpen();
    try {
      if (!this.#writer.fits(content)) await this.#rotate(content);
      await this.#append(content);
      this.#preallocateIfDue();
    } catch (error) {
      throw this.#fail(error);
    }
  }

  #storeInThread(content: BatchContent): void {
    try {
      const startedAt = this.#options.timer.now();
      const batch = this.#writer.write(content);
      this.#writer.segment.file.syncBlocking();
      this.#recordSync(batch, startedAt);
      this.#preallocateIfDue();
    } catch (error) {
      throw this.#fail(error);
    }
  }

  /**
   * Replaces all segments with a new one that starts the log after `base`. The new segment is
   * durable before the old ones are removed, so a crash leaves either the old log or the new one.
   * If the old log remains, recovery uses the snapshot to finish the reset.
   */
  async #reset(hard: HardState, base: EntryId): Promise<void> {
    this.#assertOpen();
    try {
      await this.#preallocated.discard();
      const { segmentBytes } = this.#options;
      await this.#withSpace(() => this.#writer.startLog(segmentBytes, hard, base));
      await this.#writer.files.removeBefore(this.#writer.segment.id);
    } catch (error) {
      throw this.#fail(error);
    }
  }

  async #append(content: BatchContent, nextSegment?: number): Promise<void> {
    const startedAt = this.#options.timer.now();
    const batch = this.#writer.write(content, nextSegment);
    await this.#writer.segment.file.sync();
    this.#recordSync(batch, startedAt);
  }

  /**
   * Closes the active segment with a batch that records the next segment's ID, and switches to that
   * segment. The next segment is durable before its ID is recorded, and gets no batches until
   * afterwards, so recovery can detect a missing file.
   */
  async #rotate({ entries }: BatchContent): Promise<void> {
    const id = this.#writer.segment.id + 1;
    const bytesMin = FIRST_BATCH_OFFSET + batchBytes(entries) + SECTOR_BYTES;
    const next =
      (await this.#preallocated.take(bytesMin)) ??
      (await this.#withSpace(() => {
        const bytes = Math.max(bytesMin, this.#nextSegmentBytes());
        return this.#writer.files.createOrUseReserve(id, bytes, { bytesMin });
      }));
    try {
      await this.#append(this.#emptyContent(), id);
    } finally {
      // Register the segment even on failure, so that `close` closes its file.
      this.#writer.files.segments.push(next);
    }
    this.#writer.end = FIRST_BATCH_OFFSET;
  }

  /**
   * Creates a segment once the disk has space for it. Waiting is safe because no part of the batch
   * has been written yet. The rest of the node sees the wait as a disk stall, and learns its cause
   * from `onAllocation`.
   */
  async #withSpace<T>(create: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        const created = await create();
        this.#options.onAllocation('segment', null);
        return created;
      } catch (error) {
        if (!isNoSpaceError(error) || !this.#writer.files.reserve || this.#isClosing) throw error;
        this.#options.onAllocation('segment', error);
      }
      await new Promise<void>((resolve) => this.#options.timer.after(CHECK_MS.busy, resolve));
    }
  }

  #recordSync(batch: EncodedBatch, startedAt: Millis): void {
    this.#writer.recordDurable(batch);
    this.#averageSyncMs +=
      (this.#options.timer.now() - startedAt - this.#averageSyncMs) / SYNCS_AVERAGED;
  }

  #preallocateIfDue(): void {
    const { end, segment, files } = this.#writer;
    files.reserve?.refill();
    if (end * 2 <= segment.bytes || this.#preallocated.isStarted) return;
    this.#preallocated.start(segment.id + 1, this.#nextSegmentBytes());
  }

  #emptyContent(): BatchContent {
    return { hard: this.#writer.hard, entries: [] };
  }

  #nextSegmentBytes(): number {
    const { segmentBytes } = this.#options;
    const volume = this.#writer.files.reserve?.volume;
    const share = (volume?.freeBytes ?? Number.POSITIVE_INFINITY) * MINOR_SHARE;
    const bytesMax = Math.min(segmentBytes, Math.max(HEADROOM_BYTES, Math.floor(share)));
    return nextSegmentBytes(this.#writer.segment.bytes, bytesMax);
  }

  /** A single small write on a fast disk finishes sooner without a handoff to the thread pool. */
  #canSyncInThread(content: CoalescedWrite, isAlone: boolean): boolean {
    const scale = isAlone ? ALONE_SCALE : 1;
    return (
      content.base === null &&
      this.#pendingSeal === null &&
      this.#averageSyncMs <= IN_THREAD_MS_MAX &&
      content.entries.length <= scale * IN_THREAD_ENTRIES_MAX &&
      batchBytes(content.entries) <= scale * this.#options.inThreadBytes &&
      this.#writer.fits(content)
    );
  }

  #startTimer(): void {
    if (this.#stopTimer !== null) return;
    const commitCountAtStart = this.#commitCount;
    this.#stopTimer = this.#options.timer.after(this.#options.idleMs, () =>
      this.#onTimer(commitCountAtStart),
    );
  }

  /**
   * Writes a seal once the log is idle. A seal is an empty batch whose header shows that all
   * earlier batches are durable. Without it, recovery could mistake a damaged last batch for a torn
   * tail, even if that batch was acknowledged long ago.
   */
  #onTimer(commitCountAtStart: number): void {
    this.#stopTimer = null;
    if (this.#closeReason !== null) return;
    if (this.pendingCommit !== null || this.#commitCount !== commitCountAtStart) {
      this.#startTimer();
      return;
    }
    this.#pendingSeal = this.#store(this.#emptyContent()).then(
      () => {
        this.#pendingSeal = null;
      },
      // No caller awaits a seal, so report the failure. Otherwise the node would keep running with
      // a failed log.
      this.#failed.reject,
    );
  }

  #assertOpen(): void {
    if (this.#closeReason !== null) throw this.#closeReason;
  }

  /**
   * Closes the log permanently after an error. Only recovery can find out what the disk holds at this
   * point.
   */
  #fail(error: unknown): unknown {
    this.#closeReason ??= error as Error;
    this.#stopTimer?.();
    this.#stopTimer = null;
    return this.#closeReason;
  }
}
