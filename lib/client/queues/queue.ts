import {
  JOBS_PER_OPERATION_MAX,
  QUEUE_OPERATIONS,
} from '../../protocol/client/queue-operations.ts';
import type { QueueSummary } from '../../storage/queue-hooks.ts';
import { describeValue } from '../../util/describe-value.ts';
import type { Inlined } from '../../util/inlined.ts';
import { collect, readPages } from '../calls/pages.ts';
import { checkArgument, checkOptions, REQUEST_OPTIONS } from '../calls/validate.ts';
import { RaftmqError } from '../error.ts';
import type { ItemStream } from '../item-stream.ts';
import type { ReadOptions } from '../operations.ts';
import { clientError, NO_OPTIONS, type RequestOptions } from '../request.ts';
import { JobStream } from './job-stream.ts';
import { checkPublishOptions, resolveConsumerOptions, resolveJobTimeout } from './options.ts';
import type { Queues } from './queues.ts';
import type * as Types from './types.ts';
import { Worker } from './worker.ts';

export type QueueReadOptions = Inlined<RequestOptions & Pick<ReadOptions, 'read'>>;

/** A handle for a durable work queue (docs/queues.md). The first publish creates the queue. */
export class Queue<Value = unknown> {
  readonly name: string;
  readonly #queues: Queues;

  /** @internal */
  constructor(queues: Queues, name: string) {
    checkArgument('queue', 'name', name, QUEUE_OPERATIONS['queue.info'].args.queue);
    this.#queues = queues;
    this.name = name;
  }

  /**
   * Adds a job, and resolves once a majority of the nodes has stored it. The jobs of one client
   * enter the queue in the order of the calls, whether or not each call is awaited.
   * @example
   * const { id } = await client.queue('reminders').publish({ to: 'ada' }, { delayMs: 60_000 });
   */
  publish(
    value: Value,
    options: Types.PublishOptions = NO_OPTIONS,
  ): Promise<{ readonly id: number }> {
    try {
      if (options !== NO_OPTIONS) checkPublishOptions(options);
      return this.#queues.publish(this.name, value, options);
    } catch (reason) {
      return Promise.reject(reason);
    }
  }

