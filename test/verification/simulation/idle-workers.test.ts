import test from 'ava';
import { startApplication } from '../../sim/scenarios/library.ts';
import { startCluster } from '../../sim/scenarios/scenario.ts';

const WORKERS = 30;
const TTL_MS = 30_000;
const INTERVAL_MS = TTL_MS / 3;

/** Starts idle workers, spread over one renewal interval, on a single node. */
async function startWorkers() {
  const { cluster } = await startCluster(1, 1);
  const { client, process } = startApplication(cluster, 0, { session: false });
  for (let i = 0; i < WORKERS; i += 1) {
    client.queue(`q${i}`).work(() => new Promise(() => {}), { ttlMs: TTL_MS });
    await cluster.run(INTERVAL_MS / WORKERS);
  }
  await cluster.run(1.5 * INTERVAL_MS);
  return { cluster, client, process };
}

test('workers that start at different times renew their leases and takes together', async (t) => {
  const { cluster, process } = await startWorkers();
  const replies = new Map<string, number[]>();
  process.onReply = ({ op }) => replies.set(op, [...(replies.get(op) ?? []), cluster.now]);
  const { committed } = cluster.sim.checker.oracle;
  await cluster.run(6 * INTERVAL_MS);
  const [renewals = [], takes = []] = [replies.get('lease.keep'), replies.get('queue.take')];
  t.deepEqual([renewals.length, takes.length], [6 * WORKERS, 6 * WORKERS]);
  t.is(new Set(renewals).size, 6, 'the renewals of an interval share one reply');
  t.true(takes.every((time) => renewals.some((other) => Math.abs(time - other) < 50)));
  // One clock entry precedes the renewals, and another limits the time that a restart would lose.
  t.is(cluster.sim.committedAfter(committed).length, 6 * (WORKERS + 2));
});

test('the job of a killed worker returns one TTL after its last renewal', async (t) => {
  const { cluster, client, process } = await startWorkers();
  await cluster.complete(client.queue('q7').publish('job'));
  let renewedAt = 0;
  process.onReply = ({ op }, _, sentAt) => {
    if (op === 'lease.keep') renewedAt = sentAt;
  };
  await cluster.run(3 * INTERVAL_MS);
  process.kill();
  let returnedAt = 0;
  const queue = startApplication(cluster, 1, { session: false }).client.queue('q7');
  queue.work(() => {
    returnedAt = cluster.now;
  });
  await cluster.run(TTL_MS);
  const afterMs = returnedAt - renewedAt;
  t.true(afterMs >= TTL_MS && afterMs < TTL_MS + 300, `the job returned after ${afterMs} ms`);
});

test('locks that were acquired at different times are renewed together', async (t) => {
  const { cluster } = await startCluster(1, 1);
  const { client, process } = startApplication(cluster);
  for (let i = 0; i < 5; i += 1) {
    await cluster.complete(client.lock(`l${i}`, { ttlMs: TTL_MS }));
    await cluster.run(INTERVAL_MS / 6);
  }
  const renewals: number[] = [];
  process.onReply = ({ op }) => void (op === 'lease.keep' && renewals.push(cluster.now));
  await cluster.run(2 * INTERVAL_MS);
  t.deepEqual([renewals.length, new Set(renewals).size], [10, 2]);
});
