import { setImmediate } from 'node:timers/promises';
import type { Client } from '../../../lib/client/client.ts';
import type { Platform } from '../../../lib/client/platform/platform.ts';
import { SYSTEM_PLATFORM } from '../../../lib/client/platform/system-platform.ts';
import { manualClock } from '../../support/manual-clock.ts';
import type { Build } from './build.ts';
import { LockstepLink } from './link.ts';

/** The time of one tick on the client's clock, which makes a round trip 20 ms. */
const TICK_MS = 5;
/** Random numbers stay distinct enough for IDs, but add less than a tick to any backoff. */
const RANDOM_MAX = 2 ** -10;
/** The limit for connecting, for closing, and for the event loop iterations of one tick. */
const STEPS_MAX = 10_000;

/** The client of a build on a lockstep link, with a clock that advances only from tick to tick. */
export class LockstepClient {
  readonly client: Client;
  readonly link: LockstepLink;
  readonly #clock = manualClock();
  readonly #errors: unknown[] = [];

  constructor({ Client, endpoint }: Build) {
    this.link = new LockstepLink(endpoint);
    const startedAtMs = Date.now();
    const platform: Platform = {
      ...SYSTEM_PLATFORM,
      clock: {
        ...this.#clock,
        wall: () => startedAtMs + this.#clock.now(),
        next: (task) => process.nextTick(task),
      },
      random: () => Math.random() * RANDOM_MAX,
      dialNode: (_, listener) => this.link.dial(listener),
      probeMechanism: async () => null,
      onError: (reason) => void this.#errors.push(reason),
    };
    this.client = new Client({ endpoints: [endpoint], follow: false }, platform);
  }

  /** Runs one tick: timers, replies, then `makeCalls`, and then the node's work. */
  async tick(makeCalls = (): void => {}): Promise<void> {
    this.#clock.advance(TICK_MS);
    this.link.deliver();
    await this.#runUntilQuiet();
    makeCalls();
    await this.#runUntilQuiet();
    await this.link.forward();
    if (this.#errors.length > 0) throw this.#errors[0];
  }

  /** Runs ticks until `promise` has settled. */
  async complete(promise: Promise<unknown>): Promise<void> {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => {
      isSettled = true;
    });
    for (let ticks = 0; !isSettled; ticks += 1) {
      if (ticks === STEPS_MAX) throw new Error(`a call has not settled after ${ticks} ticks`);
      await this.tick();
    }
    await promise;
  }

  async close(): Promise<void> {
    await this.complete(this.client.close()).finally(() => this.link.close());
  }

  async #runUntilQuiet(): Promise<void> {
    for (let iterations = 0; iterations < STEPS_MAX; iterations += 1) {
      await setImmediate();
      if (this.#clock.runDeferred() === 0) return;
    }
    throw new Error(`the client is still busy after ${STEPS_MAX} event loop iterations`);
  }
}
