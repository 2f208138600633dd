import type { ExecutionContext } from 'ava';
import type { Client, Job, Queue } from '../../../lib/client/client.ts';
import { collect, takeAll, untilCounts } from '../../integration/queues/queue-fixture.ts';

type Entry = { readonly id: number; readonly value: string };

/** Records what happens to the jobs of one queue, whose values must be distinct. */
export class Ledger {
  readonly queue: Queue<string>;
  /** One entry for each run of a handler that finished. */
  readonly finished: Entry[] = [];
  readonly #client: Client;
  readonly #published: Entry[] = [];

  constructor(client: Client, queue: string) {
    this.#client = client;
    this.queue = client.queue(queue);
  }

  async publish(value: string): Promise<void> {
    this.#published.push({ ...(await this.queue.publish(value)), value });
  }

  async publishAll(values: readonly string[]): Promise<void> {
    await Promise.all(values.map((value) => this.publish(value)));
  }

  /** Records a job that is about to be acknowledged. It can serve as a handler. */
  readonly finish = ({ id, value }: Pick<Job<string>, 'id' | 'value'>): void => {
    this.finished.push({ id, value });
  };

  /** Waits until every job so far is acknowledged. */
  async untilDrained(): Promise<void> {
    await untilCounts(this.queue, { acknowledged: this.#published.length });
  }

  /**
   * Checks that each confirmed publish has one ID, and is acknowledged, dead or still in the queue
   * with its value. The workers must be closed. Returns the jobs that were in the queue, in order.
   */
  async verify(t: ExecutionContext) {
    const info = await untilCounts(this.queue, { running: 0, delayed: 0 });
    const dead = await collect(this.queue.deadLetters());
    const remaining = await takeAll<string>(this.#client, this.queue.name);
    const acknowledged = new Set(this.finished.map(format));
    const published = this.#published.map(format);
    t.is(new Set(this.#published.map(({ id }) => id)).size, published.length);
    t.deepEqual([...acknowledged, ...[...dead, ...remaining].map(format)].sort(), published.sort());
    t.like(info, { published: published.length, acknowledged: acknowledged.size });
    return remaining;
  }
}

function format({ id, value }: Entry): string {
  return `${id} ${value}`;
}

/** Returns distinct values of at least `bytes` bytes. */
export function jobValues(prefix: string, count: number, bytes = 0): string[] {
  return Array.from({ length: count }, (_, n) => `${prefix}/${n}`.padEnd(bytes, '.'));
}
