import type { Index } from '../raft/types.ts';
import { DigestComparer } from '../storage/digest-comparer.ts';
import type { StateDigest } from '../storage/state-machine.ts';
import { checksum } from '../util/checksum.ts';
import { ExactEncoder } from './codec/encoder.ts';

/** The number of tokens that digests may encode per log entry, on average, in a mature cluster. */
const TOKENS_PER_ENTRY = 1;
/** A young cluster may spend this many tokens divided by its index, so that mistakes show early. */
const EARLY_TOKENS = 1 << 16;
/** The fixed cost of a digest, expressed in tokens. */
const OVERHEAD_TOKENS = 128;
/** A digest is kept for this many times the largest power of two that divides its index. */
const RETAINED_INTERVALS = 8;

/**
 * Detects non-deterministic handlers. A digest covers the whole state and the outcomes of all
 * commands. A larger state is digested less often, so the cost per entry stays constant.
 *
 * Digests are due at multiples of a power of two, and rounder indexes are retained for longer. Two
 * nodes therefore have an index in common, even if one lags or their states differ in size.
 */
export class MachineDigests extends DigestComparer {
  recent: readonly StateDigest[] = [];
  readonly #everyEntryBelowTokens: number;
  #interval = 1;

  /** @param everyEntryBelowTokens a state up to this size is digested after every entry. */
  constructor(everyEntryBelowTokens = 0) {
    super();
    this.#everyEntryBelowTokens = everyEntryBelowTokens;
  }

  isDue(index: Index): boolean {
    return index % this.#interval === 0;
  }

  /**
   * Computes the digest at `index` in steps. The state must not change until the last one.
   *
   * @throws {UnsupportedValueError} if a snapshot could not restore the state.
   */
  *record(index: Index, state: unknown, outcomeSum: number): Generator<undefined, StateDigest> {
    const encoder = new ExactEncoder(state, 'state');
    let sum = outcomeSum;
    try {
      while (!encoder.isDone) {
        sum = checksum(encoder.nextChunk(), sum);
        if (!encoder.isDone) yield;
      }
    } finally {
      const entries =
        (encoder.tokens + OVERHEAD_TOKENS) / Math.max(TOKENS_PER_ENTRY, EARLY_TOKENS / index);
      const isEveryEntry = entries <= 1 || encoder.tokens < this.#everyEntryBelowTokens;
      this.#interval = isEveryEntry ? 1 : 2 ** Math.ceil(Math.log2(entries));
    }
    const digest = { index, sum };
    this.recent = [...this.recent.filter((old) => isRetained(old.index, index)), digest];
    return digest;
  }
}

function isRetained(index: Index, newest: Index): boolean {
  let interval = 1;
  while (index % (2 * interval) === 0) interval *= 2;
  return newest - index <= RETAINED_INTERVALS * interval;
}
