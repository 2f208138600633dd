import { brand } from '../util/brand.ts';
import { fraction, nextRandom } from '../util/random.ts';

/** A seeded pseudorandom number generator. */
export class Prng {
  static {
    brand(Prng, 'Prng');
  }

  #state: number;

  constructor(seed: number) {
    // Scramble the seed, because adjacent seeds would otherwise start with similar values.
    this.#state = nextRandom(Math.imul(seed + 1, 0x9e3779b1) >>> 0);
  }

  /** Returns a number from `low` up to but not including `high`. */
  between(low: number, high: number): number {
    this.#state = nextRandom(this.#state);
    return low + fraction(this.#state) * (high - low);
  }

  /** Returns an integer from `low` to `high`, inclusive. */
  integer(low: number, high: number): number {
    return Math.floor(this.between(low, high + 1));
  }

  /** Returns true with the given probability. */
  happens(probability: number): boolean {
    return this.between(0, 1) < probability;
  }

  pick<T>(items: readonly T[]): T {
    return items[this.integer(0, items.length - 1)] as T;
  }

  /** Returns a random subset of `items` with at most `maxCount` elements. */
  some<T>(items: readonly T[], maxCount: number): T[] {
    const remaining = [...items];
    const chosen: T[] = [];
    for (let n = this.integer(0, maxCount); n > 0 && remaining.length > 0; n -= 1) {
      chosen.push(...remaining.splice(this.integer(0, remaining.length - 1), 1));
    }
    return chosen;
  }
}

/**
 * Derives an independent generator for one component of a run, such as a link, disk or client. Its
 * values do not depend on what other components do, so a shrunk run still resembles the original.
 *
 * The labels are part of the seed: changing one changes every run.
 */
export function derivePrng(seed: number, ...labels: readonly (number | string)[]): Prng {
  let hash = Math.imul(seed ^ 0x5bd1e995, 0x9e3779b1);
  for (const label of labels) {
    for (const character of `${label}/`) {
      hash = Math.imul(hash ^ character.charCodeAt(0), 0x01000193);
      hash ^= hash >>> 15;
    }
  }
  return new Prng(hash >>> 0);
}
