import type { Entry } from '../../raft/log/entry.ts';
import type { EntryId, HardState, Index, Millis } from '../../raft/types.ts';
import { assert } from '../../util/assert.ts';
import { InvariantViolation } from '../../util/errors.ts';
import type { Timer } from '../fs/disk.ts';
import type { LogStore } from '../log-store.ts';
import { batchBytes } from './batch.ts';
import { type BatchContent, type CoalescedWrite, coalesce, type WalWrite } from './coalesce.ts';
import { PreallocatedSegment } from './preallocate.ts';
import { FIRST_BATCH_OFFSET, nextSegmentBytes, SECTOR_BYTES } from './segment.ts';
import type { EncodedBatch, SegmentWriter } from './segment-writer.ts';

export type WalOptions = {
  /** Full size of a segment; the first ones of a log are smaller. An entry may be larger. */
  readonly segmentBytes: number;
  readonly timer: Timer;
  /** Largest batch that may be synced in this thread; 0 for none. Default 4 KiB. */
  readonly inThreadBytes?: number;
  /** Quiet time after which a mark is written, within a factor of two. Default 50 ms. */
  readonly idleMs?: Millis;
};

const IN_THREAD_BYTES = 4096;
const IDLE_MS = 50;
/** A disk slower than this on average would hold up the whole node if it were waited for. */
const IN_THREAD_MS_MAX = 1;
/** Entries of a batch that may be synced in this thread: more of them mean that there is load. */
const IN_THREAD_ENTRIES_MAX = 2;
/** Weight of the past in the mean time of a sync. */
const SYNCS_AVERAGED = 8;

/** The write-ahead log: a chain of batches, one a sync, in segments that are made in advance. */
export class Wal implements LogStore {
  readonly #options: Required<WalOptions>;
  readonly #writer: SegmentWriter;
  readonly #preallocated: PreallocatedSegment;
  /** Why nothing can be stored or read any more. */
  #closeReason: Error | null = null;
  /** It is being closed: the last mark is on its way, and nothing may come between. */
  #isClosing = false;
  pendingCommit: Promise<void> | null = null;
  /** The mark that is being written. It never fails: a failure is kept in `#closed`. */
  #pendingMark: Promise<void> | null = null;
  #commits = 0;
  #stopTimer: (() => void) | null = null;
  #syncMs = 0;
  #reportFailure: (error: unknown) => void = () => {};
  readonly failed: Promise<never> = new Promise((_, reject) => {
    this.#reportFailure = reject;
  });

  constructor(writer: SegmentWriter, options: WalOptions) {
    this.#options = { inThreadBytes: IN_THREAD_BYTES, idleMs: IDLE_MS, ...options };
    this.#writer = writer;
    this.#preallocated = new PreallocatedSegment(writer.files, options.timer);
    // Whoever does not ask is told by the next call.
    this.failed.catch(() => {});
    if (!writer.hasMark) this.#startTimer();
  }

