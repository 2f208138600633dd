import { setTimeout as sleep } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { realClock } from '../../lib/server/common/clock.ts';
import { EXIT_FLAG, type WorkerOptions } from '../../lib/server/worker/messages.ts';
import { LINGER_MS } from '../../lib/transport/sockets.ts';
import { RUNNING_THREADS } from '../../lib/util/exit.ts';
import type { Logger } from '../../lib/util/logger.ts';
import { ServiceProxy } from './service-proxy.ts';

/**
 * An exiting process waits this long for the thread to close its sockets, since clients may still
 * be reading their last replies.
 */
const EXIT_TIMEOUT_MS = LINGER_MS + 500;
/** A thread that has closed everything exits within this time, unless a name lookup holds it. */
const END_TIMEOUT_MS = 500;

/** Starts the service thread and opens its state machine. Closing the returned proxy ends it. */
export async function openServiceThread(options: Omit<WorkerOptions, 'exitFlags'>, logger: Logger) {
  const exitFlags = new SharedArrayBuffer(8);
  // The compiled entry point is next to this file.
  const entryPoint = new URL('./service-main.js', import.meta.url).href;
  // The worker evaluates a string because Node.js cannot start a worker from a file if the process
  // has --input-type. Overriding
  // `execArgv` to drop that flag does not work: a worker can inherit process-wide flags, but
  // rejects them if they are passed explicitly.
  const worker = new Worker(`import(${JSON.stringify(entryPoint)})`, {
    eval: true,
    workerData: { ...options, exitFlags } satisfies WorkerOptions,
  });
  const exited = new Promise<void>((resolve) => worker.on('exit', () => resolve()));
  const flags = new Int32Array(exitFlags);
  const closed = Promise.resolve(Atomics.waitAsync(flags, EXIT_FLAG.safeToTerminate, 0).value);
  const ended = Promise.race([
    exited,
    closed.then(() => sleep(END_TIMEOUT_MS, undefined, { ref: false })),
  ]);
  const service = new ServiceProxy(worker, realClock, logger, ended);
  RUNNING_THREADS.add(worker);
  const onExit = (): void => {
    Atomics.store(flags, EXIT_FLAG.processExiting, 1);
    void service.close();
    Atomics.wait(flags, EXIT_FLAG.safeToTerminate, 0, EXIT_TIMEOUT_MS);
  };
  process.on('exit', onExit);
  worker.on('error', (reason) => service.fail(reason));
  worker.on('exit', () => {
    RUNNING_THREADS.delete(worker);
    // This releases the wait above, if the thread has crashed.
    Atomics.notify(flags, EXIT_FLAG.safeToTerminate);
    process.off('exit', onExit);
    service.fail(new Error('the service thread has exited'));
  });
  try {
    service.onOpened(await service.channel.call('open'));
  } catch (reason) {
    await service.close();
    throw reason;
  }
  return service;
}
