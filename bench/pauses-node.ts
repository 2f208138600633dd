/**
 * Runs a node for `npm run benchmark -- pauses`, and prints a line for each long iteration of its event
 * loop. The last argument is the command-line program to run.
 */
import { existsSync, readFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';

const INTERVAL_MS = 2;
const REPORTED_MS = 3;
const SCHEDULER_STATS = '/proc/thread-self/schedstat';
const hasSchedulerStats = existsSync(SCHEDULER_STATS);

/** Returns the time, without the time that this thread has waited for a core, if that is known. */
function readClock(): number {
  const [, waitedNs = 0] = hasSchedulerStats
    ? readFileSync(SCHEDULER_STATS, 'latin1').split(' ')
    : [];
  return performance.now() - Number(waitedNs) / 1e6;
}

let previous = readClock();
setInterval(() => {
  const now = readClock();
  const pauseMs = now - previous - INTERVAL_MS;
  if (pauseMs >= REPORTED_MS) process.stdout.write(`pause ${pauseMs}\n`);
  previous = now;
}, INTERVAL_MS).unref();

await import(pathToFileURL(process.argv.pop() as string).href);
