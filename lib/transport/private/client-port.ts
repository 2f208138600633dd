import { rateLimited } from '../../util/logger.ts';
import type { Authenticator } from '../authenticator.ts';
import { type ClientPort, type ClientRoute, isDisconnect } from '../network.ts';
import { UNREAD_REPLY_BYTES_MAX } from '../reply-budget.ts';
import { reportSlowClient, type SlowConsumerOptions } from '../slow-consumers.ts';
import { LINGER_MS } from '../sockets.ts';
import type { Pipe } from './pipe.ts';

type PrivateRoute = ClientRoute & { readonly socket: number };

/**
 * Adds the sockets of the node's own application to the clients of `port`. Only that process has the
 * other end of the pipe, so they need no authentication, and count as holders of the secret.
 */
export function addPrivateClients(
  port: ClientPort,
  pipe: Pipe,
  options: SlowConsumerOptions & { readonly authenticator: Authenticator | null },
): ClientPort {
  const principal = options.authenticator?.ownPrincipal;
  const routes = new Map<number, PrivateRoute>();
  const createRoute = (socket: number): PrivateRoute => ({
    socket,
    // Only ZeroMQ chooses routing IDs that start with a zero byte, and those are shorter.
    route: Buffer.from(`\0private ${socket}`),
    key: `\0private ${socket}`,
    envelope: [],
    ...(principal && { principal }),
  });
  const reporter = { ...options, logger: rateLimited(options.logger, { by: ['action'] }) };
  let isReported = false;
  return {
    fromClients: port.fromClients,
    readPrivateClients: (onMessage) =>
      pipe.read((socket, frames) => {
        const message = { client: routes.getOrInsertComputed(socket, createRoute), frames };
        if (isDisconnect(message)) routes.delete(socket);
        const resumed = onMessage(message);
        if (resumed) pipe.pauseUntil(resumed);
      }),
    toClient: (client, frames) =>
      'socket' in client
        ? pipe.send(client.socket as number, frames)
        : port.toClient(client, frames),
    isSlowClient: (client, unsentBytes, resultBytes) => {
      if (!('socket' in client))
        return port.isSlowClient?.(client, unsentBytes, resultBytes) === true;
      const bytes = pipe.unsentBytes + unsentBytes;
      const isSlow = bytes >= UNREAD_REPLY_BYTES_MAX;
      if (isSlow && !isReported) reportSlowClient(reporter, client, bytes);
      isReported = isSlow || (isReported && bytes > 0);
      return isSlow;
    },
    close: async () => void (await Promise.all([port.close(), pipe.close(LINGER_MS)])),
  };
}
