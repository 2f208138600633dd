import type { OperationName } from '../../protocol/client/operations.ts';
import { TIMEOUT_MS_DEFAULT } from '../../protocol/client/request.ts';
import type { Calls } from '../calls/calls.ts';
import type { Deadline } from '../calls/deadline.ts';
import { encodeValue } from '../calls/validate.ts';
import { waitForCleanup } from '../clock.ts';
import type { ClientSettings } from '../options.ts';
import type { RecipeEnvironment } from '../recipes/environment.ts';
import { type Arguments, clientError, type RequestOptions, type Result } from '../request.ts';
import { PendingLimits } from '../requests/pending-limits.ts';
import type { Consumer } from './consumer.ts';
import { OutgoingJob } from './outgoing-job.ts';
import { Publisher } from './publisher.ts';
import type { Schedule } from './schedule.ts';
import type { PublishOptions } from './types.ts';

/** Holds the publishers, workers and schedules of one client, which all handles of a queue share. */
export class Queues {
  readonly environment: RecipeEnvironment;
  readonly #calls: Calls;
  readonly #timeoutMs: number;
  /** Waiting jobs have limits of their own, because the batch in flight counts as a request too. */
  readonly #limits: PendingLimits;
  readonly #publishers = new Map<string, Publisher>();
  readonly #consumers = new Set<Consumer>();
  readonly #schedules = new Set<Schedule>();
  #isClosed = false;

  constructor(calls: Calls, environment: RecipeEnvironment, settings: ClientSettings) {
    this.environment = environment;
    this.#calls = calls;
    this.#timeoutMs = settings.timeoutMs ?? TIMEOUT_MS_DEFAULT;
    this.#limits = new PendingLimits(settings);
  }

  get isPublishing(): boolean {
    return this.#publishers.size > 0;
  }

  get hasConsumers(): boolean {
    return this.#consumers.size > 0;
  }

  call(op: OperationName, args: Arguments, options: object & RequestOptions): Promise<Result> {
    return this.#calls.call(op, args, options);
  }

  deadline(op: OperationName, options: RequestOptions): Deadline {
    return this.#calls.deadline(op, options);
  }

  /** @throws {RaftmqError} If the value cannot be encoded, or too many jobs are waiting. */
  publish(queue: string, value: unknown, options: PublishOptions): OutgoingJob['result'] {
    this.checkOpen('queue.publish');
    const job = new OutgoingJob(
      encodeValue('queue.publish', value),
      options,
      this.#limits,
      this.environment.clock,
    );
    (this.#publishers.get(queue) ?? this.#createPublisher(queue)).add(job);
    return job.result;
  }

  /** Keeps a consumer until it has ended, so that closing the client can abort it. */
  track(consumer: Consumer): void {
    this.#consumers.add(consumer);
    void consumer.ended.then(() => this.#consumers.delete(consumer));
  }

  trackSchedule(schedule: Schedule): void {
    this.#schedules.add(schedule);
    void schedule.ended.then(() => this.#schedules.delete(schedule));
  }

  checkOpen(op: string): void {
    if (this.#isClosed) throw clientError(op, 'CLOSED', 'the client is closed');
  }

  /** Returns the jobs of all workers to their queues, and waits a bounded time for that. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const schedule of this.#schedules) void schedule.close();
    for (const publisher of this.#publishers.values()) publisher.close();
    const aborted = [...this.#consumers].map((consumer) => consumer.abort());
    await waitForCleanup(this.environment.clock, aborted);
  }

  #createPublisher(queue: string): Publisher {
    const publisher = new Publisher(queue, {
      clock: this.environment.clock,
      request: this.#calls.send,
      timeoutMs: this.#timeoutMs,
      onIdle: () => this.#publishers.delete(queue),
    });
    this.#publishers.set(queue, publisher);
    return publisher;
  }
}
