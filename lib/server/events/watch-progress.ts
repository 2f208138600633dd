import {
  type ExactProgressTopic,
  exactProgressTopic,
  type PreviousRevs,
  type ProgressFields,
  type ProgressTopic,
  parseBatchTopic,
  parseProgressTopic,
  progressTopic,
} from '../../protocol/events.ts';
import { type Selector, SelectorMap, selectorKind } from '../../protocol/selectors.ts';
import type {
  BundleConfirmation,
  BundleEdit,
  WatchBundleRequest,
} from '../../protocol/watch-bundles.ts';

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
/** The memory for the members of all bundles. A watch that does not fit fetches its changes. */
const MEMBER_BYTES_MAX = 256 << 20;
const MEMBER_OVERHEAD_BYTES = 200;

export type KeyRevision = { readonly rev: number; readonly key: string };

type Notification = {
  readonly topic: ProgressTopic | ExactProgressTopic;
  readonly fields: ProgressFields;
};

/** The kinds of topics that make a prefix watched: `mark.`, `batch.` and `progress.`. */
type TopicKind = 'periodic' | 'batches' | 'exact';

/** All changes to keys with `prefix` that follow the rev `after`. */
export type PrefixBatch<C> = {
  readonly prefix: Selector;
  readonly after: number;
  readonly changes: C[];
  readonly confirms?: BundleConfirmation;
};

type WatchedPrefix<C> = {
  readonly selector: Selector;
  /** The length of the prefix in UTF-8 bytes, or null for a single key or a bundle. */
  readonly prefixBytes: number | null;
  /** Null unless this is a bundle. */
  confirms: BundleConfirmation | null;
  /** The rev of the last change to a key with this prefix, or a later rev if that is unknown. */
  lastRev: number;
  /** The value of `#skipCount` for which `lastRev` and `batch` are valid. */
  skipCount: number;
  /** The number of subscribed topics of each kind for this prefix. */
  readonly topicCounts: Record<TopicKind, number>;
  /** The rev in the last notification on the exact topic, or null if its subscriber has had none. */
  exactRev: number | null;
  /** The changes recorded since the last call to `drainBatches`. */
  batch: PrefixBatch<C> | null;
};

/**
 * Lets a client that watches a prefix detect missed events.
 *
 * Such a client sees only some revs, so a gap does not imply a lost event. This class therefore
 * tracks the rev of the last change to each watched prefix. Each change event names the preceding
 * change, and each progress notification names the latest one. Both are facts about the
 * replicated change log, so they hold whichever node publishes them. A single key or a bundle is
 * tracked in the same way as a prefix.
 *
 * The work per change and per interval does not depend on the number of watched prefixes.
 */
export class WatchProgress<C extends KeyRevision> {
  #rev: number;
  /** The number of times that revs were skipped, and the rev that the last skip led to. */
  #skipCount = 0;
  #skippedToRev = 0;
  /** The rev at the last call to `nextNotifications`. */
  #intervalRev: number;
  /** The arguments of the last call to `setSubscriptions`. */
  #topics: Record<TopicKind, readonly string[]> = { periodic: [], batches: [], exact: [] };
  readonly #watched = new Map<string, WatchedPrefix<C>>();
  readonly #index = new WatchIndex<WatchedPrefix<C>>();
  /** The position of the rotation in `#watched`. */
  #rotation: Iterator<WatchedPrefix<C>, undefined> | null = null;
  /** The rev at the start of the current rotation. */
  #rotationRev = 0;
  /** The rev at the start of the last complete one, which the notifications of every prefix have reached. */
  notifiedRev = 0;
  /**
   * The prefixes that were subscribed to or changed since their last notification. Their
   * subscribers may have missed an event, and should not wait a whole rotation to find out.
   */
  readonly #outOfTurn = new Set<WatchedPrefix<C>>();
  #batches: PrefixBatch<C>[] = [];

  /** @param rev the rev of the state machine at startup. */
  constructor(rev: number) {
    this.#rev = rev;
    this.#intervalRev = rev;
  }

