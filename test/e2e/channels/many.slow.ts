import test, { type ExecutionContext } from 'ava';
import { Client } from '../../../lib/client/client.ts';
import type { Platform } from '../../../lib/client/platform/platform.ts';
import { SYSTEM_PLATFORM } from '../../../lib/client/platform/system-platform.ts';
import { sequence } from '../../support/channels.ts';
import { eventually } from '../../support/wait.ts';
import { type ProcessCluster, processCluster, retryUntilDone } from '../support/cluster.ts';

const SLOW_ELECTIONS = { raft: { heartbeat: 100, election: [2000, 4000] } };
const [REPLICAS, USERS_PER_REPLICA] = [4, 25_000];

/** Returns a client, and the topics to which it subscribes. Their number is what a disconnect costs. */
function connectCounting(t: ExecutionContext, cluster: ProcessCluster) {
  const topics = new Set<string>();
  const subscribe: Platform['subscribe'] = (options) => {
    const source = SYSTEM_PLATFORM.subscribe(options);
    for (const topic of options.topics) topics.add(topic);
    return {
      subscribe(list) {
        for (const topic of list) topics.add(topic);
        source.subscribe(list);
      },
      unsubscribe(list) {
        for (const topic of list) topics.delete(topic);
        source.unsubscribe(list);
      },
      close: () => source.close(),
    };
  };
  const endpoints = cluster.ids.map((id) => cluster.address(id).client);
  const client = new Client({ endpoints, timeoutMs: 60_000 }, { ...SYSTEM_PLATFORM, subscribe });
  t.teardown(() => client.close());
  return { client, topics };
}

test.serial(
  'a rolling restart of the clients of 100,000 channels causes no election',
  async (t) => {
    const cluster = await processCluster(t, { nodes: 3, settings: SLOW_ELECTIONS });
    const sender = connectCounting(t, cluster).client;
    await retryUntilDone(() => sender.put('started', true));
    for (const id of cluster.ids) await cluster.caughtUp(id, 1);
    const { term } = await cluster.leader();
    const nameOf = (user: number) => `user/${user}/`.padEnd(41, 'x');
    const missing = new Set(sequence(1000).map((i) => i * 100));
    const start = async (replica: number) => {
      const { client, topics } = connectCounting(t, cluster);
      const ready = sequence(USERS_PER_REPLICA, replica * USERS_PER_REPLICA).map((user) => {
        const subscription = client.channel(nameOf(user)).subscribe({ onGap() {} });
        if (missing.has(user)) subscription.subscribe((it) => it === user && missing.delete(user));
        return subscription.ready;
      });
      await Promise.all(ready);
      t.true(topics.size < 50, `the client has ${topics.size} topics`);
      return client;
    };
    const clients: Client[] = [];
    for (const replica of sequence(REPLICAS)) clients.push(await start(replica));
    for (const [replica, client] of clients.entries()) {
      await client.close();
      await start(replica);
    }

    // On a busy host, `ready` may not have waited for the sender's node.
    await eventually(async () => {
      await Promise.all([...missing].map((user) => sender.channel(nameOf(user)).send(user)));
      return missing.size === 0;
    });
    t.is((await cluster.leader()).term, term);
  },
);

test.serial('a thousand watches need few topics, and each gets its own transactions', async (t) => {
  const { client, topics } = connectCounting(t, await processCluster(t, { nodes: 1 }));
  await retryUntilDone(() => client.put('started', true));
  const watches = sequence(1000).map((i) => client.watch({ prefix: `user/${i}/` }));
  await Promise.all(watches.map(({ ready }) => ready));
  await eventually(() => topics.has('watch.status'));
  t.true(topics.size < 10, `the client has ${topics.size} topics`);
  const keys = sequence(1000).map((i) => [`user/${i}/a`, `user/${i}/b`]);
  await Promise.all(
    keys.map((own) => {
      const then = [...own, 'user/other'].map((key) => ({ op: 'put' as const, key, value: 1 }));
      return client.txn({ then });
    }),
  );
  const batches = await Promise.all(watches.map((watch) => watch.batches().next()));
  t.deepEqual(
    batches.map(({ value }) => value?.map(({ key }) => key)),
    keys,
  );
});
