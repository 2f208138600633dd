import { removeFrames, SHORT_REASON_BYTES } from '../../../protocol/client/queue-operations.ts';
import { RaftmqError } from '../../common/error.ts';
import { hasCode, hasPolicy, isFatal, isTransient } from '../../common/error-policy.ts';
import type { Arguments } from '../../common/request.ts';
import { sleep } from '../../time/clock.ts';
import { retryDelayMs } from '../../time/retry.ts';
import type { Stall } from '../../time/stalls.ts';
import type { FeatureEnvironment } from '../leases/environment.ts';
import type { ErrorReporter } from './error-reporter.ts';
import { dropValue, measureResult, type OutgoingResult } from './job-result.ts';
import type { Release } from './outcome.ts';
import { ProgressReporter } from './progress-reporter.ts';
import { describeReason } from './reason.ts';
import type { Shortage } from './shortage.ts';
import type { Job } from './types.ts';
import type { WorkerLease } from './worker-lease.ts';

/** The jobs of one take. */
export type Claim = {
  readonly id: number;
  readonly lease: WorkerLease;
  /** The settings of the queue at the time of the take. */
  readonly maxAttempts: number;
  readonly redeliver: boolean;
  /** The size limit of a result. It is undefined if the queue keeps none. */
  readonly resultBytes?: number | undefined;
};

/** The result of a request that settles jobs. */
export type Settled = {
  /** The jobs that their claim no longer held. */
  readonly lost: readonly number[];
  /** The part of them that had been removed. */
  readonly removed?: readonly number[] | undefined;
  /** Whether an earlier attempt, whose outcome is unknown, may have settled those jobs. */
  readonly isInDoubt: boolean;
  /** The jobs that have completed, but whose results found no space. */
  readonly unstored?: readonly number[] | undefined;
};

/** A request with this many IDs is accepted however low `client.valueBytes` is. */
const BATCH_IDS_MAX = 256;
/** Larger results gain nothing from sharing a request. */
const BATCH_RESULT_BYTES_MAX = 64 * 1024;

type Request = {
  readonly op: 'queue.ack' | 'queue.release' | 'txn';
  /** The arguments, apart from those of the release. */
  readonly args: Arguments;
  readonly release: Release | null;
  /** The results that `args` contains. */
  readonly results: readonly OutgoingResult[];
  readonly ids: readonly number[];
  readonly lease: WorkerLease;
};

type Batch = {
  readonly ids: number[];
  readonly results: OutgoingResult[];
  resultBytes: number;
  readonly settled: Promise<Settled>;
};

/** Acknowledges and releases the jobs of one worker. Those that are settled together share a request. */
export class Settler {
  readonly shortage: Shortage;
  readonly reporter: ErrorReporter;
  readonly #environment: FeatureEnvironment;
  readonly #queue: string;
  readonly #resultBytesMax: number;
  readonly #batches = new Map<number | string, Batch>();

