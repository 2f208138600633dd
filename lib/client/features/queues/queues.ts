import type { OperationName } from '../../../protocol/client/operations.ts';
import { TIMEOUT_MS_DEFAULT } from '../../../protocol/client/request.ts';
import { type Calls, prepareCall } from '../../calls/calls.ts';
import { encodeValue } from '../../calls/validate.ts';
import { clientClosed, describeClosed } from '../../common/closure.ts';
import { RaftmqError } from '../../common/error.ts';
import type { ClientSettings } from '../../common/options.ts';
import type { Arguments, RequestOptions, Result, SubmitOptions } from '../../common/request.ts';
import type { SkipListener } from '../../platform/test-clock.ts';
import { createValueLimits, type PendingLimits } from '../../requests/pending-limits.ts';
import { TIMER_MS_MAX, waitAtMost, waitForCleanup } from '../../time/clock.ts';
import type { FeatureEnvironment } from '../leases/environment.ts';
import type { Consumer } from './consumer.ts';
import { resolvePublishOptions } from './options.ts';
import { OutgoingJob } from './outgoing-job.ts';
import { Publishers } from './publishers.ts';
import { SharedReads } from './shared-reads.ts';
import type { PublishOptions } from './types.ts';
import type { Worker } from './worker.ts';

/** Sends a request of a call. `isLast` promises that no other follows, so later calls need not wait for its reply. */
type SendPart = (args: Arguments, options: RequestOptions, isLast: boolean) => Promise<Result>;

/** Holds the publishers and workers of one client, which all handles of a queue share. */
export class Queues implements SkipListener {
  readonly environment: FeatureEnvironment;
  /** The polls of `Queue.idle`. */
  readonly infoReads = new SharedReads((queue) => this.calls.call('queue.info', { queue }, {}));
  /** The queues about which `Queue.idle` has warned. */
  readonly reportedAsStuck = new Set<string>();
  readonly calls: Calls;
  /** Waiting jobs have limits of their own, because the batches in flight count as requests too. */
  readonly #limits: PendingLimits;
  readonly #publishers: Publishers;
  /** The consumer of a job stream has no worker. */
  readonly #consumers = new Map<Consumer, Worker | null>();
  readonly #closed = new AbortController();
  #isClosed = false;

  /** @param pendingMax The option as the application set it. */
  constructor(
    calls: Calls,
    environment: FeatureEnvironment,
    settings: ClientSettings,
    pendingMax: number | undefined,
  ) {
    const timeoutMs = settings.timeoutMs ?? TIMEOUT_MS_DEFAULT;
    this.environment = environment;
    this.calls = calls;
    this.#limits = createValueLimits(settings, pendingMax);
    const context = { clock: environment.clock, request: calls.sendChained, timeoutMs };
    this.#publishers = new Publishers(calls.order, context);
  }

  get isPublishing(): boolean {
    return this.#publishers.isBusy;
  }

  /** Aborts when the client closes. */
  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  get hasConsumers(): boolean {
    return this.#consumers.size > 0;
  }

  /** @throws {RaftmqError} If the value cannot be encoded, or too many jobs are waiting. */
  publish(queue: string, value: unknown, options: PublishOptions): OutgoingJob['result'] {
    this.checkOpen('queue.publish');
    const [encoded, args] = [encodeValue('queue.publish', value), resolvePublishOptions(options)];
    const job = new OutgoingJob(encoded, args, options, this.#limits, this.environment.clock);
    return this.#publishers.add(queue, job);
  }

  /** Runs a call that keeps one position among the calls for its queue, however many requests it sends. */
  inOrder<T>(
    op: OperationName,
    named: Arguments,
    call: (send: SendPart) => Promise<T>,
  ): Promise<T> {
    return this.calls.order.during(op, named, (position) =>
      call((args, options, isLast) => this.#sendPart(op, args, options, { position, isLast })),
    );
  }

  async #sendPart(
    op: OperationName,
    args: Arguments,
    options: RequestOptions,
    part: NonNullable<SubmitOptions['part']>,
  ): Promise<Result> {
    const [send, wireArgs] = [this.calls.sendAs(part), prepareCall(op, args, options)];
    if (op !== 'queue.remove' || !this.#publishers.has(args['queue'] as string))
      return await send(op, wireArgs, options);
    try {
      // Only a `txn` can be sent right behind a batch of jobs (call-order.ts).
      const then = [{ op, ...wireArgs }];
      const { results } = await send('txn', { then }, options);
      return (results as readonly Result[])[0] as Result;
    } catch (reason) {
      throw reason instanceof RaftmqError ? new RaftmqError(op, reason.reply) : reason;
    }
  }

  async prepareForSkip(skipped: Promise<void>): Promise<void> {
    await Promise.all(
      [...this.#consumers.keys()].map((consumer) => consumer.suspendIfIdle(skipped)),
    );
    await Promise.all([this.calls.order.drainQueues(), this.environment.client.drainAcks?.()]);
  }

  /** Keeps a consumer until it has ended, so that closing the client can abort it. */
  track(consumer: Consumer, worker: Worker | null = null): void {
    this.#consumers.set(consumer, worker);
    void consumer.ended.then(() => this.#consumers.delete(consumer));
  }

  /** Makes all workers and job streams take no more jobs, and returns whether any job is still running. */
  stopConsumers(): boolean {
    for (const consumer of this.#consumers.keys()) consumer.stop();
    return [...this.#consumers.keys()].some((consumer) => consumer.isBusy);
  }

  /**
   * Closes all workers and job streams, and aborts the jobs that are still running after `waitMs`. It does
   * not wait for an idle one, whose revocation could take all that time if the cluster is down.
   */
  async closeConsumers(waitMs: number): Promise<void> {
    this.stopConsumers();
    const closing = [...this.#consumers].map(async ([consumer, worker]) => {
      if (!consumer.isBusy) return;
      if (worker) return await worker.close({ waitMs });
      await waitAtMost(this.environment.clock, Math.min(waitMs, TIMER_MS_MAX), consumer.ended);
      await consumer.abort();
    });
    await Promise.all(closing);
  }

  checkOpen(op: string): void {
    if (this.#isClosed) throw clientClosed(op, this.environment.closure);
  }

  /** Returns the jobs of all workers to their queues, and waits a bounded time for that. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#closed.abort();
    this.#publishers.close(describeClosed(this.environment.closure));
    const aborted = [...this.#consumers.keys()].map((consumer) => consumer.abort());
    await waitForCleanup(this.environment.clock, aborted);
  }
}
