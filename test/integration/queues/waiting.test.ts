import { setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import { Dealer, Request } from 'zeromq';
import type { Client } from '../../../lib/client/client.ts';
import { fileContext } from '../../support/file-context.ts';
import { type InProcessCluster, startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';
import { openSocket, park, type Reply } from './plain-socket.ts';
import { range, untilCounts } from './queue-fixture.ts';

/** One cluster for all tests, which are serial because some count its log entries. */
const file = fileContext();
let cluster: InProcessCluster;
let client: Client;
let lease: number;
let leader: string;
let follower: string;
test.before(async () => {
  cluster = await startInProcessCluster(file, 3);
  client = cluster.client();
  ({ lease } = await client.grantLease(600_000));
  const { leader: leaderId } = await eventually(async () => {
    const status = await client.status();
    return status.leader !== null && status;
  });
  leader = cluster.config.nodes.find(({ id }) => id === leaderId)?.client as string;
  follower = cluster.config.nodes.find(({ id }) => id !== leaderId)?.client as string;
});

/** Returns the number of log entries that are committed during `action`. */
async function countEntries(action: () => Promise<unknown>): Promise<number> {
  const write = async () => (await client.request('put', { key: 'mark', value: 0 }))['index'];
  const before = Number(await write());
  await action();
  return Number(await write()) - before - 1;
}

for (const Type of [Request, Dealer]) {
  test.serial(`a ${Type.name} socket waits through a follower beyond its timeout`, async (t) => {
    const { send, receive, call } = openSocket(t, Type, follower);
    const queue = Type.name;
    const take = { id: 1, op: 'queue.take', queue, lease };
    // A follower parks the take only if it has applied the lease, which a linearizable read ensures.
    await eventually(async () => (await call({ id: 0, op: 'get', key: 'mark' }))['ok'] === true);
    t.like(await call({ ...take, wait: 250, timeout: 1 }), { ok: true, claim: null, jobs: [] });
    await send({ ...take, wait: 60_000 });
    const { id } = await client.queue(queue).publish({ n: 1 });
    const { claim, jobs } = await receive();
    const { publishedAt } = (await client.queue(queue).get(id)) as { publishedAt?: number };
    t.deepEqual(jobs, [{ id, attempt: 1, delivery: 1, value: { n: 1 }, publishedAt }]);
    const ack = { id: 2, op: 'queue.ack', queue, claim, ids: [id] };
    t.deepEqual([(await call(ack))['lost'], (await call(ack))['lost']], [[], [id]]);
  });
}

for (const role of ['leader', 'follower'] as const) {
  test.serial(`one job wakes one of many takes that wait on a ${role}`, async (t) => {
    const endpoint = { leader, follower }[role];
    const socket = openSocket(t, Dealer, endpoint);
    const entries = await countEntries(async () => {
      await park(socket, role, new Array(100).fill(lease));
      for (const n of range(3)) {
        await client.queue(role).publish(n);
        t.like(await socket.receive(), { id: n + 1, jobs: [{ value: n }] });
      }
    });
    // Three publishes, three takes, and the clock entries that the leader may add.
    t.true(entries >= 6 && entries < 20, `${entries} entries`);
  });

  test.serial(`a job skips a take on a ${role} whose lease has ended`, async (t) => {
    const endpoint = { leader, follower }[role];
    const socket = openSocket(t, Dealer, endpoint);
    const { lease: ended } = await client.grantLease(600_000);
    await park(socket, `${role}/ended`, [ended, lease]);
    await client.revokeLease(ended);
    await client.queue(`${role}/ended`).publish('job');
    const replies = [await socket.receive(), await socket.receive()];
    t.like(
      replies.sort((a, b) => Number(a['id']) - Number(b['id'])),
      [{ code: 'LEASE_EXPIRED' }, { jobs: [{ attempt: 1, value: 'job' }] }],
    );
  });
}

test.serial('a take that loses its job to another node keeps waiting', async (t) => {
  const sockets = cluster.config.nodes.map((node) => openSocket(t, Dealer, node.client));
  for (const socket of sockets) await park(socket, 'race', [lease]);
  const queue = client.queue('race');
  for (const n of range(3)) {
    await queue.publish(n);
    await untilCounts(queue, { running: n + 1 });
  }
  const replies = await Promise.all(sockets.map(({ receive }) => receive()));
  t.deepEqual(replies.map(({ jobs }) => (jobs as Reply[])[0]?.['value']).sort(), range(3));
});

test.serial(
  'idle workers write no takes, and the other writes of their client proceed',
  async (t) => {
    const queue = client.queue('idle');
    const workers = range(50).map(() => queue.work(() => {}, { ttlMs: 600_000 }));
    await eventually(async () => (await client.listLeases()).length > workers.length);
    const entries = await countEntries(() => sleep(300));
    t.true(entries < 10, `${entries} entries`);
    // A session has at most 1,024 writes in its window.
    await Promise.all(range(1500).map(() => client.increment('idle/count')));
    t.is((await client.get('idle/count')).value, 1500);
    await queue.publish('job');
    await untilCounts(queue, { acknowledged: 1 });
    await Promise.all(workers.map((worker) => worker.close()));
    t.is((await client.listLeases()).length, 1);
  },
);

test.serial('a node that stops rejects its parked takes', async (t) => {
  const socket = openSocket(t, Dealer, follower);
  await park(socket, 'stopping', [lease]);
  await cluster.stop(cluster.config.nodes.find((node) => node.client === follower)?.id as number);
  t.like(await socket.receive(), { id: 1, code: 'SHUTTING_DOWN', outcome: 'rejected' });
});
