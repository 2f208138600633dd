import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import { warn } from '../terminal.ts';
import type { Job } from './job.ts';
import type { SignalRelay } from './signal-relay.ts';

/** A step can take hours, and each poll reads the whole process table. */
const POLL_MS = 250;
/** The time that `docker stop` allows by default. */
const CLEANUP_SECONDS = 10;

/**
 * Waits for the processes that a command has left behind after a signal.
 *
 * A signal that kills only a script leaves its current step running, so that wait has no limit.
 * After a trap or a signal to the whole group, the steps have had their chance to stop. They get time
 * to clean up, and what is left may be a service that would hold the lock forever.
 */
export async function waitForSteps(job: Job, relay: SignalRelay, lost: AbortSignal): Promise<void> {
  const { signal: killedBy } = await job.exited;
  // The exit can be reported just before the signal to the process group that caused it.
  await setImmediate();
  const received = await relay.lastSignal;
  const wasRelayed = killedBy === received?.name;
  if (killedBy !== null && !wasRelayed) job.rememberSteps();
  const signal = killedBy ?? received?.name;
  if (signal === undefined || job.steps.length === 0) return;
  const isLimited = killedBy === null || (wasRelayed && received?.wasSentToGroup);
  job.isWaitingForSteps = true;
  warn(
    `raftmq: the command has exited after ${signal}, but processes that it started are still running; ` +
      `the lock is held until they exit${isLimited ? ` or ${CLEANUP_SECONDS} s have passed` : ''}, ` +
      'and a further signal goes to them',
  );
  const deadlineMs = performance.now() + CLEANUP_SECONDS * 1000;
  for (let { steps } = job; steps.length > 0 && !lost.aborted; { steps } = job) {
    if (isLimited && performance.now() > deadlineMs) {
      return warn(
        `raftmq: releasing the lock while process ${steps.map(({ pid }) => pid).join(', ')} is still running; ` +
          'if it needs the lock, make the script trap the signal and wait for that process',
      );
    }
    await sleep(POLL_MS);
  }
}
