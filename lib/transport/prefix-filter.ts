const HASH_BITS = 23;
/** The parameters of FNV-1a, which yields the hash of each prefix of a topic in one pass. */
const [FNV_OFFSET, FNV_PRIME] = [0x811c9dc5, 0x01000193];

/** A Bloom filter of prefixes. It takes 1 MiB however many it has, and has no false negatives. */
export class PrefixFilter {
  readonly #bits = new Uint8Array(2 ** HASH_BITS / 8);
  readonly #hasLength: boolean[] = [];

  /** @param prefix It must not be empty. */
  add(prefix: string): void {
    let hash = FNV_OFFSET;
    for (let i = 0; i < prefix.length; i += 1)
      hash = Math.imul(hash ^ prefix.charCodeAt(i), FNV_PRIME);
    const bit = hash >>> (32 - HASH_BITS);
    this.#bits[bit >> 3] = (this.#bits[bit >> 3] as number) | (1 << (bit & 7));
    this.#hasLength[prefix.length] = true;
  }

  /** Returns whether `topic` may start with one of the prefixes. */
  matches(topic: string): boolean {
    let hash = FNV_OFFSET;
    for (let i = 0; i < topic.length; i += 1) {
      hash = Math.imul(hash ^ topic.charCodeAt(i), FNV_PRIME);
      const bit = hash >>> (32 - HASH_BITS);
      if (this.#hasLength[i + 1] && (this.#bits[bit >> 3] as number) & (1 << (bit & 7)))
        return true;
    }
    return false;
  }
}
