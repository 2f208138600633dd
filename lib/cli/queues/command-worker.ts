import { abortable } from '../../client/abort.ts';
import type { Client, Job, Worker } from '../../client/client.ts';
import { returnUnused } from '../../client/queues/delivery.ts';
import { clientError } from '../../client/request.ts';
import { toText } from '../../protocol/msgpack/to-text.ts';
import { printable } from '../../util/characters.ts';
import type { OptionValues } from '../options.ts';
import { warn } from '../terminal.ts';
import { JobProcess } from './job-process.ts';
import type { WORK_OPTIONS } from './options.ts';
import { SpaceCheck } from './space-check.ts';

export type CommandSpec = OptionValues<typeof WORK_OPTIONS> & {
  readonly program: string;
  readonly argv: readonly string[];
};

const KILL_AFTER_MS_DEFAULT = 5000;
const EXITED = 'exited with code';

/** Runs a command for each job of a queue. */
export class CommandWorker {
  readonly worker: Worker;
  /** The error that kept the command from starting, after which the worker closes. */
  startFailure: unknown = null;
  readonly #queue: string;
  readonly #spec: CommandSpec;
  readonly #processes = new Set<JobProcess>();
  readonly #spaceCheck: SpaceCheck;

  constructor(client: Client, queue: string, spec: CommandSpec) {
    this.#queue = queue;
    this.#spaceCheck = new SpaceCheck(client);
    this.#spec = spec;
    const options = { concurrency: spec.concurrency, ttlMs: spec.ttl };
    this.worker = client.queue(queue).work((job) => this.#handle(job), options);
  }

  get runningCount(): number {
    return this.#processes.size;
  }

  killAll(): void {
    for (const running of this.#processes) running.signal('SIGKILL');
  }

  async #handle(job: Job): Promise<void> {
    const startMs = performance.now();
    let running: JobProcess;
    try {
      running = await this.#start(job);
    } catch (reason) {
      // Every other job would fail in the same way, and none of them is at fault.
      this.startFailure ??= reason;
      void this.worker.close();
      return await returnUnused(job);
    }
    this.#processes.add(running);
    const failure = await this.#supervise(running, job.signal);
    this.#processes.delete(running);
    if (failure === null) return;
    // A command that was stopped did not fail for lack of space.
    const limit = failure.startsWith(EXITED) ? await this.#spaceCheck.findLimit(startMs) : null;
    // The library returns the job without using an attempt, and prints a warning.
    if (limit) throw clientError('work', 'NO_SPACE', `job ${job.id} ${failure} while ${limit}`);
    warn(`raftmq: job ${job.id} failed on attempt ${job.attempt}: ${printable(failure)}`);
    throw new Error(failure);
  }

  #start({ id, attempt, value }: Job): Promise<JobProcess> {
    const { program, argv } = this.#spec;
    const variables = {
      RAFTMQ_QUEUE: this.#queue,
      RAFTMQ_JOB_ID: `${id}`,
      RAFTMQ_JOB_ATTEMPT: `${attempt}`,
    };
    const input = typeof value === 'string' || value instanceof Uint8Array ? value : toText(value);
    return JobProcess.start({ program, argv, variables, input });
  }

  /**
   * Returns why the job failed, or null. The library's own `timeoutMs` is not used, because it would
   * retry the job and start the next one while the command may still be running.
   */
  async #supervise(running: JobProcess, signal: AbortSignal): Promise<string | null> {
    const { timeout: timeoutMs, 'kill-after': killAfterMs = KILL_AFTER_MS_DEFAULT } = this.#spec;
    let timer: NodeJS.Timeout | undefined;
    const timedOut = new Promise<never>((_, reject) => {
      if (timeoutMs === undefined) return;
      timer = setTimeout(reject, timeoutMs, new Error(`timed out after ${timeoutMs} ms`));
    });
    try {
      const exit = await abortable(Promise.race([running.exited, timedOut]), signal);
      if (exit.code === 0) return null;
      return exit.code === null ? `killed by ${exit.signal}` : `${EXITED} ${exit.code}`;
    } catch (reason) {
      await running.terminate(killAfterMs);
      return (reason as Error).message;
    } finally {
      clearTimeout(timer);
    }
  }
}
