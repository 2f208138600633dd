import type { Change } from '../../common/operations.ts';
import { estimateChangeBytes } from './items.ts';
import type { PrefixRange, RevisionRange } from './revision-range.ts';

/** Once this many prefixes start with the same character, at least half of them form a group. */
export const SEPARATE_PREFIXES_MAX = 128;
/** A smaller group is not worth the changes of other keys that it receives. */
const GROUP_SIZE_MIN = SEPARATE_PREFIXES_MAX / 8;

type Subscriber = { subscribe(prefix: string): void; unsubscribe(prefix: string): void };
type OnRange = (prefix: string, range: RevisionRange) => void;

/**
 * Subscribes once to the common start of many watched prefixes, and divides its changes among them.
 * libzmq walks all subscribed topics whenever a connection closes, so thousands would block the node.
 */
export class PrefixGroups {
  readonly #subscriber: Subscriber;
  readonly #onRange: OnRange;
  /** The prefixes that have their own subscription, by their first character. */
  readonly #separate = new Map<string, Set<string>>();
  /** By the subscribed start. */
  readonly #groups = new Map<string, Group>();

  constructor(subscriber: Subscriber, onRange: OnRange) {
    this.#subscriber = subscriber;
    this.#onRange = onRange;
  }

  /** @param prefix It must not be present. */
  add(prefix: string): void {
    for (const [start, group] of this.#groups)
      if (prefix.startsWith(start)) return group.add(prefix);
    const [first = ''] = prefix;
    const similar = (this.#separate.get(first) ?? new Set()).add(prefix);
    this.#separate.set(first, similar);
    this.#subscriber.subscribe(prefix);
    if (similar.size >= SEPARATE_PREFIXES_MAX) this.#formGroup(similar);
  }

  remove(prefix: string): void {
    const [first = ''] = prefix;
    if (this.#separate.get(first)?.delete(prefix)) return this.#subscriber.unsubscribe(prefix);
    for (const [start, { members }] of this.#groups) {
      if (!members.delete(prefix)) continue;
      if (members.size >= GROUP_SIZE_MIN) return;
      this.#groups.delete(start);
      this.#subscriber.unsubscribe(start);
      for (const member of members.keys()) this.add(member);
      return;
    }
  }

  /** Passes on a range of a subscribed prefix. */
  divide({ prefix, range }: PrefixRange): void {
    const group = this.#groups.get(prefix);
    if (group === undefined) this.#onRange(prefix, range);
    else for (const part of group.divide(range)) this.#onRange(part.prefix, part.range);
  }

  #formGroup(similar: Set<string>): void {
    const start = findStartOfHalf([...similar].sort());
    const group = new Group();
    this.#groups.set(start, group);
    this.#subscriber.subscribe(start);
    for (const prefix of similar) {
      if (!prefix.startsWith(start)) continue;
      similar.delete(prefix);
      group.add(prefix);
      if (prefix !== start) this.#subscriber.unsubscribe(prefix);
    }
  }
}

class Group {
  /** For each prefix, a revision after which the group has seen no change of it. */
  readonly members = new Map<string, number>();
  readonly #lengths = new Set<number>();
  /** The group has seen every change in (`#after`, `#upTo`]. */
  #after = 0;
  #upTo = 0;

  add(prefix: string): void {
    this.members.set(prefix, this.#upTo);
    this.#lengths.add(prefix.length);
  }

  /** A progress notification concerns every member, and a batch only those that it changes. */
  divide({ after, upTo, changes, ends }: RevisionRange): readonly PrefixRange[] {
    if (after > this.#upTo) this.#after = after;
    this.#upTo = Math.max(this.#upTo, upTo);
    const extend = (quietRev: number): number => Math.min(after, Math.max(this.#after, quietRev));
    if (changes.length === 0)
      return Array.from(this.members, ([prefix, quietRev]) => ({
        prefix,
        range: { after: extend(quietRev), upTo, changes, ends, bytes: 0 },
      }));
    return Array.from(this.#sort(changes, ends), ([prefix, part]) => {
      const quietRev = this.members.get(prefix) as number;
      this.members.set(prefix, Math.max(quietRev, upTo));
      return { prefix, range: { after: extend(quietRev), upTo, ...part } };
    });
  }

  /** Returns the changes of each member, with the ends of their log entries. */
  #sort(changes: readonly Change[], ends: readonly number[]) {
    const parts = new Map<string, { changes: Change[]; ends: number[]; bytes: number }>();
    let endIndex = 0;
    for (const change of changes) {
      while (Number(ends[endIndex]) < change.rev) endIndex += 1;
      const end = ends[endIndex];
      for (const length of this.#lengths) {
        const prefix = change.key.slice(0, length);
        if (prefix.length < length || !this.members.has(prefix)) continue;
        const part = parts.get(prefix) ?? { changes: [], ends: [], bytes: 0 };
        parts.set(prefix, part);
        part.changes.push(change);
        part.bytes += estimateChangeBytes(change);
        if (end !== undefined && end !== part.ends.at(-1)) part.ends.push(end);
      }
    }
    return parts;
  }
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
