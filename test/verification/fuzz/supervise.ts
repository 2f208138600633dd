import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { FuzzOptions, FuzzResult } from './run.ts';

export type Job = FuzzOptions & {
  /** The URL of a module that exports `TARGETS`, and the name of one of them. */
  readonly module: string;
  readonly name: string;
};

/** The heap limit turns an allocation that is out of proportion to the input into a crash. */
const HEAP_LIMIT = '--max-old-space-size=1024';
/** Starting a process and its target may take longer than one input. */
const START_TIMEOUT_MS = 60_000;

/**
 * Runs one target in a child process, so that a crash or an endless loop is reported as a fault.
 * The child writes the number of its current input to a file, which outlives both.
 */
export async function superviseTarget(job: Job, inputTimeoutMs: number): Promise<FuzzResult> {
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-fuzz-'));
  const progressFile = join(directory, 'progress');
  writeFileSync(progressFile, '');
  const child = fork(new URL('./child.js', import.meta.url), [progressFile], {
    execArgv: [HEAP_LIMIT],
    serialization: 'advanced',
    // The child leads a process group, so that the nodes it starts are stopped with it.
    detached: true,
    env: { ...process.env, TMPDIR: directory },
  });
  const cleanUp = (): void => {
    killGroup(child.pid as number);
    rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
  };
  process.once('exit', cleanUp);
  const watchdog = watchProgress(progressFile, inputTimeoutMs);
  child.send(job);
  const result = await Promise.race([
    once(child, 'message').then(([message]) => message as FuzzResult),
    once(child, 'close').then(([code, signal]) => `the process exited with ${signal ?? code}`),
    watchdog.stalled.then(() => `the parser did not terminate within ${inputTimeoutMs} ms`),
  ]);
  watchdog.stop();
  const inputNumber = readProgress(progressFile) ?? job.from;
  process.off('exit', cleanUp);
  cleanUp();
  if (typeof result !== 'string') return result;
  return { tried: inputNumber - job.from + 1, faults: [{ inputNumber, message: result }] };
}

function readProgress(file: string): number | null {
  const bytes = readFileSync(file);
  return bytes.length < 8 ? null : bytes.readDoubleLE();
}

function watchProgress(file: string, timeoutMs: number): { stalled: Promise<void>; stop(): void } {
  let timer: NodeJS.Timeout;
  let last: number | null = null;
  let changedAt = performance.now();
  const stalled = new Promise<void>((resolve) => {
    timer = setInterval(() => {
      const current = readProgress(file);
      if (current !== last) changedAt = performance.now();
      last = current;
      if (performance.now() - changedAt > (last === null ? START_TIMEOUT_MS : timeoutMs)) resolve();
    }, 100);
  });
  return { stalled, stop: () => clearInterval(timer) };
}

function killGroup(pid: number): void {
  try {
    process.kill(-pid, 'SIGKILL');
  } catch {
    // Every process of the group has already exited.
  }
}
