import { type KeyRange, toBounds } from '../../protocol/client/key-bounds.ts';
import type { KvState } from './state.ts';

/** The number of keys that one step visits, which takes a millisecond or two. */
export const COUNT_STEP_KEYS = 1024;

/**
 * Counts the keys in a range in steps, between which writes continue. Counting a million keys at
 * once would block the event loop for longer than an election timeout.
 *
 * The count is adjusted for each key that is created or deleted behind the scan, so it is exact at
 * the revision of the last step.
 */
export class RunningCount {
  readonly #state: KvState;
  readonly #from: Buffer | null;
  readonly #to: Buffer | null;
  /** The key at which the next step starts, or null before the first step. */
  #next: Buffer | null = null;
  #count = 0;

  constructor(state: KvState, range: KeyRange) {
    this.#state = state;
    [this.#from, this.#to] = toBounds(range);
    state.keyObservers.add(this.#onKey);
  }

  /** Visits the next keys. Returns the count if they were the last ones, and otherwise null. */
  step(): number | null {
    const end = this.#count + COUNT_STEP_KEYS;
    const isComplete = this.#state.values.scan([this.#next ?? this.#from, this.#to], ({ key }) => {
      if (this.#count === end) {
        this.#next = key.toBuffer();
        return false;
      }
      this.#count += 1;
      return true;
    });
    return isComplete ? this.#count : null;
  }

  close(): void {
    this.#state.keyObservers.delete(this.#onKey);
  }

  readonly #onKey = (key: Uint8Array, delta: 1 | -1): void => {
    if (this.#next === null || this.#next.compare(key) <= 0) return;
    if (this.#from === null || this.#from.compare(key) <= 0) this.#count += delta;
  };
}
