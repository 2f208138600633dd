import { writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client, Job, Worker } from '../../client/client.ts';
import { abortable } from '../../client/common/abort.ts';
import { clientError } from '../../client/common/request.ts';
import { controlOf } from '../../client/features/queues/delivered-job.ts';
import { describeReason, withoutStack } from '../../client/features/queues/reason.ts';
import { toText } from '../../protocol/msgpack/to-text.ts';
import { printable } from '../../util/characters.ts';
import { exitCodeOf } from '../exit-codes.ts';
import type { ExitStatus } from '../processes.ts';
import { listProcesses } from '../supervision/process-table.ts';
import { KILL_AFTER_MS_DEFAULT, stopRemaining, terminate } from '../supervision/stop.ts';
import type { Watchdog } from '../supervision/watchdog.ts';
import type { WORK } from '../syntax/queues.ts';
import type { OptionValues } from '../syntax/types.ts';
import { warn } from '../terminal.ts';
import { ResultFile } from './job-output.ts';
import { type JobProcess, startJobProcess } from './job-process.ts';

export type CommandSpec = OptionValues<typeof WORK.options> & {
  readonly program: string;
  readonly argv: readonly string[];
  readonly watchdog: Watchdog;
};

export const STOP_SIGNALS: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'];
/** A supervisor signals one process after another, so a command can exit before the worker has its signal. */
const SIGNAL_SKEW_MS = 250;
const EXITED = 'exited with code';
/** `EX_TEMPFAIL` of sysexits.h. */
const SNOOZE = `${EXITED} 75`;
/** How a command ends, by itself or under a shell, after writing to a closed pipe. */
const BROKEN_PIPE: readonly string[] = ['killed by SIGPIPE', `${EXITED} 141`];
/** The host lacks a resource that other processes may free. */
const TEMPORARY_CODES: readonly unknown[] = ['EAGAIN', 'EMFILE', 'ENFILE', 'ENOMEM', 'ETXTBSY'];
const START_RETRY_MS = 1000;

/** Runs a command for each job of a queue. */
export class CommandWorker {
  readonly worker: Worker;
  /** The error that kept the command from starting, after which the worker closes. */
  startFailure: unknown = null;
  /** Set if nothing reads the output of the commands any more, after which the worker closes. */
  isOutputClosed = false;
  readonly #queue: string;
  readonly #spec: CommandSpec;
  readonly #processes = new Set<JobProcess>();

