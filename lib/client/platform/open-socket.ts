/**
 * Opens the sockets of a client. zeromq.js aborts the process if a thread ends while it loads, runs a call or
 * has a pending `receive`, so a worker thread never loads it (docs/internals/design-decisions.md#worker-threads).
 */
import { createRequire } from 'node:module';
import { isMainThread } from 'node:worker_threads';
import type * as Zeromq from 'zeromq';
import { createSocket, type SocketType } from '../../transport/create-socket.ts';
import { CONTEXT_OPTIONS, RemoteSocket } from './thread/remote-socket.ts';

// `import.meta.url` is undefined in a CommonJS bundle.
const require = createRequire(import.meta.url ?? __filename);
const zeromq: typeof Zeromq | null = isMainThread ? require('zeromq') : null;

/** Nothing calls this function. It shows the dependency to file tracers and bundlers. */
export const importForTracers = (): Promise<unknown> => import('zeromq');

/** In a worker thread, a lack of CURVE shows only when a socket is opened. */
export const LACKS_CURVE: boolean = zeromq !== null && !zeromq.capability.curve;

/** The context shared by all clients. */
let context: Zeromq.Context | null = null;

export function openSocket<S extends Zeromq.Socket>(
  type: 'Dealer' | 'Subscriber',
  options: Partial<S>,
): S {
  if (!zeromq) return new RemoteSocket(require.resolve('zeromq'), type, options) as never;
  context ??= new zeromq.Context(CONTEXT_OPTIONS);
  return createSocket(zeromq[type] as unknown as SocketType<S>, context, options);
}
