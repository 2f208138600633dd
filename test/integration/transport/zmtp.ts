import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import type { ExecutionContext } from 'ava';
import { withTimeout } from '../../support/wait.ts';

/** A hand-written ZMTP 3.0 client (ZeroMQ RFC 23), for input that no library would send. */

const MECHANISM_OFFSET = 12;

/** The version 3.0 greeting with the NULL mechanism. */
export const GREETING = Buffer.alloc(64);
GREETING.set([0xff, 0, 0, 0, 0, 0, 0, 0, 1, 0x7f, 3, 0]);
GREETING.write('NULL', MECHANISM_OFFSET);

/** Encodes the READY command, which completes the handshake. */
export function ready(socketType: string): Buffer {
  const name = Buffer.from('Socket-Type');
  const value = Buffer.alloc(4 + socketType.length);
  value.writeUInt32BE(socketType.length);
  value.write(socketType, 4);
  return command(Buffer.from([5]), Buffer.from('READY'), Buffer.from([name.length]), name, value);
}

/** Encodes a message frame. `more` indicates that another frame of the message follows. */
export function frame(body: Uint8Array, more = false): Buffer {
  const flags = more ? 1 : 0;
  if (body.length < 256) return Buffer.concat([Buffer.from([flags, body.length]), body]);
  const head = Buffer.alloc(9);
  head[0] = flags | 2;
  head.writeBigUInt64BE(BigInt(body.length), 1);
  return Buffer.concat([head, body]);
}

function command(...parts: readonly Uint8Array[]): Buffer {
  const body = Buffer.concat(parts);
  return Buffer.concat([Buffer.from([4, body.length]), body]);
}

/** Opens a raw TCP connection, which is destroyed after the test. */
export async function dial(t: ExecutionContext, endpoint: string): Promise<Socket> {
  const { hostname, port } = new URL(endpoint.replace('tcp:', 'http:'));
  const socket = connect(Number(port), hostname);
  // Many tests expect the node to close the connection.
  socket.on('error', () => {});
  t.teardown(() => socket.destroy());
  await once(socket, 'connect');
  return socket;
}

/** Opens a connection and completes the handshake. Later data is left unread. */
export async function dialAndHandshake(
  t: ExecutionContext,
  endpoint: string,
  socketType: string,
): Promise<Socket> {
  const socket = await dial(t, endpoint);
  socket.write(Buffer.concat([GREETING, ready(socketType)]));
  // The node closes a connection that sends data before the node has sent READY.
  let received = '';
  while (!received.includes('READY'))
    received += String((await withTimeout(once(socket, 'data'), 'no READY arrived'))[0]);
  socket.pause();
  return socket;
}

/** A TCP server that occupies the address of a node. */
export type FakePeer = {
  /** Resolves on the first connection. */
  readonly connected: Promise<unknown>;
  readonly sockets: ReadonlySet<Socket>;
  /** Stops listening, but keeps the open connections. */
  close(): void;
  /** Stops listening and closes all connections. */
  shutDown(): Promise<void>;
};

export async function startFakePeer(
  t: ExecutionContext,
  endpoint: string,
  onConnection: (socket: Socket) => void,
): Promise<FakePeer> {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on('error', () => {});
    socket.resume();
    onConnection(socket);
  });
  const destroySockets = (): void => {
    for (const socket of sockets) socket.destroy();
  };
  t.teardown(destroySockets);
  t.teardown(() => server.close());
  const { hostname, port } = new URL(endpoint.replace('tcp:', 'http:'));
  server.listen(Number(port), hostname);
  await once(server, 'listening');
  const shutDown = async (): Promise<void> => {
    destroySockets();
    await once(server.close(), 'close');
  };
  return { connected: once(server, 'connection'), sockets, close: () => server.close(), shutDown };
}
