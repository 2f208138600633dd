/** Compiles and runs the manual's Bull Board against the installed package. */
import { equal, ok } from 'node:assert/strict';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { findCodeBlocks } from '../manual/code-blocks.ts';
import type { Project } from './project.ts';

const IMPORTS = /^import .*\n/gm;

function completeProgram(printed: string): string {
  return `${printed.match(IMPORTS)?.join('')}
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { startNode } from 'raftmq/node';

async function main(): Promise<void> {
  const node = await startNode({ data: 'bull-board-data' });
  await node.ready;
  const { client } = node;
  process.env.BOARD_PASSWORD = 'board';
  const emails = client.queue<{ to: string }>('emails');
  const { id } = await emails.publish({ to: 'ada' }, { delayMs: 3_600_000 });
  ${printed.replace(IMPORTS, '').replace('3000', '0')}
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const url = \`http://127.0.0.1:\${port}/queues/api/queues/\${new RaftmqAdapter(emails).getName()}/\${id}\`;
  const headers = { authorization: 'Basic ' + btoa('admin:board') };
  await fetch(url + '/promote', { method: 'PUT', headers });
  const { status, job } = JSON.parse(await (await fetch(url, { headers })).text());
  const replies = [await fetch(url + '/flow', { headers }), await fetch(url)];
  console.log(status, job.data.to, replies.map((reply) => reply.status).join(' '));
  server.close().closeAllConnections();
  await node.stop();
}
void main();
`;
}

/** The project must have TypeScript, and not yet Bull Board. */
export async function checkBullBoard(project: Project): Promise<void> {
  const isInstalled = (name: string) => existsSync(join(project.path, 'node_modules', name));
  ok(!isInstalled('@bull-board'), 'raftmq has installed its optional peer dependency');
  const page = readFileSync(join(project.packagePath, 'docs/integrations.md'), 'utf8');
  const section = page.slice(page.indexOf('\n## Bull Board\n'));
  await project.install(...`${/`npm install (.*?)`/.exec(section)?.[1]} @types/express`.split(' '));
  ok(!isInstalled('bullmq'), 'the adapter must be tested without BullMQ');
  const program = completeProgram(findCodeBlocks('integrations.md', section)[0]?.code ?? '');
  const run = (...args: string[]) => project.spawn(project.node, args).succeeded();
  const sources = ['board.mts', 'board.cts'];
  for (const file of sources) writeFileSync(join(project.path, file), program);
  const options = ['--strict', '--skipLibCheck', '--module', 'node16', '--types', 'node'];
  await run('node_modules/typescript/bin/tsc', ...options, ...sources);
  equal(await run('board.mjs'), 'waiting ada 200 401\n');
  equal(await run('board.cjs'), 'waiting ada 200 401\n');
}