  /**
   * Runs `handler` for each job. Returning acknowledges the job. Throwing retries it after a growing
   * delay, and finally makes it a dead letter.
   * @example
   * const worker = client.queue('emails').work((job) => console.log(job.value), { concurrency: 8 });
   * await worker.close();
   */
  work(handler: (job: Types.Job<Value>) => unknown, options: Types.WorkOptions = {}): Worker {
    if (typeof handler !== 'function') {
      const message = `the handler must be a function, found ${describeValue(handler)}`;
      throw clientError('work', 'BAD_REQUEST', message);
    }
    const spec = resolveConsumerOptions('work', this.name, options, 'timeoutMs');
    const timeoutMs = resolveJobTimeout(options);
    this.#queues.checkOpen('work');
    const run = handler as (job: Types.Job) => unknown;
    const worker = new Worker(this.#queues.environment, { ...spec, timeoutMs, handler: run });
    this.#queues.track(worker.consumer);
    return worker;
  }

  /**
   * Yields jobs while fewer than `concurrency` are unsettled. The caller must settle each one, even
   * after the stream has ended.
   * @example
   * const reports = client.queue('reports');
   * await reports.publish('daily');
   * for await (const job of reports.jobs()) {
   *   await job.ack();
   *   break; // Leaving the loop closes the stream.
   * }
   */
  jobs(options: Types.JobsOptions = {}): ItemStream<Types.Job<Value>> {
    const spec = resolveConsumerOptions('jobs', this.name, options, 'signal');
    this.#queues.checkOpen('jobs');
    const stream = new JobStream(this.#queues.environment, spec, options.signal ?? undefined);
    this.#queues.track(stream.consumer);
    return stream as ItemStream<Types.Job> as ItemStream<Types.Job<Value>>;
  }

  /**
   * Changes the given settings for all clients, creates the queue if necessary, and returns them all.
   * @example
   * await client.queue('emails').configure({ maxAttempts: 10, backoffMs: 5000 });
   */
  async configure(
    settings: { readonly [Name in keyof Types.QueueSettings]?: number | undefined },
    options: RequestOptions = NO_OPTIONS,
  ): Promise<Types.QueueSettings> {
    checkOptions('queue.configure', settings, ['maxAttempts', 'maxBytes', 'backoffMs']);
    checkOptions('queue.configure', options, REQUEST_OPTIONS);
    const result = await this.#call('queue.configure', { ...settings, ...options });
    const { maxAttempts, maxBytes, backoff } = result as QueueSummary;
    return { maxAttempts, maxBytes, backoffMs: backoff };
  }

  /**
   * Returns the counts and settings. A queue that does not exist yet is reported as empty.
   * @example
   * const { ready, running, dead } = await client.queue('emails').info();
   */
  async info(options: QueueReadOptions = NO_OPTIONS): Promise<Types.QueueInfo> {
    return toQueueInfo((await this.#call('queue.info', options)) as QueueSummary);
  }

  /**
   * Yields the dead letters by ascending ID. `timeoutMs` applies to each page of them.
   * @example
   * for await (const { id, reason } of client.queue('emails').deadLetters()) console.log(id, reason);
   */
  async *deadLetters(
    options: QueueReadOptions = NO_OPTIONS,
  ): AsyncGenerator<Types.DeadLetter<Value>, void, undefined> {
    checkOptions('queue.dead', options, ['read', ...REQUEST_OPTIONS]);
    type Page = { readonly jobs: Types.DeadLetter<Value>[]; readonly more: boolean };
    const pages = readPages(
      0,
      (from) => this.#call('queue.dead', { ...options, from }) as Promise<Page>,
      ({ jobs, more }) => (more ? (jobs.at(-1)?.id ?? 0) + 1 : null),
    );
    for await (const { jobs } of pages) yield* jobs;
  }

  /**
   * Makes the given dead letters, or all of them, ready again with all their attempts.
   * @example
   * const { retried } = await client.queue('emails').retryDead();
   */
  async retryDead(
    ids?: readonly number[],
    options: RequestOptions = NO_OPTIONS,
  ): Promise<{ readonly retried: number }> {
    checkOptions('queue.retry', options, REQUEST_OPTIONS);
    const deadline = this.#queues.deadline('queue.retry', options);
    let retried = 0;
    const send = async (args: object): Promise<number | null> => {
      const result = await this.#call('queue.retry', { ...deadline.requestOptions(), ...args });
      retried += Number(result['retried']);
      return result['next'] as number | null;
    };
    try {
      if (ids !== undefined) for (const page of splitIds(ids)) await send({ ids: page });
      else
        await collect(
          readPages(
            0,
            (from) => send({ from }),
            (next) => next,
          ),
          () => [],
        );
    } catch (reason) {
      throw retried === 0 ? reason : asPartialRetry(reason, retried);
    }
    return { retried };
  }

  /**
   * Removes all jobs that are not running, including delayed ones and dead letters.
   * @example
   * const { purged } = await client.queue('emails').purge();
   */
  async purge(options: RequestOptions = NO_OPTIONS): Promise<{ readonly purged: number }> {
    return { purged: (await this.#call('queue.purge', options))['purged'] as number };
  }

  /**
   * Removes the queue with all its jobs, settings and deduplication keys.
   * @example
   * const { deleted } = await client.queue('emails').delete();
   */
  async delete(options: RequestOptions = NO_OPTIONS): Promise<{ readonly deleted: boolean }> {
    return { deleted: (await this.#call('queue.delete', options))['deleted'] as boolean };
  }

  #call(op: keyof typeof QUEUE_OPERATIONS, options: object): ReturnType<Queues['call']> {
    return this.#queues.call(op, { queue: this.name }, options);
  }
}

/** Lists all queues by name. `timeoutMs` applies to each page of them. */
export async function listQueues(
  queues: Queues,
  options: QueueReadOptions,
): Promise<Types.QueueInfo[]> {
  checkOptions('queue.list', options, ['read', ...REQUEST_OPTIONS]);
  type Page = { readonly queues: readonly QueueSummary[]; readonly more: boolean };
  const deadline = queues.deadline('queue.list', options);
  const read = (from: string) =>
    queues.call(
      'queue.list',
      { from },
      { ...options, ...deadline.requestOptions() },
    ) as Promise<Page>;
  const pages = readPages('', read, (page) =>
    page.more ? `${page.queues.at(-1)?.queue}\0` : null,
  );
  return await collect(pages, (page) => page.queues.map(toQueueInfo));
}

/** The outcome `rejected` would claim that the call had no effect. */
function asPartialRetry(reason: unknown, retried: number): unknown {
  if (!(reason instanceof RaftmqError)) return reason;
  const message = `${reason.reply.message}; ${retried} dead letters were retried before that`;
  return new RaftmqError(reason.op, { ...reason.reply, message, outcome: 'unknown' });
}

function toQueueInfo(summary: QueueSummary): Types.QueueInfo {
  const { queue: name, ready, running, delayed, dead, bytes, age: ageMs } = summary;
  const { published, acknowledged, maxAttempts, maxBytes, backoff: backoffMs } = summary;
  const totals = { published, acknowledged };
  const settings = { maxAttempts, maxBytes, backoffMs };
  return { name, ready, running, delayed, dead, bytes, ageMs, ...totals, ...settings };
}

/** Checks all IDs before the first request is sent, and splits them into the pages of requests. */
function splitIds(ids: readonly number[]): readonly (readonly number[])[] {
  const argument = QUEUE_OPERATIONS['queue.retry'].args.ids;
  if (!Array.isArray(ids)) checkArgument('queue.retry', 'ids', ids, argument);
  const pages: (readonly number[])[] = [];
  for (let at = 0; at < ids.length; at += JOBS_PER_OPERATION_MAX) {
    pages.push(ids.slice(at, at + JOBS_PER_OPERATION_MAX));
    checkArgument('queue.retry', 'ids', pages.at(-1), argument);
  }
  return pages;
}
