import { deepEqual, equal } from 'node:assert/strict';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { eventually } from '../../support/wait.ts';
import { allocateMachineAddress } from './cluster.ts';
import type { Project } from './project.ts';

export async function checkMachine(project: Project): Promise<void> {
  copyFileSync(new URL('./machine-program.js', import.meta.url), join(project.path, 'machine.js'));
  await project.spawn(project.node, ['machine.js', await allocateMachineAddress()]).succeeded();
}

export async function checkMachineExamples(project: Project): Promise<void> {
  await checkBank(project);
  await checkJobQueue(project);
}

/** Runs a copy of the example, in which free ports replace the fixed ones. */
async function checkBank(project: Project): Promise<void> {
  let source = readFileSync(join(project.packagePath, 'dist/examples/bank.js'), 'utf8');
  for (const address of source.match(/127\.0\.0\.1:\d+/g) ?? []) {
    source = source.replace(address, await allocateMachineAddress());
  }
  writeFileSync(join(project.path, 'bank.js'), source);
  const nodes = ['1', '2', '3'].map((id) => project.spawn(project.node, ['bank.js', id]));
  for (const node of nodes) await node.printed(/\b15\b/);
  await Promise.all(nodes.map((node) => node.stop()));
}

async function checkJobQueue(project: Project): Promise<void> {
  const [port] = await freePorts(1);
  const file = join(project.packagePath, 'dist/examples/job-queue.js');
  const args = [file, '1', `${port}`, 'jobs', await allocateMachineAddress()];
  const node = project.spawn(project.node, args);
  const post = async (path: string, request: RequestInit = {}): Promise<unknown> => {
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { method: 'POST', ...request });
    equal(response.status, 200, node.output);
    return await response.json();
  };
  const enqueue = () => post('/jobs', { body: 'ship', headers: { 'idempotency-key': 'order' } });
  const { id } = (await eventually(enqueue)) as { id: string };
  deepEqual(await enqueue(), { id });
  deepEqual(await post('/claim'), { id, body: 'ship', attempt: 1 });
  equal(await post(`/finish?id=${id}&attempt=1`), 1);
  await node.stop();
  await node.succeeded();
}
