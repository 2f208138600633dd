/** Checks the installed package under the tools that applications are developed and deployed with. */
import { doesNotMatch, equal, match, rejects } from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { appendFileSync, copyFileSync, cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { eventually } from '../../support/wait.ts';
import { checkDashboardFiles, checkMetrics } from './http-checks.ts';
import { type Child, Project } from './project.ts';

export const TOOLS = [
  'nodemon',
  'tsx',
  'vitest',
  'jest',
  'express',
  'fastify',
  'socket.io',
  '@bull-board/api',
  'esbuild',
  '@vercel/nft',
];

function copyProgram(project: Project, name: string): string {
  copyFileSync(new URL(name, import.meta.url), join(project.path, name));
  return name;
}

function runTool(project: Project, name: string, ...args: readonly string[]): Child {
  const env = { NO_COLOR: '1', TMPDIR: project.path };
  return project.spawn(join(project.path, 'node_modules/.bin', name), args, { env });
}

/** The command line of a node's process contains the path of the installed package. */
export async function checkNoNodeIsLeft({ packagePath }: Project): Promise<void> {
  const listProcesses = (): string => String(execFileSync('ps', ['-A', '-ww', '-o', 'args']));
  await eventually(() => !listProcesses().includes(packagePath), 'a node did not exit');
}

/** Edits the program while a watcher runs it, and returns the output of both starts. */
async function editWhileWatched(project: Project, watch: (file: string) => Child): Promise<string> {
  const file = copyProgram(project, 'watched-program.js');
  const watcher = watch(file);
  try {
    await watcher.printed(/handled a job/);
    appendFileSync(join(project.path, file), "\nconsole.log('edited');\n");
    await watcher.printed(/edited/);
  } finally {
    await watcher.stop();
  }
  await checkNoNodeIsLeft(project);
  doesNotMatch(watcher.output, /Error/);
  return watcher.output;
}

export async function checkNodemon(project: Project): Promise<void> {
  const nodemon = (file: string): Child => runTool(project, 'nodemon', file);
  // A new node creates JSON files, so nodemon restarts the first run a few more times.
  await editWhileWatched(project, nodemon);
  const output = await editWhileWatched(project, nodemon);
  equal(output.match(/restarting due to changes/g)?.length, 1, output);
}

export async function checkOtherWatchers(project: Project): Promise<void> {
  await editWhileWatched(project, (file) => project.spawn(project.node, ['--watch', file]));
  await editWhileWatched(project, (file) => runTool(project, 'tsx', 'watch', file));
}

const VITEST_FILE = `
import { startNode } from 'raftmq/node';
import { testCluster } from 'raftmq/testing';
import { expect, test } from 'vitest';

test('stops its nodes', async () => {
  await using node = await startNode({ data: 'vitest-data' });
  await using cluster = await testCluster({ size: 1 });
  for (const { client } of [node, cluster]) {
    await client.put('key', { at: new Date(0) }, { timeoutMs: 60_000 });
    expect((await client.get('key')).value).toEqual({ at: new Date(0) });
  }
}, 100_000);

test('fails before it stops the node', async () => {
  const node = await startNode({ data: 'vitest-data' });
  await node.ready;
  await node.client.queue('emails').publish('hello', { timeoutMs: 60_000 });
  expect('published').toBe('stopped');
}, 100_000);
`;

export async function checkVitest(project: Project): Promise<void> {
  writeFileSync(join(project.path, 'node.test.js'), VITEST_FILE);
  for (const pool of ['forks', 'threads', 'vmForks', 'vmThreads']) {
    const run = runTool(project, 'vitest', 'run', `--pool=${pool}`);
    await rejects(run.succeeded(), /exited with 1\n/);
    match(run.output, /expected 'published' to be 'stopped'/);
    match(run.output, /1 failed \| 1 passed/);
    doesNotMatch(run.output, /Unhandled/);
    await checkNoNodeIsLeft(project);
  }
}

const JEST_FILE = `
const { createServer } = require('node:http');
const { connect } = require('raftmq');
const { RaftmqAdapter } = require('raftmq/bull-board');
const { startNode } = require('raftmq/node');
const { createAdapter } = require('raftmq/socket.io');
const { testCluster } = require('raftmq/testing');
const { Server } = require('socket.io');

test('an embedded node runs a job', async () => {
  expect(require.resolve('raftmq')).toMatch('commonjs');
  const node = await startNode({ data: 'jest-data' });
  await node.ready;
  const queue = node.client.queue('jobs');
  await queue.publish('job');
  expect((await new Promise((resolve) => queue.work(resolve))).value).toBe('job');
  await node.stop();
});

test.each(['async', 'threaded'])('a cluster runs on the %s runtime', async (runtime) => {
  const cluster = await testCluster({ size: 1, settings: { runtime } });
  const client = connect({ endpoints: cluster.endpoints });
  await client.put('key', 1);
  expect((await client.get('key')).value).toBe(1);
  await client.close();
  await cluster.close();
});

test('the adapters for Bull Board and Socket.IO work', async () => {
  const cluster = await testCluster({ size: 1 });
  const { client } = cluster;
  await client.queue('jobs').publish('job');
  expect((await new RaftmqAdapter(client.queue('jobs')).getJobCounts()).waiting).toBe(1);
  const [one, two] = [1, 2].map(() => new Server(createServer(), { adapter: createAdapter(client) }));
  const timer = setInterval(() => one.serverSideEmit('note', 'hello'), 100);
  expect(await new Promise((resolve) => two.on('note', resolve))).toBe('hello');
  clearInterval(timer);
  await Promise.all([one.close(), two.close()]);
  await cluster.close();
});
`;

export async function checkJest(project: Project): Promise<void> {
  writeFileSync(join(project.path, 'jest-check.cjs'), JEST_FILE);
  await runTool(project, 'jest', '--testRegex=jest-check.cjs', '--testTimeout=60000').succeeded();
}

const FASTIFY_FILE = `
import Fastify from 'fastify';
import { startNode } from 'raftmq/node';

const app = Fastify({ logger: true });
const node = await startNode({ data: 'fastify-data', logger: app.log });
await node.ready;
await node.stop();
`;

export async function checkFastifyLogger(project: Project): Promise<void> {
  writeFileSync(join(project.path, 'fastify.js'), FASTIFY_FILE);
  match(await project.spawn(project.node, ['fastify.js']).succeeded(), /"term":1\b/);
}

async function bundle(project: Project, source: string, output: string, ...flags: string[]) {
  const format = `--format=${output.endsWith('.cjs') ? 'cjs' : 'esm'}`;
  const options = ['--bundle', '--platform=node', format, `--outfile=${output}`, ...flags];
  await runTool(project, 'esbuild', source, ...options).succeeded();
}

const BUNDLES = ['bundle.mjs', 'bundle.cjs'];

export async function checkBundles(project: Project): Promise<void> {
  const run = async (output: string, source: string, ...flags: string[]): Promise<string> => {
    writeFileSync(join(project.path, 'source.js'), source);
    await bundle(project, 'source.js', output, ...flags);
    return await project.spawn(project.node, [output]).succeeded();
  };
  const endpoint = `tcp://127.0.0.1:${(await freePorts(1))[0]}`;
  const client = `import { connect } from 'raftmq'; connect({ endpoints: ['${endpoint}'] }).close()`;
  for (const output of BUNDLES) {
    await rejects(run(output, "import 'raftmq/node'"), /^Error: .*--external:raftmq/m);
    await rejects(run(output, "import 'raftmq/testing'"), /^Error: .*--external:raftmq/m);
    await run(output, client, '--external:zeromq');
  }
}

/** Copies the files that `@vercel/nft` finds for `file` to a new project, which has no other files. */
async function copyTracedFiles(project: Project, file: string): Promise<Project> {
  const trace =
    `const { fileList } = await (await import('@vercel/nft')).nodeFileTrace(['${file}']);` +
    'console.log(JSON.stringify([...fileList]));';
  const list = await project.spawn(project.node, ['--input-type=module', '-e', trace]).succeeded();
  const traced = new Project(`${project.path}-${file}`);
  for (const path of JSON.parse(list) as readonly string[]) {
    cpSync(join(project.path, path), join(traced.path, path));
  }
  return traced;
}

async function runTraced(project: Project, source: string, output: string): Promise<void> {
  await bundle(project, source, output, '--external:raftmq');
  const traced = await copyTracedFiles(project, output);
  const http = `http://127.0.0.1:${(await freePorts(1))[0]}`;
  try {
    await traced.spawn(project.node, [output, http]).printed(/recording to \S+/);
    await checkMetrics(http);
    await checkDashboardFiles(http);
  } finally {
    await traced.stopAll();
  }
  await checkNoNodeIsLeft(traced);
}

/** One bundle imports raftmq, and the other requires it. */
export async function checkTracedOutput(project: Project): Promise<void> {
  const source = copyProgram(project, 'deployed-program.js');
  const runs = BUNDLES.map((output) => runTraced(project, source, output));
  await Promise.allSettled(runs); // Both must have stopped their nodes before a failure is reported.
  await Promise.all(runs);
}
