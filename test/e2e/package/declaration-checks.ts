import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Project } from './project.ts';

const CLIENT = `import { connect, RaftmqError } from 'raftmq';
const client = connect({ endpoints: [] });
export const describe = (error: RaftmqError) => ({ ...error });
export const codeOf = (error: RaftmqError) => error.code;
export const replyOf = (error: RaftmqError) => ({ ...error.reply });
export const watch = client.watch<number>({ initial: true, onCompacted: 'reread' });
export const batches = client.watch<number>({ onCompacted: 'reread' }).batches();
export const { subscribe } = client.events();
export const copyEvent = async () => ({ ...(await client.events().next()).value });
export const extendMirror = async () => Object.assign(await client.mirror<number>(''), { id: 1 });
export const update = client.update.bind(client);
export const { info } = client.queue<string>('emails');
// These loops stop compiling if \`range\` or \`prefix\` becomes generic or overloaded.
export async function readPages() {
  for (let from: string | null = 'a'; from !== null; ) {
    const page = await client.range(from, null);
    from = page.more ? \`\${page.entries.at(-1)?.key}\\0\` : null;
  }
  for (let from: string | undefined = 'a'; from !== undefined; ) {
    const page = await client.prefix('a', { from });
    from = page.more ? \`\${page.entries.at(-1)?.key}\\0\` : undefined;
  }
}`;

const NODE = `import * as raftmq from 'raftmq/node';
export const { raft, nodes } = raftmq.createConfig({});
export const codeOf = (error: raftmq.StorageError) => error.code;
export const inspect = (node: raftmq.RunningNode) => [node.status(), node.endpoints] as const;
export const hooksOf = (machine: raftmq.StateMachine) => ({ ...machine });
export const fieldsOf = (entry: raftmq.Entry, request: raftmq.Request) => ({ ...entry, ...request });
export const decoded = raftmq.decodeRequest(new Uint8Array());
export const run = (...args: Parameters<typeof raftmq.runNode>) => args[4];
export const openQueue = (node: raftmq.EmbeddedNode) => node.client.queue<string>('emails');`;

const TESTING = `import { testCluster } from 'raftmq/testing';
const machine = { name: 'sum', initial: () => ({ total: 0 }), commands: {} };
export const findLeader = async () => (await testCluster({ machine })).leader();
export const readStatus = async () => (await testCluster()).nodes[0]?.status();
export const takeLock = async () => (await testCluster()).client.lock('report');`;

/**
 * Compiles programs that export inferred values with `declaration: true`, which fails if a type can
 * be neither imported nor written out. Each program imports only one entry point.
 */
export async function checkDeclarations(project: Project): Promise<void> {
  const tsc = 'node_modules/typescript/bin/tsc';
  const options = '--declaration --emitDeclarationOnly --outDir declarations --skipLibCheck';
  const language = '--strict --module node16 --target es2022 --types node';
  for (const [name, source] of Object.entries({ client: CLIENT, node: NODE, testing: TESTING })) {
    const files = [`infer-${name}.ts`, `infer-${name}.cts`];
    for (const file of files) writeFileSync(join(project.path, file), source);
    const args = [tsc, ...`${options} ${language}`.split(' '), ...files];
    await project.spawn(project.node, args).succeeded();
  }
}
