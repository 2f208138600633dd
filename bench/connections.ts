import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { BenchRequest } from '../lib/cli/bench/target.ts';

const CONNECT_TIMEOUT_MS = 20_000;

/** Assigns requests to connections by ID, so that each concurrent caller keeps one connection. */
export function groupByConnection<Connection>(
  requests: readonly BenchRequest[],
  connections: readonly Connection[],
): ReadonlyMap<Connection, readonly BenchRequest[]> {
  const groups = new Map<Connection, BenchRequest[]>();
  for (const request of requests) {
    const connection = connections[request.id % connections.length] as Connection;
    const group = groups.get(connection);
    if (group) group.push(request);
    else groups.set(connection, [request]);
  }
  return groups;
}

/** Handles the message at `offset`, and returns its end. Returns null if it is incomplete. */
type MessageParser = (bytes: Buffer, offset: number, socket: Socket) => number | null;

/**
 * Opens a TCP connection and sends `greeting`. The parser must emit `greeted` on the socket once
 * the server has accepted the greeting.
 *
 * @throws {Error} if the connection fails, closes or times out before that.
 */
export async function openConnection(
  endpoint: string,
  greeting: Buffer,
  parse: MessageParser,
): Promise<Socket> {
  const { hostname: host, port } = new URL(endpoint);
  const socket = connect({ host, port: Number(port), noDelay: true });
  let partial: Buffer = Buffer.alloc(0);
  socket.on('data', (chunk: Buffer) => {
    const bytes = partial.length > 0 ? Buffer.concat([partial, chunk]) : chunk;
    let offset = 0;
    while (offset < bytes.length) {
      const end = parse(bytes, offset, socket);
      if (end === null) break;
      offset = end;
    }
    partial = bytes.subarray(offset);
  });
  // After the greeting, a lost connection shows as requests without a reply.
  socket.on('error', () => {});
  socket.on('end', () => socket.destroy(new Error(`${endpoint} closed the connection`)));
  socket.write(greeting);
  try {
    await once(socket, 'greeted', { signal: AbortSignal.timeout(CONNECT_TIMEOUT_MS) });
  } catch (error) {
    socket.destroy();
    throw error;
  }
  return socket;
}

/** Opens connections one at a time, because servers queue only a few unaccepted ones. */
export async function openInSequence<Connection>(
  count: number,
  open: () => Promise<Connection>,
): Promise<Connection[]> {
  const sockets: Connection[] = [];
  while (sockets.length < count) sockets.push(await open());
  return sockets;
}
