import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { allocateMachineAddress } from './cluster.ts';
import type { Project } from './project.ts';

export async function checkMachine(project: Project): Promise<void> {
  copyFileSync(new URL('./machine-program.js', import.meta.url), join(project.path, 'machine.js'));
  await project.spawn(project.node, ['machine.js', await allocateMachineAddress()]).succeeded();
}

/** Runs a copy of the example, in which free ports replace the fixed ones. */
export async function checkBank(project: Project): Promise<void> {
  let source = readFileSync(join(project.packagePath, 'dist/examples/bank.js'), 'utf8');
  for (const address of source.match(/127\.0\.0\.1:\d+/g) ?? []) {
    source = source.replace(address, await allocateMachineAddress());
  }
  writeFileSync(join(project.path, 'bank.js'), source);
  const nodes = ['1', '2', '3'].map((id) => project.spawn(project.node, ['bank.js', id]));
  for (const node of nodes) await node.printed(/\b15\b/);
  await Promise.all(nodes.map((node) => node.stop()));
}
