import { type Selector, SelectorMap } from '../../../protocol/selectors.ts';
import { estimateChangeBytes } from '../../common/estimate-bytes.ts';
import type { Change } from '../../common/operations.ts';
import type { PrefixRange, RevisionRange } from './revision-range.ts';

type Member = {
  readonly selector: Selector;
  /** The subscription includes the member's changes only after this revision. */
  readonly firstRev: number;
  /** A revision after which the divider has seen no change of the member. */
  quietRev: number;
};

type Part = { changes: Change[]; ends: number[]; bytes: number };

/** Divides the revision ranges of one subscription among the prefixes and keys that share it. */
export class RangeDivider {
  readonly #members = new SelectorMap<Member>();
  /** The divider has seen every change in (`#after`, `#upTo`]. */
  #after = 0;
  #upTo = 0;

  add(selector: Selector, firstRev: number): void {
    this.#members.set(selector, { selector, firstRev, quietRev: this.#upTo });
  }

  remove(selector: Selector): void {
    this.#members.delete(selector);
  }

  /** A progress notification concerns every member, and a batch only those that it changes. */
  divide({ after, upTo, changes, ends }: RevisionRange): readonly PrefixRange[] {
    if (after > this.#upTo) this.#after = after;
    this.#upTo = Math.max(this.#upTo, upTo);
    const findStart = ({ firstRev, quietRev }: Member): number =>
      Math.max(Math.min(firstRev, upTo), Math.min(after, Math.max(this.#after, quietRev)));
    if (changes.length === 0)
      return Array.from(this.#members.values(), (member) => ({
        prefix: member.selector,
        range: { after: findStart(member), upTo, changes, ends, bytes: 0 },
      }));
    return Array.from(this.#sort(changes, ends), ([member, part]) => {
      const range = { after: findStart(member), upTo, ...part };
      member.quietRev = Math.max(member.quietRev, upTo);
      return { prefix: member.selector, range };
    });
  }

  /** Returns the changes of each member, with the ends of their log entries. */
  #sort(changes: readonly Change[], ends: readonly number[]): ReadonlyMap<Member, Part> {
    const parts = new Map<Member, Part>();
    let endIndex = 0;
    for (const change of changes) {
      while (Number(ends[endIndex]) < change.rev) endIndex += 1;
      const end = ends[endIndex];
      for (const member of this.#members.match(change.key)) {
        const part = parts.getOrInsertComputed(member, () => ({ changes: [], ends: [], bytes: 0 }));
        part.changes.push(change);
        part.bytes += estimateChangeBytes(change);
        if (end !== undefined && end !== part.ends.at(-1)) part.ends.push(end);
      }
    }
    return parts;
  }
}
