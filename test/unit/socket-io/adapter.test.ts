import { PassThrough } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { MessageType } from 'socket.io-adapter';
import type { Client } from '../../../lib/client/client.ts';
import { GET_PRESENCE } from '../../../lib/client/features/channels/presence.ts';
import { unpackMap } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { createAdapter } from '../../../lib/socket-io/index.ts';
import { eventually } from '../../support/wait.ts';

/** Returns a client whose only namespace uses `channel`. The heartbeats of its process go nowhere. */
function createClient(channel: object): Client {
  const subscribe = () => Object.assign(new PassThrough(), { close() {} });
  const processes = {
    send: async () => {},
    subscribe,
    [GET_PRESENCE]: () => ({ register: () => () => {}, hasDisconnected: async () => false }),
  };
  return {
    channel: (name: string) => (name.endsWith('/processes') ? processes : channel),
  } as unknown as Client;
}

/** Returns a function that starts replicas on a channel in memory, whose delivery a test can change. */
function createNetwork(t: ExecutionContext) {
  const receivers: ((frame: object) => void)[] = [];
  const send = async (value: unknown): Promise<void> => {
    for (const receive of receivers) receive(unpackMap(pack(value)) as object);
  };
  return (namespace: object = {}, ready: Promise<void> = Promise.resolve()) => {
    const stream = new PassThrough({ objectMode: true });
    const subscription = Object.assign(stream, {
      ready,
      close: () => stream.end(),
    });
    const client = createClient({ send, subscribe: () => subscription });
    const [events, errors]: [unknown[], string[]] = [[], []];
    const Adapter = createAdapter(client, { onError: ({ message }) => errors.push(message) });
    const _onServerSideEmit = ([name]: unknown[]) => events.push(name);
    const adapter = new Adapter({
      name: '/',
      server: {},
      use() {},
      _onServerSideEmit,
      ...namespace,
    });
    t.teardown(() => adapter.close());
    const deliver = (frame: object): unknown => stream.writable && stream.write(frame);
    const replica = { adapter, events, errors, deliver, onFrame: deliver };
    receivers.push((frame) => replica.onFrame(frame));
    return replica;
  };
}

test('a new adapter counts the other replicas in its first request', async (t) => {
  const start = createNetwork(t);
  start();
  t.is(await start().adapter.serverCount(), 2);
});

test('a socket connects only once its new namespace is subscribed', async (t) => {
  let subscribe = (): void => {};
  let isConnected = false;
  const use = (admit: (socket: object, next: () => void) => void) =>
    admit({}, () => (isConnected = true));
  createNetwork(t)({ use }, new Promise((resolve) => (subscribe = resolve)));
  await nextTurn();
  t.false(isConnected);
  subscribe();
  await nextTurn();
  t.true(isConnected);
});

test('an adapter that is replaced leaves the cluster', async (t) => {
  const start = createNetwork(t);
  const { adapter } = start();
  t.is(await start({ adapter }).adapter.serverCount(), 1);
});

test('an answer that overtakes its question is delivered after it', async (t) => {
  const start = createNetwork(t);
  const [requester, answerer, reader] = [start(), start(), start()];
  requester.adapter.serverSideEmit(['hello']);
  await eventually(() => reader.events.length === 1);
  const frames: object[] = [];
  reader.onFrame = (frame) => frames.push(frame);
  requester.adapter.serverSideEmit(['question']);
  await eventually(() => answerer.events.includes('question'));
  reader.onFrame = reader.deliver;
  answerer.adapter.serverSideEmit(['answer']);
  await eventually(() => requester.events.includes('answer'));
  frames.forEach(reader.deliver);
  await eventually(() => reader.events.length === 3);
  t.deepEqual(reader.events, ['hello', 'question', 'answer']);
});

test('a large message waits for a slow replica, and the loss of a part is reported', async (t) => {
  const start = createNetwork(t);
  const [sender, receiver] = [start(), start()];
  receiver.adapter.serverSideEmit(['hello']);
  await eventually(() => sender.events.length === 1);
  const frames: object[] = [];
  receiver.onFrame = (frame) => frames.push(frame);
  sender.adapter.serverSideEmit(['large', Buffer.alloc(3 << 20)]);
  sender.adapter.serverSideEmit(['small']);
  await eventually(() => frames.some((frame) => 'probe' in frame));
  t.is(frames.filter((frame) => 'bytes' in frame).length, 1);
  receiver.onFrame = (frame) => {
    if ('bytes' in frame) receiver.onFrame = receiver.deliver;
    else receiver.deliver(frame);
  };
  frames.forEach(receiver.deliver);
  await eventually(() => receiver.events.length > 0);
  t.deepEqual(receiver.events, ['small']);
  t.regex(receiver.errors.join(), /missed 1 message from the replica/);
});

test('createAdapter rejects a wrong client and wrong options', (t) => {
  const client = { channel() {} } as unknown as Client;
  t.throws(() => createAdapter({} as Client), { message: /client must be/ });
  t.throws(() => createAdapter(client, { key: 'a' } as object), { message: /unknown option key/ });
  t.throws(() => createAdapter(client, { name: 1 } as object), { message: /name must be/ });
  t.throws(() => createAdapter(client, { onError: 1 } as object), { message: /onError must be/ });
});

test('an adapter subscribes again after an error has ended its subscription', async (t) => {
  const streams: PassThrough[] = [];
  const subscribe = () => {
    const stream = new PassThrough({ objectMode: true });
    streams.push(stream);
    return Object.assign(stream, { ready: Promise.resolve(), close: () => stream.end() });
  };
  const client = createClient({ send: async () => {}, subscribe });
  const [events, errors]: [unknown[], string[]] = [[], []];
  const Adapter = createAdapter(client, { onError: ({ message }) => errors.push(message) });
  const _onServerSideEmit = ([name]: unknown[]) => events.push(name);
  const adapter = new Adapter({ name: '/', server: {}, use() {}, _onServerSideEmit });
  t.teardown(() => adapter.close());
  streams[0]?.destroy(Object.assign(new Error('unknown key'), { code: 'UNAUTHORIZED' }));
  await eventually(() => streams.length === 2);
  const type = MessageType.SERVER_SIDE_EMIT;
  streams[1]?.write({ type, uid: 'other', nsp: '/', data: { packet: ['hello'] } });
  await eventually(() => events.length > 0);
  t.deepEqual([events, errors], [['hello'], ['unknown key']]);
});
