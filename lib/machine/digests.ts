import type { Index, NodeId } from '../raft/types.ts';
import { DigestComparer } from '../storage/digest-comparer.ts';
import type { DigestComparison, StateDigest } from '../storage/state-machine-hooks.ts';
import { ValueDigest } from './codec/digest.ts';
import { ExactEncoder } from './codec/encoder.ts';
import type { Bookkeeping } from './replicated.ts';

/** The number of tokens that digests may encode per log entry, on average, in a mature cluster. */
const TOKENS_PER_ENTRY = 1;
/** A young cluster may spend this many tokens divided by its index, so that mistakes show early. */
const EARLY_TOKENS = 1 << 16;
/** The fixed cost of a digest, expressed in tokens. */
const OVERHEAD_TOKENS = 128;
/** A digest is kept for this many times the largest power of two that divides its index. */
const RETAINED_INTERVALS = 8;

/** Commands wait for a digest, so a larger state is digested only on its regular schedule. */
export const FREQUENT_TOKENS_MAX = 200_000;

/** `sum` covers the state and the outcomes after `sumStart`, and `stateSum` only the state. */
export type MachineDigest = StateDigest & { readonly sumStart: Index; readonly stateSum: number };

/**
 * Detects non-deterministic handlers. A digest covers the whole state and the outcomes of all
 * commands. A larger state is digested less often, so the cost per entry stays constant.
 *
 * Digests are due at multiples of a power of two, and rounder indexes are retained for longer. Two
 * nodes therefore have an index in common, even if one lags or their states differ in size.
 */
export class MachineDigests extends DigestComparer {
  recent: readonly MachineDigest[] = [];
  /** The size of the state at the last attempt. */
  tokens = 0;
  onCompared: ((node: NodeId, isSame: boolean) => void) | null = null;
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
   * Computes the digest at the applied index in steps. The state must not change until the last one.
   *
   * @throws {UnsupportedValueError} if a snapshot could not restore the state.
   */
  *record(
    state: unknown,
    { index, outcomeSum, sumStart }: Readonly<Bookkeeping>,
  ): Generator<undefined, MachineDigest> {
    const encoder = new ExactEncoder(state, 'state', { isState: true });
    const hasher = new ValueDigest();
    try {
      while (!encoder.isDone) {
        hasher.add(encoder.nextTokens());
        if (!encoder.isDone) yield;
      }
    } finally {
      this.tokens = encoder.tokens;
      const entries =
        (encoder.tokens + OVERHEAD_TOKENS) / Math.max(TOKENS_PER_ENTRY, EARLY_TOKENS / index);
      const isEveryEntry = entries <= 1 || encoder.tokens < this.#everyEntryBelowTokens;
      this.#interval = isEveryEntry ? 1 : 2 ** Math.ceil(Math.log2(entries));
    }
    const stateSum = hasher.sum;
    const digest = { index, sum: (stateSum ^ outcomeSum) >>> 0, sumStart, stateSum };
    this.recent = [...this.recent.filter((old) => isRetained(old.index, index)), digest];
    return digest;
  }

  override compare(node: NodeId, theirs: readonly StateDigest[]): DigestComparison | null {
    const comparison = super.compare(node, theirs);
    if (comparison) this.onCompared?.(node, comparison.isSame);
    return comparison;
  }

  protected override isSame(ours: MachineDigest, theirs: MachineDigest): boolean {
    return ours.sumStart === theirs.sumStart
      ? ours.sum === theirs.sum
      : ours.stateSum === theirs.stateSum;
  }
}

function isRetained(index: Index, newest: Index): boolean {
  let interval = 1;
  while (index % (2 * interval) === 0) interval *= 2;
  return newest - index <= RETAINED_INTERVALS * interval;
}
