/** Stops the processes of a command, for both `raftmq lock` and `raftmq work`. */
import { setTimeout as sleep } from 'node:timers/promises';
import { warn } from '../terminal.ts';
import { describeProcesses, type ProcessTable, pollProcesses } from './process-table.ts';

export const KILL_AFTER_MS_DEFAULT = 5000;
/** A grace period can last hours, and each poll reads the whole process table. */
const POLL_MS_MAX = 250;
const KILL_REPEAT_MS = 1000;

/** Some processes of a command. The set changes as they fork and exit. */
export type ProcessSet = {
  find(table: ProcessTable): ProcessTable;
  signal(signal: NodeJS.Signals, table: ProcessTable): void;
};

export type StopOptions = {
  readonly graceMs: number;
  readonly killAfterMs: number | undefined;
  /** Ends the grace period early, as when the lock or the job is lost. */
  readonly isUrgent: () => boolean;
};

/**
 * Gives the processes that a command has left behind the grace period, then SIGTERM, then SIGKILL.
 * It resolves when they are gone.
 */
export async function stopRemaining(processes: ProcessSet, options: StopOptions): Promise<void> {
  const left = await waitForExit(processes, options.graceMs, options.isUrgent);
  if (left.length === 0) return;
  warn(
    `raftmq: stopping ${describeProcesses(left)}, which the command has left behind; ` +
      `--grace sets the wait (${options.graceMs} ms), and a service that starts with setsid -f keeps running`,
  );
  await terminate(processes, options.killAfterMs);
}

/** Sends SIGTERM, and SIGKILL after `killAfterMs`. It resolves when the processes are gone. */
export async function terminate(
  processes: ProcessSet,
  killAfterMs: number = KILL_AFTER_MS_DEFAULT,
): Promise<void> {
  processes.signal('SIGTERM', await pollProcesses());
  let left = await waitForExit(processes, killAfterMs);
  for (let kills = 0; left.length > 0; kills += 1) {
    if (kills === 2) {
      warn(
        `raftmq: still waiting for ${describeProcesses(left)} after SIGKILL; ` +
          'if a process belongs to another user, stop it as that user',
      );
    }
    processes.signal('SIGKILL', await pollProcesses());
    left = await waitForExit(processes, KILL_REPEAT_MS);
  }
}

/** Returns the processes that are still running when the wait ends. */
export async function waitForExit(
  processes: Pick<ProcessSet, 'find'>,
  limitMs: number,
  isUrgent?: () => boolean,
): Promise<ProcessTable> {
  const startMs = performance.now();
  for (;;) {
    const left = processes.find(await pollProcesses());
    const elapsedMs = performance.now() - startMs;
    if (left.length === 0 || elapsedMs >= limitMs || isUrgent?.()) return left;
    await sleep(Math.min(elapsedMs / 10, POLL_MS_MAX, limitMs - elapsedMs));
  }
}
