import type { Entry } from '../../raft/log/entry.ts';
import type { EntryId, HardState, Index, Millis } from '../../raft/types.ts';
import { assert } from '../../util/assert.ts';
import { InvariantViolation } from '../../util/errors.ts';
import type { Timer } from '../fs/disk.ts';
import type { LogStore } from '../log-store.ts';
import { batchBytes } from './batch.ts';
import { type Coalesced, type Content, coalesce, type Storable } from './coalesce.ts';
import { Spare } from './preallocate.ts';
import { FIRST_BATCH, nextSegmentBytes, SECTOR_BYTES } from './segment.ts';
import type { Batch, Chain } from './segment-writer.ts';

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
  readonly #chain: Chain;
  readonly #spare: Spare;
  /** Why nothing can be stored or read any more. */
  #closed: Error | null = null;
  /** It is being closed: the last mark is on its way, and nothing may come between. */
  #isClosing = false;
  underWay: Promise<void> | null = null;
  /** The mark that is being written. It never fails: a failure is kept in `#closed`. */
  #marking: Promise<void> | null = null;
  #commits = 0;
  #stopTimer: (() => void) | null = null;
  #syncMs = 0;
  #tellFailure: (reason: unknown) => void = () => {};
  readonly failed: Promise<never> = new Promise((_, reject) => {
    this.#tellFailure = reject;
  });

  constructor(chain: Chain, options: WalOptions) {
    this.#options = { inThreadBytes: IN_THREAD_BYTES, idleMs: IDLE_MS, ...options };
    this.#chain = chain;
    this.#spare = new Spare(chain.files, options.timer);
    // Whoever does not ask is told by the next call.
    this.failed.catch(() => {});
    if (!chain.hasMark) this.#startTimer();
  }

  commit(writes: readonly Storable[]): Promise<void> | void {
    this.#mustBeOpen();
    assert(!this.#isClosing, 'the log is being closed');
    assert(this.underWay === null, 'the log takes one commit at a time');
    const content = coalesce(writes, this.#chain.hard, this.#chain.positions.last);
    if (content === null) return;
    this.#commits += 1;
    this.#startTimer();
    if (this.#isQuick(content)) {
      this.#storeNow(content);
      return;
    }
    this.underWay = this.#commitLater(content);
    return this.underWay;
  }

  async read(from: Index, bytesMax: number): Promise<readonly Entry[]> {
    this.#mustBeOpen();
    const { positions, files } = this.#chain;
    // it was there when the caller looked, and has been compacted since
    return from <= positions.base.index ? [] : files.read(positions, from, bytesMax);
  }

  async compact(upTo: Index): Promise<EntryId> {
    this.#mustBeOpen();
    const { positions, files } = this.#chain;
    const segment = positions.compact(Math.min(upTo, positions.last.index));
    if (segment !== null) await files.removeBefore(segment);
    return this.#chain.positions.base;
  }

  bytesAfter(index: Index): number {
    return this.#chain.positions.bytesAfter(index);
  }

  /** Waits for the commit in flight, and marks all that is stored unless storing has failed. */
  async close(): Promise<void> {
    this.#isClosing = true;
    // How it ends is told to who committed, and kept in #closed.
    await this.underWay?.catch(() => {});
    this.#stopTimer?.();
    await this.#marking;
    try {
      if (this.#closed === null && !this.#chain.hasMark) await this.#store(this.#nothing());
    } finally {
      this.#closed ??= new InvariantViolation('the log is closed');
      await this.#spare.close();
      await this.#chain.files.close();
    }
  }

  async #commitLater(content: Coalesced): Promise<void> {
    try {
      if (this.#marking !== null) await this.#marking;
      if (content.base !== null) await this.#beginAnew(content.hard, content.base);
      if (content.base === null || content.entries.length > 0) await this.#store(content);
    } finally {
      this.underWay = null;
    }
  }

  async #store(content: Content): Promise<void> {
    this.#mustBeOpen();
    try {
      if (!this.#chain.hasRoom(content)) await this.#rotate(content);
      await this.#append(content);
      this.#lookAhead();
    } catch (reason) {
      throw this.#fail(reason);
    }
  }

  #storeNow(content: Content): void {
    try {
      const startedAt = this.#options.timer.now();
      const batch = this.#chain.write(content);
      this.#chain.segment.file.syncNow();
      this.#settle(batch, startedAt);
      this.#lookAhead();
    } catch (reason) {
      throw this.#fail(reason);
    }
  }

  /**
   * Leaves all segments behind for a new one that says so. It is durable before the others go, so
   * recovery finds either log, and knows from the snapshot which of them counts.
   */
  async #beginAnew(hard: HardState, base: EntryId): Promise<void> {
    this.#mustBeOpen();
    try {
      await this.#spare.discard();
      await this.#chain.begin(this.#options.segmentBytes, hard, base);
      await this.#chain.files.removeBefore(this.#chain.segment.id);
    } catch (reason) {
      throw this.#fail(reason);
    }
  }

  async #append(content: Content, next?: number): Promise<void> {
    const startedAt = this.#options.timer.now();
    const batch = this.#chain.write(content, next);
    await this.#chain.segment.file.sync();
    this.#settle(batch, startedAt);
  }

  /**
   * Ends the active segment with a batch that names the next one, and goes on there. The next one
   * was durable before it is named, and is named before it is used: so a lost file is missed.
   */
  async #rotate({ entries }: Content): Promise<void> {
    const id = this.#chain.segment.id + 1;
    const bytesMin = FIRST_BATCH + batchBytes(entries) + SECTOR_BYTES;
    const next = await this.#spare.take(id, bytesMin, this.#nextBytes());
    try {
      await this.#append(this.#nothing(), id);
    } finally {
      // closed with the others, whatever comes of it
      this.#chain.files.segments.push(next);
    }
    this.#chain.end = FIRST_BATCH;
  }

  #settle(batch: Batch, startedAt: Millis): void {
    this.#chain.settle(batch);
    this.#syncMs += (this.#options.timer.now() - startedAt - this.#syncMs) / SYNCS_AVERAGED;
  }

  #lookAhead(): void {
    const { end, segment } = this.#chain;
    if (end * 2 > segment.bytes) this.#spare.begin(segment.id + 1, this.#nextBytes());
  }

  #nothing(): Content {
    return { hard: this.#chain.hard, entries: [] };
  }

  #nextBytes(): number {
    return nextSegmentBytes(this.#chain.segment.bytes, this.#options.segmentBytes);
  }

  /** A lone small write on a quick disk is over sooner without a detour through the thread pool. */
  #isQuick(content: Coalesced): boolean {
    return (
      content.base === null &&
      this.#marking === null &&
      this.#syncMs <= IN_THREAD_MS_MAX &&
      content.entries.length <= IN_THREAD_ENTRIES_MAX &&
      batchBytes(content.entries) <= this.#options.inThreadBytes &&
      this.#chain.hasRoom(content)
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
    if (this.#closed !== null) return;
    if (this.underWay !== null || this.#commits !== commits) {
      this.#startTimer();
      return;
    }
    this.#marking = this.#store(this.#nothing()).then(
      () => {
        this.#marking = null;
      },
      // Nobody waits for a mark, so its node would go on with a log that takes nothing more.
      (reason: unknown) => this.#tellFailure(reason),
    );
  }

  #mustBeOpen(): void {
    if (this.#closed !== null) throw this.#closed;
  }

  /** The end: what the disk holds now is found out by reading it back after a restart. */
  #fail(reason: unknown): unknown {
    this.#closed ??= reason as Error;
    this.#stopTimer?.();
    this.#stopTimer = null;
    return this.#closed;
  }
}
