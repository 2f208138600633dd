import test from 'ava';
import { NEWEST_VERSION } from '../../lib/raft/membership/cluster-version.ts';
import { fileContext } from '../support/file-context.ts';
import { testCluster } from './cluster.ts';
import { RollingUpgrade } from './rolling.ts';

/**
 * Three nodes that are held back: they speak like a program of the first version (upgrade.ts takes a
 * real one).
 */
const started = testCluster(fileContext(), {
  nodes: 3,
  settings: { clusterVersion: 1 },
});
const OLD = [1, 2, 3];
const RELEASED = ['--clusterVersion', `${NEWEST_VERSION}`];

test.serial('O01: nodes are upgraded one after the other under load', async (t) => {
  const cluster = await started;
  const rolling = new RollingUpgrade(cluster, cluster.load(16));
  const { leader } = await cluster.leader();
  for (const id of [...OLD.filter((one) => one !== leader), leader]) {
    const asked = cluster.singleNodeClient(id);
    t.is((await asked.status()).clusterVersion, 1, `n${id} is not upgraded`);
    // one of them does not stop in order
    rolling.signal = id === 2 ? 'SIGKILL' : 'SIGTERM';
    await rolling.restart(id, () => {}, ...RELEASED);
  }
  for (const id of OLD) await rolling.waitForVersion(id, NEWEST_VERSION);
  const { members } = await cluster.client().members();
  t.deepEqual(
    members.map(({ version }) => version),
    OLD.map(() => NEWEST_VERSION),
  );
  await rolling.load.close();
  t.deepEqual(await cluster.verifyWrites(rolling.load, OLD), []);
});

test.serial(
  'O01: a node that is held back is refused once the others go on without it',
  async (t) => {
    const cluster = await started;
    await cluster.signal(1, 'SIGTERM');
    cluster.boot(1);
    t.is(await cluster.waitForExit(1), 1);
    t.regex(
      cluster.log(1),
      /switched to version 4, and this program speaks version 1 at most: start it without the setting clusterVersion/,
    );
    // nothing was changed: as it was before it goes on
    cluster.boot(1, ...RELEASED);
    const { rev } = await cluster.client(OLD).put('a', 1);
    await cluster.caughtUp(1, rev);
  },
);
