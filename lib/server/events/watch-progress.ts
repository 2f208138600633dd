import {
  PROGRESS_TOPIC_PREFIX,
  type PreviousRevs,
  type ProgressFields,
  parseBatchTopic,
} from '../../protocol/events.ts';

/** The interval between progress notifications for a watched prefix. */
export const PROGRESS_INTERVAL_MS = 100;
/**
 * The maximum number of notifications per interval. With more prefixes, they are sent in rotation.
 */
const NOTIFICATIONS_MAX = 100;

type KeyRevision = { readonly rev: number; readonly key: string };

/** All changes to keys with `prefix` that follow the rev `after`. */
type Batch<C> = { readonly prefix: string; readonly after: number; readonly changes: C[] };

type WatchedPrefix<C> = {
  readonly prefix: string;
  /** The length of the prefix in UTF-8 bytes. */
  readonly prefixBytes: number;
  /** The rev of the last change to a key with this prefix, or a later rev if that is unknown. */
  lastRev: number;
  /** True if a subscriber wants the changes in batches. */
  isBatched: boolean;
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
 */
export class WatchProgress<C extends KeyRevision> {
  #rev: number;
  /** The arguments of the last call to `setSubscriptions`. */
  #progressTopics: readonly string[] = [];
  #batchTopics: readonly string[] = [];
  /** The watched prefixes, and the set of their string lengths. */
  #watched = new Map<string, WatchedPrefix<C>>();
  #prefixLengths = new Set<number>();
  /** The watched prefixes, in the order in which their next notifications are due. */
  #rotation: WatchedPrefix<C>[] = [];
  #batches: Batch<C>[] = [];

  /** @param rev the rev of the state machine at startup. */
  constructor(rev: number) {
    this.#rev = rev;
  }

  /** Updates the watched prefixes from the currently subscribed progress and batch topics. */
  setSubscriptions(progressTopics: readonly string[], batchTopics: readonly string[]): void {
    if (progressTopics === this.#progressTopics && batchTopics === this.#batchTopics) return;
    this.#progressTopics = progressTopics;
    this.#batchTopics = batchTopics;
    const batchedPrefixes = new Set(
      batchTopics.map(parseBatchTopic).filter((prefix) => prefix !== null),
    );
    // Deduplicate, because only one of two records for the same prefix would be kept up to date.
    const prefixes = new Set([
      ...progressTopics.map((topic) => topic.slice(PROGRESS_TOPIC_PREFIX.length)),
      ...batchedPrefixes,
    ]);
    this.#rotation = [...prefixes].map((prefix) => {
      const isBatched = batchedPrefixes.has(prefix);
      const known = this.#watched.get(prefix);
      if (known) return Object.assign(known, { isBatched });
      // Nothing is known about the changes made before the prefix was watched.
      return {
        prefix,
        prefixBytes: Buffer.byteLength(prefix),
        lastRev: this.#rev,
        isBatched,
        batch: null,
      };
    });
    this.#watched = new Map(this.#rotation.map((watched) => [watched.prefix, watched]));
    this.#prefixLengths = new Set([...prefixes].map(({ length }) => length));
  }

  /** Advances to `rev` without having seen the changes in between, as after a snapshot install. */
  skipTo(rev: number): void {
    if (rev === this.#rev) return;
    this.#rev = rev;
    for (const watched of this.#rotation) {
      watched.lastRev = rev;
      watched.batch = null; // A batch must not span changes that were not seen.
    }
  }

  /** Records the next change. Returns the preceding rev for each watched prefix of its key. */
  record(change: C): PreviousRevs {
    const { rev, key } = change;
    this.skipTo(rev - 1);
    this.#rev = rev;
    const after: (readonly [number, number])[] = [];
    for (const length of this.#prefixLengths) {
      const watched = length <= key.length && this.#watched.get(key.slice(0, length));
      if (!watched) continue;
      after.push([watched.prefixBytes, watched.lastRev]);
      if (watched.isBatched) this.#addToBatch(watched, change);
      watched.lastRev = rev;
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
    for (const watched of this.#rotation) watched.batch = null;
    return batches;
  }

  /** Returns the notifications due now. `every` is the time in ms until a prefix is due again. */
  nextNotifications(): readonly ({ readonly prefix: string } & ProgressFields)[] {
    const intervals = Math.max(1, Math.ceil(this.#rotation.length / NOTIFICATIONS_MAX));
    const due = this.#rotation.splice(0, NOTIFICATIONS_MAX);
    this.#rotation.push(...due);
    const every = intervals * PROGRESS_INTERVAL_MS;
    return due.map(({ prefix, lastRev: last }) => ({
      prefix,
      rev: this.#rev,
      last,
      every,
      batches: true,
    }));
  }
}
