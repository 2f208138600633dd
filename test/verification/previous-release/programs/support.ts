/** What the programs share. Like them, it uses only what an installed package offers. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import type { Server } from 'node:http';
import { createRequire } from 'node:module';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

/** The limit of each check and request, and the TTL of leases. It only ends a hang. */
export const LIMIT_MS = 60_000;

export interface Child {
  readonly process: ChildProcessWithoutNullStreams;
  /** Resolves with the exit code or the signal once the output is complete. */
  readonly ended: Promise<number | string>;
  output: string;
}

export interface TcpProxy {
  readonly endpoint: string;
  /** Whether the bytes from the node are discarded. */
  dropsReplies: boolean;
  /** Closes the current connections, and keeps accepting new ones. */
  disconnect(): void;
  close(): void;
}

const children: Child[] = [];
process.on('exit', () => {
  for (const child of children) child.process.kill('SIGKILL');
});

/** Ends the program at the first failure, because later checks would share what it leaves behind. */
export async function check(name: string, run: () => Promise<void>): Promise<void> {
  const fail = (error: unknown): never => {
    console.error(`failed: ${name}\n`, error);
    return process.exit(1);
  };
  const timer = setTimeout(fail, LIMIT_MS, `it did not finish within ${LIMIT_MS} ms`);
  await run().catch(fail);
  clearTimeout(timer);
  console.log(`passed: ${name}`);
}

/** Waits for a condition, within the limit of the check. */
export async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await condition())) await sleep(50);
}

export function times<T>(count: number, create: (i: number) => T): T[] {
  return Array.from({ length: count }, (_, i) => create(i));
}

/** The runner removes the directory. */
export function createDirectory(): string {
  return mkdtempSync(join(tmpdir(), 'data-'));
}

/** Listens on a free port, and returns the URL. */
export async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Forwards a free port to the first of `targets`. Without one, it closes each connection. */
export async function startProxy([target]: readonly string[]): Promise<TcpProxy> {
  const sockets = new Set<Socket>();
  const forward = (from: Socket, to: Socket, drops: () => boolean): void => {
    sockets.add(from);
    from.on('data', (bytes) => drops() || to.write(bytes));
    from.on('error', () => {}).on('close', () => to.destroy());
  };
  const server = createServer((client) => {
    if (target === undefined) return void client.destroy();
    const { hostname, port } = new URL(target);
    const node = connect(Number(port), hostname);
    forward(client, node, () => false);
    forward(node, client, () => proxy.dropsReplies);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const proxy: TcpProxy = {
    endpoint: `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`,
    dropsReplies: false,
    disconnect() {
      for (const socket of sockets) socket.destroy();
      sockets.clear();
    },
    close() {
      server.close();
      proxy.disconnect();
    },
  };
  return proxy;
}

export function startProcess(args: readonly string[]): Child {
  const started = spawn(process.execPath, args);
  const ended = once(started, 'close').then(([code, signal]) => code ?? signal);
  const child: Child = { process: started, ended, output: '' };
  started.stdout.setEncoding('utf8').on('data', (text: string) => {
    child.output += text;
  });
  started.stderr.on('data', (text: Buffer) => process.stderr.write(text));
  children.push(child);
  return child;
}

export function startCommand(...args: string[]): Child {
  const require = createRequire(import.meta.url);
  const manifest = require.resolve('raftmq/package.json');
  return startProcess([join(dirname(manifest), require(manifest).bin.raftmq), ...args]);
}
