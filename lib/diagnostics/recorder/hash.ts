import type { EntryId } from '../../raft/types.ts';

const FACTOR = 0x9e3779b1;
/** These stand for values that are not numbers. No field has one of them as a number. */
const [ABSENT, TRUE] = [-0.25, -0.75];
const float = new Float64Array(1);
const halves = new Int32Array(float.buffer);

/** A 32-bit hash of a sequence of values. It runs on every recorded turn, so it allocates nothing. */
export class Hash {
  #state = 1;

  get value(): number {
    return this.#state >>> 0;
  }

  /** `false`, `null` and `undefined` count as the same value, since a recording may confuse them. */
  add(value: number | boolean | null | undefined): this {
    float[0] = typeof value === 'number' ? value : value ? TRUE : ABSENT;
    const half = Math.imul(this.#state ^ (halves[0] as number), FACTOR);
    const full = Math.imul(half ^ (half >>> 15) ^ (halves[1] as number), FACTOR);
    this.#state = full ^ (full >>> 13);
    return this;
  }

  id(id: EntryId | null | undefined): this {
    return this.add(id?.index).add(id?.term);
  }

  /** Adds only the length and the last item of a list, because it can be long. */
  ids(values: readonly number[] | undefined): this {
    return this.add(values?.length).add(values?.at(-1));
  }

  /** Adds a name such as a message kind. It hashes only the length and two letters, for speed. */
  tag(name: string): this {
    return this.add((name.length << 16) | (name.charCodeAt(0) << 8) | name.charCodeAt(3));
  }
}
