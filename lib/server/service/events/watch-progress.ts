import {
  PROGRESS_TOPIC_PREFIX,
  type PreviousRevs,
  type ProgressFields,
  parseBatchTopic,
} from '../../../protocol/events.ts';

/** The interval between progress notifications for a watched prefix. */
export const PROGRESS_INTERVAL_MS = 100;
/** The number of prefixes that are notified per interval. More than that take turns. */
const ROTATION_SIZE = 100;
/**
 * Under heavy writes the rotation speeds up, so that it completes within this many revisions.
 * Otherwise the changes after the position of a quiet watch could be compacted before its turn.
 */
const ROTATION_REVS = 25_000;
const ROTATION_SIZE_MAX = 500;
/** The maximum number of new or changed prefixes that are notified out of turn per interval. */
const OUT_OF_TURN_MAX = 1000;

type KeyRevision = { readonly rev: number; readonly key: string };

/** All changes to keys with `prefix` that follow the rev `after`. */
type Batch<C> = { readonly prefix: string; readonly after: number; readonly changes: C[] };

type WatchedPrefix<C> = {
  readonly prefix: string;
  /** The length of the prefix in UTF-8 bytes. */
  readonly prefixBytes: number;
  /** The rev of the last change to a key with this prefix, or a later rev if that is unknown. */
  lastRev: number;
  /** The value of `#skipCount` for which `lastRev` and `batch` are valid. */
  skipCount: number;
  /** The number of subscribed topics for this prefix, and how many of them are batch topics. */
  topicCount: number;
  batchTopicCount: number;
  /** The changes recorded since the last call to `drainBatches`. */
  batch: Batch<C> | null;
};

/**
 * Lets a client that watches a prefix detect missed events.
 *
 * Such a client sees only some revs, so a gap does not imply a lost event. This class therefore
 * tracks the rev of the last change to each watched prefix. Each change event names the preceding
 * change, and each progress notification (topic `mark.PREFIX`) names the latest one. Both are facts
 * about the replicated change log, so they hold whichever node publishes them.
 *
 * The work per change and per interval does not depend on the number of watched prefixes.
 */
export class WatchProgress<C extends KeyRevision> {
  #rev: number;
  /** The number of times that revs were skipped, and the rev that the last skip led to. */
  #skipCount = 0;
  #skippedToRev = 0;
  /** The rev at the last call to `nextNotifications`. */
  #notifiedRev: number;
  /** The arguments of the last call to `setSubscriptions`. */
  #progressTopics: readonly string[] = [];
  #batchTopics: readonly string[] = [];
  readonly #watched = new Map<string, WatchedPrefix<C>>();
  /** The number of watched prefixes of each string length. */
  readonly #lengthCounts = new Map<number, number>();
  /** The position of the rotation in `#watched`. */
  #rotation: Iterator<WatchedPrefix<C>, undefined> | null = null;
  /**
   * The prefixes that were subscribed to or changed since their last notification. Their
   * subscribers may have missed an event, and should not wait a whole rotation to find out.
   */
  readonly #outOfTurn = new Set<WatchedPrefix<C>>();
  #batches: Batch<C>[] = [];

  /** @param rev the rev of the state machine at startup. */
  constructor(rev: number) {
    this.#rev = rev;
    this.#notifiedRev = rev;
  }

