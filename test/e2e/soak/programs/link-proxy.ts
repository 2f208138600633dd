/** The thread behind `Links`: a TCP proxy in front of the peer and event ports of every node. */
import { once } from 'node:events';
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { parentPort, workerData } from 'node:worker_threads';
import type { LinkFault, ProxyRoute, ProxyUpdate } from '../links.ts';

type Connection = {
  readonly route: ProxyRoute;
  readonly sockets: readonly [incoming: Socket, outgoing: Socket];
  /** The node that opened the connection, or null for a client. It is looked up when first needed. */
  dialer?: number | null;
};

const CUT_POLL_MS = 20;
const connections = new Set<Connection>();
let state: ProxyUpdate = { fault: null, nodesByPid: new Map() };

/** All nodes dial from the same address, so only the owner of the socket identifies the dialer. */
function findDialer({ route, sockets: [{ remotePort = 0 }] }: Connection): number | null {
  const suffix = (port: number): string => `:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  const row = readFileSync('/proc/net/tcp', 'utf8')
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .find(([, from, to]) => from?.endsWith(suffix(remotePort)) && to?.endsWith(suffix(route.port)));
  for (const [pid, id] of state.nodesByPid) {
    if (listOpenFiles(pid).includes(`socket:[${row?.[9]}]`)) return id;
  }
  return null;
}

function listOpenFiles(pid: number): readonly string[] {
  const orElse = <T>(read: () => T, fallback: T): T => {
    try {
      return read();
    } catch {
      return fallback; // The process has exited, or has closed the file.
    }
  };
  return orElse(() => readdirSync(`/proc/${pid}/fd`), []).map((fd) =>
    orElse(() => readlinkSync(`/proc/${pid}/fd/${fd}`), ''),
  );
}

function findEffect(connection: Connection): LinkFault['effect'] | null {
  if (state.fault === null) return null;
  if (connection.dialer === undefined) connection.dialer = findDialer(connection);
  const { node, peers, isOutboundOnly, effect } = state.fault;
  const { dialer, route } = connection;
  if (dialer === node && peers.includes(route.id)) return effect;
  const isInbound = route.id === node && dialer !== null && peers.includes(dialer);
  return isInbound && !isOutboundOnly ? effect : null;
}

function close(connection: Connection): void {
  connections.delete(connection);
  for (const socket of connection.sockets) socket.destroy();
}

/** A delay also limits the bandwidth, because each wait passes on only what one read returns. */
async function forward(connection: Connection, from: Socket, to: Socket): Promise<void> {
  const isCut = (): boolean => connections.has(connection) && findEffect(connection) === 'cut';
  try {
    for await (const chunk of from) {
      const effect = findEffect(connection);
      if (typeof effect === 'number') await sleep(effect);
      while (isCut()) await sleep(CUT_POLL_MS);
      await new Promise((resolve) => to.write(chunk, resolve));
    }
  } catch {
    // A broken connection is closed below, like one that ended.
  }
  // A cut link does not deliver the end of a connection either.
  while (isCut()) await sleep(CUT_POLL_MS);
  close(connection);
}

function accept(route: ProxyRoute, incoming: Socket): void {
  const outgoing = connect({ host: '127.0.0.1', port: route.port, noDelay: true });
  const connection: Connection = { route, sockets: [incoming, outgoing] };
  connections.add(connection);
  // `forward` sees the same error when it reads from the socket.
  for (const socket of connection.sockets) socket.on('error', () => {});
  if (findEffect(connection) === 'reset') return close(connection);
  void forward(connection, incoming, outgoing);
  void forward(connection, outgoing, incoming);
}

for (const route of workerData as readonly ProxyRoute[]) {
  const server = createServer({ noDelay: true }, (socket) => accept(route, socket));
  await once(server.listen(route.port, route.host), 'listening');
}
parentPort?.on('message', (update: ProxyUpdate) => {
  state = update;
  for (const connection of connections) if (findEffect(connection) === 'reset') close(connection);
});
parentPort?.postMessage('listening');
