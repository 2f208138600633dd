import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { TransportError } from './errors.ts';

/**
 * The range stays below 32768, where the ephemeral ports start. An outgoing connection could take
 * an ephemeral port before the node binds it, and a node that dials an unbound ephemeral port can
 * connect to itself.
 */
const FIRST_PORT = 10_000;
const PORT_COUNT = 22_000;
/** Spreads out the starting points of processes with consecutive PIDs. */
const STRIDE = 211;

let nextOffset = (process.pid * STRIDE) % PORT_COUNT;

/**
 * Returns consecutive unused loopback TCP ports. They stay reserved until this process exits, so no
 * other caller of this function gets them, even while a node is down and its port is unbound.
 */
export async function freePorts(count: number): Promise<readonly number[]> {
  return (await reservePorts(count)).ports;
}

export type PortReservation = { readonly ports: readonly number[]; release(): void };

/** Reserves consecutive unused loopback TCP ports. */
export async function reservePorts(count: number): Promise<PortReservation> {
  for (let tried = 0; tried < PORT_COUNT; tried += count) {
    // The range is taken before the first wait, so that concurrent calls do not interleave.
    const first = nextOffset + count > PORT_COUNT ? 0 : nextOffset;
    nextOffset = first + count;
    const ports = Array.from({ length: count }, (_, i) => FIRST_PORT + first + i);
    const reservation = await tryReservePorts(ports);
    if (reservation !== null) return reservation;
  }
  throw new TransportError(`cannot find ${count} free ports in a row on 127.0.0.1`);
}

/** Reserves the given TCP ports, or returns null unless this process can listen on all of them. */
export async function tryReservePorts(
  ports: readonly number[],
  host = '127.0.0.1',
): Promise<PortReservation | null> {
  const locks = await Promise.all(ports.map((port) => reserve(port, host)));
  const release = (): void => {
    for (const lock of locks.splice(0)) lock?.close();
  };
  if (!locks.includes(null)) return { ports, release };
  release();
  return null;
}

/**
 * Reserves a TCP port by binding the UDP port with the same number. The UDP socket acts as a lock
 * between processes, and the operating system releases it when this process exits.
 */
async function reserve(port: number, host: string): Promise<Socket | null> {
  const lock = createSocket('udp4');
  try {
    lock.bind({ port, address: '127.0.0.1', exclusive: true });
    await once(lock, 'listening');
  } catch {
    lock.close();
    return null;
  }
  lock.unref();
  if (await isFree(port, host)) return lock;
  lock.close();
  return null;
}

async function isFree(port: number, host: string): Promise<boolean> {
  // Without `exclusive`, a worker of node:cluster would share a listener with the other workers.
  const server = createServer().listen({ port, host, exclusive: true });
  try {
    await once(server, 'listening');
  } catch {
    return false; // The port is in use.
  }
  await once(server.close(), 'close');
  return true;
}

/** The addresses of one node, as the setting `nodes` lists them. */
export type LocalAddress = Record<'peer' | 'client' | 'events' | 'http', string> & { id: number };

export async function freeAddress(id: number): Promise<LocalAddress> {
  const [peer, client, events, http] = (await freePorts(4)).map((port) => `127.0.0.1:${port}`);
  return {
    id,
    peer: `tcp://${peer}`,
    client: `tcp://${client}`,
    events: `tcp://${events}`,
    http: `http://${http}`,
  };
}
