import { createServer } from 'node:http';
import type { ExecutionContext } from 'ava';
import { Server, type ServerOptions, type Socket } from 'socket.io';
import { io as connectSocket } from 'socket.io-client';
import { eventually } from '../../support/wait.ts';
import { listen } from '../examples/replicas.ts';

/** A timeout that only a hang exceeds. */
export const TIMEOUT_MS = 123_456;

// Socket.IO's adapters never cancel their timer for the acknowledgements of a broadcast, so the
// process would outlive its tests by the whole timeout.
const { setTimeout: startTimer } = globalThis;
globalThis.setTimeout = ((...args: Parameters<typeof startTimer>) => {
  const timer = startTimer(...args);
  return args[1] === TIMEOUT_MS ? timer.unref() : timer;
}) as typeof startTimer;

export type Replica = Awaited<ReturnType<typeof startReplica>>;
export type Browser = Awaited<ReturnType<Replica['visit']>>;

export async function startReplica(t: ExecutionContext, options: Partial<ServerOptions>) {
  const http = createServer();
  const io = new Server(http, { pingTimeout: TIMEOUT_MS, ...options });
  const url = await listen(http);
  t.teardown(() => io.close());

  /** Connects a browser that records each event, and acknowledges with its name and the arguments. */
  async function visit(name = '') {
    const client = connectSocket(url, {
      transports: ['websocket'],
      forceNew: true,
      reconnection: false,
    });
    t.teardown(() => void client.close());
    const events: unknown[][] = [];
    client.onAny((event, ...args) => {
      if (typeof args.at(-1) === 'function') args.pop()({ name, args });
      if (event !== 'flush') events.push([event, ...args]);
    });
    await eventually(() => client.connected);
    const socket = io.sockets.sockets.get(client.id as string) as Socket;
    socket.data = { name };
    return { name, client, socket, events };
  }

  /** Waits until all browsers have what this replica has emitted. */
  const flush = (): Promise<unknown> => io.timeout(TIMEOUT_MS).emitWithAck('flush');
  return { io, visit, flush };
}

export async function waitUntilJoined(replicas: readonly Replica[]): Promise<void> {
  for (const { io } of replicas)
    await eventually(async () => (await io.sockets.adapter.serverCount()) === replicas.length);
}
