import type { ChildProcess, StdioOptions } from 'node:child_process';
import { existsSync } from 'node:fs';
import {
  hasVariable,
  includeChild,
  listProcesses,
  type ProcessInfo,
  type ProcessTable,
  ProcessTree,
  signalAll,
} from '../supervision/process-table.ts';
import type { ProcessSet } from '../supervision/stop.ts';
import type { Watchdog, WatchedCommand } from '../supervision/watchdog.ts';
import { warn } from '../terminal.ts';

/**
 * A command and the processes that it starts. As under `flock`, the command stays in the caller's
 * process group, so that it keeps the terminal and job control. That group may also hold the caller's
 * script, so a signal for all of those processes has to find them one by one.
 */
export class LockedCommand {
  readonly exited: WatchedCommand['exited'];
  /** The processes that must stop if the lock is lost. A daemon has left the process group. */
  readonly processes: ProcessSet = this.#createSet((table) =>
    includeChild(this.#inGroup.update(table, this.#findRoots(table, 'group')), this.#child),
  );
  readonly release: WatchedCommand['release'];
  readonly #child: ChildProcess;
  readonly #marker: string;
  readonly #inGroup = new ProcessTree();
  /** The processes that were running when a signal arrived. */
  readonly #interrupted = new ProcessTree();
  #remaining: ProcessSet | null = null;

  /**
   * @param variables Added to the environment.
   * @throws If the program cannot be started.
   */
  static async start(
    watchdog: Watchdog,
    program: string,
    argv: readonly string[],
    variables: Readonly<Record<string, string>>,
  ): Promise<LockedCommand> {
    const stdio = inheritedDescriptors(argv);
    return new LockedCommand(await watchdog.spawn(program, argv, { stdio, env: variables }));
  }

  private constructor({ child, exited, marker, forgetPid, release }: WatchedCommand) {
    this.#child = child;
    this.#marker = marker;
    this.release = release;
    // A signal that cannot be delivered, as to a command run by sudo, must not end the hold early.
    child.on('error', ({ message }) => warn(`raftmq: cannot signal the command: ${message}`));
    child.once('exit', forgetPid);
    this.exited = exited;
  }

  /** Searches the whole session, because a process under `timeout` leaves the process group. */
  findInSession(table: ProcessTable): ProcessTable {
    return this.#findRoots(table, 'session');
  }

  /** Call it before a signal takes effect, because some processes are found only through their parents. */
  recordProcesses(): void {
    const table = listProcesses();
    if (this.#remaining === null) this.#interrupted.update(table, this.findInSession(table));
  }

  /**
   * Returns the recorded processes and those that they start, or null if none is left. It omits what the
   * command has started since the signal, such as a service that a trap has restarted.
   */
  trackRemaining(): ProcessSet | null {
    const atExit = listProcesses();
    const interrupted = this.#interrupted.update(atExit);
    if (interrupted.length === 0) return null;
    const later = new ProcessTree();
    later.update(atExit, omit(this.findInSession(atExit), interrupted));
    this.#remaining = this.#createSet((table) =>
      this.#interrupted.update(table, omit(this.findInSession(table), later.update(table))),
    );
    return this.#remaining;
  }

  /** Signals the command or its remaining processes, unless they have had the signal through this process group. */
  forward(signal: NodeJS.Signals, wasSentToGroup: boolean): void {
    const listReached = (table: ProcessTable): ProcessTable => {
      const ownGroup = table.find(({ pid }) => pid === process.pid)?.group;
      return table.filter(({ group }) => wasSentToGroup && group === ownGroup);
    };
    const remaining = this.#remaining;
    if (remaining !== null)
      return this.#signalEach((table) => omit(remaining.find(table), listReached(table)), signal);
    // The command may have moved to a process group of its own, as `timeout` does.
    const { pid } = this.#child;
    if (wasSentToGroup && !listProcesses().some((it) => it.pid === pid && it.group === pid)) return;
    this.recordProcesses();
    this.#child.kill(signal);
  }

  #createSet(find: ProcessSet['find']): ProcessSet {
    return { find, signal: (signal) => this.#signalEach(find, signal) };
  }

  #signalEach(find: ProcessSet['find'], signal: NodeJS.Signals): void {
    const isCommand = ({ pid }: ProcessInfo): boolean => pid === this.#child.pid;
    const hasSignaled = signalAll(find, signal).some(isCommand);
    // The signal 0 only reports a command that this process may not signal.
    this.#child.kill(hasSignaled ? 0 : signal);
  }

  /** Returns the command, and the processes that it has left in its process group or session. */
  #findRoots(all: ProcessTable, scope: 'group' | 'session'): ProcessTable {
    const { pid: commandPid, exitCode, signalCode } = this.#child;
    const scopes = [all.find(({ pid }) => pid === process.pid)?.[scope], commandPid];
    return all.filter(
      (it) =>
        (it.pid === commandPid && (exitCode ?? signalCode) === null) ||
        (scopes.includes(it[scope]) && hasVariable(it.pid, this.#marker)),
    );
  }
}

function omit(processes: ProcessTable, omitted: ProcessTable): ProcessTable {
  return processes.filter((it) => !omitted.includes(it));
}

/** Passes on the standard descriptors, and those that a shell's `<(…)` names in an argument. */
function inheritedDescriptors(argv: readonly string[]): StdioOptions {
  const named = argv
    .flatMap((arg) => /(?:^|=)\/dev\/fd\/(\d{1,3})$/.exec(arg)?.[1] ?? [])
    .map(Number);
  return Array.from({ length: Math.max(2, ...named) + 1 }, (_, fd) =>
    fd <= 2 || (named.includes(fd) && existsSync(`/dev/fd/${fd}`)) ? fd : 'ignore',
  );
}
