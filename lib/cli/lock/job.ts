import { type ChildProcess, type StdioOptions, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { warn } from '../terminal.ts';
import { hasVariable, listProcesses, type ProcessInfo, signalIfPossible } from './process-table.ts';
import { ProcessTree } from './process-tree.ts';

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
  /** True once the lock is held only for the steps that the command has left behind. */
  isWaitingForSteps = false;
  readonly #child: ChildProcess;
  /** A variable that only this job's processes inherit, as `NAME=value`. */
  readonly #marker: string;
  readonly #processes = new ProcessTree();
  /** The processes that a signal has interrupted. */
  readonly #steps = new ProcessTree();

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

  /** The processes that `rememberSteps` found and their descendants, if they are still running. */
  get steps(): readonly ProcessInfo[] {
    return this.#steps.update(listProcesses());
  }

  /** Whether the command has moved to a process group of its own, as `timeout` does. */
  get hasOwnGroup(): boolean {
    const { pid } = this.#child;
    return listProcesses().some((it) => it.pid === pid && it.group === pid);
  }

  /** Searches the whole session, because a step under `timeout` leaves the process group. */
  rememberSteps(): void {
    const all = listProcesses();
    this.#steps.update(all, this.#findRoots(all, 'session'));
  }

  signalCommand(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** Signals the steps, except those that have already received the signal through this process group. */
  signalSteps(signal: NodeJS.Signals, wasSentToGroup: boolean): void {
    const ownGroup = listProcesses().find(({ pid }) => pid === process.pid)?.group;
    const isMissed = ({ group }: ProcessInfo): boolean => !wasSentToGroup || group !== ownGroup;
    this.#signalEach(() => this.steps.filter(isMissed), signal);
  }

  signalAll(signal: NodeJS.Signals): void {
    this.#signalEach(() => this.#findProcesses(), signal);
  }

  get #hasExited(): boolean {
    return this.#child.exitCode !== null || this.#child.signalCode !== null;
  }

  /** The processes are paused first, so that none escapes by forking. */
  #signalEach(find: () => readonly ProcessInfo[], signal: NodeJS.Signals): void {
    const paused = new Set<number>();
    for (let search = 0; search < SEARCHES_MAX; search += 1) {
      const found = find().filter(({ pid }) => !paused.has(pid));
      if (found.length === 0) break;
      for (const { pid } of found) {
        paused.add(pid);
        signalIfPossible(pid, 'SIGSTOP');
      }
    }
    this.signalCommand(signal);
    for (const pid of paused) if (pid !== this.#child.pid) signalIfPossible(pid, signal);
    for (const pid of paused) signalIfPossible(pid, 'SIGCONT');
  }

  /** Returns the processes that must stop if the lock is lost. A daemon has left the process group. */
  #findProcesses(): readonly ProcessInfo[] {
    const all = listProcesses();
    const steps = this.isWaitingForSteps ? this.#steps.update(all) : [];
    return this.#processes.update(all, [...this.#findRoots(all, 'group'), ...steps]);
  }

  /** Returns the command, and the processes that it has left in its process group or session. */
  #findRoots(all: readonly ProcessInfo[], scope: 'group' | 'session'): readonly ProcessInfo[] {
    const { pid: commandPid } = this.#child;
    const scopes = [all.find(({ pid }) => pid === process.pid)?.[scope], commandPid];
    return all.filter(
      (it) =>
        (it.pid === commandPid && !this.#hasExited) ||
        (scopes.includes(it[scope]) && hasVariable(it.pid, this.#marker)),
    );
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
