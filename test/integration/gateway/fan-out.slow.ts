// biome-ignore-all lint/suspicious/noThenProperty: `then` is a branch of a transaction.
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import type { Change, Watch } from '../../../lib/client/client.ts';
import { Prng } from '../../../lib/sim/prng.ts';
import { collectEvents, HttpCaller, type ServerEvent } from '../../support/http-caller.ts';
import { eventually } from '../../support/wait.ts';
import { fail, listen, startGateway } from './fixture.ts';

const LARGE = 'x'.repeat(100_000);
const range = (length: number) => Array.from({ length }, (_, i) => i);
const parse = ({ events }: { events: readonly ServerEvent[] }) =>
  events.map(({ data = '' }) => JSON.parse(data));
const listNumbers = (stream: Parameters<typeof parse>[0]) => parse(stream).map((it) => it?.[0]);
const listRevs = (batches: Change[][]) => batches.map((batch) => batch.map(({ rev }) => rev));

/** Starts a gateway whose backlog holds ten large values, and is full for one stream with three. */
async function startSmallGateway(t: ExecutionContext) {
  const fixture = await startGateway(t, { capacity: { requests: 100, bytes: 2 << 20 } });
  /** A corked socket stalls at once, whatever the size of the kernel's buffers. */
  const openStalled = async (path: string) => {
    const sockets: Socket[] = [];
    const port = await listen(t, (request, response) => {
      sockets.push(request.socket);
      fixture.gateway.handle(request, response);
    });
    const stream = await new HttpCaller(port, fixture.root.token).stream(path);
    const socket = sockets[0] as Socket;
    socket.cork();
    return Object.assign(stream, { socket });
  };
  return { ...fixture, openStalled };
}

test.serial(
  'a burst reaches every subscriber, and counts only once against the limit',
  async (t) => {
    const { root } = await startGateway(t, { capacity: { requests: 2000, bytes: 1 << 20 } });
    const streams = await Promise.all(range(100).map(() => root.stream('channels/c')));
    const values = range(200).map((i) => `${i}`.padEnd(100, 'é'));
    await root.ok('channel.send', { channel: 'c', values });
    await eventually(() => streams.every(({ events }) => events.length >= values.length));
    for (const stream of streams) t.is(parse(stream).join(), values.join());
  },
);

test.serial('a stalled subscriber gets a gap, and a prompt one every message', async (t) => {
  const { root, openStalled } = await startSmallGateway(t);
  const [slow, prompt] = [await openStalled('channels/c'), await root.stream('channels/c')];
  for (const i of range(8)) {
    await root.ok('channel.send', { channel: 'c', values: [[i, LARGE]] });
    await eventually(() => prompt.events.length > i);
  }
  slow.socket.uncork();
  await eventually(() => slow.events.at(-1)?.event === 'gap');
  t.deepEqual(listNumbers(prompt), range(8));
  t.deepEqual(listNumbers(slow), [0, 1, 2, undefined]);
});

test.serial('a full backlog disconnects the subscribers that have stalled longest', async (t) => {
  const { root, openStalled } = await startSmallGateway(t);
  const open = async (i: number) =>
    [await openStalled(`channels/${i}`), await root.stream(`channels/${i}`)] as const;
  const pairs = await Promise.all(range(7).map(open));
  for (const [i, [, prompt]] of pairs.entries()) {
    await root.ok('channel.send', { channel: `${i}`, values: range(2).map((n) => [n, LARGE]) });
    await eventually(() => prompt.events.length === 2);
    t.deepEqual(listNumbers(prompt), range(2));
  }
  t.deepEqual(
    pairs.map(([{ socket }]) => socket.destroyed),
    range(7).map((i) => i < 2),
  );
});

test.serial(
  'a watcher that falls behind continues from the history, and delays no other',
  async (t) => {
    const { root, client, ownClient, openStalled } = await startSmallGateway(t);
    const [slow, prompt] = [await openStalled('watch'), await root.stream('watch')];
    const changes = ownClient.changes.bind(ownClient);
    let reads = 0;
    ownClient.changes = (...args) => {
      reads += 1;
      return changes(...args);
    };
    for (const i of range(8)) {
      await client.put('a', LARGE);
      await eventually(() => prompt.events.length > i);
    }
    t.is(reads, 0);
    slow.socket.uncork();
    await eventually(() => slow.events.length >= 8);
    await client.put('a', 1);
    await eventually(() => slow.lastId.endsWith(':9'));
    t.deepEqual(
      listRevs(parse(slow)),
      range(9).map((i) => [i + 1]),
    );
    t.true(reads > 0);
  },
);

