/** The entry point `raftmq/bull-board`, which shows work queues in Bull Board. */
import type * as Board from '@bull-board/api/typings/app';
import type { Queue, QueueInfo, QueueSettings } from '../client/client.ts';
import { brand } from '../util/brand.ts';
import { throwConfigError } from '../util/config-errors.ts';
import { describeValue } from '../util/describe-value.ts';
import { BaseAdapter } from './base-adapter.ts';
import { rethrow, throwConflict, throwUnsupported } from './errors.ts';
import { addJob, fromBoardJson, toPublishOptions } from './job.ts';
import { findJob, listRecords } from './listing.ts';
import { RetryAll } from './retry-all.ts';
import {
  createScheduler,
  listSchedulers,
  removeScheduler,
  runScheduler,
  updateScheduler,
} from './schedulers.ts';
import { findState, STATES, STATUSES } from './statuses.ts';

/** Shows a queue in Bull Board, which calls its methods. */
export class RaftmqAdapter<Value = unknown> extends BaseAdapter {
  static {
    brand(RaftmqAdapter, 'RaftmqAdapter');
  }

  readonly #queue: Queue;
  readonly #retryAll: RetryAll;
  #pendingInfo: Promise<QueueInfo> | null = null;
  #settings: QueueSettings | null = null;

  /**
   * Takes the options of Bull Board's own adapters, such as `readOnlyMode` and `description`.
   * @throws {ConfigError} If `queue` is not a queue of raftmq.
   */
  constructor(queue: Queue<Value>, options: Partial<Board.QueueAdapterOptions> = {}) {
    // The board offers its controls for concurrency and schedules only for this type.
    super('bullmq', { ...options, allowCompletedRetries: false });
    if (typeof queue?.retryDead !== 'function') {
      throwConfigError(
        `RaftmqAdapter: queue must be the result of client.queue(name), but it is ${describeValue(queue)}`,
      );
    }
    this.#queue = queue as Queue;
    this.#retryAll = new RetryAll(this.#queue);
  }

  getName(): string {
    return this.prefix + this.#queue.name;
  }

  getStatuses(): Board.Status[] {
    return ['latest', ...this.getJobStatuses()];
  }

  getJobStatuses(): Board.JobStatus[] {
    return Object.values(STATUSES);
  }

  async getJobCounts(): Promise<Board.JobCounts> {
    const info = await this.#readInfo();
    return Object.fromEntries(STATES.map((state) => [STATUSES[state], info[state]]));
  }

