import test, { type ExecutionContext } from 'ava';
import { Client } from '../../../../lib/client/client.ts';
import type { Platform } from '../../../../lib/client/platform/platform.ts';
import { SYSTEM_PLATFORM } from '../../../../lib/client/platform/system-platform.ts';
import { type DecodedEvent, decodeEvent, encodeEvent } from '../../../../lib/protocol/events.ts';
import { startInProcessCluster } from '../../../support/in-process-cluster.ts';
import { eventually } from '../../../support/wait.ts';

type Event = DecodedEvent['event'];

/** Starts a cluster and a client whose traffic is recorded, and whose events can be altered. */
async function start(t: ExecutionContext, nodeCount: number) {
  const cluster = await startInProcessCluster(t, nodeCount);
  const spy = {
    /** The topic of each received event, and `request` for each message to a node. */
    traffic: [] as string[],
    alter: (_topic: string, event: Event): Event | null => event,
  };
  const platform: Platform = {
    ...SYSTEM_PLATFORM,
    dialNode: (strategy, listener) => {
      const socket = SYSTEM_PLATFORM.dialNode(strategy, listener);
      const send = socket.send.bind(socket);
      socket.send = (frames) => {
        spy.traffic.push('request');
        return send(frames);
      };
      return socket;
    },
    subscribe: (options) =>
      SYSTEM_PLATFORM.subscribe({
        ...options,
        onMessage: (frames) => {
          const [topicBytes, body] = frames as [Buffer, Buffer];
          const { topic, event } = decodeEvent(topicBytes, body) as DecodedEvent;
          const altered = spy.alter(topic, event);
          spy.traffic.push(topic);
          if (altered) options.onMessage([topicBytes, encodeEvent(altered)]);
        },
      }),
  };
  const endpoints = cluster.config.nodes.map(({ client }) => client);
  const client = new Client({ endpoints, timeoutMs: 30_000, silenceMs: 500 }, platform);
  t.teardown(() => client.close());
  /** Waits until the traffic has consisted of status events for three times `silenceMs`. */
  const waitUntilQuiet = (): Promise<boolean> =>
    eventually(() => spy.traffic.slice(-4).filter((it) => it === 'watch.status').length === 4);
  return { client, other: cluster.client(), spy, waitUntilQuiet };
}

for (const nodeCount of [1, 3]) {
  test(`an idle watch receives only the status and sends nothing, with ${nodeCount} nodes`, async (t) => {
    const { client, other, spy, waitUntilQuiet } = await start(t, nodeCount);
    const longer = other.watch({ key: 'app/user' });
    await longer.ready;
    const watch = client.watch({ prefix: 'app/' });
    await waitUntilQuiet();
    spy.traffic = [];
    const { rev } = await other.put('elsewhere', 1);
    await eventually(() => watch.rev === rev && longer.rev === rev);
    t.false(
      spy.traffic.some((topic) => topic.startsWith('progress.') && topic !== 'progress.4.app/'),
    );
  });
}

test('a watch fetches a change whose events were all lost, although no other follows', async (t) => {
  const { client, other, spy } = await start(t, 1);
  const watch = client.watch({ prefix: 'a' });
  await watch.ready;
  await eventually(() => spy.traffic.filter((topic) => topic === 'watch.status').length > 1);
  spy.alter = (topic, event) => (topic === 'watch.status' ? event : null);
  const { rev } = await other.put('a', 1);
  t.deepEqual((await watch.next()).value, { rev, key: 'a', value: 1 });
});

const NEWS = { 'no leader': { leader: null }, 'new members': { membersIndex: 1000 } };

for (const [name, fields] of Object.entries(NEWS)) {
  test(`an idle client polls again if the status of its node reports ${name}`, async (t) => {
    const { client, spy, waitUntilQuiet } = await start(t, 1);
    client.watch();
    await waitUntilQuiet();
    spy.alter = (_, event) => ({ ...event, ...fields });
    spy.traffic = [];
    // Without such a report, this many polls would take minutes.
    await eventually(() => spy.traffic.filter((it) => it === 'request').length >= 3, name, 25_000);
    t.pass();
  });
}
