import type { Selector } from '../../../protocol/selectors.ts';
import { type BundleContext, WatchBundle } from './bundle.ts';
import { RangeDivider } from './range-divider.ts';
import type { PrefixRange, RevisionRange } from './revision-range.ts';

/** Once this many prefixes start with the same character, at least half of them form a group. */
export const SEPARATE_PREFIXES_MAX = 128;
/** A smaller group is dissolved, because topics of their own are cheap for so few. */
const GROUP_SIZE_MIN = SEPARATE_PREFIXES_MAX / 8;

type Subscriber = { subscribe(selector: Selector): void; unsubscribe(selector: Selector): void };
type OnRange = (selector: Selector, range: RevisionRange) => void;

type Group = {
  /** The string with which all members start. */
  readonly start: string;
  readonly members: Set<Selector>;
  readonly bundle: WatchBundle;
  readonly divider: RangeDivider;
};

/**
 * Subscribes once for many similar prefixes and keys, and divides the changes among them. libzmq walks
 * all subscribed topics whenever a connection closes, so thousands would block the node. The others
 * keep their own topics, because a node encodes such an event once for all clients.
 */
export class PrefixGroups {
  readonly #subscriber: Subscriber;
  readonly #onRange: OnRange;
  readonly #bundleContext: BundleContext;
  /** The selectors that have their own subscription, by their first character. */
  readonly #separate = new Map<string, Set<Selector>>();
  /** By the subscribed selector. */
  readonly #groups = new Map<Selector, Group>();

  constructor(subscriber: Subscriber, onRange: OnRange, bundleContext: BundleContext) {
    this.#subscriber = subscriber;
    this.#onRange = onRange;
    this.#bundleContext = bundleContext;
  }

  /** @param selector It must not be present. */
  add(selector: Selector): void {
    for (const group of this.#groups.values())
      if (selector.startsWith(group.start)) return addMember(group, selector);
    const [first = ''] = selector;
    const similar = this.#separate.getOrInsert(first, new Set()).add(selector);
    this.#subscriber.subscribe(selector);
    if (similar.size >= SEPARATE_PREFIXES_MAX) this.#formGroup(similar);
  }

  remove(selector: Selector): void {
    const [first = ''] = selector;
    if (this.#separate.get(first)?.delete(selector)) return this.#subscriber.unsubscribe(selector);
    for (const [subscribed, { members, bundle, divider }] of this.#groups) {
      if (!members.delete(selector)) continue;
      divider.remove(selector);
      if (members.size >= GROUP_SIZE_MIN) return bundle.edit(selector, false);
      this.#closeGroup(subscribed);
      for (const member of members) this.add(member);
      return;
    }
  }

  /** Replaces the bundles, whose members the node of a new connection does not know. */
  onConnected(): void {
    for (const [subscribed, group] of [...this.#groups]) this.#replaceGroup(subscribed, group);
  }

  /** Passes on a range of a subscribed selector. */
  divide({ prefix: subscribed, range, confirms }: PrefixRange): void {
    const group = this.#groups.get(subscribed);
    if (group === undefined) return this.#onRange(subscribed, range);
    if (confirms) {
      const [count, rev] = confirms;
      const added = group.bundle.confirm(count);
      if (added === null) return this.#replaceGroup(subscribed, group);
      for (const selector of added) group.divider.add(selector, rev);
    }
    for (const part of group.divider.divide(range)) this.#onRange(part.prefix, part.range);
  }

  #formGroup(similar: Set<Selector>): void {
    const start = findStartOfHalf([...similar].sort());
    const members = [...similar].filter((selector) => selector.startsWith(start));
    this.#openGroup(start, members);
    for (const selector of members) {
      similar.delete(selector);
      this.#subscriber.unsubscribe(selector);
    }
  }

  #openGroup(start: string, members: Iterable<Selector>): void {
    const bundle = new WatchBundle(this.#bundleContext);
    const group: Group = { start, bundle, members: new Set(), divider: new RangeDivider() };
    this.#groups.set(bundle.selector, group);
    this.#subscriber.subscribe(bundle.selector);
    for (const selector of members) addMember(group, selector);
  }

  #replaceGroup(subscribed: Selector, { start, members }: Group): void {
    this.#openGroup(start, members);
    this.#closeGroup(subscribed);
  }

  #closeGroup(subscribed: Selector): void {
    this.#groups.delete(subscribed);
    this.#subscriber.unsubscribe(subscribed);
  }
}

/** The member of a bundle gets no range until the node has confirmed it. */
function addMember({ members, bundle }: Group, selector: Selector): void {
  members.add(selector);
  bundle.edit(selector, true);
}

/** Returns the longest string with which more than half of the prefixes start. */
function findStartOfHalf(sorted: readonly string[]): string {
  let longest = '';
  for (const [i, last] of sorted.slice(sorted.length >> 1).entries()) {
    let start = '';
    for (const character of sorted[i] as string) {
      if (!last.startsWith(character, start.length)) break;
      start += character;
    }
    if (start.length > longest.length) longest = start;
  }
  return longest;
}
