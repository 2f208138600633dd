const NONE: ReadonlySet<never> = new Set();

/** A map from keys to sets, which keeps no empty set. Items may be deleted during an iteration. */
export class Groups<Key, Item> {
  readonly #sets = new Map<Key, Set<Item>>();

  get isEmpty(): boolean {
    return this.#sets.size === 0;
  }

  get(key: Key): ReadonlySet<Item> {
    return this.#sets.get(key) ?? NONE;
  }

  add(key: Key, item: Item): void {
    this.#sets.set(key, (this.#sets.get(key) ?? new Set<Item>()).add(item));
  }

  delete(key: Key, item: Item): void {
    const set = this.#sets.get(key);
    if (set?.delete(item) && set.size === 0) this.#sets.delete(key);
  }

  *values(): Iterable<Item> {
    for (const set of this.#sets.values()) yield* set;
  }
}