  commit(writes: readonly WalWrite[]): Promise<void> | void {
    this.#assertOpen();
    assert(!this.#isClosing, 'the log is being closed');
    assert(this.pendingCommit === null, 'the log takes one commit at a time');
    const content = coalesce(writes, this.#writer.hard, this.#writer.entryIndex.last);
    if (content === null) return;
    this.#commits += 1;
    this.#startTimer();
    if (this.#canSyncInThread(content)) {
      this.#storeInThread(content);
      return;
    }
    this.pendingCommit = this.#commitAsync(content);
    return this.pendingCommit;
  }

  async read(from: Index, bytesMax: number): Promise<readonly Entry[]> {
    this.#assertOpen();
    const { entryIndex, files } = this.#writer;
    // it was there when the caller looked, and has been compacted since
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

  /** Waits for the commit in flight, and marks all that is stored unless storing has failed. */
  async close(): Promise<void> {
    this.#isClosing = true;
    // How it ends is told to who committed, and kept in #closed.
    await this.pendingCommit?.catch(() => {});
    this.#stopTimer?.();
    await this.#pendingMark;
    try {
      if (this.#closeReason === null && !this.#writer.hasMark)
        await this.#store(this.#emptyContent());
    } finally {
      this.#closeReason ??= new InvariantViolation('the log is closed');
      await this.#preallocated.close();
      await this.#writer.files.close();
    }
  }

  async #commitAsync(content: CoalescedWrite): Promise<void> {
    try {
      if (this.#pendingMark !== null) await this.#pendingMark;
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
   * Leaves all segments behind for a new one that says so. It is durable before the others go, so
   * recovery finds either log, and knows from the snapshot which of them counts.
   */
  async #reset(hard: HardState, base: EntryId): Promise<void> {
    this.#assertOpen();
    try {
      await this.#preallocated.discard();
      await this.#writer.startLog(this.#options.segmentBytes, hard, base);
      await this.#writer.files.removeBefore(this.#writer.segment.id);
    } catch (error) {
      throw this.#fail(error);
    }
  }

  async #append(content: BatchContent, next?: number): Promise<void> {
    const startedAt = this.#options.timer.now();
    const batch = this.#writer.write(content, next);
    await this.#writer.segment.file.sync();
    this.#recordSync(batch, startedAt);
  }

  /**
   * Ends the active segment with a batch that names the next one, and goes on there. The next one
   * was durable before it is named, and is named before it is used: so a lost file is missed.
   */
  async #rotate({ entries }: BatchContent): Promise<void> {
    const id = this.#writer.segment.id + 1;
    const bytesMin = FIRST_BATCH_OFFSET + batchBytes(entries) + SECTOR_BYTES;
    const next = await this.#preallocated.take(id, bytesMin, this.#nextBytes());
    try {
      await this.#append(this.#emptyContent(), id);
    } finally {
      // closed with the others, whatever comes of it
      this.#writer.files.segments.push(next);
    }
    this.#writer.end = FIRST_BATCH_OFFSET;
  }

  #recordSync(batch: EncodedBatch, startedAt: Millis): void {
    this.#writer.recordDurable(batch);
    this.#syncMs += (this.#options.timer.now() - startedAt - this.#syncMs) / SYNCS_AVERAGED;
  }

  #preallocateIfDue(): void {
    const { end, segment } = this.#writer;
    if (end * 2 > segment.bytes) this.#preallocated.start(segment.id + 1, this.#nextBytes());
  }

  #emptyContent(): BatchContent {
    return { hard: this.#writer.hard, entries: [] };
  }

  #nextBytes(): number {
    return nextSegmentBytes(this.#writer.segment.bytes, this.#options.segmentBytes);
  }

  /** A lone small write on a quick disk is over sooner without a detour through the thread pool. */
  #canSyncInThread(content: CoalescedWrite): boolean {
    return (
      content.base === null &&
      this.#pendingMark === null &&
      this.#syncMs <= IN_THREAD_MS_MAX &&
      content.entries.length <= IN_THREAD_ENTRIES_MAX &&
      batchBytes(content.entries) <= this.#options.inThreadBytes &&
      this.#writer.fits(content)
    );
  }

  #startTimer(): void {
    if (this.#stopTimer !== null) return;
    const commits = this.#commits;
    this.#stopTimer = this.#options.timer.after(this.#options.idleMs, () => this.#onTimer(commits));
  }

  /**
   * Once nothing was committed for a while, writes a batch with nothing in it whose mark covers
   * all there is. Until then no mark covers the last batch, however long ago it was acknowledged.
   */
  #onTimer(commits: number): void {
    this.#stopTimer = null;
    if (this.#closeReason !== null) return;
    if (this.pendingCommit !== null || this.#commits !== commits) {
      this.#startTimer();
      return;
    }
    this.#pendingMark = this.#store(this.#emptyContent()).then(
      () => {
        this.#pendingMark = null;
      },
      // Nobody waits for a mark, so its node would go on with a log that takes nothing more.
      (error: unknown) => this.#reportFailure(error),
    );
  }

  #assertOpen(): void {
    if (this.#closeReason !== null) throw this.#closeReason;
  }

  /** The end: what the disk holds now is found out by reading it back after a restart. */
  #fail(error: unknown): unknown {
    this.#closeReason ??= error as Error;
    this.#stopTimer?.();
    this.#stopTimer = null;
    return this.#closeReason;
  }
}
