import { setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import { collectEvents } from '../../support/http-caller.ts';
import { eventually } from '../../support/wait.ts';
import { formatHead, sendRaw, startGateway } from './fixture.ts';

const PADDING = 'x'.repeat(200_000);
/** These values far exceed the buffers of a socket and of a stream. */
const NUMBERS = Array.from({ length: 100 }, (_, i) => i);

test.serial('a slow reader misses no change of a watch', async (t) => {
  const { root, client } = await startGateway(t);
  await Promise.all(NUMBERS.map((i) => client.put('a', [i, PADDING])));
  const response = await root.open('watch?since=0');
  await sleep(2000);
  const stream = collectEvents(response);
  await eventually(() => stream.lastId.endsWith(`:${NUMBERS.length}`));
  t.deepEqual(
    stream.events.flatMap(({ data = '' }) => JSON.parse(data)).map(({ rev }) => rev - 1),
    NUMBERS,
  );
});

test.serial('a slow reader of a channel gets a gap, also if no message follows', async (t) => {
  // One stream may hold an eighth of these bytes.
  const { root, client } = await startGateway(t, { capacity: { requests: 100, bytes: 32 << 20 } });
  const response = await root.open('channels/c');
  for (const i of NUMBERS) await client.channel('c').send([i, PADDING]);
  const { events } = collectEvents(response);
  await eventually(() => events.at(-1)?.event === 'gap');
  const received = events.filter(({ event }) => !event).map(({ data = '' }) => JSON.parse(data)[0]);
  t.true(received.length < NUMBERS.length);
  t.deepEqual(received, NUMBERS.slice(0, received.length));
  await client.channel('c').send(1);
  await eventually(() => events.at(-1)?.data === '1');
});

test.serial('a thousand waiting workers each get one job, across a failover', async (t) => {
  const { root, client, cluster, counts } = await startGateway(t, { nodes: 3 });
  const grants = await Promise.all(
    Array.from({ length: 1000 }, () => root.ok('lease.grant', { ttl: 600_000 })),
  );
  const takes = grants.map(({ lease }) =>
    eventually(
      async () =>
        (await root.ok('queue.take', { queue: 'q', lease, serial: 1, wait: 25_000 })).jobs[0] ??
        false,
    ),
  );
  await eventually(() => counts.requests >= 2000);
  await cluster.stop(Number((await client.status()).leader));
  await root.ok('queue.publish', { queue: 'q', values: grants.map((_, i) => i) });
  t.is(new Set((await Promise.all(takes)).map(({ value }) => value)).size, 1000);
});

test('a caller that stops sending or reading is disconnected', async (t) => {
  const { root, port, client, counts } = await startGateway(t);
  const sender = sendRaw(t, port, `${formatHead(root, 'POST /v1/put', 'Content-Length: 99')}{`);
  await root.open('watch');
  const idle = await root.stream('watch?prefix=other');
  await Promise.all(NUMBERS.map(() => client.put('a', PADDING)));
  await sender.closed;
  t.regex(sender.received, /^HTTP\/1.1 408 .*only 1 bytes/s);
  await eventually(() => counts.closed === 2);
  await eventually(
    () => idle.lastId.endsWith(`:${NUMBERS.length}`),
    'an idle watch did not advance',
  );
});

test('a compacted watch gets 410, and a full quota or a stopped cluster 503', async (t) => {
  const { root, client, cluster } = await startGateway(t, {
    settings: { 'db.quotaBytes': 4 << 20 },
  });
  let count = 0;
  const put = () => root.call('put', { key: `k${count++}`, value: PADDING });
  await eventually(async () => (await put()).status === 503);
  t.like((await put()).json, { code: 'NO_SPACE', outcome: 'rejected' });
  await root.ok('delete.range', { prefix: 'k' });
  await client.request('defrag', { dropHistory: true }, { builtIn: true });
  t.like(await root.call('watch?since=0'), { status: 410, json: { code: 'COMPACTED' } });
  await cluster.stop(1);
  await eventually(async () => (await root.call('get', { key: 'a', timeout: 200 })).status === 503);
});
