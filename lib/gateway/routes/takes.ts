import { type Client, RaftmqError, type Result } from '../../client/client.ts';
import { hasCode } from '../../client/error-policy.ts';
import { mayRunAgain } from '../../protocol/client/queue-operations.ts';
import type { Logger } from '../../util/logger.ts';
import { monotonicNow } from '../../util/real-timers.ts';
import type { Call } from '../call.ts';
import { HttpError, throwBadRequest } from '../errors.ts';
import { WAIT_MS_MAX } from '../limits.ts';
import { type Operation, OUTSIDE_SESSION } from '../operation.ts';

/**
 * A node cancels a parked take only when its connection closes, and the gateway's stays open. A long
 * wait is therefore a series of short takes, between which it can end. They write nothing to the log.
 */
const PARK_MS_MAX = 1000;
const NO_JOBS: Result = { ok: true, claim: null, jobs: [] };
const RELEASE_OPTIONS = { builtIn: true, timeoutMs: WAIT_MS_MAX } as const;

type ClaimedJob = { readonly id: number; readonly maxAttempts?: number };

type Take = {
  readonly call: Call;
  readonly operation: Operation<'queue.take'>;
  /** The result of the last attempt, or null if its outcome is unknown. */
  result: Result | null;
  isSuperseded: boolean;
  finished?: Promise<void>;
};

/**
 * Serves `queue.take`, and returns the jobs of a caller that has hung up before the reply.
 *
 * The takes of one lease run in turn. Otherwise a caller that repeats its serial after a hang-up could
 * receive the very jobs that the gateway is about to release. That caller can still receive them from
 * another gateway, so a job that must not run again stays with its lease.
 */
export class Takes {
  readonly #client: Client;
  readonly #logger: Logger;
  readonly #latestByLease = new Map<number, Take>();

  constructor(client: Client, logger: Logger) {
    this.#client = client;
    this.#logger = logger;
  }

  async serve(
    call: Call,
    operation: Take['operation'],
    format: (result: Result) => string,
  ): Promise<void> {
    const { lease, serial, wait } = operation.parsed;
    if (serial === null) {
      throwBadRequest(
        'queue.take: argument serial is missing; start at 1 for each lease, and add 1 after each reply that has a claim',
      );
    }
    const endMs = monotonicNow() + Math.min(wait, WAIT_MS_MAX);
    const take: Take = { call, operation, result: NO_JOBS, isSuperseded: false };
    const previous = this.#latestByLease.get(lease);
    if (previous) previous.isSuperseded = true;
    this.#latestByLease.set(lease, take);
    // The failure of the previous take goes to its own caller.
    take.finished = Promise.allSettled([previous?.finished]).then(() =>
      this.#run(take, endMs, format),
    );
    try {
      await take.finished;
    } finally {
      if (!take.isSuperseded) this.#latestByLease.delete(lease);
    }
  }

  async #run(take: Take, endMs: number, format: (result: Result) => string): Promise<void> {
    const { call } = take;
    call.throwIfInterrupted();
    try {
      const result = await this.#wait(take, endMs);
      // No transport can tell whether a reply has arrived, so its jobs now belong to the caller.
      if (call.interruption === null) return call.reply(format(result), 'unknown');
    } catch (error) {
      // A caller that learns of an unknown outcome repeats its serial, and so gets the jobs.
      if (call.interruption === null) throw error;
    }
    await this.#release(take);
    call.throwIfInterrupted();
  }

  async #wait(take: Take, endMs: number): Promise<Result> {
    const { args, options } = take.operation;
    const isOver = (): boolean =>
      take.call.interruption !== null || take.isSuperseded || monotonicNow() >= endMs;
    for (;;) {
      const remainingMs = take.isSuperseded ? 0 : Math.ceil(endMs - monotonicNow());
      const wait = Math.max(0, Math.min(remainingMs, PARK_MS_MAX));
      try {
        take.result = await this.#client.request(
          'queue.take',
          { ...args, ...OUTSIDE_SESSION, wait },
          options,
        );
        if (take.result['claim'] !== null || isOver()) return take.result;
      } catch (error) {
        if (!(error instanceof RaftmqError) || error.code === 'LEASE_EXPIRED') throw error;
        if (error.outcome === 'unknown') take.result = null;
        if (error.outcome === 'rejected' || isOver()) throw take.result ? error : toUnknown(error);
      }
    }
  }

  async #release({ call, operation, result }: Take): Promise<void> {
    const { queue } = operation.parsed;
    try {
      // Repeating the serial returns the claim of an attempt whose outcome is unknown.
      const taken =
        result ??
        (await this.#client.request('queue.take', { ...operation.args, wait: 0 }, RELEASE_OPTIONS));
      const jobs = taken['jobs'] as readonly ClaimedJob[];
      if (jobs.length === 0) return;
      const limit = await this.#findMaxAttempts(queue, taken);
      const redeliver = taken['redeliver'] === true;
      const ids = jobs
        .filter((job) => mayRunAgain(job.maxAttempts ?? limit, redeliver))
        .map(({ id }) => id);
      const args = { queue, claim: taken['claim'], ids, as: 'unused' };
      if (ids.length > 0) await this.#client.request('queue.release', args, RELEASE_OPTIONS);
      if (ids.length < jobs.length) throw createKeptError(call.interruption);
    } catch (error) {
      if (hasCode(error, 'LEASE_EXPIRED')) return;
      if (!(error instanceof RaftmqError)) throw error;
      this.#logger.warn('gateway.unreleased', {
        token: call.token.name,
        queue,
        reason: error.message,
      });
      throw toUnknown(error);
    }
  }

  /** An older cluster does not report the setting of the queue with a take. */
  async #findMaxAttempts(queue: string, { maxAttempts }: Result): Promise<number> {
    const readInfo = () => this.#client.request('queue.info', { queue }, RELEASE_OPTIONS);
    return (maxAttempts ?? (await readInfo())['maxAttempts']) as number;
  }
}

/** A take whose lease keeps jobs has had an effect, so its interruption must not say `rejected`. */
function createKeptError(interruption: Error | null): Error | null {
  if (!(interruption instanceof HttpError)) return interruption;
  return new HttpError({ ...interruption.reply, outcome: 'unknown' });
}

/** An error describes only the last attempt, and an earlier one may have claimed jobs. */
function toUnknown({ op, reply }: RaftmqError): RaftmqError {
  return new RaftmqError(op, { ...reply, outcome: 'unknown' });
}
