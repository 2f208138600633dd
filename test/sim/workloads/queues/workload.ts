import { sleep } from '../../../../lib/client/time/clock.ts';
import type { Millis } from '../../../../lib/raft/types.ts';
import { derivePrng } from '../../../../lib/sim/prng.ts';
import { invariant } from '../../../../lib/sim/violation.ts';
import { hasAccurateClocks } from '../../checkers/beliefs.ts';
import { JobChecker } from '../../checkers/jobs.ts';
import { LIBRARY_TIMEOUTS_MS, type LibraryContext } from '../../library/context.ts';
import { finishWithin } from '../../library/finish.ts';
import { ignoreRequestError, LibraryProcess } from '../../library/process.ts';
import { hasGroups } from '../group-requests.ts';
import { runOrderedCalls } from './call-order.ts';
import { COUNTER_KEY, QUEUE, type QueueContext, RECEIPTS_QUEUE } from './context.ts';
import { DRILLS } from './drills.ts';
import { GroupedJobs } from './grouped-jobs.ts';
import { InterruptionWorkload } from './interruptions.ts';
import { KeyedJobs } from './keyed-jobs.ts';
import { runProducer } from './producer.ts';
import { WorkerProcess } from './worker-process.ts';

const HOST_ID_BASE = 10_000;
const PRODUCERS = 2;
const WORKERS = 3;
/** The share of the runs in which the queue has `rateLimit` or `maxRunning`. */
const LIMITS_PROBABILITY = 0.3;
/** The possible lease TTLs, in maximum election timeouts. */
const TTL_ELECTION_TIMEOUTS = [2, 5];
/** Each step of the liveness phase must end within this many election timeouts plus TTLs. */
const DEADLINE_ELECTION_TIMEOUTS = 60;
const DEADLINE_TTLS = 20;
/** Far beyond that deadline, so that only a wake-up can end the wait in time. */
const ENDLESS_MS = 600_000;
/** How far the wall clock of a node may be wrong. They span less than a day, because a step of a day would rightly expire the `once` keys. */
const WALL_ERRORS_MS = [0, 0, 0, -72_000_000, -3000, 3000, 7_200_000];

/**
 * A workload in which producers publish jobs and the client library's workers run them. `JobChecker`
 * checks what they observe, and the history check compares every reply with `QueueModel`.
 */
export class QueueWorkload implements QueueContext {
  readonly sim: LibraryContext;
  readonly checker: JobChecker;
  readonly ttlMs: Millis;
  readonly options: QueueContext['options'];
  isDraining = false;
  readonly #processes: LibraryProcess[] = [];
  readonly #keyedJobs: KeyedJobs;
  readonly #groupedJobs: GroupedJobs | null;
  readonly #interruptions: InterruptionWorkload;
  #producers: readonly Promise<void>[] = [];

  constructor(sim: LibraryContext) {
    const { seed, settings } = sim.plan;
    const prng = derivePrng(seed, 'queues');
    this.sim = sim;
    this.ttlMs = settings.electionMsMax * prng.pick(TTL_ELECTION_TIMEOUTS);
    this.options = {
      maxAttempts: prng.pick([1, 2, 3, 5]),
      maxBytes: prng.pick([60, 1 << 20, 1 << 20]),
      backoffMs: prng.pick([0, settings.heartbeatMs]),
    };
    this.checker = new JobChecker(sim, this.options.maxAttempts);
    this.#keyedJobs = new KeyedJobs(this);
    this.#groupedJobs = hasGroups(sim.plan) ? new GroupedJobs(this) : null;
    this.#interruptions = new InterruptionWorkload(sim);
  }

