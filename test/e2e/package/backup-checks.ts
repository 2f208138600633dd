/** Backs up and restores the README's node without a configuration file, as docs/operating.md#backups says. */
import { deepEqual, rejects } from 'node:assert/strict';
import { copyFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '../../../lib/util/free-ports.ts';
import type { Child, Project } from './project.ts';
import { checkJobsRan, findRuns, Traffic } from './traffic.ts';

const PROGRAM = 'backup-program.js';

/** Returns those of the addresses that are not in the queue that no worker takes from. */
async function findMissing(project: Project, addresses: readonly string[]): Promise<string[]> {
  const jobs = await project.raftmq('queues archive --state ready --data .raftmq', /user-/);
  return addresses.filter((address) => !jobs.includes(`"${address}"`));
}

export async function checkBackupAndRestore(project: Project): Promise<void> {
  copyFileSync(new URL(PROGRAM, import.meta.url), join(project.path, PROGRAM));
  const [port] = await freePorts(1);
  const services: Child[] = [];
  const listRuns = () => services.flatMap(({ output }) => findRuns(output));
  /** Runs the service under requests during `action`, and returns the accepted addresses. */
  const serve = async (action: (traffic: Traffic) => Promise<void>): Promise<string[]> => {
    const service = project.spawn(project.node, [PROGRAM, '.raftmq', `${port}`]);
    services.push(service);
    try {
      await service.printed(/listening/);
      using traffic = new Traffic([`http://127.0.0.1:${port}/`]);
      await traffic.flow();
      await action(traffic);
      await traffic.flow();
      await traffic.finish();
      await checkJobsRan(traffic.accepted, listRuns);
      return traffic.accepted;
    } finally {
      await service.stop();
    }
  };
  const restore = async (name: string, expected: readonly string[]): Promise<void> => {
    renameSync(join(project.path, '.raftmq'), join(project.path, `.raftmq-before-${name}`));
    await project.raftmq(`restore ${name}.backup --data .raftmq`, /\{ data: '\.raftmq' \}/);
    await serve(async () => deepEqual(await findMissing(project, expected), []));
  };

  let acknowledged: readonly string[] = [];
  const all = await serve(async ({ accepted }) => {
    acknowledged = [...accepted];
    await project.raftmq('backup --data .raftmq --out running.backup', /checksums verified/);
    const refused = project.start('restore running.backup --data .raftmq');
    await rejects(refused.succeeded(), /a node is running in/);
  });
  await project.raftmq('backup --data .raftmq --out stopped.backup', /checksums verified/);
  await restore('running', acknowledged);
  await restore('stopped', all);
}
