import { type Client, RaftmqError, type Result } from '../../client/client.ts';
import type { Logger } from '../../util/logger.ts';
import { monotonicNow } from '../../util/real-timers.ts';
import type { Call } from '../call.ts';
import type { ClusterLimits } from '../cluster-limits.ts';
import { HttpError, HUNG_UP, rejection, throwBadRequest } from '../errors.ts';
import { PARK_MS_MAX, WAIT_MS_MAX } from '../limits.ts';
import { asUpkeep, type Operation, OUTSIDE_SESSION } from '../operation.ts';

const NO_JOBS: Result = { ok: true, claim: null, jobs: [] };
const RELEASE_OPTIONS = asUpkeep({ builtIn: true, timeoutMs: WAIT_MS_MAX });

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
 * That caller may repeat its serial on any gateway, and receive the same jobs there. Only the cluster
 * sees both takes, so it decides: a release that is `undelivered` has no effect after a repeat, and a
 * repeat after the release gets no jobs. On one gateway, the takes of a lease run in turn.
 */
export class Takes {
  readonly #client: Client;
  readonly #limits: ClusterLimits;
  readonly #logger: Logger;
  readonly #latestByLease = new Map<number, Take>();

  constructor(client: Client, limits: ClusterLimits, logger: Logger) {
    this.#client = client;
    this.#limits = limits;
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
    await this.#endRestoredLease(take.operation);
    call.throwIfInterrupted();
    try {
      const result = await this.#wait(take, endMs);
      // No transport can tell whether a reply has arrived, so its jobs now belong to the caller.
      if (call.interruption === null) return call.reply(format(result), 'unknown');
    } catch (error) {
      // A caller that learns of an unknown outcome repeats its serial, and so gets the jobs.
      if (call.interruption === null) throw error;
    }
    if (!(await this.#release(take))) throw createKeptError(call.interruption);
    call.throwIfInterrupted();
  }

  /**
   * A restored lease holds the jobs that ran during the backup. Its worker has settled them long ago,
   * so they would stay taken for as long as it renews the lease.
   */
  async #endRestoredLease({ parsed: { lease }, options }: Take['operation']): Promise<void> {
    if (!(await this.#limits.isRestoredLease(lease, options.timeoutMs))) return;
    await this.#client.request('lease.revoke', { lease }, RELEASE_OPTIONS);
    throw rejection(
      'LEASE_EXPIRED',
      `the lease ${lease} predates a restore of the cluster, and has been revoked; get a new lease`,
    );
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
          asUpkeep(options),
        );
        if (take.result['claim'] !== null || isOver()) return take.result;
      } catch (error) {
        if (!(error instanceof RaftmqError) || error.code === 'LEASE_EXPIRED') throw error;
        if (error.outcome === 'unknown') take.result = null;
        if (error.outcome !== 'rejected' && !isOver()) continue;
        // An error describes only the last attempt, and an earlier one may have claimed jobs.
        throw take.result
          ? error
          : new RaftmqError(error.op, { ...error.reply, outcome: 'unknown' });
      }
    }
  }

  /** Returns false if the lease may still hold jobs of this take. */
  async #release({ call, operation, result }: Take): Promise<boolean> {
    const { queue } = operation.parsed;
    let reason = 'the outcome of the take is unknown';
    if (result !== null) {
      const ids = (result['jobs'] as readonly { id: number }[]).map(({ id }) => id);
      if (ids.length === 0) return true;
      const args = { queue, claim: result['claim'], ids, as: 'unused', undelivered: true };
      try {
        const { lost } = await this.#client.request('queue.release', args, RELEASE_OPTIONS);
        return (lost as readonly number[]).length === 0;
      } catch (error) {
        if (!(error instanceof RaftmqError)) throw error;
        reason = error.message;
      }
    }
    this.#logger.warn('gateway.unreleased', { token: call.token.name, queue, reason });
    return false;
  }
}

/** A take whose lease keeps jobs has had an effect, so its interruption must not say `rejected`. */
function createKeptError(interruption: Error | null): Error | null {
  if (interruption === HUNG_UP || !(interruption instanceof HttpError)) return interruption;
  return new HttpError({ ...interruption.reply, outcome: 'unknown' });
}