  async getJobs(statuses: Board.JobStatus[], start = 0, end = -1): Promise<Board.QueueJob[]> {
    // If the board has counted more letters than were retried, it reads on until a page is empty.
    if (this.#retryAll.nextPage) return start === 0 ? this.#retryAll.nextPage : [];
    const records = await listRecords(this.#queue, statuses, start, end);
    return this.#retryAll.createPage(records);
  }

  getJob(id: string): Promise<Board.QueueJob | undefined> {
    return findJob(this.#queue, id);
  }

  async addJob(
    _name: string,
    data: unknown,
    options: Board.QueueJobOptions = {},
  ): Promise<Board.QueueJob> {
    return await addJob(this.#queue, fromBoardJson(data), toPublishOptions(options));
  }

  async clean(status: Board.JobCleanStatus, _graceMs?: number): Promise<void> {
    const state = findState(status);
    if (state === 'running')
      throwUnsupported('cleaning active jobs', 'wait until they have finished');
    if (state) await this.#queue.purge({ state });
  }

  empty(): Promise<void> {
    return this.clean('wait');
  }

  async obliterate({ force }: Board.ObliterateOptions = {}): Promise<void> {
    const { running } = await this.#readInfo();
    if (running > 0 && !force)
      throwConflict('the queue has active jobs; wait for them, or select "Force obliterate"');
    // `delete` would also remove the settings, on which the workers still rely. The running jobs go
    // first, because they could return to the queue between the two requests.
    if (running > 0) await this.#queue.purge({ state: 'running', keepRepeating: false });
    await this.#queue.purge({ keepRepeating: false });
    // As in BullMQ, the pause that the board requires ends too.
    await this.#queue.resume();
  }

  async promoteAll(): Promise<void> {
    // All IDs are read first. Otherwise a job that fails again would be promoted again, until it is dead.
    const ids = await Array.fromAsync(this.#queue.list({ state: 'delayed' }), ({ id }) => id);
    if (ids.length > 0) await this.#queue.promote(ids);
  }

  async isPaused(): Promise<boolean> {
    return (await this.#readInfo()).paused;
  }

  pause(): Promise<void> {
    return this.#queue.pause();
  }

  resume(): Promise<void> {
    return this.#queue.resume();
  }

  async getGlobalConcurrency(): Promise<number | null> {
    return (await this.#readInfo()).maxRunning ?? null;
  }

  async setGlobalConcurrency(concurrency: number): Promise<void> {
    await this.#queue.configure({ maxRunning: concurrency || null }).catch(rethrow);
  }

  override get supportsGlobalRateLimit(): boolean {
    return true;
  }

  override async getConfiguredRateLimit(): Promise<Board.QueueRateLimit | null> {
    const { rateLimit } = await this.#readInfo();
    return rateLimit ? { max: rateLimit.count, duration: rateLimit.periodMs } : null;
  }

  override async setConfiguredRateLimit({ max, duration }: Board.QueueRateLimit): Promise<void> {
    await this.#queue.configure({ rateLimit: { count: max, periodMs: duration } }).catch(rethrow);
  }

  override async removeConfiguredRateLimit(): Promise<void> {
    await this.#queue.configure({ rateLimit: null });
  }

  override async getActiveRateLimitTtl(): Promise<number> {
    const { limitedBy, rateLimit } = await this.#readInfo();
    // A queue does not report when its period ends, so the board shows the whole period.
    return limitedBy === 'rateLimit' && rateLimit ? rateLimit.periodMs : 0;
  }

  override async releaseActiveRateLimit(): Promise<void> {
    throwUnsupported(
      'ending the period of a rate limit early',
      'raise or remove the limit instead',
    );
  }

  override getQueueDefaultJobOptions(): Board.QueueDefaultJobOptions {
    // This method cannot wait, but the board has read the counts before it calls it.
    if (this.#settings === null) return {};
    const { maxAttempts, backoffMs } = this.#settings;
    return { attempts: maxAttempts, backoff: { type: 'exponential', delay: backoffMs } };
  }

  getJobSchedulers(): Promise<Omit<Board.AppJobScheduler, 'queueName'>[]> {
    return listSchedulers(this.#queue);
  }

  async getJobSchedulersCount(): Promise<number> {
    return (await this.#readInfo()).repeating ?? 0;
  }

  override async getArmedJobSchedulerId(job: Board.QueueJob): Promise<string | null> {
    // The board then asks whether to end the whole schedule, before it removes the job.
    return job.repeatJobKey ?? null;
  }

  createJobScheduler(
    id: string,
    _name: string,
    data: unknown,
    repeat: Board.JobSchedulerRepeatOptions,
  ): Promise<'created'> {
    // The board's API lets a caller omit the data, which BullMQ stores as an empty object.
    return createScheduler(this.#queue, id, fromBoardJson(data) ?? {}, repeat);
  }

  removeJobScheduler(id: string): Promise<boolean> {
    return removeScheduler(this.#queue, id);
  }

  override get supportsJobSchedulerUpdate(): boolean {
    return true;
  }

  updateJobScheduler(
    id: string,
    repeat: Board.JobSchedulerRepeatOptions,
  ): Promise<Board.JobSchedulerUpdateResult> {
    return updateScheduler(this.#queue, id, repeat);
  }

  override get supportsJobSchedulerRun(): boolean {
    return true;
  }

  runJobSchedulerNow(id: string): Promise<Board.QueueJob | 'not-found'> {
    return runScheduler(this.#queue, id);
  }

  async getJobLogs(_id: string): Promise<string[]> {
    return ['raftmq does not support job logs; use job.progress or the logger of your application'];
  }

  async getMetrics(_type: Board.MetricsType): Promise<Board.QueueMetrics> {
    return throwUnsupported("BullMQ's metrics", 'use the Prometheus metrics of its nodes');
  }

  async getRedisInfo(): Promise<string | null> {
    return null;
  }

  override async getDatastoreStats(): Promise<Board.RedisStats> {
    // After an error or null, the dialog of these details makes the whole page go blank.
    const version = 'raftmq does not support Redis details';
    return { version, port: 0, uptime: 0, clients: { connected: 0, blocked: 0 } };
  }

  // The page of a job calls the next three methods of every adapter, to search for a flow of BullMQ.

  getQueueName(): string {
    return this.#queue.name;
  }

  getQueueQualifiedName(): string {
    return `raftmq:${this.getName()}`;
  }

  async getFlowProducer(): Promise<null> {
    return null;
  }

  /** Each refresh of the board calls five methods at once, which share one request. */
  async #readInfo(): Promise<QueueInfo> {
    this.#pendingInfo ??= this.#queue.info();
    // A later call must see the changes that were made in the meantime.
    queueMicrotask(() => {
      this.#pendingInfo = null;
    });
    const info = await this.#pendingInfo;
    this.#settings = info;
    return info;
  }
}
