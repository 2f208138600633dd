import type { Client, Queue, RequestOptions, Txn } from '../../../../lib/client/client.ts';
import {
  describeInfo,
  type EndedQueueCall,
  FULL,
  findQueueDisorder,
  type QueueCall,
  type QueueContents,
  type QueueStep,
  REJECTED,
  STORED_JOBS,
} from '../../checkers/queue-call-order.ts';

const DIGITS = 8;
/** All values have this size, so that `maxBytes` limits the number of jobs. */
const VALUE_BYTES = DIGITS + 1;
/** No job becomes due before its calls have been checked. */
const DELAY_MS = 30 * 86_400_000;
const LEASE_TTL_MS = 600_000;
/** With a limit, pages are large. The model of the simulator does not know their cursors. */
const LISTED_JOBS_MAX = 10_000;
const UNKNOWN = 'unknown';

const encode = (value: number): string => `${value}`.padStart(DIGITS, '0');
const range = (from: number, count: number): string[] =>
  Array.from({ length: count }, (_, i) => encode(from + i));

/** Calls that one client makes for two queues of their own, without awaiting any of them. */
export class QueueBurst {
  /** The errors that neither a full queue nor the options of their calls explain. */
  readonly failures: Error[] = [];
  readonly #name: string;
  readonly #storedIds: number[][] = [];
  readonly #calls: Promise<EndedQueueCall>[] = [];
  readonly #seen: string[] = [];

  /** @param name Unique within a database. */
  constructor(name: string) {
    this.#name = `order/${name}/`;
  }

  /** Gives both queues their stored jobs. */
  async prepare(client: Client): Promise<void> {
    const request = (op: string, args: object) =>
      client.request(op, { ...args }, { builtIn: true });
    const { lease } = await client.grantLease(LEASE_TTL_MS);
    for (const queue of [0, 1].map((i) => this.#name + i)) {
      const { dead, delayed } = STORED_JOBS;
      const { ids } = await request('queue.publish', { queue, values: range(0, dead) });
      const { claim } = await request('queue.take', { queue, lease, limit: dead });
      await request('queue.release', { queue, claim, ids, as: 'dead' });
      const later = { queue, values: range(dead, delayed), delay: DELAY_MS };
      const { ids: laterIds } = await request('queue.publish', later);
      this.#storedIds.push([ids, laterIds].flat() as number[]);
    }
    await client.revokeLease(lease);
  }

  /** Resolves when the call has ended, in whatever way. */
  call(client: Client, call: QueueCall, options: RequestOptions = {}): Promise<EndedQueueCall> {
    const ended = this.#invoke(client, call, options).then(
      (result) => ({ call, result }),
      (error: Error & { readonly code?: string; readonly outcome?: string }) => {
        // The client can be that of another build, with another class of errors.
        if (error.outcome === undefined) throw error;
        if (error.code === FULL && error.outcome === REJECTED) return { call, result: FULL };
        if (!options.signal && !options.timeoutMs) this.failures.push(error);
        const isRead = call.op === 'get' || call.op === 'info';
        return { call, result: isRead ? REJECTED : error.outcome };
      },
    );
    this.#calls.push(ended);
    return ended;
  }

  /** Reads the first queue with another client. Each read must be awaited. */
  async read(reader: Client): Promise<void> {
    this.#seen.push(await readInfo(this.#queue(reader, 0)));
  }

  /** Waits for all calls and returns their first disorder, or null. A write with an unknown outcome has no order. */
  async check(client: Client): Promise<string | null> {
    const ended = await Promise.all(this.#calls);
    const queues = [0, 1].map((i) => this.#queue(client, i));
    const contents = await Promise.all(queues.map(readContents));
    await Promise.all(queues.map((queue) => queue.delete()));
    if (ended.some(({ result }) => result === UNKNOWN)) return null;
    return findQueueDisorder(ended, contents, this.#seen);
  }

  #queue(client: Client, index: number): Queue<string> {
    return client.queue(this.#name + index);
  }

  async #invoke(client: Client, call: QueueCall, options: RequestOptions): Promise<unknown> {
    if (call.op === 'increment')
      return (await client.increment(this.#name + call.key, 1, options)).value;
    if (call.op === 'txn') {
      const then = call.steps.map((step) => this.#toStep(step));
      const { results } = await client.txn({ then } as Txn, options);
      const fields = results as readonly Record<string, unknown>[];
      return fields.map(({ value, removed, added = true }) => value ?? removed ?? added);
    }
    const [queue, ids] = [this.#queue(client, call.queue), this.#storedIds[call.queue] ?? []];
    switch (call.op) {
      case 'publish':
        return (await queue.publish(encode(call.value), { ...toOptions(call), ...options })).added;
      case 'remove':
        return (await queue.remove({ key: call.key }, options)).removed;
      case 'removeStored':
        return (await queue.remove(ids, options)).removed;
      case 'promote':
        return (await queue.promote(ids, options)).promoted;
      case 'retryDead':
        return (await queue.retryDead(undefined, options)).retried;
      case 'purge':
        return (await queue.purge(options)).purged;
      case 'purgeDelayed':
        return (await queue.purge({ state: 'delayed', ...options })).purged;
      case 'get':
        return await queue.get({ key: call.key }, options).then((it) => (it ? +it.value : null));
      case 'info':
        return await readInfo(queue, options);
      case 'configure':
        return await queue
          .configure({ maxBytes: call.jobsMax * VALUE_BYTES }, options)
          .then(() => null);
      default:
        return await queue[call.op](options).then(() => null);
    }
  }

  #toStep(step: QueueStep): object {
    if (step.op === 'increment') return { op: 'increment', key: this.#name + step.key };
    const queue = this.#name + step.queue;
    if (step.op === 'remove') return { op: 'queue.remove', queue, key: step.key };
    return { op: 'queue.publish', queue, values: [encode(step.value)], ...toOptions(step) };
  }
}

function toOptions({ key, isDelayed }: Extract<QueueStep, { op: 'publish' }>): object {
  return { ...(key && { key }), ...(isDelayed && { delayMs: DELAY_MS }) };
}

async function readInfo(queue: Queue, options: RequestOptions = {}): Promise<string> {
  const { published, paused } = await queue.info(options);
  return describeInfo(published, paused);
}

async function readContents(queue: Queue<string>): Promise<QueueContents> {
  const list = (state: 'ready' | 'delayed' | 'dead'): Promise<number[]> =>
    Array.fromAsync(queue.list({ state, limit: LISTED_JOBS_MAX }), ({ value }) => Number(value));
  const [ready, delayed, dead] = await Promise.all([list('ready'), list('delayed'), list('dead')]);
  return { ready, delayed: delayed.sort((a, b) => a - b), dead, info: await readInfo(queue) };
}
