import { wallNow } from '../../util/real-timers.ts';
import { onAbort } from '../common/abort.ts';
import type { Platform } from './platform.ts';

/** A client, as it takes part in a skip of the clock. */
export type SkipListener = {
  /** Resolves when the client is ready for the skip. `skipped` resolves when that is over. */
  prepareForSkip(skipped: Promise<void>): Promise<void>;
};

/** The clocks of the test clusters in this process, by the client endpoints of their nodes. */
const clocks = new Map<string, TestClock>();

/**
 * The wall clock of a test cluster, which `advance` moves. Clients find it by their endpoints, so that
 * the code under test can connect as it does in production.
 */
export class TestClock {
  readonly listeners = new Set<SkipListener>();
  readonly #endpoints: readonly string[];
  offsetMs = 0;

  static find(endpoints: readonly string[]): TestClock | undefined {
    return endpoints.map((endpoint) => clocks.get(endpoint)).find(Boolean);
  }

  constructor(endpoints: readonly string[]) {
    this.#endpoints = endpoints;
    for (const endpoint of endpoints) clocks.set(endpoint, this);
  }

  readonly wall = (): number => wallNow() + this.offsetMs;

  applyTo(platform: Platform): Platform {
    return { ...platform, clock: { ...platform.clock, wall: this.wall } };
  }

  listen(listener: SkipListener, until: AbortSignal): void {
    this.listeners.add(listener);
    onAbort(until, () => this.listeners.delete(listener));
  }

  skip(ms: number): void {
    this.offsetMs += ms;
  }

  /** Runs `skip` while the clients rest, so that their requests cannot race with its clock entries. */
  async whileClientsRest<T>(skip: () => Promise<T>): Promise<T> {
    const { promise: skipped, resolve: onSkipped } = Promise.withResolvers<void>();
    const resting = [...this.listeners].map((client) => client.prepareForSkip(skipped));
    return await Promise.all(resting).then(skip).finally(onSkipped);
  }

  close(): void {
    for (const endpoint of this.#endpoints) clocks.delete(endpoint);
  }
}
