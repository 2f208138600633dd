import type { Context } from 'zeromq';
import { scheduleInBatches } from './io-scheduling.ts';
import { CopyingContext } from './sockets.ts';

/**
 * zeromq.js cannot close a context. Its two threads and their descriptors stay until it is garbage
 * collected, which may never happen, so a node that starts reuses the contexts of stopped ones.
 */
const idle: Context[] = [];

export function takeContext(): Context {
  return idle.pop() ?? createContext();
}

function createContext(): Context {
  const context = new CopyingContext();
  scheduleInBatches(context);
  return context;
}

/** Call it once every socket of the context has been released. */
export function returnContext(context: Context): void {
  idle.push(context);
}