  /** The longest time until any one prefix is notified again. */
  get everyMs(): number {
    return Math.max(1, Math.ceil(this.#watched.size / ROTATION_SIZE)) * PROGRESS_INTERVAL_MS;
  }

  /** Updates the watched prefixes from the currently subscribed progress and batch topics. */
  setSubscriptions(progressTopics: readonly string[], batchTopics: readonly string[]): void {
    if (progressTopics === this.#progressTopics && batchTopics === this.#batchTopics) return;
    const progress = diffTopics(this.#progressTopics, progressTopics);
    const batches = diffTopics(this.#batchTopics, batchTopics);
    this.#progressTopics = progressTopics;
    this.#batchTopics = batchTopics;
    const toPrefix = (topic: string): string => topic.slice(PROGRESS_TOPIC_PREFIX.length);
    // Additions come first, so that a prefix that remains watched keeps its record.
    for (const topic of progress.added) this.#countTopic(toPrefix(topic), false, 1);
    for (const topic of batches.added) this.#countTopic(parseBatchTopic(topic), true, 1);
    for (const topic of progress.removed) this.#countTopic(toPrefix(topic), false, -1);
    for (const topic of batches.removed) this.#countTopic(parseBatchTopic(topic), true, -1);
  }

  #countTopic(prefix: string | null, isBatch: boolean, delta: 1 | -1): void {
    if (prefix === null) return;
    const watched = this.#watched.get(prefix) ?? this.#watch(prefix);
    watched.topicCount += delta;
    if (isBatch) watched.batchTopicCount += delta;
    if (delta > 0) this.#outOfTurn.add(watched);
    if (watched.topicCount > 0) return;
    this.#watched.delete(prefix);
    this.#outOfTurn.delete(watched);
    this.#countLength(prefix, -1);
  }

  #watch(prefix: string): WatchedPrefix<C> {
    const watched = {
      prefix,
      prefixBytes: Buffer.byteLength(prefix),
      // Nothing is known about the changes made before the prefix was watched.
      lastRev: this.#rev,
      skipCount: this.#skipCount,
      topicCount: 0,
      batchTopicCount: 0,
      batch: null,
    };
    this.#watched.set(prefix, watched);
    this.#countLength(prefix, 1);
    return watched;
  }

  #countLength({ length }: string, delta: 1 | -1): void {
    const count = (this.#lengthCounts.get(length) ?? 0) + delta;
    if (count > 0) this.#lengthCounts.set(length, count);
    else this.#lengthCounts.delete(length);
  }

  /** Advances to `rev` without having seen the changes in between, as after a snapshot install. */
  skipTo(rev: number): void {
    if (rev === this.#rev) return;
    this.#rev = rev;
    this.#skippedToRev = rev;
    this.#skipCount += 1;
  }

  /** Applies the last skip to a prefix that has not been used since. */
  #applySkip(watched: WatchedPrefix<C>): void {
    if (watched.skipCount === this.#skipCount) return;
    watched.skipCount = this.#skipCount;
    watched.lastRev = this.#skippedToRev;
    watched.batch = null; // A batch must not span changes that were not seen.
  }

  /** Records the next change. Returns the preceding rev for each watched prefix of its key. */
  record(change: C): PreviousRevs {
    const { rev, key } = change;
    this.skipTo(rev - 1);
    this.#rev = rev;
    const after: (readonly [number, number])[] = [];
    for (const length of this.#lengthCounts.keys()) {
      const watched = length <= key.length && this.#watched.get(key.slice(0, length));
      if (!watched) continue;
      this.#applySkip(watched);
      after.push([watched.prefixBytes, watched.lastRev]);
      if (watched.batchTopicCount > 0) this.#addToBatch(watched, change);
      watched.lastRev = rev;
      this.#outOfTurn.add(watched);
    }
    return after;
  }

  #addToBatch(watched: WatchedPrefix<C>, change: C): void {
    if (watched.batch === null) {
      watched.batch = { prefix: watched.prefix, after: watched.lastRev, changes: [] };
      this.#batches.push(watched.batch);
    }
    watched.batch.changes.push(change);
  }

  /** Returns and clears the batches collected since the last call. */
  drainBatches(): readonly Batch<C>[] {
    const batches = this.#batches;
    if (batches.length === 0) return batches;
    this.#batches = [];
    for (const { prefix } of batches) {
      const watched = this.#watched.get(prefix);
      if (watched) watched.batch = null;
    }
    return batches;
  }

  /** Returns the notifications that are due in this interval. */
  nextNotifications(): readonly ({ readonly prefix: string } & ProgressFields)[] {
    const due = new Set<WatchedPrefix<C>>();
    for (const watched of this.#outOfTurn) if (due.add(watched).size === OUT_OF_TURN_MAX) break;
    for (let count = this.#rotationSize(); count > 0; count -= 1) due.add(this.#nextInRotation());
    const rev = this.#rev;
    const every = this.everyMs;
    this.#notifiedRev = rev;
    return [...due].map((watched) => {
      this.#outOfTurn.delete(watched);
      this.#applySkip(watched);
      return { prefix: watched.prefix, rev, last: watched.lastRev, every, batches: true };
    });
  }

  #rotationSize(): number {
    const { size } = this.#watched;
    const needed = Math.ceil((size * (this.#rev - this.#notifiedRev)) / ROTATION_REVS);
    return Math.min(size, Math.max(ROTATION_SIZE, needed), ROTATION_SIZE_MAX);
  }

  /** At least one prefix must be watched. A `Map` iterator survives additions and removals. */
  #nextInRotation(): WatchedPrefix<C> {
    const next = this.#rotation?.next().value;
    if (next) return next;
    this.#rotation = this.#watched.values();
    return this.#nextInRotation();
  }
}

/**
 * Compares two lists of topics in one pass. If they are not sorted, a topic may be reported as both
 * added and removed.
 */
function diffTopics(previous: readonly string[], next: readonly string[]) {
  const added: string[] = [];
  const removed: string[] = [];
  for (let i = 0, j = 0; previous !== next && (i < previous.length || j < next.length); ) {
    const before = previous[i];
    const after = next[j];
    if (before === after) {
      i += 1;
      j += 1;
    } else if (after === undefined || (before !== undefined && before < after))
      removed.push(previous[i++] as string);
    else added.push(next[j++] as string);
  }
  return { added, removed };
}
