/** The applications that fill a disk. Each keeps a model of what the cluster has acknowledged. */
import assert from 'node:assert/strict';
import type { Client } from '../../../lib/client/client.ts';
import type { Prng } from '../../../lib/sim/prng.ts';
import { eventually, until } from '../../support/wait.ts';
import type { Plan } from './plan.ts';

const BATCH_BYTES = 40_000;
const BATCH_LENGTH_MAX = 100;
const WORKER_OPTIONS = { concurrency: 64, onError() {} };

export type Contents = {
  /** The number of records that were acknowledged and not removed. */
  readonly count: number;
  /** The words with which an error advises `shrink`. */
  readonly advice: RegExp;
  /** Adds a few records, or throws the error that has rejected one. */
  grow(client: Client): Promise<void>;
  /** Removes at least this share of the records, and describes how. */
  shrink(client: Client, share: number): Promise<string>;
  /** @param nodes a client for each node, which has caught up. */
  verify(client: Client, nodes: readonly Client[]): Promise<void>;
};

function batchOf<T>(valueBytes: number, create: () => T): T[] {
  const length = Math.min(BATCH_LENGTH_MAX, Math.ceil(BATCH_BYTES / valueBytes));
  return Array.from({ length }, create);
}

export class Keys implements Contents {
  readonly advice = /delete keys/;
  readonly #prng: Prng;
  readonly #isOrdered: boolean;
  readonly #lifetime: { readonly ttlMs?: number };
  readonly #valueBytes: number;
  readonly #values = new Map<string, string>();
  #sequence = 0;

  constructor(prng: Prng, { isOrdered, valueBytes, hasTtl }: Plan) {
    this.#prng = prng;
    this.#lifetime = hasTtl ? { ttlMs: 3_600_000 } : {};
    this.#isOrdered = isOrdered;
    this.#valueBytes = valueBytes;
  }

  get count(): number {
    return this.#values.size;
  }

  grow(client: Client): Promise<void> {
    const createKey = (): string => {
      const position = this.#isOrdered ? 1e8 : this.#prng.integer(1e8, 9e8);
      return `keys/${position}/${1e6 + this.#sequence++}`;
    };
    return this.#put(client, batchOf(this.#valueBytes, createKey));
  }

  async overwriteAll(client: Client): Promise<void> {
    for (const keys = [...this.#values.keys()]; keys.length > 0;) {
      await this.#put(client, batchOf(this.#valueBytes, () => keys.pop() ?? []).flat());
    }
  }

  async #put(client: Client, keys: readonly string[]): Promise<void> {
    const steps = keys.map((key) => {
      const value = `${this.#sequence++}`.padEnd(this.#valueBytes);
      return { op: 'put', key, value, ...this.#lifetime } as const;
    });
    // biome-ignore lint/suspicious/noThenProperty: `then` is a field of the protocol
    await client.txn({ then: steps });
    for (const { key, value } of steps) this.#values.set(key, value);
  }

  async shrink(client: Client, share: number): Promise<string> {
    const order = this.#prng.pick(['oldest', 'random']);
    const keys = [...this.#values.keys()]
      .map((key, age) => ({ key, rank: order === 'oldest' ? age : this.#prng.between(0, 1) }))
      .toSorted((a, b) => a.rank - b.rank)
      .slice(0, Math.ceil(share * this.count));
    const description = `deleted ${keys.length} of ${this.count} keys (${order})`;
    while (keys.length > 0) {
      const batch = keys.splice(0, 500);
      await Promise.all(batch.map(({ key }) => client.delete(key)));
      for (const { key } of batch) this.#values.delete(key);
    }
    return description;
  }

  async verify(_: Client, nodes: readonly Client[]): Promise<void> {
    for (const node of nodes) {
      const { entries } = await node.readAll({ prefix: 'keys/', read: 'stale' });
      const wrong = entries.find(({ key, value }) => this.#values.get(`${key}`) !== value);
      assert(!wrong, `${wrong?.key} was deleted or rejected, or has a wrong value`);
      assert.equal(entries.length, this.count, 'acknowledged keys are missing');
    }
  }
}

export class Jobs implements Contents {
  readonly advice = /drain/;
  readonly #valueBytes: number;
  readonly #published = new Set<string>();
  #sequence = 0;
  #finished = 0;

  constructor(valueBytes: number) {
    this.#valueBytes = valueBytes;
  }

  get count(): number {
    return this.#published.size - this.#finished;
  }

  async grow(client: Client): Promise<void> {
    const calls = batchOf(this.#valueBytes, async () => {
      const name = `${this.#sequence++}`;
      await client.queue('jobs').publish(name.padEnd(this.#valueBytes));
      this.#published.add(name);
    });
    await Promise.allSettled(calls);
    await Promise.all(calls);
  }

  /** Lets half of the jobs fail, or as many as the cluster has room to record. */
  async fail(client: Client): Promise<void> {
    let [failures, failedAt] = [0, Number.POSITIVE_INFINITY];
    const worker = client.queue('jobs').work(() => {
      [failures, failedAt] = [failures + 1, performance.now()];
      throw new Error('the mail server refused the connection');
    }, WORKER_OPTIONS);
    await eventually(() => failures >= this.count / 2 || performance.now() - failedAt > 1000);
    await worker.close({ waitMs: 1000 });
  }

  /** Each job stores a result that is much smaller than the job. */
  async shrink(client: Client): Promise<string> {
    const [queue, { count }] = [client.queue<string>('jobs'), this];
    const worker = queue.work(async ({ value }) => {
      await client.put(`r/${value.trim()}`, 1);
    }, WORKER_OPTIONS);
    try {
      // The deadline applies to each twentieth of the backlog, so that a slow host does not fail.
      while (this.count > 0) {
        const goal = this.#finished + Math.min(this.count, count / 20);
        const info = await until(
          'the backlog to drain',
          () => queue.info(),
          (it) => it.acknowledged >= goal,
        );
        this.#finished = info.acknowledged;
      }
    } finally {
      await worker.close({ waitMs: 1000 });
    }
    return `drained ${count} jobs`;
  }

  async verify(client: Client): Promise<void> {
    await this.shrink(client);
    const { entries } = await client.readAll({ prefix: 'r/' });
    const unknown = entries.find(({ key }) => !this.#published.has(`${key}`.slice(2)));
    assert(!unknown, `the rejected job ${unknown?.key} has run`);
    assert.equal(entries.length, this.#published.size, 'published jobs have no result');
  }
}
