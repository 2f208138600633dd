/** The thread behind `ProxyNetwork`. */
import { once } from 'node:events';
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { serve, sleepUntil } from './network.ts';
import { CLIENTS, type Link, type Rule, Shaper } from './rules.ts';

type Route = { readonly from: URL; readonly to: URL; readonly host: number };

type Connection = {
  readonly route: Route;
  readonly incoming: Socket;
  readonly outgoing: Socket;
  /** The host that opened the connection. It is looked up when first needed. */
  dialer?: number;
  isForgotten?: boolean;
};

const CUT_POLL_MS = 20;
/** Connections take turns at a limited bandwidth, in pieces of this size. */
const PIECE_BYTES = 16 << 10;
/** A piece is queued this early, so that a late timer wastes no bandwidth. */
const LEAD_MS = 5;
/** The most that a connection has in flight, like the largest send buffer of Linux. */
const WINDOW_BYTES = 4 << 20;

const shaper = new Shaper();
const routes = new Map<string, Route>();
const connections = new Set<Connection>();
const hostsByPid = new Map<number, number>();

/** All hosts dial from the same address, so only the owner of the socket identifies the dialer. */
function findDialer({ route, incoming: { remotePort = 0 } }: Connection): number {
  if (hostsByPid.size === 0) return CLIENTS;
  const suffix = (port: number): string => `:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  const [source, target] = [suffix(remotePort), suffix(Number(route.from.port))];
  const row = readFileSync('/proc/net/tcp', 'utf8')
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .find(([, from, to]) => from?.endsWith(source) && to?.endsWith(target));
  for (const [pid, host] of hostsByPid) {
    if (listOpenFiles(pid).includes(`socket:[${row?.[9]}]`)) return host;
  }
  return CLIENTS;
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

function findLink(connection: Connection, source: Socket): Link {
  connection.dialer ??= findDialer(connection);
  const { dialer, route, incoming } = connection;
  const [from, to] = source === incoming ? [dialer, route.host] : [route.host, dialer];
  return { from, to, dialer };
}

function findRules(connection: Connection, source: Socket): readonly Rule[] {
  const isAffected = shaper.hasRules && connections.has(connection);
  return isAffected ? shaper.select(findLink(connection, source)) : [];
}

function close(connection: Connection): void {
  connections.delete(connection);
  connection.incoming.destroy();
  connection.outgoing.destroy();
}

function applyOutages(connection: Connection): void {
  for (const { outage } of findRules(connection, connection.incoming)) {
    if (outage === 'reset') close(connection);
    if (outage !== 'forget') continue;
    connection.isForgotten = true;
    connection.outgoing.destroy();
  }
}

/** Carries one direction of a connection. */
async function carry(connection: Connection, from: Socket, to: Socket): Promise<void> {
  let [delivered, bytesInFlight] = [Promise.resolve(), 0];
  const write = (data: Buffer): Promise<unknown> => new Promise((done) => to.write(data, done));
  const isDirect = (): boolean => bytesInFlight === 0 && findRules(connection, from).length === 0;
  const isCut = (): boolean => findRules(connection, from).some(({ outage }) => outage === 'cut');
  const send = async (piece: Buffer): Promise<void> => {
    while (isCut()) await sleep(CUT_POLL_MS);
    const link = findLink(connection, from);
    const { sentAt, dueAt } = shaper.schedule(link, piece.length, performance.now());
    bytesInFlight += piece.length;
    delivered = delivered.then(async () => {
      await sleepUntil(dueAt);
      while (isCut()) await sleep(CUT_POLL_MS);
      await write(piece);
      bytesInFlight -= piece.length;
    });
    await (bytesInFlight > WINDOW_BYTES ? delivered : sleepUntil(sentAt - LEAD_MS));
  };
  try {
    for await (const chunk of from as AsyncIterable<Buffer>) {
      if (connection.isForgotten) break;
      if (isDirect()) await write(chunk);
      else for (const piece of split(chunk)) await send(piece);
    }
  } catch {
    // A broken connection is closed below, like one that ended.
  }
  // The end of a connection is delayed and cut like its data.
  if (!isDirect()) await send(Buffer.alloc(0));
  await delivered;
  if (!connection.isForgotten || from === connection.incoming) close(connection);
}

function* split(chunk: Buffer): Iterable<Buffer> {
  for (let at = 0; at < chunk.length; at += PIECE_BYTES) yield chunk.subarray(at, at + PIECE_BYTES);
}

function accept(route: Route, incoming: Socket): void {
  const outgoing = connect({ host: route.to.hostname, port: Number(route.to.port), noDelay: true });
  const connection: Connection = { route, incoming, outgoing };
  connections.add(connection);
  // `carry` sees the same error when it reads from the socket.
  for (const socket of [incoming, outgoing]) socket.on('error', () => {});
  applyOutages(connection);
  void carry(connection, incoming, outgoing);
  void carry(connection, outgoing, incoming);
}

serve({
  async forward(from: string, to: string, host: number): Promise<void> {
    const previous = routes.get(from);
    const route = { from: new URL(from), to: new URL(to), host };
    routes.set(from, route);
    for (const connection of connections) if (connection.route === previous) close(connection);
    if (previous) return;
    const server = createServer({ noDelay: true }, (it) => accept(routes.get(from) as Route, it));
    await once(server.listen(Number(route.from.port), route.from.hostname), 'listening');
  },
  setHost(pid: number, host: number | null): void {
    if (host === null) hostsByPid.delete(pid);
    else hostsByPid.set(pid, host);
  },
  setRule(id: number, rule: Rule | null): void {
    shaper.setRule(id, rule);
    for (const connection of connections) applyOutages(connection);
  },
});