  constructor(
    environment: FeatureEnvironment,
    queue: string,
    reporter: ErrorReporter,
    shortage: Shortage,
  ) {
    this.reporter = reporter;
    this.#environment = environment;
    this.#queue = queue;
    // The other half is for the IDs and the rest of the request.
    this.#resultBytesMax = Math.min(
      BATCH_RESULT_BYTES_MAX,
      (environment.requestBytesMax ?? Number.POSITIVE_INFINITY) / 2,
    );
    this.shortage = shortage;
  }

  /** Acknowledges a job, or releases it if `requested` is given. */
  settle(
    claim: Claim,
    id: number,
    requested: Release | null,
    result: OutgoingResult | null = null,
  ): Promise<Settled> {
    const release =
      requested?.reason && this.#environment.omitsStackFrames
        ? { ...requested, reason: removeFrames(requested.reason) }
        : requested;
    const key = release === null ? claim.id : JSON.stringify([claim.id, release]);
    const bytes = result ? measureResult(result) : 0;
    const bytesMax = Math.min(claim.resultBytes ?? 0, this.#resultBytesMax);
    const open = this.#batches.get(key);
    const batch =
      open && open.resultBytes + bytes <= bytesMax ? open : this.#startBatch(key, claim, release);
    if (result) batch.results.push(result);
    batch.resultBytes += bytes;
    if (batch.ids.push(id) === BATCH_IDS_MAX) this.#batches.delete(key);
    return batch.settled;
  }

  /** Acknowledges a job in one transaction with `steps`. */
  acknowledgeWith(
    claim: Claim,
    id: number,
    steps: readonly unknown[],
    result: OutgoingResult | null,
  ): Promise<Settled> {
    const results = result ? [result] : [];
    const ack = { op: 'queue.ack', queue: this.#queue, claim: claim.id, ids: [id] };
    const then = [result ? { ...ack, results } : ack, ...steps];
    return this.#send({
      op: 'txn',
      args: { then },
      release: null,
      results,
      ids: [id],
      lease: claim.lease,
    });
  }

  createProgressReporter({ id: claim, lease }: Claim, job: Job): ProgressReporter {
    const args = { queue: this.#queue, claim, job: job.id };
    const onFailure = (reason: unknown): void => this.reporter.onNotStored('progress', job, reason);
    return new ProgressReporter(this.#environment, args, lease.signal, onFailure);
  }

  #startBatch(key: number | string, claim: Claim, release: Release | null): Batch {
    const ids: number[] = [];
    const results: OutgoingResult[] = [];
    const settled = new Promise<Settled>((resolve) => {
      this.#environment.clock.next(() => {
        this.#batches.delete(key);
        const op = release ? 'queue.release' : 'queue.ack';
        const jobs = { queue: this.#queue, claim: claim.id, ids };
        const args = results.length > 0 ? { ...jobs, results } : jobs;
        resolve(this.#send({ op, args, release, results, ids, lease: claim.lease }));
      });
    });
    const batch = { ids, results, resultBytes: 0, settled };
    this.#batches.set(key, batch);
    return batch;
  }

  /** Keeps trying while the lease lasts, since the jobs would otherwise stay with it forever. */
  async #send(request: Request): Promise<Settled> {
    const { lease, release } = request;
    /** The first error after which the request may have taken effect. */
    let doubt: RaftmqError | null = null;
    let stall: Stall | undefined;
    for (let failures = 1; ; failures += 1) {
      try {
        const result = await this.#request(
          request,
          release?.isInterruption ? { ...release, as: 'interrupted' } : release,
        );
        if (release === null) this.shortage.onSuccess();
        const reply =
          request.op === 'txn' ? (result['results'] as Arguments[] | undefined)?.[0] : result;
        const { lost = [], removed, unstored } = (reply ?? {}) as Partial<Settled>;
        return { lost, removed, isInDoubt: doubt !== null, unstored };
      } catch (reason) {
        if (!(reason instanceof RaftmqError)) throw reason;
        if (reason.code === 'JOB_LOST')
          return { lost: request.ids, removed: reason.reply.removed, isInDoubt: doubt !== null };
        if (reason.outcome === 'unknown') doubt ??= reason;
        if (dropRejectedResults(request, reason)) continue;
        const recovery = findRecovery(request, reason);
        if (recovery === 'abandon') lease.abandon(reason);
        if (recovery !== 'retry' || lease.signal.aborted) throw doubt ?? reason;
        stall ??= this.reporter.track(
          'settle',
          `the settlement of a job of the queue ${this.#queue}`,
        );
        stall.onFailure(reason);
        await sleep(this.#environment.clock, this.#findDelayMs(reason, failures));
      }
    }
  }

  #findDelayMs(error: RaftmqError, failures: number): number {
    if (error.code !== 'NO_SPACE') return retryDelayMs(failures, 1);
    // The retries of a release must not keep slowing down the jobs that free the space for it.
    if (failures === 1) this.shortage.slowDown(null);
    this.shortage.warn(error);
    return this.shortage.delayMs;
  }

  /** Sends a request. If there is no space for a release, it tries one that needs less. */
  #request(request: Request, release: Release | null): Promise<Arguments> {
    const { op, args, lease } = request;
    const [{ client }, options] = [this.#environment, { resendUntil: lease.signal }];
    if (release === null) return client.request(op, args, options);
    const { isSnooze, isInterruption: _, ...fields } = release;
    return client.request(op, { ...args, ...fields }, options).catch(async (reason: unknown) => {
      const smaller = !isSnooze && hasCode(reason, 'NO_SPACE') && reduceRelease(release);
      if (!smaller) throw reason;
      // Without its delay, the job returns to the front, and would be the only one that is ever tried.
      if (smaller.delay !== release.delay) await this.shortage.wait(this.shortage.delayMs);
      return this.#request(request, smaller);
    });
  }
}

/** After `reject`, the application can settle the job again. After `abandon`, only the lease's end can. */
function findRecovery({ op }: Request, error: RaftmqError): 'retry' | 'reject' | 'abandon' {
  // The other errors of a transaction are due to the caller's steps.
  if (op === 'txn') return isTransient(error) ? 'retry' : 'reject';
  return isFatal(error) ? 'abandon' : 'retry';
}

/** Replaces the results that may have caused an error, and returns whether there were any. */
function dropRejectedResults({ results }: Request, error: RaftmqError): boolean {
  if (!hasPolicy(error, 'splitsBatch')) return false;
  // The results of jobs never make a queue full.
  if (error.code === 'QUEUE_FULL' || !results.some(({ value }) => value)) return false;
  for (const result of results) dropValue(result, error.code);
  return true;
}

/** Returns a release that needs less space, or null if there is none. */
function reduceRelease(release: Release): Release | null {
  const { as, delay, reason } = release;
  // A delayed job needs a row of its own for its value.
  if (as !== 'retry' && delay !== undefined) return { ...release, delay: undefined };
  if (reason === undefined || Buffer.byteLength(reason) <= SHORT_REASON_BYTES) return null;
  return { ...release, reason: describeReason(reason, SHORT_REASON_BYTES) };
}
