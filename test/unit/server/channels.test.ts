import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import {
  bundleRequestTopic,
  bundleTopic,
  decodeBundleEvent,
  SHARED_BUNDLE_TOPIC,
} from '../../../lib/protocol/bundles.ts';
import {
  channelTopic,
  PULSE_INTERVAL_MS,
  PULSE_TOPIC,
  syncTopic,
} from '../../../lib/protocol/channels.ts';
import { unpackMap } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { ChannelPositions, ChannelPublisher } from '../../../lib/server/channels/publisher.ts';
import { FakeNetwork } from '../../support/fake-network.ts';
import { manualClock } from '../../support/manual-clock.ts';

function setUp(isRestart = false) {
  const [network, clock] = [new FakeNetwork(), manualClock()];
  const replied: unknown[] = [];
  let seq = 0;
  const publisher = new ChannelPublisher({
    network,
    clock,
    isRestart,
    getStatus: () => ({ term: 2, leader: 3, configurationIndex: 4 }),
    nextHeader: () => ({ node: 1, at: 0, seq: ++seq }),
    clusterId: () => 5,
    onError: (reason) => replied.push(reason),
  });
  const send = (channel: string, value: unknown) => {
    const parts = [{ values: pack([value]), count: 1 }];
    const messages = { channel, parts, sender: null, number: null, moved: null };
    publisher.send({ messages: [messages], onPublished: () => replied.push(value) });
  };
  const run = async (ms = 0) => {
    for (let elapsedMs = 0; elapsedMs <= ms; elapsedMs += 2) {
      if (elapsedMs > 0) clock.advance(2);
      do await setImmediate();
      while (clock.runDeferred() > 0);
    }
  };
  const events = () =>
    network.published.map(
      ({ body }) => unpackMap(body) as { seq: number; after: number; values: unknown[] },
    );
  return { network, clock, publisher, replied, send, run, events };
}

test('each event names the previous message of its own channel', async (t) => {
  const { publisher, send, run, events } = setUp();
  for (const channel of ['a', 'b', 'a']) {
    send(channel, channel);
    await run();
  }
  for (const link of [
    { peer: 2, up: true },
    { peer: 3, up: true },
    { peer: 2, up: false },
  ])
    publisher.onLink(link);
  publisher.sync(syncTopic('n', 'b'));
  publisher.sync('sync.incomplete');
  await run();
  t.deepEqual(
    events().map(({ seq, after }) => [seq, after]),
    [
      [1, 0],
      [2, 1],
      [3, 1],
      [4, 2],
    ],
  );
  t.like(events()[3], { drops: 0, history: 5, peers: [3], values: undefined });
});

test('a message that had no subscriber is a gap for one that returns', async (t) => {
  const { network, send, run, events, replied } = setUp();
  for (const prefix of ['', null, '']) {
    network.subscribedPrefix = prefix;
    send('a', prefix);
    await run();
  }
  const [first, second] = events();
  t.is(replied.length, 3);
  t.true(Number(second?.after) > Number(first?.seq));
});

test('a full subscriber delays only its channel, and only until the wait is over', async (t) => {
  const { network, send, run, replied } = setUp();
  network.fullTopics.add(channelTopic('a'));
  for (const value of ['a1', 'a2', 'b1']) send(value[0] as string, value);
  await run(200);
  t.deepEqual(replied, ['b1']);
  await run(60);
  t.deepEqual([replied, network.countDrops()], [['b1', 'a1', 'a2'], 1]);
});

test('a subscriber that catches up during the wait loses nothing', async (t) => {
  const { network, send, run, replied } = setUp();
  network.fullTopics.add(channelTopic('a'));
  send('a', 1);
  await run(100);
  network.fullTopics.clear();
  await run(2);
  t.deepEqual([replied, network.countDrops()], [[1], 0]);
});

