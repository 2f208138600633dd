import {
  PROGRESS_TOPIC_PREFIX,
  type PreviousRevs,
  type ProgressFields,
  parseBatchTopic,
} from '../../protocol/events.ts';

/** How often a node tells of a prefix that is watched, in ms. */
export const PROGRESS_INTERVAL_MS = 100;
/** Marks at a time. With more prefixes than that each has its turn, less often. */
const NOTIFICATIONS_MAX = 100;

type KeyRevision = { readonly rev: number; readonly key: string };

/** Changes of keys with a prefix: all since `after`. */
type Batch<C> = { readonly prefix: string; readonly after: number; readonly changes: C[] };

type WatchedPrefix<C> = {
  readonly prefix: string;
  readonly bytes: number;
  /** Above it, and up to the rev of the marks, no change is of a key with this prefix. */
  last: number;
  /** Whether somebody wants its changes in batches. */
  isBatched: boolean;
  /** Of what was noted since batches were taken last. */
  batch: Batch<C> | null;
};

/**
 * What makes the event feed complete for those who watch a part of the keys: they see some revs
 * only, so a rev that is missing does not show. For each prefix that is watched this keeps the rev
 * of its last change. Every change tells what came before it, and every mark what came last: both
 * are statements about the history, true on all nodes, by whichever they are made.
 */
export class WatchProgress<C extends KeyRevision> {
  #rev: number;
  /** What `watch` was told. */
  #progressTopics: readonly string[] = [];
  #batchTopics: readonly string[] = [];
  /** By prefix, and how long these are as strings. */
  #watched = new Map<string, WatchedPrefix<C>>();
  #prefixLengths = new Set<number>();
  #rotation: WatchedPrefix<C>[] = [];
  #batches: Batch<C>[] = [];

  /** @param rev of the state that the node begins with. */
  constructor(rev: number) {
    this.#rev = rev;
  }

  /** Which topics of marks and of batches somebody subscribes to, now. */
  setSubscriptions(progressTopics: readonly string[], batchTopics: readonly string[]): void {
    if (progressTopics === this.#progressTopics && batchTopics === this.#batchTopics) return;
    this.#progressTopics = progressTopics;
    this.#batchTopics = batchTopics;
    const batchedPrefixes = new Set(
      batchTopics.map(parseBatchTopic).filter((prefix) => prefix !== null),
    );
    // two of the same prefix would be one that is kept and one that is not
    const prefixes = new Set([
      ...progressTopics.map((topic) => topic.slice(PROGRESS_TOPIC_PREFIX.length)),
      ...batchedPrefixes,
    ]);
    this.#rotation = [...prefixes].map((prefix) => {
      const isBatched = batchedPrefixes.has(prefix);
      const known = this.#watched.get(prefix);
      if (known) return Object.assign(known, { isBatched });
      // of what came before it was watched nothing is known
      return { prefix, bytes: Buffer.byteLength(prefix), last: this.#rev, isBatched, batch: null };
    });
    this.#watched = new Map(this.#rotation.map((watched) => [watched.prefix, watched]));
    this.#prefixLengths = new Set([...prefixes].map(({ length }) => length));
  }

  /** The state was replaced by one at `rev`, and nobody saw the changes between. */
  skipTo(rev: number): void {
    if (rev === this.#rev) return;
    this.#rev = rev;
    for (const watched of this.#rotation) {
      watched.last = rev;
      watched.batch = null; // it cannot speak of what nobody saw
    }
  }

  /** The next change. @returns what came before it, for each watched prefix of its key. */
  record(change: C): PreviousRevs {
    const { rev, key } = change;
    this.skipTo(rev - 1);
    this.#rev = rev;
    const after: (readonly [number, number])[] = [];
    for (const length of this.#prefixLengths) {
      const watched = length <= key.length && this.#watched.get(key.slice(0, length));
      if (!watched) continue;
      after.push([watched.bytes, watched.last]);
      if (watched.isBatched) this.#addToBatch(watched, change);
      watched.last = rev;
    }
    return after;
  }

  #addToBatch(watched: WatchedPrefix<C>, change: C): void {
    if (watched.batch === null) {
      watched.batch = { prefix: watched.prefix, after: watched.last, changes: [] };
      this.#batches.push(watched.batch);
    }
    watched.batch.changes.push(change);
  }

  /** What was noted since the last time, for those who want it in batches. */
  drainBatches(): readonly Batch<C>[] {
    const batches = this.#batches;
    if (batches.length === 0) return batches;
    this.#batches = [];
    for (const watched of this.#rotation) watched.batch = null;
    return batches;
  }

  nextNotifications(): readonly ({ readonly prefix: string } & ProgressFields)[] {
    const intervals = Math.max(1, Math.ceil(this.#rotation.length / NOTIFICATIONS_MAX));
    const due = this.#rotation.splice(0, NOTIFICATIONS_MAX);
    this.#rotation.push(...due);
    const every = intervals * PROGRESS_INTERVAL_MS;
    return due.map(({ prefix, last }) => ({ prefix, rev: this.#rev, last, every, batches: true }));
  }
}
