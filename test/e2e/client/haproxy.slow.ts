/** Runs clients behind HAProxy, with the configuration of the manual. */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { startProcess } from '../../integration/cli/process.ts';
import { testIf } from '../../support/prerequisite.ts';
import { eventually, withTimeout } from '../../support/wait.ts';
import { readBlocks } from '../package/manual-checks.ts';
import { ProcessCluster } from '../support/cluster.ts';

const HAPROXY = ['haproxy', '/usr/sbin/haproxy'].find((it) => !spawnSync(it, ['-v']).error) ?? '';
const test = testIf(HAPROXY !== '', 'haproxy', { isSerial: true });
const PATIENT = { timeoutMs: 60_000 };
const LOCK_TTL_MS = 10_000;

/** Starts three nodes and HAProxy, and connects one client to each node through it. */
async function setUp(t: ExecutionContext) {
  const cluster = await ProcessCluster.start({ nodes: 3, deferStart: true, canSlowDown: true });
  t.teardown(() => cluster.close());
  const [clientPort, eventsPort, ...httpPorts] = await freePorts(5);
  const boot = async (id: number): Promise<void> => {
    const http = `http://127.0.0.1:${httpPorts[id - 1]}`;
    cluster.boot(id, '--http', http);
    await eventually(async () => (await fetch(`${http}/readyz`)).ok);
  };
  await Promise.all(cluster.ids.map(boot));
  const recipe = readBlocks('docs/deployment.md').find(({ code }) => code.includes('httpchk'));
  const config = `${recipe?.code}\n`
    .replace(':7200', `127.0.0.1:${clientPort}`)
    .replace(':7300', `127.0.0.1:${eventsPort}`)
    .replace(/10\.0\.0\.(\d):(\d+) check port 7401/g, (_, id, port) => {
      const { client, events } = cluster.address(Number(id));
      return `${new URL(port === '7201' ? client : events).host} check port ${httpPorts[id - 1]}`;
    });
  const file = join(cluster.directory, 'haproxy.cfg');
  writeFileSync(file, config);
  startProcess(t, HAPROXY, ['-db', '-n', '200', '-f', file]);
  const connect = () =>
    cluster.connect({
      endpoints: [`tcp://127.0.0.1:${clientPort}`],
      eventEndpoints: [`tcp://127.0.0.1:${eventsPort}`],
      follow: false,
    });
  const connectTo = (id: number) =>
    eventually(async () => {
      const client = connect();
      return (await client.status(PATIENT)).node === id
        ? client
        : client.close().then(() => false as const);
    });
  const clients = [await connectTo(1), await connectTo(2), await connectTo(3)];
  const direct = cluster.client();
  await eventually(() => direct.transfer(1));
  return { cluster, boot, connect, clients, direct };
}

const FAULTS: Readonly<Record<string, (cluster: ProcessCluster) => unknown>> = {
  'a frozen leader': (cluster) => process.kill(cluster.pid(1) as number, 'SIGSTOP'),
  'a frozen follower': (cluster) => process.kill(cluster.pid(2) as number, 'SIGSTOP'),
  'a follower whose disk hangs': (cluster) => cluster.slow(2).delaySyncs(600_000),
  // Node 2 has the threaded runtime, so it still replies. A sync that hangs in that thread does the same.
  'a follower whose Raft thread hangs': (cluster) => cluster.slow(2).hangEventLoop(),
  'a leader whose Raft thread hangs': async (cluster) => {
    await eventually(() => cluster.client().transfer(2));
    cluster.slow(2).hangEventLoop();
  },
  'a node that is removed': (cluster) =>
    cluster.client().request('member.remove', { node: 2 }, PATIENT),
};

for (const [title, inject] of Object.entries(FAULTS)) {
  test(`writes, mirrors, events and channels behind HAProxy leave ${title}`, async (t) => {
    const { cluster, clients, direct } = await setUp(t);
    const mirrors = await Promise.all(clients.map((it) => it.mirror('mode')));
    const events = clients.map((it) => it.events('kv.mode'));
    const subscriptions = clients.map((it) => it.channel('news').subscribe());
    await Promise.all([...events, ...subscriptions].map(({ ready }) => ready));
    await inject(cluster);
    await direct.put('unrelated', 1, PATIENT);
    await direct.put('mode', 'new', PATIENT);
    await eventually(() => mirrors.every((it) => it.get('mode') === 'new'));
    await withTimeout(Promise.all(events.map((it) => it.next())), 'an event did not arrive');
    await Promise.all(clients.map((it) => it.increment('count', 1, PATIENT)));
    t.is((await direct.get('count', PATIENT)).value, 3);
    await Promise.all(clients.map((it, i) => it.channel('news').send(i, PATIENT)));
    for (const subscription of subscriptions) {
      const items = Promise.all(clients.map(() => subscription.next()));
      const received = await withTimeout(items, 'a message did not arrive');
      t.deepEqual(received.map(({ value }) => value).sort(), [0, 1, 2]);
    }
  });
}

test('holders and waiters of locks behind HAProxy outlast a rolling restart', async (t) => {
  const { cluster, boot, connect, clients } = await setUp(t);
  const options = { ttlMs: LOCK_TTL_MS };
  const locks = await Promise.all(clients.map((it, i) => it.lock(`lock-${i}`, options)));
  let acquired = 0;
  const waiters = locks.map((_, i) =>
    connect()
      .lock(`lock-${i}`, options)
      .then(() => acquired++),
  );
  for (const id of cluster.ids) {
    t.is(await cluster.signal(id, 'SIGTERM'), 0);
    // Each holder must renew its lease while the node is down.
    await sleep(LOCK_TTL_MS / 3);
    await boot(id);
  }
  await sleep(LOCK_TTL_MS);
  for (const { signal } of locks) t.is(signal.reason, undefined);
  t.is(acquired, 0);
  await Promise.all(locks.map((it) => it.release()));
  await withTimeout(Promise.all(waiters), 'a waiter did not get its lock');
});

test('channels behind HAProxy need no majority', async (t) => {
  const { cluster, connect, clients } = await setUp(t);
  await Promise.all([cluster.kill(1), cluster.kill(2)]);
  await eventually(() => clients.every(({ state }) => state === 'unavailable'));
  // HAProxy needs two checks to notice that the last node is not ready.
  await sleep(3000);
  const subscription = connect().channel('news').subscribe();
  await subscription.ready;
  for (const [i, client] of clients.entries()) {
    await client.channel('news').send(i, PATIENT);
    t.is((await withTimeout(subscription.next(), 'a message did not arrive')).value, i);
  }
});