test('a large message takes as many places in a queue as its size requires', async (t) => {
  const { send, run, events } = setUp();
  send('a', Buffer.alloc(2 << 20));
  await run();
  t.deepEqual(
    events().map(({ values }) => values.length),
    [1, ...Array(512).fill(0)],
  );
});

test('a restarted node gives its subscribers time to return', async (t) => {
  const { network, send, run, events } = setUp(true);
  network.subscribedPrefix = null;
  send('a', 1);
  await run(400);
  network.subscribedPrefix = '';
  await run(100);
  t.like(events(), [{ values: [1] }]);
});

test('positions are kept only for channels with an exact subscription', (t) => {
  const kept = channelTopic('kept');
  const positions = new ChannelPositions({ listSubscriptions: () => ['channel.', kept] });
  for (const topic of [kept, channelTopic('other')]) positions.after(topic, 1);
  for (let seq = 2; seq < 20_000; seq += 1) positions.after(channelTopic(`${seq}`), seq);
  t.is(positions.after(kept, 30_000), 0);
  t.is(positions.after(channelTopic('other'), 30_000), 29_999);
});

async function setUpBundles(...channels: readonly string[][]) {
  const node = setUp();
  node.network.subscribedPrefix = null;
  const request = (id: number, number: number, added: string[] = [], removed: string[] = []) =>
    node.publisher.sync(bundleRequestTopic({ id, number, added, removed }));
  /** Returns the new events, as the bundle 0 reads them. */
  const take = async () => {
    await node.run();
    return node.network.published.splice(0).map(({ topic, body }) => {
      const event = decodeBundleEvent(body, 0);
      return { topic, ...event, channels: event?.messages.map((it) => it.channel).join() };
    });
  };
  for (const [id, added] of channels.entries()) request(id, 1, added);
  await take();
  return { ...node, request, take };
}

test('a bundle gets only its own channels, together in one event', async (t) => {
  const { send, request, take } = await setUpBundles(['a', 'b', 'c'], ['b'], [], []);
  request(0, 2, [], ['c']);
  t.like(await take(), [{ confirms: 2 }]);
  for (const channel of 'abcd') send(channel, 1);
  t.deepEqual(
    (await take()).map(({ topic, channels }) => [topic, channels]),
    [
      [bundleTopic(0), 'a,b'],
      [bundleTopic(1), 'b'],
    ],
  );
});

test('a channel of most bundles is published once, and each topic counts the events of the other', async (t) => {
  const { send, take } = await setUpBundles(['own', 'all'], ['all'], []);
  const events = [];
  for (const channel of ['own', 'all', 'own']) {
    send(channel, 1);
    events.push(...(await take()).map(({ topic, own, shared }) => [topic, own, shared]));
  }
  t.deepEqual(events, [
    [bundleTopic(0), 1, 0],
    [SHARED_BUNDLE_TOPIC, 2, 0],
    [bundleTopic(0), 2, 1],
  ]);
});

test('a node forgets a bundle whose subscriber has left, and says so if it is asked', async (t) => {
  const { network, clock, send, request, take } = await setUpBundles(['a'], ['b']);
  network.subscriptions = [bundleTopic(1)];
  for (let i = 0; i < 3; i += 1) clock.advance(5000);
  for (const channel of 'ab') send(channel, 1);
  t.deepEqual(
    (await take()).map(({ channels }) => channels),
    ['b'],
  );
  request(0, 2);
  t.like(await take(), [{ confirms: 0 }]);
});

test('a node publishes its pulse only while that has a subscriber', (t) => {
  const { network, clock, publisher, events } = setUp();
  publisher.sync(PULSE_TOPIC);
  for (const subscriptions of [[PULSE_TOPIC], [PULSE_TOPIC], [], []]) {
    network.subscriptions = subscriptions;
    clock.advance(PULSE_INTERVAL_MS);
  }
  t.is(events().length, 2);
  t.like(events()[1], { term: 2, leader: 3, membersIndex: 4, drops: 0 });
});
