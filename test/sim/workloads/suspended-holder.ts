import { type Client, type Job, type Lock, RaftmqError } from '../../../lib/client/client.ts';
import { hasCode } from '../../../lib/client/common/error-policy.ts';
import type { Millis } from '../../../lib/raft/types.ts';
import { invariant } from '../../../lib/sim/violation.ts';
import { LIBRARY_TIMEOUTS_MS, type LibraryContext } from '../library/context.ts';
import { finishWithin } from '../library/finish.ts';
import { LibraryProcess } from '../library/process.ts';

const HOST_ID = 4000;
/** The name of the lock and of the queue. */
const NAME = 'suspended';
/** The leases and the session outlast every restart of the cluster, but no jump of its clocks. */
const TTL_MS = 60_000;
const DEADLINE_ELECTION_TIMEOUTS = 40;

type Holds = { readonly lock: Lock; readonly job: Job };

/**
 * A process whose client library holds a lock and a job while hours or days pass, as on a suspended
 * computer. When it resumes, it must know that it has lost both. The same client must then replace
 * its session and its leases, and get the lock and the job again.
 */
export class SuspendedHolder {
  readonly #sim: LibraryContext;
  readonly #process: LibraryProcess;
  readonly #client: Client;
  readonly #jobs: AsyncIterator<Job>;
  #holds!: Holds;

  constructor(sim: LibraryContext) {
    this.#sim = sim;
    this.#process = new LibraryProcess(sim, HOST_ID, TTL_MS);
    this.#client = this.#process.connect({ session: true });
    const stream = this.#client.queue(NAME).jobs({ concurrency: 1, ttlMs: TTL_MS });
    this.#jobs = stream[Symbol.asyncIterator]();
  }

  start(): Promise<void> {
    const queue = this.#client.queue(NAME);
    return this.#finish('at first', async () => {
      await this.#process.insist(() => queue.configure({ maxAttempts: 1000 }));
      await this.#process.insist(() => queue.publish(NAME, { once: NAME }));
      this.#holds = await this.#acquire();
    });
  }

  /** Moves the clock of the process forward by the time that has passed in the cluster. */
  resumeAfter(ms: Millis): Promise<void> {
    const { lock, job } = this.#holds;
    const when = `after a suspension of ${ms} ms`;
    this.#process.host.jump(ms);
    return this.#finish(when, async () => {
      invariant(lock.signal.aborted, `a client believes that it holds a lock ${when}`);
      invariant(job.signal.aborted, `a client believes that it holds a job ${when}`);
      const failure = await job.ack().catch((reason: unknown) => reason);
      // After the session has expired, the outcome of a resent ack is unknown. The next delivery shows it.
      const isUnknown = failure instanceof RaftmqError && failure.outcome === 'unknown';
      invariant(
        isUnknown || hasCode(failure, 'JOB_LOST'),
        `an ack ${when} ended with ${failure ?? 'success'}`,
      );
      this.#holds = await this.#acquire();
      const { fence } = this.#holds.lock;
      invariant(fence > lock.fence, `a lock has fence ${fence} after fence ${lock.fence}`);
      const { id, attempt } = this.#holds.job;
      invariant(
        id === job.id && attempt === job.attempt,
        `attempt ${attempt} of job ${id} followed attempt ${job.attempt} of job ${job.id}`,
      );
      // Each suspension counts as a crash, and too many in a row would make the job a dead letter.
      await this.#holds.job.retry({ delayMs: 0 });
      this.#holds = { ...this.#holds, job: await this.#takeJob() };
      this.#sim.checker.coverage.holderResumed += 1;
    });
  }

  stop(): void {
    this.#process.kill();
  }

  async #acquire(): Promise<Holds> {
    const lock = await this.#client.lock(NAME, { ttlMs: TTL_MS });
    return { lock, job: await this.#takeJob() };
  }

  async #takeJob(): Promise<Job> {
    const next = await this.#jobs.next();
    invariant(!next.done, 'a stream of jobs ended by itself');
    return next.value;
  }

  /** Runs the simulation until `task` has finished. */
  #finish(when: string, task: () => Promise<void>): Promise<void> {
    const sim = this.#sim;
    const ms = LIBRARY_TIMEOUTS_MS + DEADLINE_ELECTION_TIMEOUTS * sim.plan.settings.electionMsMax;
    const failure = `a client did not get a free lock and a ready job within ${ms} ms ${when}`;
    return finishWithin(sim, ms, task(), failure);
  }
}