  /** The number of watched prefixes. */
  get size(): number {
    return this.#watched.size;
  }

  /** The longest time until any one prefix is notified again. */
  get everyMs(): number {
    return Math.max(1, Math.ceil(this.#watched.size / ROTATION_SIZE)) * PROGRESS_INTERVAL_MS;
  }

  /** Updates the watched prefixes from the currently subscribed topics of each kind. */
  setSubscriptions(
    periodic: readonly string[],
    batches: readonly string[],
    exact: readonly string[],
  ): void {
    const old = this.#topics;
    if (periodic === old.periodic && batches === old.batches && exact === old.exact) return;
    this.#topics = { periodic, batches, exact };
    const diffs = (['periodic', 'batches', 'exact'] as const).map((kind) => {
      return { kind, ...diffTopics(old[kind], this.#topics[kind]) };
    });
    // Additions come first, so that a prefix that remains watched keeps its record.
    for (const { kind, added } of diffs) for (const topic of added) this.#count(topic, kind, 1);
    for (const { kind, removed } of diffs)
      for (const topic of removed) this.#count(topic, kind, -1);
  }

  #count(topic: string, kind: TopicKind, delta: 1 | -1): void {
    const prefix = kind === 'batches' ? parseBatchTopic(topic) : parseProgressTopic(topic);
    if (prefix === null) return;
    const watched = this.#watched.get(prefix) ?? this.#watch(prefix);
    const { topicCounts } = watched;
    topicCounts[kind] += delta;
    if (topicCounts.exact === 0) watched.exactRev = null;
    if (delta > 0) this.#outOfTurn.add(watched);
    if (topicCounts.periodic + topicCounts.batches + topicCounts.exact > 0) return;
    this.#watched.delete(prefix);
    this.#outOfTurn.delete(watched);
    this.#index.remove(watched);
  }

  #watch(selector: Selector): WatchedPrefix<C> {
    const kind = selectorKind(selector);
    const watched: WatchedPrefix<C> = {
      selector,
      prefixBytes: kind === 'prefix' ? Buffer.byteLength(selector) : null,
      confirms: kind === 'bundle' ? [0, this.#rev] : null,
      // Nothing is known about the changes made before the prefix was watched.
      lastRev: this.#rev,
      skipCount: this.#skipCount,
      topicCounts: { periodic: 0, batches: 0, exact: 0 },
      exactRev: null,
      batch: null,
    };
    this.#watched.set(selector, watched);
    this.#index.add(watched);
    return watched;
  }

  /** Applies the next request of a subscribed bundle. The bundle's next event confirms it. */
  editBundle({ bundle, number, edits }: WatchBundleRequest): void {
    const watched = this.#watched.get(bundle);
    if (watched?.confirms?.[0] !== number - 1 || !this.#index.edit(watched, edits)) return;
    watched.confirms = [number, this.#rev];
    watched.exactRev = null;
    this.#outOfTurn.add(watched);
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
    for (const matches of this.#index.match(key)) {
      for (const watched of matches) {
        this.#applySkip(watched);
        // Several members of one bundle can include the key.
        if (watched.lastRev === rev) continue;
        if (watched.prefixBytes !== null) after.push([watched.prefixBytes, watched.lastRev]);
        if (watched.topicCounts.batches > 0) this.#addToBatch(watched, change);
        watched.lastRev = rev;
        this.#outOfTurn.add(watched);
      }
    }
    return after;
  }

  #addToBatch(watched: WatchedPrefix<C>, change: C): void {
    if (watched.batch === null) {
      const { selector, lastRev, confirms } = watched;
      watched.batch = {
        prefix: selector,
        after: lastRev,
        changes: [],
        ...(confirms && { confirms }),
      };
      this.#batches.push(watched.batch);
    }
    watched.batch.changes.push(change);
  }

  /** Returns and clears the batches collected since the last call. */
  drainBatches(): readonly PrefixBatch<C>[] {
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
  nextNotifications(): readonly Notification[] {
    const due = new Set<WatchedPrefix<C>>();
    for (const watched of this.#outOfTurn) if (due.add(watched).size === OUT_OF_TURN_MAX) break;
    for (let count = this.#rotationSize(); count > 0; count -= 1) due.add(this.#nextInRotation());
    const rev = this.#rev;
    const every = this.everyMs;
    this.#intervalRev = rev;
    const notifications: Notification[] = [];
    for (const watched of due) {
      this.#outOfTurn.delete(watched);
      this.#applySkip(watched);
      const { selector, topicCounts, lastRev, confirms } = watched;
      const fields = {
        rev,
        last: lastRev,
        every,
        batches: true,
        ...(confirms && { confirms }),
      } as const;
      if (topicCounts.periodic > 0) notifications.push({ topic: progressTopic(selector), fields });
      if (topicCounts.exact === 0 || watched.exactRev === rev) continue;
      watched.exactRev = rev;
      notifications.push({ topic: exactProgressTopic(selector), fields });
    }
    return notifications;
  }

  #rotationSize(): number {
    const { size } = this.#watched;
    const needed = Math.ceil((size * (this.#rev - this.#intervalRev)) / ROTATION_REVS);
    return Math.min(size, Math.max(ROTATION_SIZE, needed), ROTATION_SIZE_MAX);
  }

  /** At least one prefix must be watched. A `Map` iterator survives additions and removals. */
  #nextInRotation(): WatchedPrefix<C> {
    const next = this.#rotation?.next().value;
    if (next) return next;
    this.#rotation = this.#watched.values();
    this.notifiedRev = this.#rotationRev;
    this.#rotationRev = this.#rev;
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
  for (let i = 0, j = 0; previous !== next && (i < previous.length || j < next.length);) {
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

/** Finds the watched prefixes, keys and bundles that a changed key concerns. */
export class WatchIndex<Watched extends { readonly selector: Selector }> {
  readonly #bySelector = new SelectorMap<readonly Watched[]>();
  readonly #members = new Map<Watched, Set<Selector>>();
  #freeBytes: number;

  constructor(memberBytesMax = MEMBER_BYTES_MAX) {
    this.#freeBytes = memberBytesMax;
  }

  add(watched: Watched): void {
    if (selectorKind(watched.selector) === 'bundle') this.#members.set(watched, new Set());
    else this.#link(watched.selector, watched);
  }

  remove(watched: Watched): void {
    const members = this.#members.get(watched);
    if (members === undefined) return this.#unlink(watched.selector, watched);
    for (const selector of members) {
      this.#freeBytes += measureMember(selector);
      this.#unlink(selector, watched);
    }
    this.#members.delete(watched);
  }

  /** Changes the members of a bundle. Returns false, and changes nothing, if memory is short. */
  edit(bundle: Watched, edits: readonly BundleEdit[]): boolean {
    const members = this.#members.get(bundle);
    if (!members || (this.#freeBytes <= 0 && edits.some(({ isAdded }) => isAdded))) return false;
    for (const { selector, isAdded } of edits) {
      if (isAdded && !members.has(selector)) {
        members.add(selector);
        this.#freeBytes -= measureMember(selector);
        this.#link(selector, bundle);
      } else if (!isAdded && members.delete(selector)) {
        this.#freeBytes += measureMember(selector);
        this.#unlink(selector, bundle);
      }
    }
    return true;
  }

  /** Returns a list for each selector that includes `key`, so a bundle can be in several. */
  match(key: string): readonly (readonly Watched[])[] {
    return this.#bySelector.match(key);
  }

  #link(selector: Selector, watched: Watched): void {
    this.#bySelector.set(selector, this.#bySelector.get(selector)?.concat(watched) ?? [watched]);
  }

  #unlink(selector: Selector, watched: Watched): void {
    const all = this.#bySelector.get(selector) as readonly Watched[];
    if (all.length === 1) this.#bySelector.delete(selector);
    else this.#bySelector.set(selector, all.toSpliced(all.indexOf(watched), 1));
  }
}

function measureMember({ length }: Selector): number {
  return MEMBER_OVERHEAD_BYTES + 2 * length;
}
