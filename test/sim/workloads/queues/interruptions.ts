import type { Client, Queue } from '../../../../lib/client/client.ts';
import type { Millis } from '../../../../lib/raft/types.ts';
import { AttemptChecker, CRASHES_TO_DIE } from '../../checkers/attempts.ts';
import { LIBRARY_TIMEOUTS_MS, type LibraryContext } from '../../library/context.ts';
import { finishWithin } from '../../library/finish.ts';
import { ignoreRequestError, LibraryProcess } from '../../library/process.ts';
import {
  FULL_QUEUE,
  INTERRUPTED_QUEUE,
  InterruptedWorker,
  type InterruptionContext,
} from './interrupted-worker.ts';

const HOST_ID_BASE = 20_000;
const WORKERS = 2;
const TTL_ELECTION_TIMEOUTS = 3;
/** A poison job takes a TTL for each crash, and the next worker needs time to start. */
const DEADLINE_TTLS = 3 * CRASHES_TO_DIE.max;

/**
 * A workload in which workers are deployed, crash, run a poison job and lack space while the cluster has
 * faults of its own. It never retries a dead letter, so `AttemptChecker` can account for every run.
 */
export class InterruptionWorkload implements InterruptionContext {
  readonly checker = new AttemptChecker();
  readonly ttlMs: Millis;
  readonly resultBytes: number;
  isDraining = false;
  readonly #sim: LibraryContext;
  readonly #processes: LibraryProcess[] = [];
  #producer: Promise<void> = Promise.resolve();

  constructor(sim: LibraryContext, resultBytes: number = 10) {
    this.#sim = sim;
    this.ttlMs = TTL_ELECTION_TIMEOUTS * sim.plan.settings.electionMsMax;
    this.resultBytes = resultBytes;
  }

  start(): void {
    const fail = (reason: unknown): void => this.#sim.fail(reason);
    const process = this.#startProcess();
    this.#producer = this.#produce(process, process.connect()).catch(fail);
    for (let i = 0; i < WORKERS; i += 1) this.#superviseWorker().catch(fail);
  }

  /** Checks that the queue drains, which needs a cluster version with queues. Then stops. */
  async checkLiveness(): Promise<void> {
    this.isDraining = true;
    const ms = LIBRARY_TIMEOUTS_MS + DEADLINE_TTLS * this.ttlMs;
    const failure = `the interrupted jobs did not end within ${ms} ms`;
    await finishWithin(this.#sim, ms, this.#producer, failure);
    for (const process of this.#processes) process.kill();
  }

  #startProcess(): LibraryProcess {
    const id = HOST_ID_BASE + this.#processes.length;
    const process = new LibraryProcess(this.#sim, id, this.ttlMs);
    this.#processes.push(process);
    return process;
  }

  async #superviseWorker(): Promise<never> {
    for (;;) await new InterruptedWorker(this, this.#startProcess()).run();
  }

  async #produce(process: LibraryProcess, client: Client): Promise<void> {
    const { prng } = process;
    const queue = client.queue(INTERRUPTED_QUEUE);
    await Promise.all([
      process.insist(() => queue.configure({ maxAttempts: 1, backoffMs: 0 })),
      process.insist(() => client.queue(FULL_QUEUE).configure({ maxBytes: 1 })),
    ]);
    // A second poison job would clear the strikes of the first, and so prolong the run.
    for (let poisonIn = prng.integer(0, 5); !this.isDraining; poisonIn -= 1) {
      await Promise.all([this.#publish(queue, 1, false), this.#publish(queue, 2, poisonIn === 0)]);
      await process.sleep(1);
    }
    for (;;) {
      const { ready, running, delayed } = await process.insist(() => queue.info());
      if (ready + running + delayed === 0) break;
      await process.sleep(1);
    }
    this.checker.checkDrained(await process.listDeadLetters(queue));
  }

  /** The cluster versions at which a crash uses an attempt reject a job that has attempts of its own. */
  async #publish(queue: Queue, maxAttempts: number, isPoison: boolean): Promise<void> {
    const history = this.checker.create(maxAttempts, isPoison);
    const published = queue.publish(history.value, maxAttempts > 1 ? { maxAttempts } : {});
    history.isConfirmed = (await published.catch(ignoreRequestError)) !== null;
  }
}
