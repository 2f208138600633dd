import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect } from '../../../../lib/client/client.ts';
import { NAMESPACE } from '../../kubernetes/manifest.ts';
import { GUEST_TIMEOUT_MS } from '../guest.ts';

const ENDPOINT = `tcp://raftmq-client.${NAMESPACE}.svc:7201`;

/** A client that places one order after another, each as a key and as a job. No write may fail. */
export class Application {
  /** The orders 1 to this number are acknowledged. */
  count: number;
  readonly #client: Client;
  readonly #pauseMs: number;
  #writing: Promise<void> = Promise.resolve();
  #isPaused = true;
  #slowestMs = 0;

  constructor(secret: string, pauseMs: number, count: number) {
    this.count = count;
    this.#pauseMs = pauseMs;
    this.#client = connect({ endpoints: [ENDPOINT], secret, timeoutMs: GUEST_TIMEOUT_MS });
  }

  /** Writes while `action` runs, and then checks the data. Returns a summary. */
  async during(action: () => Promise<unknown>): Promise<string> {
    const before = this.count;
    [this.#isPaused, this.#slowestMs] = [false, 0];
    this.#writing = this.#write();
    await Promise.all([this.#writing, action().finally(() => (this.#isPaused = true))]);
    const { keys, jobs } = await this.read();
    assert.deepEqual({ keys, jobs }, { keys: this.count, jobs: this.count });
    const slowest = (this.#slowestMs / 1000).toFixed(1);
    return `${this.count - before} more orders, the slowest in ${slowest} s; all ${this.count} are stored`;
  }

  /** Counts the stored orders, and checks that their keys have no gap. */
  async read(): Promise<{ readonly keys: number; readonly jobs: number }> {
    const { entries } = await this.#client.prefix('orders/');
    const numbers = entries.map(({ value }) => Number(value)).sort((a, b) => a - b);
    assert.deepEqual(
      numbers,
      numbers.map((_, i) => i + 1),
    );
    return { keys: numbers.length, jobs: (await this.#client.queue('orders').info()).ready };
  }

  close(): Promise<void> {
    return this.#client.close();
  }

  async #write(): Promise<void> {
    for (; !this.#isPaused; await sleep(this.#pauseMs)) {
      const [number, startedAt] = [this.count + 1, performance.now()];
      await this.#client.put(`orders/${number}`, number);
      await this.#client.queue('orders').publish(number);
      this.count = number;
      this.#slowestMs = Math.max(this.#slowestMs, performance.now() - startedAt);
    }
  }
}
