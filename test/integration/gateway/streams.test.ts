import { once } from 'node:events';
import test from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import type { ActiveWatch } from '../../../lib/client/features/watch/watch.ts';
import { HttpCaller, type ServerEvent } from '../../support/http-caller.ts';
import { eventually, withTimeout } from '../../support/wait.ts';
import { startGateway } from './fixture.ts';

const listKeys = (events: readonly ServerEvent[]) =>
  events.flatMap(({ data = '' }) => JSON.parse(data)).map(({ key }) => key);

/** Resolves with the next watch of `client` once the node has sent an event for its prefix. */
function waitForSubscribedWatch(client: Client): Promise<ActiveWatch> {
  const startWatch = client.watch.bind(client);
  const subscribed = new Promise<ActiveWatch>((resolve) => {
    client.watch = ((options) => {
      const watch = startWatch(options) as ActiveWatch;
      const onRange = watch.state.onRange.bind(watch.state);
      watch.state.onRange = (range, nowMs) => {
        onRange(range, nowMs);
        resolve(watch);
      };
      return watch;
    }) as typeof startWatch;
  });
  return withTimeout(subscribed, 'the watch received no event');
}

test('a watch sends a transaction as one event, and resumes from Last-Event-ID', async (t) => {
  const { root, client } = await startGateway(t);
  await client.put('a0', 0);
  const first = await root.stream('watch?prefix=a');
  const start = await eventually(() => first.lastId || false);
  // biome-ignore lint/suspicious/noThenProperty: `then` is a branch of a transaction.
  await client.txn({ then: ['a1', 'b', 'a2'].map((key) => ({ op: 'put', key, value: 1 })) });
  await eventually(() => first.events.length === 1);
  t.deepEqual(listKeys(first.events), ['a1', 'a2']);
  t.is(first.lastId, `${(await client.status()).history}:4`);
  first.close();
  await client.delete('a0');
  for (const [id, keys] of [
    [first.lastId, ['a0']],
    [start, ['a1', 'a2', 'a0']],
  ] as const) {
    const resumed = await root.stream('watch?prefix=a&since=0', {
      headers: { 'Last-Event-ID': id },
    });
    await eventually(() => resumed.lastId.endsWith(':5'));
    t.deepEqual(listKeys(resumed.events), keys);
  }
  const resume = (id: string) =>
    root.call('watch', undefined, { headers: { 'Last-Event-ID': id } });
  t.is((await resume('4')).status, 400);
  for (const id of ['1:4', `${start}00`])
    t.like(await resume(id), { status: 410, json: { code: 'OTHER_HISTORY' } });
});

test('an idle watch resumes after a restart of the gateway, although its start is compacted', async (t) => {
  const { root, client, ownClient, gateway, addGateway } = await startGateway(t, {
    historyRevs: 2,
  });
  // The stream starts before its watch has subscribed. Only the history covers the writes in
  // between, and this one is too short for that.
  const [shared, first] = await Promise.all([
    waitForSubscribedWatch(ownClient),
    root.stream('watch?prefix=a'),
  ]);
  for (let i = 0; i < 10; i++) await client.put('b', i);
  await eventually(() => shared.rev === 10);
  await gateway.close();
  await first.ended;
  await client.put('a', 1);
  const resumed = await new HttpCaller(await addGateway(), root.token).stream('watch?prefix=a', {
    headers: { 'Last-Event-ID': first.lastId },
  });
  await eventually(() => resumed.lastId.endsWith(':11'));
  t.deepEqual(listKeys(resumed.events), ['a']);
});

test('a stream ends with COMPACTED if its start is compacted before its watch has subscribed', async (t) => {
  const { root, client, ownClient } = await startGateway(t, { historyRevs: 2 });
  const { rev } = await client.put('a', 0);
  const readStatus = ownClient.status.bind(ownClient);
  // The gateway reads the status after it has chosen the start, and before it subscribes.
  ownClient.status = async (options) => {
    for (let i = 0; i < 3; i++) await client.put('b', i);
    return await readStatus(options);
  };
  const stream = await root.stream('watch?prefix=a');
  await stream.ended;
  t.is(stream.events.at(-1)?.event, 'error');
  t.like(JSON.parse(stream.events.at(-1)?.data ?? ''), { code: 'COMPACTED' });
  t.true(stream.lastId.endsWith(`:${rev}`));
});

test('a message cannot add events to a stream, which ends when the client closes', async (t) => {
  const { root, ownClient } = await startGateway(t, { rawValues: true });
  const { events, ended } = await root.stream('channels/a%20b');
  const values = ['x\r\n\nevent: gap\ndata: 1', null, { n: 1 }];
  await root.ok('channel.send', { channel: 'a b', values });
  await eventually(() => events.length >= 3);
  t.deepEqual(
    events,
    values.map((value) => ({ data: JSON.stringify(value) })),
  );
  await ownClient.close();
  await ended;
  t.is(events[3]?.event, 'error');
});

test('a stream escapes the characters that some readers take for the end of a line', async (t) => {
  const { root } = await startGateway(t);
  const { events } = await root.stream('channels/a');
  await root.ok('channel.send', { channel: 'a', values: ['é\u0085\u2028\u2029'] });
  await eventually(() => events.length > 0);
  t.deepEqual(events, [{ data: '"é\\u0085\\u2028\\u2029"' }]);
});

test('a watch starts with a progress event unless its caller can already resume', async (t) => {
  const { root, client } = await startGateway(t);
  const id = `${(await client.status()).history}:0`;
  const progress = 'event: progress\ndata: []\n';
  for (const [path, headers, event] of [
    ['watch', {}, progress],
    ['watch?since=0', { Accept: 'text/event-stream' }, progress],
    ['watch?since=0', {}, ''],
    ['watch', { 'Last-Event-ID': id }, ''],
  ] as const) {
    const [chunk] = await once(await root.open(path, undefined, { headers }), 'data');
    t.is(String(chunk), `id: ${id}\n${event}\n`);
  }
});
