import { fraction, nextRandom } from '../util/random.ts';

export class Prng {
  #state: number;

  constructor(seed: number) {
    // Neighbouring seeds would begin alike.
    this.#state = nextRandom(Math.imul(seed + 1, 0x9e3779b1) >>> 0);
  }

  /** A number from `low` up to but not including `high`. */
  between(low: number, high: number): number {
    this.#state = nextRandom(this.#state);
    return low + fraction(this.#state) * (high - low);
  }

  whole(low: number, high: number): number {
    return Math.floor(this.between(low, high + 1));
  }

  happens(probability: number): boolean {
    return this.between(0, 1) < probability;
  }

  pick<T>(items: readonly T[]): T {
    return items[this.whole(0, items.length - 1)] as T;
  }

  /** Some of `things`, at most `most`. */
  some<T>(items: readonly T[], maxCount: number): T[] {
    const remaining = [...items];
    const chosen: T[] = [];
    for (let n = this.whole(0, maxCount); n > 0 && remaining.length > 0; n -= 1) {
      chosen.push(...remaining.splice(this.whole(0, remaining.length - 1), 1));
    }
    return chosen;
  }
}

/**
 * Chance of its own for one thing of a run: what one link, disk or client draws does not depend on
 * what the others do. So a run from which something was left out still resembles the whole one.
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
