import type { Context, Socket, SocketOptions } from 'zeromq';
import { retryOnEintr } from '../util/retry-eintr.ts';

export type SocketType<S> = new (options: SocketOptions<Socket>) => S;

/**
 * Creates a socket and then assigns its options. If the constructor threw for an invalid option,
 * the process would crash on exit.
 */
export function createSocket<S extends Socket>(
  Type: SocketType<S>,
  context: Context,
  options: Partial<S>,
): S {
  const socket = retryOnEintr(() => new Type({ context }));
  try {
    return Object.assign(socket, options);
  } catch (error) {
    socket.close();
    throw error;
  }
}
