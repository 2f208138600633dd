/**
 * Runs the tests of a process that several files share one at a time. ava would start all of them
 * together, and the timeouts of each test would then also measure the work of the others. Its own
 * option `serial` does not help, because that also runs the processes one at a time.
 */
import test from 'ava';

const waiting: (() => void)[] = [];
let isRunning = false;

test.beforeEach(async () => {
  if (isRunning) await new Promise<void>((start) => waiting.push(start));
  isRunning = true;
});

test.afterEach.always(() => {
  const start = waiting.shift();
  // The event loop must turn between tests, or a series of synchronous ones would block it.
  if (start) setImmediate(start);
  else isRunning = false;
});