  constructor(client: Client, queue: string, spec: CommandSpec) {
    this.#queue = queue;
    this.#spec = spec;
    const options = { concurrency: spec.concurrency, prefetch: spec.prefetch, ttlMs: spec.ttl };
    this.worker = client.queue(queue).work((job) => this.#handle(job), options);
  }

  get runningCount(): number {
    return this.#processes.size;
  }

  /** Takes no more jobs, and stops the commands that outlast `--wait`. */
  close(): void {
    void this.worker.close();
    const { wait } = this.#spec;
    if (wait === undefined) return;
    setTimeout(() => this.#interrupt(), wait).unref();
  }

  /** Unlike the deadline of `Worker.close`, this keeps the lease until the commands have ended. */
  #interrupt(): void {
    this.worker.consumer.interrupt(closed('the worker stopped the command to shut down'));
  }

  killAll(): void {
    this.#interrupt();
    if (this.#processes.size === 0) return;
    const table = listProcesses();
    for (const running of this.#processes) running.signal('SIGKILL', table);
  }

  async #handle(job: Job): Promise<unknown> {
    let running: JobProcess;
    let output: ResultFile | undefined;
    try {
      if (this.#spec.result) output = new ResultFile();
      running = await this.#start(job, output?.fd);
    } catch (reason) {
      output?.close();
      await this.#onStartFailure(reason as NodeJS.ErrnoException);
      return await controlOf(job).settle({ as: 'unused' });
    }
    this.#processes.add(running);
    const failure = await this.#supervise(running, job);
    this.#processes.delete(running);
    running.release();
    const result = failure === null ? output?.read() : undefined;
    output?.close();
    // The library returns the job of a command that was stopped by the signal of that job.
    if (failure === null || job.signal.aborted) return result;
    if (this.#isSnooze(failure)) return await job.snooze(this.#spec.snooze as number);
    if (BROKEN_PIPE.includes(failure) && [1, 2].some(isClosedPipe)) {
      this.isOutputClosed = true;
      this.close();
      const reason = `${failure}, because the output of the worker was closed`;
      return await controlOf(job).conclude({ kind: 'interrupted', reason });
    }
    warn(`raftmq: job ${job.id} failed on attempt ${job.attempt}: ${printable(failure)}`);
    // A job whose lease has ended is no longer this worker's to retry.
    const retried = controlOf(job).conclude({ kind: 'retried', reason: describeReason(failure) });
    return await retried.catch(() => {});
  }

  #isSnooze(failure: string): boolean {
    return failure === SNOOZE && this.#spec.snooze !== undefined;
  }

  /** Every other job would fail in the same way, and none of them is at fault. */
  async #onStartFailure(error: NodeJS.ErrnoException): Promise<void> {
    if (!TEMPORARY_CODES.includes(error.code)) {
      this.startFailure ??= error;
      return this.close();
    }
    warn(`raftmq: cannot start the command at present, which uses no attempt: ${error.message}`);
    await sleep(START_RETRY_MS);
  }

  #start(job: Job, output: number | undefined): Promise<JobProcess> {
    const { id, attempt, delivery, key, group, tickAt, value } = job;
    const { program, argv, watchdog } = this.#spec;
    const env = {
      RAFTMQ_QUEUE: this.#queue,
      RAFTMQ_JOB_ID: `${id}`,
      RAFTMQ_JOB_ATTEMPT: `${attempt}`,
      // These are always set, so that none is inherited.
      RAFTMQ_JOB_DELIVERY: `${delivery ?? ''}`,
      RAFTMQ_JOB_TICK_AT: `${tickAt ?? ''}`,
      RAFTMQ_JOB_KEY: escapeNul(key ?? ''),
      RAFTMQ_JOB_GROUP: escapeNul(group ?? ''),
    };
    const input = typeof value === 'string' || value instanceof Uint8Array ? value : toText(value);
    const onProgress = this.#spec.progress ? job.progress : undefined;
    return startJobProcess(watchdog, { program, argv, env, input, output, onProgress });
  }

  /**
   * Returns why the job failed, or null. The library's own `timeoutMs` is not used, because it would
   * retry the job and start the next one while the command may still be running.
   */
  async #supervise(running: JobProcess, job: Job): Promise<string | null> {
    const { signal } = job;
    const { timeout: timeoutMs, 'kill-after': killAfterMs = KILL_AFTER_MS_DEFAULT } = this.#spec;
    const deadlineMs = performance.now() + (timeoutMs ?? Number.POSITIVE_INFINITY);
    const { promise: timedOut, reject } = Promise.withResolvers<never>();
    const expire = (): void => reject(new Error(`timed out after ${timeoutMs} ms`));
    using _timer = timeoutMs === undefined ? null : setTimeout(expire, timeoutMs);
    try {
      const exit = await abortable(Promise.race([running.exited, timedOut]), signal);
      if (exit.code === 0) return null;
      const failure = exit.code === null ? `killed by ${exit.signal}` : `${EXITED} ${exit.code}`;
      // The next attempt must not run beside a process of this one. A job may snooze to wait for one.
      if (this.#isSnooze(failure)) return failure;
      const isUrgent = (): boolean => signal.aborted || performance.now() >= deadlineMs;
      const [isShutdown] = await Promise.all([
        this.#isShutdown(exit),
        stopRemaining(running, { graceMs: this.#spec.grace ?? killAfterMs, killAfterMs, isUrgent }),
      ]);
      if (isShutdown)
        controlOf(job).abort('shutdown', closed(`${failure} while the worker was shutting down`));
      return failure;
    } catch (reason) {
      await terminate(running, killAfterMs);
      return (reason as Error).message;
    }
  }

  /** Returns whether a stop signal has ended both the command and the worker, as systemd sends it by default. */
  async #isShutdown({ code, signal }: ExitStatus): Promise<boolean> {
    if (!STOP_SIGNALS.some((name) => name === signal || exitCodeOf(name) === code)) return false;
    if (!this.worker.signal.aborted) await sleep(SIGNAL_SKEW_MS);
    return this.worker.signal.aborted;
  }
}

function closed(message: string): Error {
  return withoutStack(clientError('work', 'CLOSED', message));
}

/** An environment cannot hold a NUL character. */
function escapeNul(text: string): string {
  return text.replaceAll('\0', '\\u0000');
}

/** Only a write reveals that a pipe has no reader, so this prints an empty line if it has one. */
function isClosedPipe(fd: number): boolean {
  try {
    writeSync(fd, '\n');
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPIPE';
  }
}
