import { setTimeout as sleep } from 'node:timers/promises';
import { warn } from '../terminal.ts';
import type { Job } from './job.ts';
import type { SignalRelay } from './signal-relay.ts';

/** A step can take hours, and each poll reads the whole process table. */
const POLL_MS = 250;
/** The time that `docker stop` allows by default. */
const CLEANUP_MS = 10_000;

/**
 * Waits for the processes that a command has left behind after a signal.
 *
 * A signal that kills only a script leaves its current step running, so that wait has no limit.
 * After a trap or a signal to the whole group, the steps have had their chance to stop. They get time
 * to clean up, and what is left may be a service that would hold the lock forever.
 *
 * @param graceMs The limit in either case.
 */
export async function waitForSteps(
  job: Job,
  relay: SignalRelay,
  lost: AbortSignal,
  graceMs: number | undefined,
): Promise<void> {
  const { signal: killedBy } = await job.exited;
  const received = await relay.findLastSignal();
  const wasRelayed = killedBy === received?.name;
  if (killedBy !== null && !wasRelayed) job.rememberSteps();
  const signal = killedBy ?? received?.name;
  if (signal === undefined || job.steps.length === 0) return;
  const isLimited = killedBy === null || (wasRelayed && received?.wasSentToGroup);
  const limitMs = graceMs ?? (isLimited ? CLEANUP_MS : null);
  job.isWaitingForSteps = true;
  warn(
    `raftmq: the command has exited after ${signal}, but processes that it started are still running; ` +
      `the lock is held until they exit${limitMs === null ? '' : ` or ${limitMs} ms have passed`}, ` +
      'and a further signal goes to them',
  );
  const deadlineMs = performance.now() + (limitMs ?? Number.POSITIVE_INFINITY);
  for (let { steps } = job; steps.length > 0 && !lost.aborted; { steps } = job) {
    if (performance.now() >= deadlineMs) {
      return warn(
        `raftmq: releasing the lock while process ${steps.map(({ pid }) => pid).join(', ')} is still running; ` +
          'to wait longer for such a process, raise --grace',
      );
    }
    await sleep(POLL_MS);
  }
}
