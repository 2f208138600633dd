import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { eventually, until } from '../../support/wait.ts';
import { Jobs, Keys } from './contents.ts';
import { MIB, type Plan } from './plan.ts';
import type { Trial } from './trial.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));

/** Each function starts the cluster, and brings it into a state from which writes reach the limit. */
export const PREPARE: Readonly<Record<Plan['cause'], (trial: Trial) => Promise<void>>> = {
  'ordered keys': startEmpty,
  'random keys': startEmpty,
  'failing jobs': failJobs,
  'a foreign file': addForeignFile,
  'a lack of inodes': useUpInodes,
  'a restore': restoreBackup,
  'an older release': upgradeWhenFull,
};

function startEmpty(trial: Trial): Promise<void> {
  trial.mount();
  return trial.start();
}

async function failJobs(trial: Trial): Promise<void> {
  assert(trial.contents instanceof Jobs);
  await startEmpty(trial);
  await trial.client.queue('jobs').configure({ maxAttempts: 100 });
  await trial.fill();
  await trial.contents.fail(trial.client);
}

async function addForeignFile(trial: Trial): Promise<void> {
  await startEmpty(trial);
  await trial.growTo(MIB / 2);
  const { dataLimit } = await trial.measure();
  trial.disk.fillUntil(trial.plan.leftShare * trial.disk.freeBytes);
  await until(
    'a lower limit',
    () => trial.measure(),
    (it) => it.dataLimit < 0.9 * dataLimit,
  );
}

async function useUpInodes(trial: Trial): Promise<void> {
  await startEmpty(trial);
  await trial.growTo(MIB / 2);
  await eventually(async () => {
    // A node that removes a file frees an inode.
    trial.disk.useUpInodes();
    const { health, node } = await trial.client.status();
    assert.match(JSON.stringify(health), /no free inodes/);
    assert.match(trial.cluster.log(node), /"space\.full".*no free inodes/);
    assert.match(`${await trial.tryGrow()}`, /no free inodes/);
  }, 'the health, the log and the errors did not name the cause');
}

/** Restores a backup with a long history on a disk that is sized as the manual advises. */
async function restoreBackup(trial: Trial): Promise<void> {
  const { contents, cluster, builds } = trial;
  const backup = join(cluster.directory, 'backup');
  const run = (...args: string[]) =>
    promisify(execFile)(process.execPath, [
      builds.current ?? MAIN,
      ...args,
      '--config',
      cluster.configFile,
    ]);
  assert(contents instanceof Keys);
  await trial.start();
  await trial.growTo(2 * MIB);
  for (let round = 0; round < 3; round += 1) await contents.overwriteAll(trial.client);
  await run('backup', '--out', backup);
  const { data } = await until(
    'the flush of the backup',
    () => trial.measure(),
    (it) => it.data >= 2 * MIB,
  );
  await trial.stop('SIGKILL');
  trial.mount(6 * data + 12 * MIB);
  const config = JSON.parse(readFileSync(cluster.configFile, 'utf8'));
  writeFileSync(cluster.configFile, JSON.stringify({ ...config, cluster: 'restored' }));
  await run('restore', backup);
  await trial.start();
  await contents.overwriteAll(trial.client);
}

async function upgradeWhenFull(trial: Trial): Promise<void> {
  trial.mount();
  await trial.startOlder();
  await trial.fill();
  await trial.restart('SIGTERM');
}
