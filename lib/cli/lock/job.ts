import { type ChildProcess, type StdioOptions, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { warn } from '../terminal.ts';
import { hasVariable, listProcesses, type ProcessInfo, signalIfPossible } from './process-table.ts';

export type Exit = { readonly code: number | null; readonly signal: NodeJS.Signals | null };

/** Bounds the search for new processes, in case one that cannot be paused keeps creating them. */
const SEARCHES_MAX = 20;

/**
 * A command and the processes that it starts. As under `flock`, the command stays in the caller's
 * process group, so that it keeps the terminal and job control. That group may also hold the caller's
 * script, so a signal for the whole job has to find its processes one by one.
 */
export class Job {
  readonly exited: Promise<Exit>;
  readonly #child: ChildProcess;
  /** A variable that only this job's processes inherit, as `NAME=value`. */
  readonly #marker: string;
  /** The start times of the processes found so far, which may have lost their parents since. */
  readonly #known = new Map<number, string>();

  /**
   * @param variables Added to the environment. The first one must be unique to this job.
   * @throws If the program cannot be started.
   */
  static async start(
    program: string,
    argv: readonly string[],
    variables: Readonly<Record<string, string>>,
  ): Promise<Job> {
    const env = { ...process.env, ...variables };
    const child = spawn(program, argv, { stdio: inheritedDescriptors(argv), env });
    const job = new Job(child, Object.entries(variables)[0]?.join('=') ?? '');
    await once(child, 'spawn');
    // A signal that cannot be delivered, as to a command run by sudo, must not end the hold early.
    child.on('error', ({ message }) => warn(`raftmq: cannot signal the command: ${message}`));
    return job;
  }

  private constructor(child: ChildProcess, marker: string) {
    this.#child = child;
    this.#marker = marker;
    this.exited = new Promise((resolve) => {
      child.once('exit', (code, signal) => resolve({ code, signal }));
    });
  }

  /** Whether any process of the job is left. */
  get isRunning(): boolean {
    return this.#findProcesses().length > 0;
  }

  /** Whether the command has moved to a process group of its own, as `timeout` does. */
  get hasOwnGroup(): boolean {
    const { pid } = this.#child;
    return listProcesses().some((it) => it.pid === pid && it.group === pid);
  }

  /** Signals the command or, once that has exited, the processes that it has left behind. */
  forward(signal: NodeJS.Signals): void {
    // The search remembers the command's children, which the signal may turn into orphans.
    this.#findProcesses();
    const { exitCode, signalCode } = this.#child;
    if (exitCode === null && signalCode === null) this.#child.kill(signal);
    else this.signalAll(signal);
  }

  /** Signals every process of the job. They are paused first, so that none escapes by forking. */
  signalAll(signal: NodeJS.Signals): void {
    const paused = new Set<number>();
    for (let search = 0; search < SEARCHES_MAX; search += 1) {
      const found = this.#findProcesses().filter((pid) => !paused.has(pid));
      if (found.length === 0) break;
      for (const pid of found) {
        paused.add(pid);
        signalIfPossible(pid, 'SIGSTOP');
      }
    }
    this.#child.kill(signal);
    for (const pid of paused) if (pid !== this.#child.pid) signalIfPossible(pid, signal);
    for (const pid of paused) signalIfPossible(pid, 'SIGCONT');
  }

  /**
   * Returns the command, the processes that it left in its session, and their descendants. A daemon
   * leaves the session, whereas a step under `timeout` leaves only the process group.
   */
  #findProcesses(): readonly number[] {
    const all = listProcesses();
    const { pid: commandPid, exitCode, signalCode } = this.#child;
    const sessions = [all.find(({ pid }) => pid === process.pid)?.session, commandPid];
    const isRoot = ({ pid, session, startedAt }: ProcessInfo): boolean =>
      (pid === commandPid && exitCode === null && signalCode === null) ||
      this.#known.get(pid) === startedAt ||
      (sessions.includes(session) && hasVariable(pid, this.#marker));
    const found = new Set(all.filter(isRoot));
    // A `Set` iterator also visits the entries that are added during the loop.
    for (const { pid, startedAt } of found) {
      this.#known.set(pid, startedAt);
      for (const other of all) if (other.parent === pid) found.add(other);
    }
    return [...found].map(({ pid }) => pid);
  }
}

/** Passes on the standard descriptors, and those that a shell's `<(…)` names in an argument. */
function inheritedDescriptors(argv: readonly string[]): StdioOptions {
  const named = argv
    .flatMap((arg) => /(?:^|=)\/dev\/fd\/(\d{1,3})$/.exec(arg)?.[1] ?? [])
    .map(Number);
  return Array.from({ length: Math.max(2, ...named) + 1 }, (_, fd) =>
    fd <= 2 || (named.includes(fd) && isOpen(fd)) ? fd : 'ignore',
  );
}

function isOpen(fd: number): boolean {
  return existsSync(`/dev/fd/${fd}`);
}
