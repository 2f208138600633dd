/** The private link between an application and its node, with both ends in this process. */
import test, { type ExecutionContext } from 'ava';
import { Client } from '../../../lib/client/client.ts';
import { PrivateLink } from '../../../lib/client/platform/private-link.ts';
import { SYSTEM_PLATFORM } from '../../../lib/client/platform/system-platform.ts';
import { UNREAD_EVENT_BYTES_MAX } from '../../../lib/transport/private/event-port.ts';
import { Pipe } from '../../../lib/transport/private/pipe.ts';
import { UNREAD_REPLY_BYTES_MAX } from '../../../lib/transport/reply-budget.ts';
import { createLogger } from '../../../lib/util/logger.ts';
import { runNode } from '../../../streams/startup/run-node.ts';
import { createInProcessCluster } from '../../support/in-process-cluster.ts';
import { openSocketPair } from '../../support/link-pair.ts';
import { eventually } from '../../support/wait.ts';

/** Starts a node and a client that has no other way to it. The test can pause either socket. */
async function start(t: ExecutionContext) {
  const cluster = await createInProcessCluster(t, 1);
  const [requests, events] = [await openSocketPair(), await openSocketPair()];
  const slow: unknown[] = [];
  const logger = createLogger((_, event, fields) => {
    if (event === 'consumer.slow') slow.push(fields['action']);
  });
  const internal = { hasNewAddress: true, link: { requests: requests[0], events: events[0] } };
  const node = await runNode(cluster.config, 1, logger, null, {}, internal);
  const endpoints = [node.endpoints.client, node.endpoints.events];
  const ends = { requests: new Pipe(requests[1]), events: new Pipe(events[1]), endpoints };
  const dialed: string[] = [];
  const platform = new PrivateLink(ends).applyTo({
    ...SYSTEM_PLATFORM,
    dialNode: (strategy, listener) => {
      dialed.push('client');
      return SYSTEM_PLATFORM.dialNode(strategy, listener);
    },
    subscribe: (options) => {
      dialed.push('events');
      return SYSTEM_PLATFORM.subscribe(options);
    },
  });
  const client = new Client({ endpoints: endpoints.slice(0, 1), timeoutMs: 60_000 }, platform);
  t.teardown(() => client.close({ waitMs: 0 }).then(node.stop));
  return { cluster, node, client, requests, events, slow, dialed };
}

test('a pipe keeps the frames and the order of messages, however they are divided', async (t) => {
  const [near, far] = await openSocketPair();
  const sizes = [[0], [1, 0, 7], [300_000, 8], [0, 0], [65_528], [5]];
  const sent = sizes.map((list, i) => [i, list.map((size) => Buffer.alloc(size, i + 1))] as const);
  const pipe = new Pipe(near.ref());
  for (const [socket, frames] of sent) pipe[socket % 2 ? 'sendSoon' : 'send'](socket, frames);
  const [chunks] = await Promise.all([far.ref().toArray(), pipe.close(60_000)]);
  const bytes = Buffer.concat(chunks);
  for (const step of [3, 8, 65_536]) {
    const [, end] = await openSocketPair();
    const received: unknown[] = [];
    new Pipe(end).read((...message) => received.push(message));
    for (let at = 0; at < bytes.length; at += step) end.emit('data', bytes.subarray(at, at + step));
    t.deepEqual(received, sent);
  }
});

test('a subscriber that stops reading delays no reply, and learns of its gap', async (t) => {
  const { client, events, slow, dialed } = await start(t);
  let gaps = 0;
  const channel = client.channel('news');
  const subscription = channel.subscribe({ onGap: () => void gaps++ });
  await subscription.ready;
  events[1].pause();
  const value = Buffer.alloc(500_000);
  for (let bytes = 0; bytes < 2 * UNREAD_EVENT_BYTES_MAX; bytes += value.length)
    await channel.send(value);
  await client.put('key', 1);
  t.is((await client.get('key')).value, 1);
  t.deepEqual(slow, ['drop-events']);
  events[1].resume();
  let count = 0;
  const reading = (async () => {
    for await (const _ of subscription) count += 1;
  })();
  await eventually(() => gaps > 0);
  t.true(count * value.length < UNREAD_EVENT_BYTES_MAX + (2 << 20), `${count} messages were kept`);
  subscription.close();
  await reading;
  t.deepEqual(dialed, []);
});

test('unread replies are limited, and none is lost', async (t) => {
  const { client, requests, slow } = await start(t);
  const value = Buffer.alloc(900_000, 1);
  await client.put('large', value);
  requests[1].pause();
  const count = Math.ceil((1.2 * UNREAD_REPLY_BYTES_MAX) / value.length);
  const reads = Array.from({ length: count }, async () => (await client.get('large')).value);
  await eventually(() => slow.length > 0);
  t.deepEqual(slow, ['reject-requests']);
  requests[1].resume();
  t.true((await Promise.all(reads)).every((read) => value.equals(read as Buffer)));
});

test('subscribers of the link and of the event port each get a message once', async (t) => {
  const { cluster, client } = await start(t);
  const all = [client, client, cluster.client()].map((it) => it.channel('news').subscribe());
  await Promise.all(all.map(({ ready }) => ready));
  for (const value of [1, 2, 3]) await client.channel('news').send(value);
  for (const subscription of all) {
    const values: unknown[] = [];
    for await (const value of subscription) if (values.push(value) === 3) break;
    t.deepEqual(values, [1, 2, 3]);
  }
});

test('the client dials a node that has started again without its link', async (t) => {
  const { cluster, node, client, dialed } = await start(t);
  await client.put('key', 1);
  const subscription = client.channel('news').subscribe({ onGap: () => {} });
  await subscription.ready;
  await node.stop();
  await cluster.boot(1);
  t.is((await client.get('key')).value, 1);
  const sending = setInterval(
    () =>
      client
        .channel('news')
        .send('again')
        .catch(() => {}),
    50,
  );
  t.teardown(() => clearInterval(sending));
  for await (const value of subscription) if (t.is(value, 'again')) break;
  t.deepEqual(new Set(dialed), new Set(['client', 'events']));
});
