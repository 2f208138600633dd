import { type ChildProcess, type StdioOptions, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { type FileHandle, open, unlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Exit } from '../lock/job.ts';
import { signalIfPossible } from '../lock/process-table.ts';
import { pollSessionTable, type SessionTable } from './session-table.ts';

export type ProcessSpec = {
  readonly program: string;
  readonly argv: readonly string[];
  readonly variables: Readonly<Record<string, string>>;
  readonly input: string | Uint8Array;
};

/**
 * The command of one job. It has a session of its own, so that Ctrl-C reaches only the worker,
 * and so that the worker can find the command and everything that it has started.
 */
export class JobProcess {
  readonly exited: Promise<Exit>;
  readonly #pid: number;

  /** @throws If the program cannot be started. */
  static async start({ program, argv, variables, input }: ProcessSpec): Promise<JobProcess> {
    const env = { ...process.env, ...variables };
    const file = await openInput(input);
    try {
      const stdio: StdioOptions = [file?.fd ?? 'pipe', 'inherit', 'inherit'];
      const child = spawn(program, argv, { stdio, env, detached: true });
      await once(child, 'spawn');
      // A command need not read its input. Only its exit code decides the outcome.
      child.stdin?.on('error', () => {}).end(input);
      return new JobProcess(child);
    } finally {
      file?.close().catch(() => {});
    }
  }

  private constructor(child: ChildProcess) {
    this.#pid = child.pid as number;
    this.exited = new Promise((resolve) => {
      child.once('exit', (code, signal) => resolve({ code, signal }));
    });
  }

  /** Sends SIGTERM, and SIGKILL to the processes that are left after `killAfterMs`. */
  async terminate(killAfterMs: number): Promise<void> {
    this.signal('SIGTERM', await pollSessionTable());
    const deadlineMs = performance.now() + killAfterMs;
    await Promise.race([this.exited, sleep(killAfterMs, null, { ref: false })]);
    this.signal('SIGKILL', await this.#waitForSession(deadlineMs));
    await this.exited;
  }

  /** Gives what the command has left behind, such as `tee`, time to finish. Returns whether it did. */
  async waitForSteps(waitMs: number): Promise<boolean> {
    const table = await this.#waitForSession(performance.now() + waitMs);
    return !table.has(this.#pid);
  }

  /** Waits until no process is left or the deadline has passed, and returns the latest table. */
  async #waitForSession(deadlineMs: number): Promise<SessionTable> {
    for (;;) {
      const table = await pollSessionTable();
      if (!table.has(this.#pid) || performance.now() >= deadlineMs) return table;
    }
  }

  /** A step of a script may move to a process group of its own, as `timeout` does. */
  signal(signal: NodeJS.Signals, table: SessionTable): void {
    for (const group of new Set([this.#pid, ...(table.get(this.#pid) ?? [])]))
      signalIfPossible(-group, signal);
  }
}

/**
 * Returns a descriptor of a file that holds `input` and has no name. A command cannot open /dev/stdin if
 * that is a socket, which is what Node.js uses as a pipe. A socket is the fallback if no file can be written.
 */
async function openInput(input: string | Uint8Array): Promise<FileHandle | null> {
  const path = join(tmpdir(), `raftmq-job-${randomUUID()}`);
  try {
    await writeFile(path, input, { flag: 'wx', mode: 0o600 });
    return await open(path);
  } catch {
    return null;
  } finally {
    await unlink(path).catch(() => {});
  }
}
