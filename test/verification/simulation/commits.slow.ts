/** Each commit costs a round trip and a sync on every node, so no operation may gain one unnoticed. */
import test from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import type { KvRequest } from '../../sim/history/kv-request.ts';
import { startApplication } from '../../sim/scenarios/library.ts';
import { startCluster } from '../../sim/scenarios/scenario.ts';

type Action = () => Promise<unknown>;
/** Prepares an operation with a client that has written before, and returns the part to count. */
type Prepare = (client: Client, connect: () => Client) => Action | Promise<Action>;

/** This is long enough for the writes that follow a call, and too short for a renewal. */
const SETTLE_MS = 300;

const times = (count: number, call: (i: number) => Promise<unknown>): Promise<unknown> =>
  Promise.all(Array.from({ length: count }, (_, i) => call(i)));

/** The commits of each operation. A `+` joins the entries of one commit. */
const OPERATIONS: Record<string, readonly [commits: readonly string[], prepare: Prepare]> = {
  'a first put': [['session.open+put'], (_, connect) => () => connect().put('k', 1)],
  'a first get': [[], (_, connect) => () => connect().get('k')],
  'a put': [['put'], (client) => () => client.put('k', 1)],
  'a burst of puts': [['put+put+put'], (client) => () => times(3, (i) => client.put(`k${i}`, 1))],
  'a put with a TTL': [['put'], (client) => () => client.put('k', 1, { ttlMs: 9000 })],
  'an increment': [['increment'], (client) => () => client.increment('n')],
  'an update': [['cas'], (client) => () => client.update('k', () => 2)],
  'a watch': [[], (client) => () => client.watch({ key: 'k' }).ready],
  'a channel message': [[], (client) => () => client.channel('c').send(1)],
  'a registration': [['lease.grant', 'put'], (client) => () => client.register('r', 1)],
  'closing a client': [['session.close'], (client) => () => client.close()],
  'a first lock': [['session.open+lock.join'], (_, connect) => () => connect().lock('l')],
  'a lock': [['lock.join'], (client) => () => client.lock('l')],
  'a lock that outlasts a session': [
    ['lease.grant', 'put'],
    (client) => () => client.lock('l', { ttlMs: 60_001 }),
  ],
  'a tryLock': [['lock.join'], (client) => () => client.tryLock('l')],
  'a campaign': [['lock.join'], (client) => () => client.election('e').campaign(1)],
  'polling a taken lock': [
    ['lock.join'],
    async (client) => {
      await client.lock('l');
      return async () => {
        for (let i = 0; i < 3; i += 1) await client.tryLock('l');
      };
    },
  ],
  'a handover': [
    ['lease.revoke'],
    async (client, connect) => {
      const [held, waiting] = [await client.lock('l'), connect().lock('l')];
      return () => Promise.all([held.release(), waiting]);
    },
  ],
  'a publish': [['queue.publish'], (client) => () => client.queue('q').publish(1)],
  'a burst of publishes': [
    ['queue.publish'],
    (client) => () => times(50, (i) => client.queue('q').publish(i)),
  ],
  'a burst of publishes with keys': [
    ['queue.publish'],
    (client) => () => times(50, (i) => client.queue('q').publish(i, { key: `k${i}` })),
  ],
  'starting a worker': [
    ['lease.grant'],
    (client) => async () => void client.queue('q').work(() => {}),
  ],
  'a job for an idle worker': [
    ['queue.publish+queue.take', 'queue.ack'],
    (client, connect) => {
      connect()
        .queue('q')
        .work(() => {});
      return () => client.queue('q').publish(1);
    },
  ],
  'a backlog of one group': [
    ['lease.grant', 'queue.take', 'queue.ack+queue.take', 'queue.ack+queue.take', 'queue.ack'],
    async (client) => {
      await times(3, (i) => client.queue('q').publish(i, { group: 'g' }));
      return async () => void client.queue('q').work(() => {});
    },
  ],
  'a job beside a group that waits': [
    ['queue.publish+queue.take', 'queue.ack'],
    async (client) => {
      const queue = client.queue('q');
      await queue.pause({ group: 'paused' });
      await times(3, (i) => queue.publish(i, { group: 'paused' }));
      queue.work(() => {});
      return () => queue.publish(1, { group: 'other' });
    },
  ],
};

for (const [operation, [expected, prepare]] of Object.entries(OPERATIONS)) {
  test.serial(`the commits of ${operation} are: ${expected.join(', ') || 'none'}`, async (t) => {
    const { cluster } = await startCluster(3, 1);
    const { sim } = cluster;
    const { client } = startApplication(cluster);
    const connect = (): Client => startApplication(cluster, 1).client;
    await cluster.complete(client.put('k', 0));
    const action = await cluster.complete(Promise.resolve(prepare(client, connect)));
    await cluster.run(SETTLE_MS);
    const commits: string[] = [];
    let index: number = sim.checker.oracle.committed;
    sim.addTracer({
      onTurn() {
        const entries = sim.committedAfter(index);
        index = entries.at(-1)?.index ?? index;
        // The leader appends clock entries on its own schedule.
        const ops = entries.flatMap(({ ask }) => (ask as KvRequest | null)?.op ?? []);
        if (ops.length > 0) commits.push(ops.join('+'));
      },
    });
    await cluster.complete(action());
    await cluster.run(SETTLE_MS);
    t.deepEqual(commits, [...expected]);
    cluster.checkHistory();
  });
}
