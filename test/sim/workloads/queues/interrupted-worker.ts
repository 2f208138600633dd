import type { Client, Job } from '../../../../lib/client/client.ts';
import { hasCode } from '../../../../lib/client/common/error-policy.ts';
import type { Millis } from '../../../../lib/raft/types.ts';
import { invariant } from '../../../../lib/sim/violation.ts';
import type { AttemptChecker, JobHistory } from '../../checkers/attempts.ts';
import { hasAccurateClocks } from '../../checkers/beliefs.ts';
import { ISOLATION_CRASHES } from '../../history/queue-runs.ts';
import type { LibraryProcess } from '../../library/process.ts';

export const INTERRUPTED_QUEUE = 'interrupted';
/** No job fits into this queue. */
export const FULL_QUEUE = 'always full';

export type InterruptionContext = {
  readonly checker: AttemptChecker;
  readonly ttlMs: Millis;
  /** The size of the key that some handlers write. */
  readonly resultBytes: number;
  /** Once this is true, only a poison job disturbs a worker. */
  readonly isDraining: boolean;
};

/** The longest life of a worker, in TTLs. */
const LIFE_TTLS = 4;
const PAUSE_PROBABILITY = 0.05;

/** A worker whose jobs meet every interruption: a lack of space, a lost lease, a deployment and a crash. */
export class InterruptedWorker {
  readonly #context: InterruptionContext;
  readonly #process: LibraryProcess;
  readonly #client: Client;
  readonly #suspects = new Set<Job>();
  #onExit = (): void => {};

  constructor(context: InterruptionContext, process: LibraryProcess) {
    this.#context = context;
    this.#process = process;
    this.#client = process.connect();
  }

  /** Resolves when the process has ended. */
  run(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#onExit = resolve;
      this.#live().catch(reject);
    });
  }

  async #live(): Promise<void> {
    const [{ prng, sim }, { ttlMs }] = [this.#process, this.#context];
    const worker = this.#client.queue(INTERRUPTED_QUEUE).work((job) => this.#handle(job), {
      ttlMs,
      concurrency: prng.integer(1, 3),
      prefetch: prng.pick([0, 2]),
      onError: ({ message }, job) => {
        const crashes = Number(/has crashed (\d+) times/.exec(message)?.[1]);
        if (job && crashes >= ISOLATION_CRASHES) sim.observe(() => this.#onSuspect(job));
      },
    });
    do await this.#process.sleep(LIFE_TTLS);
    while (this.#context.isDraining);
    const ending = prng.pick(['worker', 'client', 'crash']);
    if (ending === 'worker') await worker.close({ waitMs: prng.pick([0, ttlMs / 8]) });
    if (ending === 'client') await this.#client.close({ waitMs: 0 });
    this.#exit();
  }

  #exit(): void {
    this.#process.kill();
    this.#onExit();
  }

  #onSuspect(job: Job): void {
    const isAlone = [...this.#suspects].every(({ signal }) => signal.aborted);
    invariant(
      isAlone || !hasAccurateClocks(this.#process.sim.plan),
      'a process runs two isolated jobs at once',
    );
    this.#suspects.add(job);
  }

  async #handle(job: Job): Promise<void> {
    const [{ sim, host, prng }, { checker, ttlMs }] = [this.#process, this.#context];
    // The promises of a simulated process still settle in the turn in which it is killed.
    if (!host.isAlive) return;
    sim.observe(() => checker.onCall(job));
    const history = checker.find(job.value);
    if (history.isPoison) {
      sim.checker.coverage.poisonJobRan += 1;
      return this.#exit();
    }
    if (!this.#context.isDraining) {
      if (prng.happens(PAUSE_PROBABILITY)) host.pause(prng.between(0, 2) * ttlMs);
      await this.#process.sleep(prng.pick([1 / 16, 1 / 16, 2]), job.signal);
    }
    this.#suspects.delete(job);
    if (job.signal.aborted) {
      // A handler can give up by throwing or by returning.
      if (prng.happens(0.5)) throw job.signal.reason;
    } else if (this.#context.isDraining) history.isDone = true;
    else await this.#finish(job, history);
  }

  async #finish(job: Job, history: JobHistory): Promise<void> {
    const { prng, sim } = this.#process;
    try {
      await this.#attemptLastStep(job, history);
    } catch (reason) {
      const lacksSpace = hasCode(reason, 'QUEUE_FULL') || hasCode(reason, 'NO_SPACE');
      if (!lacksSpace) history.failures += 1;
      else if (history.maxAttempts === 1) sim.checker.coverage.singleAttemptLackedSpace += 1;
      throw prng.happens(0.5) ? reason : new Error('wrapped', { cause: reason });
    }
  }

  async #attemptLastStep(job: Job, history: JobHistory): Promise<void> {
    const [{ prng }, client] = [this.#process, this.#client];
    const step = prng.pick(['throw', 'snooze', 'publish', 'ack', 'put', 'put'] as const);
    if (step === 'throw') throw new Error('the handler failed');
    if (step === 'snooze') {
      history.snoozes += 1;
      return await job.snooze(1);
    }
    if (step === 'ack') {
      const then = [{ op: 'queue.publish', queue: FULL_QUEUE, values: [job.value] }] as const;
      return await job.ack({ then }).catch((reason: unknown) => {
        if (!hasCode(reason, 'QUEUE_FULL') || prng.happens(0.3)) throw reason;
        return prng.happens(0.5) ? job.retry() : undefined;
      });
    }
    if (step === 'publish') await client.queue(FULL_QUEUE).publish(job.value);
    else {
      await client.put('result', 'x'.repeat(this.#context.resultBytes));
      // An overwrite would need no space.
      await client.delete('result');
    }
    history.isDone = true;
  }
}
