/** Checks that hold for both kinds of network, against an echo server on host 1. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import { eventually } from '../../support/wait.ts';
import type { Network } from './network.ts';

/** The time for which a test waits to see that nothing arrives. */
export const SILENCE_MS = 200;

export async function measureMs(task: () => Promise<unknown>): Promise<number> {
  const start = performance.now();
  await task();
  return performance.now() - start;
}

export function dial(t: ExecutionContext, url: string): Socket {
  const { hostname: host, port } = new URL(url);
  // Tests see a reset as `destroyed`.
  const socket = connect({ host, port: Number(port), noDelay: true }).on('error', () => {});
  t.teardown(() => void socket.destroy());
  return socket.resume();
}

/** Sends random bytes, and waits until they have returned unchanged. */
export async function echo(t: ExecutionContext, socket: Socket, bytes = 1): Promise<void> {
  const [sent, received, end] = [randomBytes(bytes), [] as Buffer[], socket.bytesRead + bytes];
  const collect = (chunk: Buffer): unknown => received.push(chunk);
  socket.on('data', collect).write(sent);
  await eventually(() => socket.bytesRead >= end, `${bytes} bytes did not return`);
  socket.off('data', collect);
  t.true(Buffer.concat(received).equals(sent));
}

export async function checkRules(
  t: ExecutionContext,
  network: Network,
  url: string,
): Promise<void> {
  const [first, second] = [dial(t, url), dial(t, url)];
  await Promise.all([once(first, 'connect'), once(second, 'connect')]);
  await network.impair({ host: 1, peers: [2], outage: 'cut' });

  const endDelay = await network.impair({ delayMs: 100 });
  t.true((await measureMs(() => echo(t, first))) >= 200);
  await endDelay();

  const endLimit = await network.impair({ host: 1, only: 'sent', bitsPerSecond: 4e6 });
  const echoBoth = () => Promise.all([first, second].map((socket) => echo(t, socket, 100_000)));
  t.true((await measureMs(echoBoth)) >= 400);
  await endLimit();

  const endCut = await network.impair({ host: 1, outage: 'cut' });
  const [{ bytesRead }, echoed] = [first, echo(t, first)];
  await sleep(SILENCE_MS);
  t.is(first.bytesRead, bytesRead);
  await endCut();
  await echoed;
}
