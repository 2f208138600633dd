import assert from 'node:assert/strict';
import { createHistogram } from 'node:perf_hooks';

/**
 * Measures the requests to one cluster, and checks that their revisions respect real time: a request
 * that starts after another has returned sees at least the revision that the other saw. This part of
 * linearizability needs no history, so it covers every request of a run.
 */
export class Requests {
  completed = 0;
  failed = 0;
  /** The highest revision that any reply has shown. */
  rev = 0;
  /** The latencies in microseconds, including those of failed requests. The sampler resets them. */
  readonly latencies = createHistogram();

  /** Measures a request that makes no promise about its revision, such as a stale read. */
  async measure<T>(request: () => Promise<T>): Promise<T> {
    const startedAt = performance.now();
    try {
      const reply = await request();
      this.completed += 1;
      return reply;
    } catch (error) {
      this.failed += 1;
      throw error;
    } finally {
      this.latencies.record(Math.ceil((performance.now() - startedAt) * 1000) || 1);
    }
  }

  async write<T extends { readonly rev: number }>(request: () => Promise<T>): Promise<T> {
    const floor = this.rev;
    const reply = await this.measure(request);
    this.#observe(reply.rev, floor, request);
    return reply;
  }

  /** Measures a linearizable read or a lease read. */
  async read<T extends { readonly at: number }>(request: () => Promise<T>): Promise<T> {
    const floor = this.rev;
    const reply = await this.measure(request);
    this.#observe(reply.at, floor, request);
    return reply;
  }

  #observe(rev: number, floor: number, request: () => unknown): void {
    if (rev < floor) {
      assert.fail(
        `not linearizable: a request saw rev ${rev}, but rev ${floor} was seen before it started: ${request}`,
      );
    }
    this.rev = Math.max(this.rev, rev);
  }
}
