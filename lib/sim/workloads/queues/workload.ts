import { sleep } from '../../../client/recipes/clock.ts';
import { OPERATIONS } from '../../../protocol/client/operations.ts';
import { enabledVersion } from '../../../raft/membership/cluster-version.ts';
import type { Millis } from '../../../raft/types.ts';
import type { QueueSummary } from '../../../storage/queue-hooks.ts';
import { JobChecker } from '../../checkers/jobs.ts';
import { derivePrng } from '../../prng.ts';
import { invariant } from '../../violation.ts';
import type { RecipeContext } from '../recipe-client.ts';
import { COUNTER_KEY, QUEUE, type QueueContext, RECEIPTS_QUEUE } from './context.ts';
import { runProducer } from './producer.ts';
import { SimQueueClient } from './queue-client.ts';
import { WorkerProcess } from './worker-process.ts';

const PRODUCERS = 2;
const WORKERS = 3;
/** The possible lease TTLs, in maximum election timeouts. */
const TTL_ELECTION_TIMEOUTS = [2, 5];
/** Each step of the liveness phase must end within this many election timeouts plus TTLs. */
const DEADLINE_ELECTION_TIMEOUTS = 60;
const DEADLINE_TTLS = 20;
/** Far beyond that deadline, so that only a wake-up can end the wait in time. */
const ENDLESS_MS = 600_000;

/**
 * A workload in which producers publish jobs and the client library's workers run them. `JobChecker`
 * checks what they observe, and the history check compares every reply with `QueueModel`.
 */
export class QueueWorkload implements QueueContext {
  readonly sim: RecipeContext;
  readonly checker: JobChecker;
  readonly ttlMs: Millis;
  readonly options: QueueContext['options'];
  isDraining = false;
  readonly #clients: SimQueueClient[] = [];
  #producers: readonly Promise<void>[] = [];

  constructor(sim: RecipeContext) {
    const { seed, settings } = sim.plan;
    const prng = derivePrng(seed, 'queues');
    this.sim = sim;
    this.ttlMs = settings.electionMsMax * prng.pick(TTL_ELECTION_TIMEOUTS);
    this.options = {
      maxAttempts: prng.pick([1, 2, 3, 5]),
      maxBytes: prng.pick([60, 1 << 20, 1 << 20]),
      backoff: prng.pick([0, settings.heartbeatMs]),
    };
    this.checker = new JobChecker(sim, this.options.maxAttempts);
  }

  start(): void {
    const fail = (reason: unknown): void => this.sim.fail(reason);
    this.#producers = Array.from({ length: PRODUCERS }, () =>
      runProducer(this, this.#startProcess()).catch(fail),
    );
    for (let i = 0; i < WORKERS; i += 1) this.#superviseWorker().catch(fail);
  }

  /** Checks that the queue drains and that parked takes are woken. Then stops all processes. */
  async checkLiveness(): Promise<void> {
    this.isDraining = true;
    const { configuration } = this.sim.checker.oracle.log.latestConfiguration;
    if (enabledVersion(configuration) >= OPERATIONS['queue.take'].since) {
      await this.#finish(this.#drain(), 'the queue was not drained');
      // A leader wakes its own takes when it proposes a publish, and for a delayed job only later.
      for (const delay of [0, this.ttlMs])
        await this.#finish(this.#wakeParkedTake(delay), 'a parked take did not get a job');
    }
    for (const { host } of this.#clients) host.stop();
  }

  #startProcess({ mayUseSession = true } = {}): SimQueueClient {
    const client = new SimQueueClient(this, this.#clients.length, mayUseSession);
    this.#clients.push(client);
    return client;
  }

  async #superviseWorker(): Promise<never> {
    for (;;) await new WorkerProcess(this, this.#startProcess()).run();
  }

  /** Runs the simulation until `task` has ended. */
  async #finish(task: Promise<void>, failure: string): Promise<void> {
    const { sim } = this;
    const ms =
      DEADLINE_TTLS * this.ttlMs + DEADLINE_ELECTION_TIMEOUTS * sim.plan.settings.electionMsMax;
    let isDone = false;
    task.then(
      () => {
        isDone = true;
      },
      (reason: unknown) => sim.fail(reason),
    );
    await sim.waitFor(
      ms,
      () => isDone,
      () => `${failure} within ${Math.round(ms)} ms`,
    );
  }

  async #drain(): Promise<void> {
    const client = this.#startProcess();
    const describe = async (queue: string) =>
      (await client.insist('queue.info', { queue })) as QueueSummary;
    await Promise.all(this.#producers);
    let summary = await describe(QUEUE);
    while (summary.ready + summary.running + summary.delayed > 0) {
      await sleep(client.host.clock, this.ttlMs / 4);
      summary = await describe(QUEUE);
    }
    const { jobs } = await client.insist('queue.dead', { queue: QUEUE, limit: 1000 });
    this.checker.checkDrained(summary, jobs as Parameters<JobChecker['checkDrained']>[1]);
    const { value = 0 } = await client.insist('get', { key: COUNTER_KEY });
    this.checker.checkSteps(Number(value), (await describe(RECEIPTS_QUEUE)).ready);
  }

  /** Workers renew their takes, which would hide a missed wake-up. This take does not. */
  async #wakeParkedTake(delay: Millis): Promise<void> {
    // A take in a session may return early without a job.
    const taker = this.#startProcess({ mayUseSession: false });
    const publisher = this.#startProcess();
    const queue = `parked${delay}`;
    const { lease } = await taker.insist('lease.grant', { ttl: ENDLESS_MS });
    const publish = async (): Promise<void> => {
      await sleep(publisher.host.clock, this.sim.plan.settings.electionMsMax);
      await publisher.insist('queue.publish', { queue, values: ['wake'], delay, once: 'wake' });
    };
    const [{ claim }] = await Promise.all([
      taker.insist('queue.take', { queue, lease, wait: ENDLESS_MS, serial: 1 }),
      publish(),
    ]);
    invariant(claim !== null, 'the only take of a queue returned early without a job');
  }
}
