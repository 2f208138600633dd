import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { accessSync, constants, statSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Exit } from '../lock/job.ts';
import { listProcesses } from '../lock/process-table.ts';

export type ProcessSpec = {
  readonly program: string;
  readonly argv: readonly string[];
  readonly variables: Readonly<Record<string, string>>;
  readonly input: string | Uint8Array;
};

const EXIT_POLL_MS = 50;

/**
 * The command of one job. It has a process group of its own, so that Ctrl-C reaches only the worker,
 * and so that one signal stops the command and everything that it has started.
 */
export class JobProcess {
  readonly exited: Promise<Exit>;
  readonly #pid: number;

  /** @throws If the program cannot be started. */
  static async start({ program, argv, variables, input }: ProcessSpec): Promise<JobProcess> {
    const env = { ...process.env, ...variables };
    const child = spawn(program, argv, {
      stdio: ['pipe', 'inherit', 'inherit'],
      env,
      detached: true,
    });
    await once(child, 'spawn');
    // A command need not read its input. Only its exit code decides the outcome.
    child.stdin.on('error', () => {}).end(input);
    return new JobProcess(child);
  }

  private constructor(child: ChildProcess) {
    this.#pid = child.pid as number;
    this.exited = new Promise((resolve) => {
      child.once('exit', (code, signal) => resolve({ code, signal }));
    });
  }

  /** Sends SIGTERM, and SIGKILL to the processes that are left after `killAfterMs`. */
  async terminate(killAfterMs: number): Promise<void> {
    this.signal('SIGTERM');
    const deadlineMs = performance.now() + killAfterMs;
    await Promise.race([this.exited, sleep(killAfterMs, null, { ref: false })]);
    const isRunning = (): boolean => listProcesses().some(({ group }) => group === this.#pid);
    while (performance.now() < deadlineMs && isRunning()) await sleep(EXIT_POLL_MS);
    this.signal('SIGKILL');
    await this.exited;
  }

  signal(signal: NodeJS.Signals): void {
    try {
      process.kill(-this.#pid, signal);
    } catch {
      // The processes have exited, or belong to another user.
    }
  }
}

/** Returns why a program cannot be run, so that a worker can fail before its first job arrives. */
export function findProgramProblem(program: string): NodeJS.ErrnoException | null {
  const directories = (process.env['PATH'] ?? '/usr/bin:/bin').split(delimiter);
  const paths = program.includes('/') ? [program] : directories.map((it) => join(it, program));
  let code = 'ENOENT';
  for (const path of paths) {
    try {
      const isFile = statSync(path).isFile();
      code = 'EACCES';
      accessSync(path, constants.X_OK);
      if (isFile) return null;
    } catch {
      // A later directory may have the program.
    }
  }
  return Object.assign(new Error('it is not an executable file'), { code });
}
