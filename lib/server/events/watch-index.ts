import { type Selector, SelectorMap, selectorKind } from '../../protocol/selectors.ts';
import type { BundleEdit } from '../../protocol/watch-bundles.ts';

/** The memory for the members of all bundles. A watch that does not fit fetches its changes. */
const MEMBER_BYTES_MAX = 256 << 20;
const MEMBER_OVERHEAD_BYTES = 200;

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
