import { Worker } from 'node:worker_threads';
import { realClock } from '../../lib/server/clock.ts';
import { EXIT_FLAG, type WorkerOptions } from '../../lib/server/worker/messages.ts';
import { LINGER_MS } from '../../lib/transport/sockets.ts';
import type { Logger } from '../../lib/util/logger.ts';
import { ServiceProxy } from './service-proxy.ts';

/** So long a process that ends waits for the thread to close its sockets: clients may be reading the last replies. */
const EXIT_TIMEOUT_MS = LINGER_MS + 500;

/** Starts the thread that serves clients and applies entries. Closing its state machine ends it. */
export async function openServiceThread(options: Omit<WorkerOptions, 'exitFlags'>, logger: Logger) {
  const exitFlags = new SharedArrayBuffer(8);
  // compiled, it lies beside this file
  const entryPoint = new URL('./service-main.js', import.meta.url).href;
  // As a text, because a file is refused under --input-type. The flags of Node hold for all threads:
  // those that are passed on by name are refused if they are of the process.
  const worker = new Worker(`import(${JSON.stringify(entryPoint)})`, {
    eval: true,
    workerData: { ...options, exitFlags } satisfies WorkerOptions,
  });
  const exited = new Promise<void>((resolve) => worker.on('exit', () => resolve()));
  const service = new ServiceProxy(worker, realClock, logger, exited);
  const onExit = (): void => {
    const shared = new Int32Array(exitFlags);
    Atomics.store(shared, EXIT_FLAG.processExiting, 1);
    void service.close();
    Atomics.wait(shared, EXIT_FLAG.workerReady, 0, EXIT_TIMEOUT_MS);
  };
  process.on('exit', onExit);
  worker.on('error', (reason) => service.fail(reason));
  worker.on('exit', () => {
    process.off('exit', onExit);
    service.fail(new Error('the thread that serves clients has ended'));
  });
  try {
    service.onOpened(await service.channel.call('open'));
  } catch (reason) {
    await service.close();
    throw reason;
  }
  return service;
}
