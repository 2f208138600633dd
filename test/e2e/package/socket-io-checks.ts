/** Compiles and runs a Socket.IO application against the installed package. */
import { match, ok } from 'node:assert/strict';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Project } from './project.ts';

const PROGRAM = `
import { createServer } from 'node:http';
import { startNode } from 'raftmq/node';
import { type AdapterOptions, createAdapter } from 'raftmq/socket.io';
import { Server } from 'socket.io';

async function main(): Promise<void> {
  const node = await startNode({ data: 'socket-io-data' });
  await node.ready;
  const options: AdapterOptions = { name: 'chat', onError: (error) => console.log(error.message) };
  const start = () => new Server(createServer(), { adapter: createAdapter(node.client, options) });
  const [one, two] = [start(), start()];
  const timer = setInterval(() => one.serverSideEmit('note', 'hello'), 100);
  console.log(await new Promise((resolve) => two.on('note', resolve)));
  clearInterval(timer);
  await Promise.all([one.close(), two.close()]);
  await node.stop();
}
void main();
`;

/** The project must have TypeScript, and not yet Socket.IO. */
export async function checkSocketIo(project: Project): Promise<void> {
  const peer = join(project.path, 'node_modules/socket.io-adapter');
  ok(!existsSync(peer), 'raftmq has installed its optional peer dependency');
  await project.install('socket.io');
  const run = (...args: string[]) => project.spawn(project.node, args).succeeded();
  const sources = ['chat.mts', 'chat.cts'];
  for (const file of sources) writeFileSync(join(project.path, file), PROGRAM);
  const options = ['--strict', '--skipLibCheck', '--module', 'node16', '--types', 'node'];
  await run('node_modules/typescript/bin/tsc', ...options, ...sources);
  match(await run('chat.mjs'), /^hello\n$/);
  match(await run('chat.cjs'), /^hello\n$/);
}
