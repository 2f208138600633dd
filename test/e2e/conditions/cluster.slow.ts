import { setTimeout as sleep } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import { testIf } from '../../support/prerequisite.ts';
import { type ProcessCluster, processCluster, retryUntilDone } from '../support/cluster.ts';
import { CheckedLoad } from './checked-load.ts';
import { measureMs } from './echo.ts';
import type { Network } from './network.ts';
import { packetTest } from './packet-test.ts';
import { ProxyNetwork } from './proxy-network.ts';
import { CLIENTS, type Rule } from './rules.ts';
import { blockEventLoop } from './slow-process.ts';

/** This is longer than the TTL of the load's locks and jobs. */
const OUTAGE_MS = 3000;
const STEPS = 4;

const proxyTest = testIf(process.platform === 'linux', 'Linux', { isSerial: true });

async function setUp(t: ExecutionContext, network: Network) {
  const cluster = await processCluster(t, { nodes: 3, network, canSlowDown: true });
  await cluster.leader();
  const [load, client] = [await CheckedLoad.start(cluster), cluster.client()];
  const progress = () => load.waitForProgress(STEPS);
  await progress();
  return {
    cluster,
    progress,
    /** Runs `task` under a rule, and then waits until the load has recovered. */
    async under(rule: Rule, task: () => Promise<unknown>): Promise<void> {
      const end = await network.impair(rule);
      await task();
      await end();
      await progress();
    },
    /** Checks that a put takes at least `ms`, and that the load continues. */
    async checkSlowPut(ms: number, bytes = 1): Promise<void> {
      const put = () => retryUntilDone(() => client.put('timed', Buffer.alloc(bytes)));
      t.true((await measureMs(put)) >= ms, `a put took less than ${ms} ms`);
      await progress();
    },
    async finish(): Promise<void> {
      t.deepEqual(await load.finish(), []);
      t.log(JSON.stringify(load.counts));
    },
  };
}

function listOthers({ ids }: ProcessCluster, id: number): readonly number[] {
  return ids.filter((other) => other !== id);
}

proxyTest('a cluster keeps its promises behind a proxy that is slow or fails', async (t) => {
  const { cluster, under, checkSlowPut, finish } = await setUp(t, new ProxyNetwork());
  // A put crosses a client link and a peer link, each in both directions.
  await under({ delayMs: 25 }, () => checkSlowPut(100));
  await under({ host: CLIENTS, bitsPerSecond: 3.5e6 }, () => checkSlowPut(200, 100_000));
  await under({ outage: 'reset' }, () => sleep(500));
  const { leader, term } = await cluster.leader();
  const peers = listOthers(cluster, leader);
  await under({ host: leader, peers, only: 'dialed', outage: 'cut' }, () => cluster.leader(term));
  await finish();
});

proxyTest('a cluster keeps its promises with slow syncs and blocked event loops', async (t) => {
  const { cluster, progress, checkSlowPut, finish } = await setUp(t, new ProxyNetwork());
  for (const id of cluster.ids) cluster.slow(id).delaySyncs(100);
  await checkSlowPut(95);
  for (const id of cluster.ids) cluster.slow(id).delaySyncs(0);
  const slow = cluster.slow((await cluster.leader()).leader);
  slow.delaySyncs(1500);
  await sleep(OUTAGE_MS);
  slow.delaySyncs(0);
  await progress();
  await cluster.slow((await cluster.leader()).leader).blockEventLoop(OUTAGE_MS);
  await progress();
  blockEventLoop(OUTAGE_MS);
  await progress();
  await finish();
});

packetTest('a cluster keeps its promises on long, lossy and narrow links', async (t, network) => {
  const { under, checkSlowPut, finish } = await setUp(t, network);
  await under({ delayMs: 25, loss: 0.02 }, () => checkSlowPut(100));
  await under({ bitsPerSecond: 10e6, bufferMs: 600 }, () => checkSlowPut(160, 100_000));
  await finish();
});

packetTest('a cluster keeps its promises when its leader or clients vanish', async (t, network) => {
  const { cluster, under, progress, finish } = await setUp(t, network);
  const { leader, term } = await cluster.leader();
  await under({ host: leader, outage: 'cut' }, async () => {
    await cluster.kill(leader);
    await cluster.leader(term);
    await progress();
    cluster.boot(leader);
  });
  await under({ host: CLIENTS, outage: 'cut' }, () => sleep(OUTAGE_MS));
  await finish();
});
