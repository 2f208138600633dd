import { setTimeout as sleep } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { XPublisher, XSubscriber } from 'zeromq';
import { Client } from '../../../lib/client/client.ts';
import type { Platform } from '../../../lib/client/platform/platform.ts';
import { SYSTEM_PLATFORM } from '../../../lib/client/platform/system-platform.ts';
import { PULSE_TOPIC } from '../../../lib/protocol/channels.ts';
import { freeAddress, freePorts } from '../../../lib/util/free-ports.ts';
import { SILENT, startNode } from '../../../streams/index.ts';
import { GAP, record, sequence } from '../../support/channels.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { loopClock } from '../../support/loop-clock.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually, withTimeout } from '../../support/wait.ts';
import { packetTest } from '../conditions/packet-test.ts';
import { ProxyNetwork } from '../conditions/proxy-network.ts';
import { processCluster, retryUntilDone } from '../support/cluster.ts';

/** Starts a node. `connectProxy` makes the endpoint `proxied` lead to its events port. */
async function setUp(t: ExecutionContext) {
  const cluster = await startInProcessCluster(t, 1);
  const [sender, network] = [cluster.client(), new ProxyNetwork()];
  t.teardown(() => network.close());
  await sender.put('started', true);
  const [events, proxied] = [
    cluster.config.nodes[0]?.events as string,
    (await freeAddress(2)).events,
  ];
  return {
    cluster,
    sender,
    network,
    events,
    proxied,
    connectProxy: () => network.forward(proxied, events),
  };
}

/** Subscribes to enough channels that some are in a bundle. */
function recordSeveral(client: Client) {
  return Promise.all(sequence(6).map((i) => record(client.channel(`${i}`))));
}

for (const outage of ['forget', 'cut'] as const) {
  test(`idle subscribers recover when a proxy loses the node (${outage})`, async (t) => {
    const { cluster, sender, network, proxied, connectProxy } = await setUp(t);
    await connectProxy();
    const client = cluster.client({ eventEndpoints: [proxied] });
    const [records, events] = [await recordSeveral(client), client.events('kv.')];
    await events.ready;
    await sleep(2000); // The probes that follow the subscriptions must not be what finds the outage.
    const end = await network.impair({ outage });
    for (const { until } of records) await until(GAP);
    await end();

    for (const [i, { items }] of records.entries())
      await eventually(() =>
        sender
          .channel(`${i}`)
          .send('again')
          .then(() => items.includes('again')),
      );
    const topics: string[] = [];
    events.subscribe(({ topic }) => topics.push(topic));
    await eventually(() => sender.put('again', 1).then(() => topics.length > 0));
    t.is(topics[0], 'kv.again');
  });
}

test('an idle subscriber receives only the pulse, and asks for nothing', async (t) => {
  const { cluster } = await setUp(t);
  let quietPulses = 0;
  const spy = <T extends { onMessage(frames: readonly Buffer[]): void }>(listener: T): T => ({
    ...listener,
    onMessage(frames) {
      quietPulses = `${frames[0]}` === PULSE_TOPIC ? quietPulses + 1 : 0;
      listener.onMessage(frames);
    },
  });
  const platform: Platform = {
    ...SYSTEM_PLATFORM,
    clock: loopClock(),
    dialNode: (strategy, listener) => SYSTEM_PLATFORM.dialNode(strategy, spy(listener)),
    subscribe: (options) => SYSTEM_PLATFORM.subscribe(spy(options)),
  };
  const client = new Client({ endpoints: cluster.config.nodes.map((it) => it.client) }, platform);
  t.teardown(() => client.close());
  await recordSeveral(client);
  await t.notThrowsAsync(eventually(() => quietPulses >= 4));
});

test('ready rejects while no events port answers, and a gap follows when one does', async (t) => {
  const { cluster, sender, proxied, connectProxy } = await setUp(t);
  const client = cluster.client({ eventEndpoints: [proxied], timeoutMs: 2000 }, loopClock());
  const onGap = () =>
    void sender
      .channel('a')
      .send('connected')
      .catch(() => {});
  const subscription = client.channel('a').subscribe({ onGap });
  for (const { ready } of [subscription, client.events()])
    await t.throwsAsync(ready, { code: 'UNREACHABLE', message: /no node sends events at/ });
  await connectProxy();
  t.like(await subscription.next(), { value: 'connected' });
});