  start(): void {
    const fail = (reason: unknown): void => this.sim.fail(reason);
    this.#producers = Array.from({ length: PRODUCERS }, () =>
      runProducer(this, this.startProcess()).catch(fail),
    );
    for (let i = 0; i < WORKERS; i += 1) this.#superviseWorker().catch(fail);
    runOrderedCalls(this, this.startProcess()).catch(fail);
    this.#keyedJobs.start();
    this.#groupedJobs?.start();
    this.#interruptions.start();
    if (!hasAccurateClocks(this.sim.plan)) this.#setWrongClocks().catch(fail);
    if (derivePrng(this.sim.plan.seed, 'queue limits').happens(LIMITS_PROBABILITY))
      this.#changeLimits().catch(fail);
  }

  /** The last limits stay while the queue drains, so a lost wake-up fails the liveness phase. */
  async #changeLimits(): Promise<void> {
    const process = this.startProcess();
    const [{ prng }, queue] = [process, process.connect().queue(QUEUE)];
    while (!this.isDraining) {
      const rate = { count: prng.integer(2, 6), periodMs: this.sim.plan.settings.electionMsMax };
      const limits = { rateLimit: prng.pick([rate, null]), maxRunning: prng.pick([2, 4, null]) };
      await queue.configure({ ...this.options, ...limits }).catch(ignoreRequestError);
      await process.sleep(2);
    }
  }

  /** The queue must drain in time afterwards, so a wrong clock cannot have done lasting harm. */
  async #setWrongClocks(): Promise<void> {
    const process = this.startProcess();
    const { prng } = process;
    while (!this.isDraining) {
      const { host } = prng.pick(this.sim.nodes);
      host.wallErrorMs = prng.pick(WALL_ERRORS_MS);
      await process.sleep(1 / 2);
    }
  }

  /** Checks that the queue drains. Then stops all processes. */
  async checkLiveness(): Promise<void> {
    this.isDraining = true;
    this.#interruptions.isDraining = true;
    for (const { host } of this.sim.nodes) host.wallErrorMs = 0;
    await this.#finish(this.#drain(), 'the queue was not drained');
    await this.#finish(this.#keyedJobs.drain(), 'keyed and repeating jobs did not run');
    if (this.#groupedJobs)
      await this.#finish(
        this.#groupedJobs.drain(),
        'jobs with groups or their notices did not run',
      );
    this.#groupedJobs?.stop();
    this.#stopProcesses();
    await this.#interruptions.checkLiveness();
  }

  /** Runs the drills side by side. The cluster must be healthy. */
  async runDrills(): Promise<void> {
    const drills = Object.entries(DRILLS).map(([name, run]) => [name, run(this)] as const);
    for (const [, task] of drills) task.catch((reason: unknown) => this.sim.fail(reason));
    for (const [name, task] of drills) await this.#finish(task, `${name} did not end`);
    this.#stopProcesses();
  }

  /**
   * Checks that parked takes are woken. The other workloads must have stopped, because they can
   * overload a slow cluster until every request of this check times out.
   */
  async checkParkedTakes(): Promise<void> {
    // A leader wakes its own takes when it proposes a publish, and for a delayed job only later.
    for (const delay of [0, this.ttlMs])
      await this.#finish(this.#wakeParkedTake(delay), 'a parked take did not get a job');
    this.#stopProcesses();
  }

  #stopProcesses(): void {
    for (const process of this.#processes) process.kill();
  }

  startProcess(): LibraryProcess {
    const process = new LibraryProcess(this.sim, HOST_ID_BASE + this.#processes.length, this.ttlMs);
    this.#processes.push(process);
    return process;
  }

  async #superviseWorker(): Promise<never> {
    for (;;) await new WorkerProcess(this, this.startProcess()).run();
  }

  /** Runs the simulation until `task` has ended. */
  async #finish(task: Promise<void>, failure: string): Promise<void> {
    const { sim } = this;
    const ms =
      LIBRARY_TIMEOUTS_MS +
      DEADLINE_TTLS * this.ttlMs +
      DEADLINE_ELECTION_TIMEOUTS * sim.plan.settings.electionMsMax;
    await finishWithin(sim, ms, task, `${failure} within ${Math.round(ms)} ms`);
  }

  async #drain(): Promise<void> {
    const process = this.startProcess();
    const client = process.connect();
    const describe = (queue: string) => process.insist(() => client.queue(queue).info());
    await Promise.all(this.#producers);
    let info = await describe(QUEUE);
    while (info.ready + info.running + info.delayed > 0) {
      await process.sleep(1 / 2);
      info = await describe(QUEUE);
    }
    const dead = await process.listDeadLetters(client.queue(QUEUE));
    this.checker.checkDrained(info, dead);
    const { value = 0 } = await process.insist(() => client.get<number>(COUNTER_KEY));
    this.checker.checkSteps(value, (await describe(RECEIPTS_QUEUE)).ready);
  }

  /** Parks a take whose process then exits. It would keep a job for as long as its lease lasts. */
  async #parkAndExit(queue: string): Promise<void> {
    const process = this.startProcess();
    const taker = process.connect({ session: false });
    const { lease } = await process.insist(() => taker.grantLease(ENDLESS_MS));
    const args = { queue, lease, wait: ENDLESS_MS };
    taker.request('queue.take', args, { builtIn: true }).catch(() => {});
    await sleep(process.host.clock, this.sim.plan.settings.electionMsMax);
    process.kill();
  }

  /** Workers renew their takes, which would hide a missed wake-up. This take does not. */
  async #wakeParkedTake(delayMs: Millis): Promise<void> {
    const process = this.startProcess();
    // A take in a session may return early without a job.
    const [taker, publisher] = [process.connect({ session: false }), process.connect()];
    const queue = `parked${delayMs}`;
    await this.#parkAndExit(queue);
    const { lease } = await process.insist(() => taker.grantLease(ENDLESS_MS));
    const publish = async (): Promise<void> => {
      await sleep(process.host.clock, this.sim.plan.settings.electionMsMax);
      await process.insist(() => publisher.queue(queue).publish('wake', { delayMs, once: 'wake' }));
    };
    const args = { queue, lease, wait: ENDLESS_MS, serial: 1 };
    const [{ claim }] = await Promise.all([
      process.insist(() => taker.request('queue.take', args, { builtIn: true })),
      publish(),
    ]);
    invariant(claim !== null, 'the only take of a queue returned early without a job');
  }
}
