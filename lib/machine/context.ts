import { CLOCK_STEP_MS } from '../raft/log-clock.ts';
import { describeValue } from '../util/describe-value.ts';
import type { Context } from './definition.ts';
import type { Bookkeeping } from './replicated.ts';

const TIMER_MS_MAX = 2 ** 45;

/** The `Context` of one call of a handler. Its functions work when they are destructured. */
export class HandlerContext implements Context {
  readonly index: number;
  readonly now: number;
  readonly version: number;
  /** The timers that the handler has set, or cancelled (null). A rejection discards them. */
  timerChanges: Map<string, number | null> | null = null;
  readonly #bookkeeping: Pick<Bookkeeping, 'clusterId' | 'rev'>;
  readonly #hasOnTimer: boolean;
  readonly #isInTimer: boolean;
  #seed: number | null = null;

  constructor(bookkeeping: Bookkeeping, hasOnTimer: boolean, isInTimer: boolean) {
    this.index = bookkeeping.index;
    this.now = bookkeeping.now;
    this.version = bookkeeping.version;
    this.#bookkeeping = bookkeeping;
    this.#hasOnTimer = hasOnTimer;
    this.#isInTimer = isInTimer;
  }

  /** The generator is SplitMix32. Replaying a log must give the same numbers, so it cannot change. */
  readonly random = (): number => {
    const { clusterId, rev } = this.#bookkeeping;
    // Several timers can fire at one index, so the seed also includes the rev.
    this.#seed ??= mix(mix(mix(clusterId) ^ this.index) ^ rev);
    this.#seed = (this.#seed + 0x9e3779b9) | 0;
    const high = mix(this.#seed) >>> 5;
    const low = mix(this.#seed ^ this.index ^ 0x5bd1e995) >>> 6;
    return (high * 2 ** 26 + low) / 2 ** 53;
  };

  readonly after = (key: string, ms: number): void => {
    if (!this.#hasOnTimer) throw new TypeError('context.after requires onTimer in the machine');
    if (!(typeof ms === 'number' && ms >= 0 && ms <= TIMER_MS_MAX)) {
      throw new RangeError(
        `context.after requires a delay of 0 to 2^45 ms, but got ${describeValue(ms)}`,
      );
    }
    // During a command, log time may be one clock step behind. Add that step,
    // or the timer could fire early.
    const lagMs = this.#isInTimer ? 0 : CLOCK_STEP_MS;
    this.#change(key, this.now + lagMs + Math.max(1, Math.ceil(ms)));
  };

  readonly cancel = (key: string): void => this.#change(key, null);

  #change(key: string, at: number | null): void {
    if (typeof key !== 'string') {
      throw new TypeError(`the key of a timer must be a string, but it is a ${typeof key}`);
    }
    this.timerChanges ??= new Map();
    this.timerChanges.set(key, at);
  }
}

function mix(value: number): number {
  const a = Math.imul(value ^ (value >>> 16), 0x21f0aaad);
  const b = Math.imul(a ^ (a >>> 15), 0x735a2d97);
  return (b ^ (b >>> 15)) >>> 0;
}
