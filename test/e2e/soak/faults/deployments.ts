import { rename, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { until } from '../../../support/wait.ts';
import { type Fault, withNodes } from '../context.ts';
import { VERSION_FILE } from '../ledger.ts';
import type { Target } from '../target.ts';

const UPGRADE_TIMEOUT_MS = 120_000;

let deployedVersion = 1;

/** Restarts the members one at a time with the next version, and waits until it is in effect. */
async function upgrade(target: Target, signal: NodeJS.Signals): Promise<void> {
  const { cluster } = target;
  const version = ++deployedVersion;
  const path = join(dirname(cluster.nodes.configFile), VERSION_FILE);
  await writeFile(`${path}.new`, `${version}`);
  await rename(`${path}.new`, path);
  for (const id of [...cluster.members]) {
    const restart = () => withNodes(target, [id], () => cluster.restart(id, signal));
    await until(`machine node ${id} to be free`, restart, (it) => it !== null, UPGRADE_TIMEOUT_MS);
  }
  await until(
    `machine version ${version}`,
    () => cluster.client.status(),
    ({ machine }) => machine?.enabled === version,
    UPGRADE_TIMEOUT_MS,
  );
}

export const faults: readonly Fault[] = [
  {
    name: 'two upgrades of the embedded machine',
    lane: 'members',
    warnings: ['handler.interrupted'],
    async inject({ machine }) {
      // After a kill, the new code replays the log of the old code.
      await upgrade(machine, 'SIGKILL');
      await upgrade(machine, 'SIGTERM');
      return `to version ${deployedVersion}`;
    },
  },
];
