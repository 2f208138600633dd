import test, { type ExecutionContext } from 'ava';
import { Subscriber } from 'zeromq';
import type { Channel } from '../../../lib/client/client.ts';
import { startProcess } from '../../integration/cli/process.ts';
import { findDisorder, GAP, record, sequence } from '../../support/channels.ts';
import { eventually } from '../../support/wait.ts';
import { type ProcessCluster, processCluster, retryUntilDone } from '../support/cluster.ts';

const LIBRARY = new URL('../../../lib/client/client.js', import.meta.url).href;
const SLOW_ELECTIONS = { raft: { heartbeat: 100, election: [2000, 4000] } };

/** Returns a client that prefers these nodes, once they all serve. A late node would be a gap. */
async function connectTo(cluster: ProcessCluster, ids: readonly number[]) {
  const endpoints = ids.map((id) => cluster.address(id).client);
  const client = cluster.connect({ endpoints, timeoutMs: 60_000, silenceMs: 3000 });
  await retryUntilDone(() => client.put('started', true));
  for (const id of ids) await cluster.caughtUp(id, 1);
  return client;
}

/** Sends the numbers from 0 without awaiting them, until `stop` is called. */
function keepSending(t: ExecutionContext, channel: Channel) {
  const sends: Promise<void>[] = [];
  const timer = setInterval(() => {
    const sent = channel.send(sends.length);
    sent.catch(() => {}); // `stop` reports it.
    sends.push(sent);
  }, 2);
  t.teardown(() => clearInterval(timer));
  return async function stop(): Promise<number> {
    clearInterval(timer);
    await Promise.all(sends);
    return sends.length;
  };
}

test.serial('order holds through kills, freezes, restarts and membership changes', async (t) => {
  const cluster = await processCluster(t, { nodes: 3, reserve: 1 });
  const client = await connectTo(cluster, [1, 2, 3]);
  const records = await Promise.all([1, 2, 3].map((id) => record(client.channel(`${id}`))));
  const senders = await Promise.all([1, 2, 3].map((id) => connectTo(cluster, [id])));
  const stops = senders.map((sender, i) => keepSending(t, sender.channel(`${i + 1}`)));
  const progress = async () => {
    const lengths = records.map(({ items }) => items.length);
    await eventually(() => records.every(({ items }, i) => items.length > Number(lengths[i]) + 50));
  };
  await progress();
  await retryUntilDone(() => client.transfer());
  await progress();
  t.false(
    records.some(({ items }) => items.includes(GAP)),
    'a change of leader is no gap',
  );

  await cluster.kill(1);
  await progress();
  cluster.boot(1);
  await cluster.caughtUp(1, 1);
  process.kill(cluster.pid(2) as number, 'SIGSTOP');
  await progress().finally(() => process.kill(cluster.pid(2) as number, 'SIGCONT'));
  await progress();
  await cluster.signal(3, 'SIGTERM');
  cluster.boot(3);
  cluster.join(4, 1);
  await cluster.caughtUp(4, 1);
  await retryUntilDone(() => client.removeMember(1));
  await cluster.waitForExit(1);
  await progress();

  for (const [i, stop] of stops.entries()) {
    const items = await records[i]?.until((await stop()) - 1);
    t.is(findDisorder(items ?? []), null);
    t.true(items?.includes(GAP));
  }
  const joined = await record(client.channel('joined'));
  await (await connectTo(cluster, [4])).channel('joined').send(0);
  t.is((await joined.until(0)).at(-1), 0);
});

/** Connects a plain SUB socket that receives one message and then stops reading. */
async function stall(t: ExecutionContext, endpoint: string, channel: Channel) {
  const socket = new Subscriber({ receiveHighWaterMark: 1, linger: 0 });
  t.teardown(() => socket.close());
  socket.subscribe(`channel.${channel.name}\0`);
  socket.connect(endpoint);
  let hasReceived = false;
  void socket.receive().then(() => (hasReceived = true));
  await eventually(() => channel.send(null).then(() => hasReceived));
}

