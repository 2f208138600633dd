import { setTimeout as sleep } from 'node:timers/promises';
import { createRandom } from '../everyday/values.ts';
import { keyOf } from '../pauses-phases.ts';
import type { LargeCluster } from './system.ts';

const INTERVAL_MS = 10;
/** One write in this many is a publish, and the others overwrite random keys. */
const WRITES_PER_JOB = 5;
/** Workers that finish a job at this interval keep the backlog about level. */
export const JOB_MS = INTERVAL_MS * WRITES_PER_JOB;

/** Starts 100 writes a second, whether or not the earlier ones have finished. */
export class LightLoad {
  /** Rejects if a write fails. */
  readonly failed: Promise<never>;
  readonly #pending = new Set<Promise<unknown>>();
  readonly #running: Promise<void>;
  #latenciesMs: number[] = [];
  #isStopped = false;
  #fail: (error: unknown) => void = () => {};

  constructor(cluster: LargeCluster, keys: number) {
    this.failed = new Promise((_, reject) => {
      this.#fail = reject;
    });
    this.failed.catch(() => {}); // Avoids an unhandled rejection between two steps.
    this.#running = this.#run(cluster, keys);
  }

  async #run(cluster: LargeCluster, keys: number): Promise<void> {
    const [random, start] = [createRandom(), performance.now()];
    for (let i = 1; !this.#isStopped; i += 1) {
      await sleep(Math.max(0, start + i * INTERVAL_MS - performance.now()));
      const sentAt = performance.now();
      const write =
        i % WRITES_PER_JOB === 0
          ? cluster.publish(keyOf('new-jobs', i))
          : cluster.put(keyOf('keys', Math.floor(random() * keys)));
      const done: Promise<unknown> = write.then(() => {
        this.#pending.delete(done);
        this.#latenciesMs.push(performance.now() - sentAt);
      }, this.#fail);
      this.#pending.add(done);
    }
  }

  /** Waits for the writes in progress, and returns the sorted latencies since the previous call. */
  async takeLatencies(): Promise<readonly number[]> {
    await Promise.all(this.#pending);
    const latencies = this.#latenciesMs;
    this.#latenciesMs = [];
    return latencies.sort((a, b) => a - b);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    await this.takeLatencies();
  }
}
