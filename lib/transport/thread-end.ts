/**
 * Closes the sockets of a worker thread before the thread ends. JavaScript can no longer run in a thread
 * that is being terminated. If zeromq.js then settles a pending `receive`, or is in the middle of
 * any other call, the resulting C++ exception aborts the whole process.
 */
import { isMainThread } from 'node:worker_threads';

type Source = { close?(): void };
type Close = () => Promise<void>;

/** The state that Vitest keeps in each of its workers. `onCleanup` exists since Vitest 3.2. */
type VitestWorker = { onCleanup?(listener: Close): void };

const sources = new Set<Source>();
/** The functions that close each connection and each node of this thread. */
const closers = new Set<Close>();
let isListening = false;
let isExiting = false;
let isTerminating = false;

/** This waits for the first socket, because a preloaded module runs before Vitest has set its state. */
function listenForEnd(): void {
  if (isListening) return;
  isListening = true;
  process.once('exit', closeSources);
  closeBeforeVitestTerminates();
}

/** Closes a socket with a pending `receive` if the thread exits by itself, which leaves no time to wait. */
export function closeAtThreadExit(source: Source): void {
  if (isMainThread) return;
  listenForEnd();
  sources.add(source);
}

export function forgetSource(source: Source): void {
  sources.delete(source);
}

/** Whether the sockets have been closed, after which no `receive` may start. */
export function isThreadExiting(): boolean {
  return isExiting;
}

function closeSources(): void {
  isExiting = true;
  for (const source of sources) source.close?.();
}

/** Makes a test runner wait for `close` before it terminates the thread. Returns a function that cancels this. */
export function closeBeforeTermination(close: Close): () => void {
  if (isMainThread) return () => {};
  listenForEnd();
  closers.add(close);
  return () => void closers.delete(close);
}

/** Whether the thread may be terminated at any moment, so that no socket may be opened. */
export function isThreadTerminating(): boolean {
  return isTerminating;
}

/** Suspends a caller until the thread ends. An error would be reported, or would cause a retry. */
export function suspend(): Promise<never> {
  return new Promise(() => {});
}

/**
 * `worker.terminate()` emits no `exit` event in the worker. Vitest's thread pools call it, and a test
 * that fails before `close()` leaves its clients and nodes running.
 */
function closeBeforeVitestTerminates(): void {
  const vitest = (globalThis as { __vitest_worker__?: VitestWorker }).__vitest_worker__;
  if (vitest?.onCleanup) vitest.onCleanup(prepareTermination);
  else if (vitest) process.emitWarning(OLD_VITEST_WARNING, 'RaftmqWarning');
}

async function prepareTermination(): Promise<void> {
  isTerminating = true;
  await Promise.allSettled([...closers].map((close) => close()));
}

const OLD_VITEST_WARNING =
  'this version of Vitest aborts the whole run if a test in a worker thread leaves a raftmq client ' +
  'or node open; run it with --pool=forks, or upgrade to Vitest 3.2 or later';
