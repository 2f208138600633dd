/**
 * Closes the sockets of a worker thread before the thread ends. During the teardown of a thread,
 * zeromq.js tries to settle each pending `receive`. JavaScript can no longer run by then, and the
 * resulting C++ exception aborts the whole process.
 */
import { isMainThread } from 'node:worker_threads';

type Source = { close?(): void };

/** The state that Vitest keeps in each of its workers. `onCleanup` exists since Vitest 3.2. */
type VitestWorker = { onCleanup?(listener: () => void): void };

let sources: Set<Source> | null = null;
let isEnding = false;

export function closeAtThreadEnd(source: Source): void {
  if (isMainThread) return;
  if (sources === null) {
    sources = new Set();
    process.once('exit', closeSources);
    closeBeforeVitestTerminates();
  }
  sources.add(source);
}

export function forgetSource(source: Source): void {
  sources?.delete(source);
}

/** Whether the sockets have been closed, after which no `receive` may start. */
export function isThreadEnding(): boolean {
  return isEnding;
}

function closeSources(): void {
  isEnding = true;
  for (const source of sources ?? []) source.close?.();
}

/**
 * `worker.terminate()` emits no `exit` event in the worker. Vitest's thread pools call it, and a test
 * that fails before `close()` leaves its sockets open.
 */
function closeBeforeVitestTerminates(): void {
  const vitest = (globalThis as { __vitest_worker__?: VitestWorker }).__vitest_worker__;
  if (vitest?.onCleanup) vitest.onCleanup(closeSources);
  else if (vitest) process.emitWarning(OLD_VITEST_WARNING, 'RaftmqWarning');
}

const OLD_VITEST_WARNING =
  'this version of Vitest aborts the whole run if a test in a worker thread leaves a raftmq client ' +
  'or node open; run it with --pool=forks, or upgrade to Vitest 3.2 or later';
