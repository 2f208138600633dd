import type { StdioOptions } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { type FileHandle, open, unlink, writeFile } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { includeChild, signalIfPossible } from '../supervision/process-table.ts';
import type { ProcessSet } from '../supervision/stop.ts';
import type { Watchdog, WatchedCommand } from '../supervision/watchdog.ts';
import { readProgress } from './job-output.ts';

export type ProcessSpec = {
  readonly program: string;
  readonly argv: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly input: string | Uint8Array;
  /** The descriptor for standard output, if it is not that of the worker. */
  readonly output?: number | undefined;
  /** Receives the values that the command writes to descriptor 3. */
  readonly onProgress?: ((value: unknown) => unknown) | undefined;
};

/**
 * The command of one job. It has a session of its own, so that Ctrl-C reaches only the worker,
 * and so that the worker can find the command and everything that it has started.
 */
export type JobProcess = ProcessSet & Pick<WatchedCommand, 'exited' | 'release'>;

/** @throws If the program cannot be started. */
export async function startJobProcess(watchdog: Watchdog, spec: ProcessSpec): Promise<JobProcess> {
  const { program, argv, env, input, output, onProgress } = spec;
  const file = await openInput(input);
  try {
    const stdio: StdioOptions = [file?.fd ?? 'pipe', output ?? 'inherit', 'inherit'];
    if (onProgress) stdio.push('pipe');
    const options = { stdio, env, detached: true };
    const { child, exited, release } = await watchdog.spawn(program, argv, options);
    // A command need not read its input. Only its exit code decides the outcome.
    child.stdin?.on('error', () => {}).end(input);
    if (onProgress) readProgress(child.stdio[3] as Socket, onProgress);
    const find: ProcessSet['find'] = (table) =>
      includeChild(
        table.filter(({ session }) => session === child.pid),
        child,
      );
    // A process may move to a process group of its own, as `timeout` does.
    const signal: ProcessSet['signal'] = (name, table) => {
      const groups = new Set([child.pid as number, ...find(table).map((it) => it.group)]);
      for (const group of groups) signalIfPossible(-group, name);
    };
    return { exited, release, find, signal };
  } finally {
    file?.close().catch(() => {});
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
