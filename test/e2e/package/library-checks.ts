import { match, ok } from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { copyFileSync, readdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { expectWriteEvent } from './cli-checks.ts';
import { allocateMachineAddress, type Cluster } from './cluster.ts';
import { checkDeclarations } from './declaration-checks.ts';
import { checkHttpWorker } from './gateway-checks.ts';
import type { Project } from './project.ts';

const PYTHON = '/usr/bin/python3';

/** Other examples import `counter` and `curve`, and machine-checks.ts runs `bank`. */
const SKIPPED_EXAMPLES: readonly string[] = ['counter', 'curve', 'bank'];

export async function checkLibrary(project: Project): Promise<void> {
  copyFileSync(new URL('./user-program.js', import.meta.url), join(project.path, 'program.js'));
  const address = JSON.stringify(await freeAddress(1));
  await project
    .spawn(project.node, ['program.js', address, await allocateMachineAddress()])
    .succeeded();
}

/** Runs every shipped TypeScript example from the place that examples/README.md names. */
export async function checkExamples(cluster: Cluster): Promise<void> {
  const names = listNames(join(cluster.project.packagePath, 'examples'), '.ts');
  for (const name of names) {
    if (!SKIPPED_EXAMPLES.includes(name)) await runExample(cluster, name);
  }
}

async function runExample(cluster: Cluster, name: string): Promise<void> {
  const { project, first } = cluster;
  const file = join(project.packagePath, 'dist/examples', `${name}.js`);
  const env = { RAFTMQ_ENDPOINTS: cluster.endpoints('client') };
  const start = (args: readonly string[] = [], input = '') =>
    project.spawn(project.node, [file, ...args], { env, input });
  // The raw ZeroMQ examples take their endpoint as an argument.
  if (name === 'plain-queue') return match(await start([first.client]).succeeded(), /: blue$/m);
  if (name === 'plain-channel')
    return match(await start([first.client, first.events]).succeeded(), /received goodbye/);
  if (name === 'subscriber') return await expectWriteEvent(cluster, start([first.events]));
  if (name === 'dealer') {
    return match(await start([first.client], 'put raw hello\nget raw\n').succeeded(), /"hello"/);
  }
  const output = await start().succeeded();
  match(output, name === 'simulate' ? /^\d+ requests/ : /\w/, `${name} printed: ${output}`);
}

export function hasPython(): boolean {
  return spawnSync(PYTHON, ['-c', 'import zmq, msgpack']).status === 0;
}

export async function checkPythonExamples(cluster: Cluster): Promise<void> {
  const env = { RAFTMQ_ENDPOINTS: cluster.endpoints('client') };
  const folder = join(cluster.project.packagePath, 'examples/python');
  const clientArgs = ['--endpoints', env.RAFTMQ_ENDPOINTS, '--events', cluster.endpoints('events')];
  const argsByName: Readonly<Record<string, readonly string[]>> = {
    client: clientArgs,
    channel: [cluster.first.client, cluster.first.events],
  };
  for (const name of listNames(folder, '.py')) {
    const file = join(folder, `${name}.py`);
    const args = [file, ...(argsByName[name] ?? [])];
    if (name === 'http_worker') await checkHttpWorker(cluster, PYTHON, file);
    else match(await cluster.project.spawn(PYTHON, args, { env }).succeeded(), /\w/);
  }
}

function listNames(folder: string, extension: string): readonly string[] {
  const files = readdirSync(folder).filter((file) => file.endsWith(extension));
  ok(files.length > 0, `${folder} has no ${extension} files`);
  return files.map((file) => file.slice(0, -extension.length));
}

/** `assertSame` fails the compilation if an inferred type is wider than expected, such as `any`. */
const MACHINE_TYPES = `
type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
declare function assertSame<A, B>(isSame: Same<A, B>): void;
const sum = defineMachine({
  name: 'sum',
  initial: () => ({ total: 0 }),
  commands: { add: (state, amount: number, { index }) => (state.total += amount * index) },
  queries: { total: (state) => state.total },
});
export async function useMachine(): Promise<number[]> {
  const node = await replicate(sum, { id: 1, data: 'data', members: { 1: 'host:1' } });
  const remote = connect({ endpoints: [] }).machine<typeof sum>('sum');
  const leader = await (await testCluster({ size: 1, machine: sum })).leader();
  const total = await remote.queries.total();
  const view = node.select((state) => state.total);
  assertSame<Parameters<typeof node.commands.add>[0], number>(true);
  assertSame<Parameters<typeof remote.commands.add>[0], number>(true);
  assertSame<keyof typeof leader.commands, 'add'>(true);
  assertSame<typeof total, number>(true);
  view.subscribe((value) => assertSame<typeof value, number>(true));
  await sim.simulateMachine(sum, {
    generate: () => ({ name: 'add', input: 1 }),
    invariant: (state) => assertSame<typeof state.total, number>(true),
  });
  return [await node.commands.add(1), await remote.queries.total(), await leader.commands.add(1)];
}`;

const QUEUE_TYPES = `
export async function useQueue(): Promise<void> {
  const { client } = await startNode({ id: 1, data: 'data', members: { 1: 'host:1' } });
  const emails: Queue<{ to: string }> = client.queue('emails');
  const published = await emails.publish({ to: 'ada' }, { delayMs: 1, once: 'ada' });
  assertSame<typeof published.id, number>(true);
  const worker: Worker = emails.work(({ value }) => assertSame<typeof value.to, string>(true));
  await worker.close();
  for await (const job of emails.jobs()) assertSame<typeof job, Job<{ to: string }>>(true);
  for await (const dead of emails.deadLetters()) assertSame<typeof dead, DeadLetter<{ to: string }>>(true);
  const queues = await client.queues();
  assertSame<typeof queues, QueueInfo[]>(true);
}`;

export async function checkTypes(project: Project): Promise<void> {
  const source = `import { connect } from 'raftmq';
    import type { DeadLetter, Job, Queue, QueueInfo, Worker } from 'raftmq';
    import { createConfig, defineMachine, replicate, startNode } from 'raftmq/node';
    import * as sim from 'raftmq/sim';
    import { testCluster } from 'raftmq/testing';
    export const used = [connect({ endpoints: [] }).get('a'), createConfig({}), sim];
    ${MACHINE_TYPES}${QUEUE_TYPES}`;
  for (const file of ['types.ts', 'types.cts']) writeFileSync(join(project.path, file), source);
  const options = ['--noEmit', '--strict', '--target', 'es2022', '--types', 'node'];
  const tsc = 'node_modules/typescript/bin/tsc';
  for (const setup of [
    ['node16', 'types.ts', 'types.cts'],
    ['esnext', '--moduleResolution', 'bundler', 'types.ts'],
    ['commonjs', 'types.ts'],
  ]) {
    await project.spawn(project.node, [tsc, '--module', ...setup, ...options]).succeeded();
  }
  await checkDeclarations(project);
}

/** Runs the checkout's publint and attw, which check the entry points under every module resolution. */
export async function checkEntryPoints(project: Project, tarball: string): Promise<void> {
  const run = (tool: string, ...args: string[]) =>
    project.spawn(resolve('node_modules/.bin', tool), args).succeeded();
  await run('publint', 'run', '--strict', tarball);
  await run('attw', tarball);
}
