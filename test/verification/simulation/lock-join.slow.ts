import test from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import type { KvRequest } from '../../sim/history/kv-request.ts';
import { startApplication } from '../../sim/scenarios/library.ts';
import { startCluster } from '../../sim/scenarios/scenario.ts';
import { track } from '../../unit/client/recipes-fixture.ts';

const TIMEOUT_MS = 500;
const TTL = { ttlMs: 15_000 };

/** Cuts a client off when its join commits, for several request timeouts but less than the TTL. */
async function loseJoinReply<T>(call: (client: Client) => Promise<T>) {
  const { cluster } = await startCluster(3, 1);
  const { sim } = cluster;
  const { process } = startApplication(cluster);
  const client = process.connect({ session: true, timeoutMs: TIMEOUT_MS });
  await cluster.complete(client.put('k', 0));
  const { committed } = sim.checker.oracle;
  const outcome = track(call(client));
  await cluster.waitFor(
    () => sim.committedAfter(committed).some(({ ask }) => (ask as KvRequest)?.op === 'lock.join'),
    'the join is committed',
  );
  const ends = [...process.links].map((link) => link.refuse());
  await cluster.run(4 * TIMEOUT_MS);
  const duringOutage = { ...outcome };
  for (const end of ends) end();
  await cluster.run(4 * TIMEOUT_MS);
  const { entries } = await cluster.complete(client.prefix('locks/'));
  cluster.checkHistory();
  return { duringOutage, outcome, keys: entries.map(({ key }) => key) };
}

test.serial('a waiter whose join lost its reply gets the lock with its only key', async (t) => {
  const { duringOutage, outcome, keys } = await loseJoinReply((client) => client.lock('l', TTL));
  t.deepEqual([duringOutage, keys], [{}, [outcome.value?.key]]);
});

const IMPATIENT_CALLS = {
  tryLock: (client: Client) => client.tryLock('l', TTL),
  'a limited wait': (client: Client) => client.lock('l', { ...TTL, timeoutMs: 100 }),
};

for (const [name, call] of Object.entries(IMPATIENT_CALLS)) {
  test.serial(`${name} times out if its join loses its reply, and leaves no key`, async (t) => {
    const { duringOutage, keys } = await loseJoinReply(call);
    t.deepEqual([duringOutage.error?.code, keys], ['TIMEOUT', []]);
  });
}

test.serial('a client that is closed while its join awaits the reply leaves no key', async (t) => {
  const { cluster } = await startCluster(3, 1);
  const { client: other, process } = startApplication(cluster);
  const client = process.connect({ session: true });
  await cluster.complete(client.put('k', 0));
  const untilMs = cluster.now + 3000;
  process.lagMs = (to) => (to === 'toClient' ? Math.max(0, untilMs - cluster.now) : 0);
  const outcome = track(client.lock('l', TTL));
  await cluster.run(200);
  await cluster.complete(client.close());
  await cluster.run(3000);
  t.is(outcome.error?.code, 'CLOSED');
  const { changes } = await cluster.complete(other.changes(0, { prefix: 'locks/' }));
  t.deepEqual(
    changes.map(({ deleted }) => deleted === true),
    [false, true],
  );
});

test.serial('a lock and its handover read no keys', async (t) => {
  const { cluster } = await startCluster(3, 1);
  const { client, process } = startApplication(cluster);
  const ops: string[] = [];
  process.onReply = ({ op }) => void ops.push(op);
  const held = await cluster.complete(client.lock('l'));
  const waiting = client.lock('l');
  await cluster.run(200);
  await cluster.complete(Promise.all([held.release(), waiting]));
  t.deepEqual(
    ops.filter((op) => ['lock.join', 'range', 'get'].includes(op)),
    ['lock.join', 'lock.join'],
  );
});

test.serial('each of many waiters sends one lock.wait, and no other read', async (t) => {
  const { cluster } = await startCluster(3, 1);
  const { client, process } = startApplication(cluster);
  const held = await cluster.complete(client.lock('l'));
  const [ops, order]: [string[], number[]] = [[], []];
  process.onReply = ({ op }) => void ops.push(op);
  const waiters = Array.from({ length: 30 }, async (_, i) => {
    const lock = await client.lock('l');
    order.push(i);
    await lock.release();
  });
  await cluster.run(10);
  await cluster.complete(Promise.all([held.release(), ...waiters]));
  t.deepEqual(order, [...waiters.keys()]);
  const count = (...names: string[]) => ops.filter((op) => names.includes(op)).length;
  t.deepEqual([count('lock.wait'), count('range', 'get', 'delete')], [30, 0]);
});

test.serial('a waiter keeps its place beyond one wait, and when those ahead give up', async (t) => {
  const { cluster } = await startCluster(3, 1);
  const { client } = startApplication(cluster);
  const held = await cluster.complete(client.lock('l', TTL));
  const impatient = track(client.lock('l', { ...TTL, timeoutMs: 1000 }));
  const patient = track(client.lock('l', TTL));
  await cluster.run(65_000);
  t.deepEqual([impatient.error?.code, patient], ['TIMEOUT', {}]);
  await cluster.complete(held.release());
  await cluster.run(100);
  t.is(patient.value?.fence, held.fence + 2);
});
