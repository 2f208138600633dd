import test from 'ava';
import { NEWEST_VERSION, PREVIOUS_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { createInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';

test('a new cluster enables the newest version while a listed node has never started', async (t) => {
  const cluster = await createInProcessCluster(t, 3, undefined, { bootstrap: 'majority' });
  await Promise.all([cluster.boot(1), cluster.boot(2)]);
  const client = cluster.client();
  await client.queue('emails').publish('hello');
  await eventually(async () => (await client.status()).clusterVersion === NEWEST_VERSION);

  await cluster.boot(3);
  await eventually(async () => {
    const { members } = await client.members();
    return members.every(({ version }) => version === NEWEST_VERSION);
  });
  await cluster.stop(1);
  t.like(await client.queue('emails').info(), { ready: 1 });
});

test('a clusterVersion below the previous version counts as that one, with a warning', async (t) => {
  const cluster = await createInProcessCluster(t, 1);
  const warnings: unknown[] = [];
  const warn = (event: string, fields?: object) => void warnings.push([event, fields]);
  await cluster.boot(1, { clusterVersion: 8 }, { ...SILENT, warn });
  const client = cluster.client();
  await client.queue('emails').publish('hello', { group: 'a' });
  t.is((await client.status()).clusterVersion, PREVIOUS_VERSION);
  t.deepEqual(warnings[0], ['cluster.version-setting', { setting: 8, version: PREVIOUS_VERSION }]);
});