const flood = test.macro({
  async exec(t, runtime: string, bytes: number, count: number) {
    const cluster = await processCluster(t, { nodes: 3, settings: SLOW_ELECTIONS });
    // The nodes of a test cluster alternate between the runtimes.
    const id = runtime === 'async' ? 1 : 2;
    const { events, http } = cluster.address(id);
    const client = await connectTo(cluster, cluster.ids);
    const sender = (await connectTo(cluster, [id])).channel<[number, Buffer] | null>('flood');
    await stall(t, events, sender);
    const healthy = await record(client.channel<[number, Buffer]>('flood'), (it) => it?.[0]);
    const quiet = await record(client.channel('quiet'));
    const stop = keepSending(t, (await connectTo(cluster, [id])).channel('quiet'));

    const [payload, window] = [Buffer.alloc(bytes), Math.min(20_000, Math.floor(4e6 / bytes))];
    for (let from = 0; from < count; from += window) {
      await Promise.all(sequence(window, from).map((it) => sender.send([it, payload])));
      // On a busy host, the healthy subscriber would otherwise become a slow one.
      await eventually(() => healthy.items.length >= from);
    }

    t.deepEqual(await healthy.until(count - 1), sequence(count));
    const quietCount = await stop();
    t.deepEqual(await quiet.until(quietCount - 1), sequence(quietCount));
    const metrics = await (await fetch(`${http}/metrics`)).text();
    const read = (name: string) =>
      Number(
        metrics
          .split('\n')
          .find((it) => it.startsWith(name))
          ?.split(' ')[1],
      );
    t.true(read('raftmq_slow_consumers_total{action="drop-events"') > 0);
    t.is(read('raftmq_slow_consumers_total{action="reset-subscribers"'), 0);
    t.true(read('raftmq_channel_messages_total') > count);
    t.true(read('raftmq_channel_bytes_total') > count * bytes);
  },
  title: (_, runtime, bytes) =>
    `a stopped subscriber and a flood of ${bytes}-byte messages harm nobody else (${runtime})`,
});

test.serial(flood, 'async', 100, 400_000);
test.serial(flood, 'async', 1_000_000, 400);
test.serial(flood, 'threaded', 40_000, 5000);

test.serial(
  'a process that was frozen learns of its loss although no message follows',
  async (t) => {
    const cluster = await processCluster(t, { nodes: 1 });
    const client = await connectTo(cluster, [1]);
    const program = `
    const client = (await import('${LIBRARY}')).connect({ endpoints: ['${cluster.address(1).client}'] });
    for (const name of ['busy', 'last', 'silent']) {
      const subscription = client.channel(name).subscribe({ onGap: () => console.log('gap', name) });
      subscription.subscribe((value) => value === 'end' && console.log('end', name));
      await subscription.ready;
    }
    console.log('ready');`;
    const child = startProcess(t, process.execPath, ['--input-type=module', '-e', program]);
    await child.waitForStdout('ready');
    child.signal('SIGSTOP');
    for (const _ of sequence(60)) await client.channel('busy').send(Buffer.alloc(1_000_000));
    await client.channel('last').send('lost');
    child.signal('SIGCONT');

    await child.waitForStdout('gap last');
    await child.waitForStdout('gap busy');
    await client.channel('silent').send('end');
    await child.waitForStdout('end silent');
    child.signal('SIGTERM');
    t.notRegex((await child.finish()).stdout, /gap silent/);
  },
);

test.serial(
  'a subscriber that cannot reach every events port gets gaps and a warning',
  async (t) => {
    const cluster = await processCluster(t, { nodes: 2 });
    const { client: endpoint, events } = cluster.address(1);
    await connectTo(cluster, cluster.ids);
    const warnings: string[] = [];
    const onWarning = ({ message }: Error) => warnings.push(message);
    process.on('warning', onWarning);
    t.teardown(() => void process.off('warning', onWarning));
    const client = cluster.connect({
      endpoints: [endpoint],
      eventEndpoints: [events],
      follow: false,
    });
    const { until } = await record(client.channel('a'));
    client
      .channel('unhandled')
      .subscribe()
      .subscribe(() => {});

    await until(GAP);
    await eventually(() =>
      warnings.some((it) => /through node 2 .* do not arrive; .* open/.test(it)),
    );
    t.is(warnings.filter((it) => /channel unhandled may have missed messages/.test(it)).length, 1);
  },
);