test('only the first subscription waits for a host that does not answer', async (t) => {
  const { cluster, network, events, proxied, connectProxy } = await setUp(t);
  await connectProxy();
  await network.impair({ outage: 'cut' });
  const clock = loopClock();
  let hasTimers = true;
  const after: typeof clock.after = (...args) => (hasTimers ? clock.after(...args) : () => {});
  const client = cluster.client({ eventEndpoints: [events, proxied] }, { ...clock, after });
  const subscribe = () => [client.channel('a').subscribe(), client.events('kv.')];
  await Promise.all(subscribe().map((it) => it.ready.then(() => it.close())));
  await sleep(2500); // The client becomes idle.
  // Without timers, the client cannot give up on the host a second time.
  hasTimers = false;
  await t.notThrowsAsync(
    withTimeout(Promise.all(subscribe().map((it) => it.ready)), 'ready did not resolve'),
  );
  hasTimers = true;
});

test('a node that returns hears nothing of the subscriptions that have ended', async (t) => {
  const { cluster, events, proxied } = await setUp(t);
  const client = cluster.client({ eventEndpoints: [events, proxied] });
  await Promise.all([client.channel('kept').subscribe().ready, client.events('kv.kept').ready]);
  const ended = sequence(50).flatMap((i) => [
    client.channel(`ended/${i}`).subscribe(),
    client.events(`kv.ended/${i}`),
  ]);
  await Promise.all(ended.map((it) => it.ready.then(() => it.close())));

  const port = new XPublisher({ linger: 0 });
  t.teardown(() => port.close());
  await port.bind(proxied);
  let received = '';
  // The probes of the two sockets come after their other subscriptions.
  while (!(/sync\.\w+-/.test(received) && received.includes('mark.')))
    received += await port.receive();
  t.regex(received, /kv\.kept/);
  t.notRegex(received, /ended/);
});

test('a plain subscriber that cancels topics which the node never got silences no other', async (t) => {
  const { cluster, sender, events } = await setUp(t);
  const client = cluster.client({}, loopClock());
  const [{ until }, stream] = [
    await record(client.channel('a')),
    client.events(sequence(1000).map((i) => `kv.${i}/`)),
  ];
  const watch = client.watch({ prefix: '7/' });
  await Promise.all([stream.ready, watch.ready]);
  const plain = new XSubscriber({ linger: 0 });
  t.teardown(() => plain.close());
  // Subscriptions beyond the high-water mark are dropped when the socket connects.
  const topics = ['batch.2.7/', 'channel.a\0', 'kv.7/', 'progress.2.7/'];
  for (const topic of [...sequence(3000).map((i) => `a${i}.`), ...topics])
    await plain.send(`\x01${topic}`);
  plain.connect(events);
  const sync = async (name: string) => {
    let count = 0;
    await eventually(async () => {
      await plain.send(`\x01sync.${name}${count++}.\0`);
      while (plain.readable) if (`${await plain.receive()}`.startsWith(`sync.${name}`)) return true;
      return false;
    });
  };
  await sync('before');
  for (const topic of topics) await plain.send(`\0${topic}`);
  await sync('after');

  await Promise.all([sender.channel('a').send(1), sender.put('7/', 1)]);
  t.deepEqual(await until(1), [1]);
  for (const it of [stream, watch])
    t.like(await withTimeout<unknown>(it.next(), 'no change arrived'), { value: { key: '7/' } });
});

test('the client of an embedded node subscribes although the advertised address leads nowhere', async (t) => {
  const [port] = await freePorts(3);
  const node = await startNode({
    data: temporaryDirectory(t),
    members: { 1: `127.0.0.2:${port}` },
    settings: { listen: { host: '127.0.0.1' } },
    logger: SILENT,
  });
  t.teardown(() => node.stop());
  await node.ready;
  const { until } = await record(node.client.channel('a'));
  await node.client.channel('a').send(1, { timeoutMs: 60_000 });
  t.deepEqual(await until(1), [1]);
});

packetTest('a loss of packets that TCP repairs is no gap', async (t, network) => {
  const cluster = await processCluster(t, { nodes: 1, network });
  const sender = cluster.client();
  await retryUntilDone(() => sender.put('started', true));
  const records = await Promise.all(sequence(30).map(() => record(cluster.client().channel('a'))));
  const end = await network.impair({ loss: 0.03 });
  await sleep(10_000); // Both sides probe an idle connection within this time.
  await end();
  await sender.channel('a').send(1, { timeoutMs: 60_000 });
  for (const { until } of records) t.deepEqual(await until(1), [1]);
});