test.serial(
  'watches that start during writes get each transaction once, from one feed',
  async (t) => {
    const { root, client, ownClient } = await startGateway(t);
    const random = new Prng(1);
    const sources: Watch[] = [];
    const watch = ownClient.watch.bind(ownClient);
    ownClient.watch = ((options: { prefix: string }) => {
      sources.push(watch(options));
      return sources.at(-1);
    }) as typeof watch;
    const written: { rev: number; key: string }[][] = [];
    const write = async (keys: string[]) => {
      const { rev } = await client.txn({ then: keys.map((key) => ({ op: 'put', key, value: 1 })) });
      written.push(keys.map((key, i) => ({ key, rev: rev - keys.length + i + 1 })));
      return rev;
    };
    const opening = [];
    for (const _ of range(100)) {
      const at = await write(range(random.integer(1, 4)).map(() => random.pick(['a', 'ab', 'b'])));
      const [prefix, since] = [
        random.pick(['', 'a', 'ab']),
        random.pick([at, random.integer(0, at)]),
      ];
      const path = `watch?prefix=${prefix}&since=${since}`;
      opening.push(root.stream(path).then((stream) => ({ prefix, since, stream })));
    }
    const [watchers, last] = [await Promise.all(opening), await write(['ab'])];
    for (const { prefix, since, stream } of watchers) {
      await eventually(() => stream.lastId.endsWith(`:${last}`));
      const expected = written
        .map((batch) => batch.filter(({ key, rev }) => rev > since && key.startsWith(prefix)))
        .flatMap((batch) => (batch.length === 0 ? [] : [batch.map(({ rev }) => rev)]));
      t.deepEqual(listRevs(parse(stream)), expected);
      stream.close();
    }
    t.is(sources.length, 3);
    for (const source of sources) t.true((await source.next()).done);
  },
);

test.serial('a transaction that is longer than a page of the history is one event', async (t) => {
  const { root, client } = await startGateway(t);
  await Promise.all(range(2500).map((i) => client.put(`a${i}`, i)));
  await root.ok('delete.range', { prefix: 'a' });
  const stream = await root.stream('watch?since=2499');
  await eventually(() => stream.lastId.endsWith(':5000'));
  t.deepEqual(
    parse(stream).map(({ length }) => length),
    [1, 2500],
  );
});

test.serial('a gateway that stops never writes its error into another event', async (t) => {
  const { root, gateway, openStalled } = await startSmallGateway(t);
  const [slow, dead] = [await openStalled('channels/c'), await openStalled('channels/c')];
  const prompt = await root.stream('channels/c');
  // A stalled stream writes only a part of this event. Several smaller ones could arrive in separate
  // turns, and the stream would then stop between two events and report a gap.
  const message = LARGE.repeat(8);
  await root.ok('channel.send', { channel: 'c', values: [message] });
  await eventually(() => prompt.events.length === 1);
  const closed = gateway.close();
  await prompt.ended;
  slow.socket.uncork();
  await Promise.all([closed, slow.ended, dead.ended]);
  t.true(parse(prompt)[0] === message);
  t.like(parse(prompt)[1], { code: 'SHUTTING_DOWN' });
  // The gateway disconnects a caller that does not read the remaining events in time.
  t.true(slow.events.every((event, i) => isDeepStrictEqual(event, prompt.events[i])));
});

test.serial('only an EventSource gets a temporary error as an event', async (t) => {
  const { root, ownClient, addToken } = await startGateway(t);
  const accept = { Accept: 'text/event-stream' };
  const denied = addToken('denied', 'read:a');
  const reconnections = [];
  for (const path of ['watch', 'channels/c']) {
    const response = await root.open(path);
    const stream = collectEvents(response);
    await once(response, 'data');
    reconnections.push(
      { path, headers: accept },
      { path, headers: { 'Last-Event-ID': stream.lastId } },
    );
  }
  ownClient.status = () => fail('UNREACHABLE', 'rejected');
  const checks = reconnections.map(async ({ path, headers }) => {
    t.is((await root.call(path)).status, 503);
    t.is((await denied.call(path, undefined, { headers })).status, 403);
    const stream = await root.stream(path, { headers });
    await stream.ended;
    t.deepEqual([stream.events[0]?.event, parse(stream)[0].code], ['error', 'UNREACHABLE']);
  });
  await Promise.all(checks);
});
