/** Ends the commands of `raftmq lock` and `raftmq work` if that process dies without stopping them. */

import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { environmentWithoutSecret } from '../../auth/secret.ts';
import type { ExitStatus } from '../processes.ts';
import { warn } from '../terminal.ts';
import {
  describeProcesses,
  findOwnSession,
  hasVariable,
  type ProcessInfo,
  ProcessTree,
  signalAll,
} from './process-table.ts';

const MAIN = fileURLToPath(new URL('../main.js', import.meta.url));
/** Every process of a command inherits this variable, whose value is unique to the command. */
const MARKER = '_RAFTMQ_COMMAND';
/** The watchdog has such a variable for each command, which ends in the value of its marker. */
const WATCHED = '_RAFTMQ_WATCHED_';
/** The value of that variable is the ID of the command's process, or one of these. */
const [STARTING, EXITED] = [-1, -2];

/**
 * Runs the `export`, `unset` and `exit` lines that it reads. If the pipe ends instead, its writer has died.
 * A shell waits with a fraction of the memory and the start time of Node.js.
 */
const SCRIPT = `trap '' HUP INT QUIT TERM; while read -r verb word; do "$verb" "$word"; done; exec "$@"`;

export type WatchedCommand = {
  readonly child: ChildProcess;
  readonly exited: Promise<ExitStatus>;
  /** A variable that only this command's processes inherit, as `NAME=value`. */
  readonly marker: string;
  /** Stops relying on the ID of the command's process, which another process may get. */
  forgetPid(): void;
  /** Lets the processes that the command has left behind outlive raftmq. */
  release(): void;
};

/** An idle process in a session of its own, which no signal for raftmq's process group reaches. */
export class Watchdog {
  readonly #shell: ChildProcess;
  readonly #closed: Promise<void>;
  readonly #watched = new Set<string>();

  constructor() {
    const argv = ['-c', SCRIPT, 'raftmq-watchdog', process.execPath, MAIN, '--kill-watched'];
    this.#shell = spawn('/bin/sh', [...argv, `${findOwnSession()}`], {
      stdio: ['pipe', 'ignore', 'inherit'],
      env: environmentWithoutSecret(),
      detached: true,
    });
    this.#shell.stdin?.on('error', () => {});
    const report = (cause: string): void =>
      warn(`raftmq: the watchdog ${cause}, so a command would outlive a SIGKILL of this process`);
    this.#closed = once(this.#shell, 'exit').then(
      ([, signal]) => void (signal && report(`was killed by ${signal}`)),
      ({ message }: Error) => report(`cannot start (${message})`),
    );
  }

  /**
   * Starts a command, without the cluster's secret in its environment.
   *
   * @throws If the program cannot be started.
   */
  async spawn(
    program: string,
    argv: readonly string[],
    options: SpawnOptions,
  ): Promise<WatchedCommand> {
    const id = randomUUID().replaceAll('-', '');
    const watch = (pid: number): void => {
      if (this.#watched.has(id)) this.#send(`export ${WATCHED}${id}=${pid}`);
    };
    const release = (): void => {
      if (this.#watched.delete(id)) this.#send(`unset ${WATCHED}${id}`);
    };
    this.#watched.add(id);
    // This process may die before it learns the ID of the child.
    watch(STARTING);
    try {
      const env = { ...environmentWithoutSecret(), ...options.env, [MARKER]: id };
      const child = spawn(program, argv, { ...options, env });
      if (child.pid !== undefined) watch(child.pid);
      await once(child, 'spawn');
      const exited = new Promise<ExitStatus>((resolve) => {
        child.once('exit', (code, signal) => resolve({ code, signal }));
      });
      return { child, exited, marker: `${MARKER}=${id}`, forgetPid: () => watch(EXITED), release };
    } catch (reason) {
      release();
      throw reason;
    }
  }

  /** Ends the watchdog, which first kills the commands that have not been released. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#watched.size === 0) this.#send('exit 0');
    this.#watched.clear();
    this.#shell.stdin?.end();
    await this.#closed;
  }

  #send(line: string): void {
    this.#shell.stdin?.write(`${line}\n`);
  }
}

/**
 * Kills the watched commands with all their processes, in the process that replaces the watchdog. There is
 * no grace period, because the lease of a lock or a job may be about to expire.
 *
 * @param ownerSession the session of the process that has died. A daemon has left it.
 */
export function killWatched(ownerSession: number): 0 {
  const commands = Object.entries(process.env)
    .filter(([name]) => name.startsWith(WATCHED))
    .map(([name, pid]) => ({
      marker: `${MARKER}=${name.slice(WATCHED.length)}`,
      pid: Number(pid),
    }));
  const isRoot = (it: ProcessInfo): boolean =>
    commands.some(
      ({ marker, pid }) =>
        pid === it.pid ||
        pid === it.session ||
        ((pid === STARTING || it.session === ownerSession) && hasVariable(it.pid, marker)),
    );
  const tree = new ProcessTree();
  const found = signalAll((table) => tree.update(table, table.filter(isRoot)), 'SIGKILL');
  if (found.length > 0)
    warn(
      `raftmq: sent SIGKILL to ${describeProcesses(found)}, because raftmq has ended before its command`,
    );
  return 0;
}
