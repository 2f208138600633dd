import type { QueueSummary, WireRecord } from '../../../protocol/client/queue-fields.ts';
import { QUEUE_OPERATIONS, removeFrames } from '../../../protocol/client/queue-operations.ts';
import type { Inlined } from '../../../util/inlined.ts';
import { readPages } from '../../calls/pages.ts';
import { checkArgument, checkOptions, REQUEST_OPTIONS } from '../../calls/validate.ts';
import type { ItemStream } from '../../common/item-stream.ts';
import type { ReadOptions } from '../../common/operations.ts';
import { isOptionsObject } from '../../common/options.ts';
import {
  invalidValue,
  NO_OPTIONS,
  type RequestOptions,
  type Result,
} from '../../common/request.ts';
import { byIds, planPurge, planRetry, runInPages } from './bulk.ts';
import { resolveConsumerOptions, resolveJobTimeout } from './consumer-options.ts';
import { waitUntilIdle } from './idle.ts';
import { JobStream } from './job-stream.ts';
import { checkGroup, listGroups, listJobs } from './listing.ts';
import { rejectBareKey, resolveDelay, resolveKey, resolveSettings } from './options.ts';
import type { Queues } from './queues.ts';
import { toGroupInfo, toJobRecord, toQueueInfo, toQueueSettings } from './records.ts';
import { waitForResult } from './result-wait.ts';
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
   * Adds a job, and resolves once a majority of the nodes has stored it. A client's calls for a queue
   * take effect in their order, whether or not each is awaited.
   * @example
   * const { id } = await client.queue('reminders').publish({ to: 'ada' }, { delayMs: 60_000 });
   */
  publish(value: Value, options: Types.PublishOptions = NO_OPTIONS): Promise<Types.PublishResult> {
    try {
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
  work(
    handler: (job: Types.Job<Value>) => unknown,
    options: Types.WorkOptions<Value> = {},
  ): Worker {
    if (typeof handler !== 'function')
      throw invalidValue('work', 'the handler must be a function', handler);
    const spec = resolveConsumerOptions(
      'work',
      this.name,
      options as Types.WorkOptions,
      'timeoutMs',
    );
    const timeoutMs = resolveJobTimeout(options as Types.WorkOptions);
    this.#queues.checkOpen('work');
    const run = handler as (job: Types.Job) => unknown;
    const worker = new Worker(this.#queues.environment, { ...spec, timeoutMs, handler: run });
    this.#queues.track(worker.consumer, worker);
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
  jobs(options: Types.JobsOptions<Value> = {}): ItemStream<Types.Job<Value>> {
    const spec = resolveConsumerOptions('jobs', this.name, options as Types.JobsOptions, 'signal');
    this.#queues.checkOpen('jobs');
    const stream = new JobStream(this.#queues.environment, spec, options.signal ?? undefined);
    this.#queues.track(stream.consumer);
    return stream as ItemStream<Types.Job> as ItemStream<Types.Job<Value>>;
  }

  /**
   * Changes the given settings for all clients, creates the queue if necessary, and returns them all.
   * `keepDead` replaces both of its limits, so `null` or `{}` keeps all dead letters.
   * So does `keepCompleted`, but `null` removes the completed jobs and keeps no more.
   * @example
   * await client.queue('emails').configure({ maxAttempts: 10, backoffMs: 5000 });
   */
  async configure(
    settings: {
      readonly maxAttempts?: number | undefined;
      readonly maxBytes?: number | undefined;
      readonly backoffMs?: number | undefined;
      readonly keepDead?: Types.QueueSettings['keepDead'] | null;
      readonly keepCompleted?: Types.QueueSettings['keepCompleted'] | null;
      readonly redeliver?: boolean | undefined;
      readonly rateLimit?: Types.QueueSettings['rateLimit'] | null;
      readonly maxRunning?: number | null | undefined;
      readonly maxRunningPerGroup?: number | null | undefined;
      readonly rateLimitPerGroup?: Types.QueueSettings['rateLimitPerGroup'] | null;
      readonly deadLetterQueue?: string | null | undefined;
    },
    options: RequestOptions = NO_OPTIONS,
  ): Promise<Types.QueueSettings> {
    const args = resolveSettings(settings);
    checkOptions('queue.configure', options, REQUEST_OPTIONS);
    return toQueueSettings(await this.#call('queue.configure', { ...args, ...options }));
  }

  /**
   * Returns the counts and settings. A queue that does not exist yet is reported as empty.
   * @example
   * const { ready, running, dead } = await client.queue('emails').info();
   */
  info(options?: QueueReadOptions & { readonly group?: never }): Promise<Types.QueueInfo>;
  /**
   * Returns the counts of one group. A group that has no jobs is reported as empty.
   * @example
   * const { ready, delayed, paused } = await client.queue('emails').info({ group: 'tenant-42' });
   */
  info(options: QueueReadOptions & { readonly group: string }): Promise<Types.GroupInfo>;
  async info(options: object = NO_OPTIONS): Promise<Types.QueueInfo | Types.GroupInfo> {
    checkGroup('queue.info', options);
    const reply = await this.#call('queue.info', options);
    return 'group' in reply ? toGroupInfo(reply) : toQueueInfo(reply as QueueSummary);
  }

  /**
   * Yields each group that has a job or a pause, ordered by name. `prefix` selects those whose names start with it.
   * It reads them in pages, and `timeoutMs` applies to each.
   * @example
   * for await (const { group, ready } of client.queue('emails').groups()) console.log(group, ready);
   */
  groups(
    options: QueueReadOptions & { readonly prefix?: string | undefined } = NO_OPTIONS,
  ): AsyncGenerator<Types.GroupSummary, void, undefined> {
    return listGroups(this.#queues, this.name, options);
  }

  /**
   * Resolves when no job is ready, running or waiting for a retry, after this client's earlier calls for the queue.
   * A delayed job waits for a retry if it has started since it was published, or since its last tick. Other delayed
   * jobs are ignored, and with `retries: false` all are. By default it has no timeout.
   * A handler of this queue must not await it, because it waits for that handler.
   * @example
   * const emails = client.queue('emails');
   * emails.work((job) => console.log(job.value));
   * await emails.publish({ to: 'ada' });
   * await emails.idle({ timeoutMs: 10_000 });
   */
  idle(
    options: RequestOptions & { readonly retries?: boolean | undefined } = NO_OPTIONS,
  ): Promise<void> {
    return waitUntilIdle(this.#queues, this.name, options);
  }

  /**
   * Returns a job by its ID or key, or undefined once it has been acknowledged or removed. A key does
   * not find a dead letter. With `keepCompleted`, an ID also finds a completed job.
   * @example
   * const emails = client.queue('emails');
   * const { id } = await emails.publish({ to: 'ada' });
   * console.log((await emails.get(id))?.state);
   */
  async get(
    id: number | { readonly key: string },
    options: QueueReadOptions = NO_OPTIONS,
  ): Promise<Types.JobRecord<Value> | undefined> {
    const op = 'queue.get';
    rejectBareKey(op, id);
    if (!isOptionsObject(id)) checkArgument(op, 'id', id, QUEUE_OPERATIONS[op].args.job);
    const selector = isOptionsObject(id) ? { key: resolveKey(op, id) } : { job: id };
    const { job } = await this.#queues.calls.call(op, { queue: this.name, ...selector }, options);
    return job == null ? undefined : toJobRecord(job as WireRecord<Value>);
  }

  /**
   * Waits until a job has completed, and resolves with its result. The queue must have `keepCompleted`. It outlasts
   * retries and outages, and by default has no timeout. It rejects with `JOB_FAILED` for a dead letter, with
   * `NO_RESULT` if the job or its result is gone, and with `BAD_REQUEST` if the job repeats.
   * @example
   * const squares = client.queue('squares');
   * await squares.configure({ keepCompleted: { count: 1000 } });
   * squares.work((job) => Number(job.value) ** 2);
   * const { id } = await squares.publish(7);
   * console.log(await squares.result(id, { timeoutMs: 10_000 }));
   */
  result<Result = unknown>(id: number, options: RequestOptions = NO_OPTIONS): Promise<Result> {
    return waitForResult(this.#queues, this.name, id, options) as Promise<Result>;
  }

  /**
   * Yields the jobs in a state, and ready jobs in the order of delivery. It reads them in pages, so it can
   * miss or repeat a job whose state changes meanwhile, or that gets its group's turn. `timeoutMs` applies to each page.
   * With `repeating: true` instead of a state, it yields every repeating job once.
   * With a `group`, it yields the jobs of that group that have a turn, then the held ones in order, and then the other
   * delayed ones by their due times. A state selects among them, or the group's dead letters.
   * It skips `offset` jobs, and yields at most `limit`. `reverse` starts at the end: with the job that
   * completed last, or with the newest dead letter by ID. `newestFirst` instead starts with the dead letter that
   * failed last.
   * @example
   * for await (const { id, reason } of client.queue('emails').list({ state: 'delayed' })) console.log(id, reason);
   */
  list(
    options: QueueReadOptions & { readonly limit?: number | undefined } & (
        | {
            readonly state: Types.JobState;
            readonly reverse?: boolean | undefined;
            readonly newestFirst?: boolean | undefined;
            readonly offset?: number | undefined;
          }
        | { readonly repeating: true; readonly state?: never }
        | { readonly group: string; readonly state?: Exclude<Types.JobState, 'completed'> }
      ),
  ): AsyncGenerator<Types.JobRecord<Value>, void, undefined> {
    return listJobs(this.#queues, this.name, options);
  }

  /**
   * Yields the dead letters by ascending ID, or those of `group`, with reasons that omit the stack. `timeoutMs` applies to each page.
   * @example
   * for await (const { id, reason } of client.queue('emails').deadLetters()) console.log(id, reason);
   */
  async *deadLetters(
    options: QueueReadOptions & { readonly group?: string } = NO_OPTIONS,
  ): AsyncGenerator<Types.DeadLetter<Value>, void, undefined> {
    checkOptions('queue.dead', options, ['group', 'read', ...REQUEST_OPTIONS]);
    checkGroup('queue.dead', options);
    type Page = { readonly jobs: Types.DeadLetter<Value>[]; readonly more: boolean };
    const pages = readPages(
      0,
      (from) => this.#call('queue.dead', { ...options, from }) as Promise<Page>,
      ({ jobs, more }) => (more ? (jobs.at(-1)?.id ?? 0) + 1 : null),
    );
    for await (const { jobs } of pages)
      for (const job of jobs) yield { ...job, reason: removeFrames(job.reason) };
  }

  /**
   * Makes the given dead letters, those of a group, or all of them ready again with all their attempts. One whose key a
   * later job has taken stays dead, and is counted in `superseded`, which is absent if there are none.
   * @example
   * const { retried } = await client.queue('emails').retryDead();
   */
  async retryDead(
    ids?: readonly number[] | { readonly group: string },
    options: RequestOptions = NO_OPTIONS,
  ): Promise<{ readonly retried: number; readonly superseded?: number }> {
    checkOptions('queue.retry', options, REQUEST_OPTIONS);
    return await runInPages(this.#queues, 'queue.retry', this.name, options, planRetry(ids));
  }

  /**
   * Makes delayed jobs ready now, and skips all other IDs. A repeating job that waits for its next tick
   * gets an extra run, and keeps its schedule.
   * @example
   * const emails = client.queue('emails');
   * const { id } = await emails.publish({ to: 'ada' }, { delayMs: 60_000 });
   * const { promoted } = await emails.promote([id]);
   */
  async promote(
    ids: readonly number[] | number,
    options: RequestOptions = NO_OPTIONS,
  ): Promise<{ readonly promoted: number }> {
    const op = 'queue.promote';
    checkOptions(op, options, REQUEST_OPTIONS);
    const plan = byIds(op, typeof ids === 'number' ? [ids] : ids);
    return await runInPages(this.#queues, op, this.name, options, plan);
  }

  /**
   * Removes jobs in any state, and skips IDs that the queue does not have. A running job has its signal aborted, and
   * keeps its turn and its key until its handler has ended. `{ key }` removes the ready, delayed or running job with that key.
   * @example
   * const emails = client.queue('emails');
   * const { id } = await emails.publish({ to: 'ada' }, { delayMs: 60_000 });
   * const { removed } = await emails.remove([id]);
   */
  async remove(
    ids: readonly number[] | number | { readonly key: string },
    options: RequestOptions = NO_OPTIONS,
  ): Promise<{ readonly removed: number }> {
    const op = 'queue.remove';
    checkOptions(op, options, REQUEST_OPTIONS);
    rejectBareKey(op, ids);
    if (isOptionsObject(ids)) {
      const args = { queue: this.name, key: resolveKey(op, ids) };
      const { removed } = await this.#queues.inOrder(op, args, (send) => send(args, options, true));
      return { removed: removed as number };
    }
    const plan = byIds(op, typeof ids === 'number' ? [ids] : (ids as readonly number[]));
    return await runInPages(this.#queues, op, this.name, options, plan);
  }

  /**
   * Removes the jobs in `state`, or else all that are not running. With `group`, it removes only that group's, and
   * none of them starts meanwhile. Repeating jobs stay, unless `keepRepeating` is false. `repeating` then counts
   * those that have ended, and is absent if there are none.
   * @example
   * const { purged } = await client.queue('emails').purge({ state: 'dead' });
   */
  async purge(
    options: RequestOptions & {
      readonly state?: Types.JobState;
      readonly group?: string;
      readonly keepRepeating?: boolean | undefined;
    } = NO_OPTIONS,
  ): Promise<{ readonly purged: number; readonly repeating?: number }> {
    const op = 'queue.purge';
    checkOptions(op, options, ['state', 'group', 'keepRepeating', ...REQUEST_OPTIONS]);
    // A state or group that is undefined by mistake stays among the arguments, where it is rejected.
    const { timeoutMs, signal, keepRepeating, ...selectors } = options;
    const plan = planPurge({ ...selectors, keepRepeating: keepRepeating ?? true });
    return await runInPages(this.#queues, op, this.name, { timeoutMs, signal }, plan);
  }

  /**
   * Stops the delivery of jobs to all workers. Running jobs continue, and new ones are accepted.
   * With `group`, it stops only the jobs of that group, until `resume` or for `forMs`. A pause never shortens an earlier one.
   * @example
   * await client.queue('emails').pause();
   * await client.queue('emails').resume();
   * await client.queue('emails').pause({ group: 'tenant-42', forMs: 30_000 });
   */
  async pause(
    options: RequestOptions & { readonly group?: string; readonly forMs?: number } = NO_OPTIONS,
  ): Promise<void> {
    const op = 'queue.pause';
    if (!isOptionsObject(options) || !('forMs' in options)) await this.#call(op, options);
    else await this.#call(op, { ...options, forMs: resolveDelay(op, options.forMs, 'forMs') });
  }

  /**
   * Ends the pause of the queue, or with `group`, that of one group. Neither ends the other.
   * @example
   * await client.queue('emails').resume();
   */
  async resume(options: RequestOptions & { readonly group?: string } = NO_OPTIONS): Promise<void> {
    await this.#call('queue.resume', options);
  }

  /**
   * Removes the queue with all its jobs, settings and deduplication keys.
   * @example
   * const { deleted } = await client.queue('emails').delete();
   */
  async delete(options: RequestOptions = NO_OPTIONS): Promise<{ readonly deleted: boolean }> {
    return { deleted: (await this.#call('queue.delete', options))['deleted'] as boolean };
  }

  #call(op: keyof typeof QUEUE_OPERATIONS, options: object): Promise<Result> {
    return this.#queues.calls.call(op, { queue: this.name }, options);
  }
}

/** Lists all queues by name. `timeoutMs` applies to each page of them. */
export async function listQueues(
  queues: Queues,
  options: QueueReadOptions,
): Promise<Types.QueueInfo[]> {
  checkOptions('queue.list', options, ['read', ...REQUEST_OPTIONS]);
  const listing = await queues.calls.listAll('queue.list', options);
  return (listing['queues'] as readonly QueueSummary[]).map(toQueueInfo);
}
