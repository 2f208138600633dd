import test from 'ava';
import { NEWEST_VERSION, PREVIOUS_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { fileContext } from '../../support/file-context.ts';
import { processCluster } from '../support/cluster.ts';
import { RollingUpgrade } from '../support/rolling.ts';

/**
 * Three nodes pinned to the previous cluster version, so that they behave like the previous release. `npm run
 * upgrade` tests against a real older build.
 */
const started = processCluster(fileContext(), {
  nodes: 3,
  settings: { clusterVersion: PREVIOUS_VERSION },
});
const OLD = [1, 2, 3];
const UNPINNED_FLAGS = ['--clusterVersion', `${NEWEST_VERSION}`];

test.serial(
  'a rolling upgrade under load enables the newest cluster version and loses no write',
  async (t) => {
    const cluster = await started;
    const rolling = new RollingUpgrade(cluster, cluster.load(16));
    const { leader } = await cluster.leader();
    // Two nodes elect a leader, while the third may still be starting.
    for (const id of OLD) await rolling.waitForVersion(id, PREVIOUS_VERSION);
    for (const id of [...OLD.filter((node) => node !== leader), leader]) {
      const client = cluster.singleNodeClient(id);
      t.is(
        (await client.status()).clusterVersion,
        PREVIOUS_VERSION,
        `the version must stay until node ${id} is upgraded`,
      );
      // One node crashes instead of shutting down gracefully.
      rolling.signal = id === 2 ? 'SIGKILL' : 'SIGTERM';
      await rolling.restart(id, () => {}, ...UNPINNED_FLAGS);
    }
    for (const id of OLD) await rolling.waitForVersion(id, NEWEST_VERSION);
    const { members } = await cluster.client().members();
    t.deepEqual(
      members.map(({ version }) => version),
      OLD.map(() => NEWEST_VERSION),
    );
    await rolling.load.close();
    t.deepEqual(await cluster.verifyWrites(rolling.load, OLD), []);
  },
);

test.serial(
  'a node pinned to an old version exits once the cluster has enabled a newer one',
  async (t) => {
    const cluster = await started;
    await cluster.signal(1, 'SIGTERM');
    cluster.boot(1);
    t.is(await cluster.waitForExit(1), 1);
    t.regex(
      cluster.log(1),
      /requires cluster version 11, but this node supports at most version 10: remove the clusterVersion setting/,
    );
    // The failed start changed nothing, so the node runs again without the pin.
    cluster.boot(1, ...UNPINNED_FLAGS);
    const { rev } = await cluster.client(OLD).put('a', 1);
    await cluster.caughtUp(1, rev);
  },
);
