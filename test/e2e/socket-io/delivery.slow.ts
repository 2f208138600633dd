import test, { type ExecutionContext } from 'ava';
import type { ServerOptions, Socket } from 'socket.io';
import type { ClientOptions, RaftmqError } from '../../../lib/client/client.ts';
import { createAdapter } from '../../../lib/socket-io/index.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';
import { startReplica, TIMEOUT_MS, waitUntilJoined } from './replica.ts';

type Setup = {
  readonly settings?: Record<string, unknown>;
  readonly client?: Partial<ClientOptions>;
  readonly server?: Partial<ServerOptions>;
};

/** Starts two replicas with one browser each. */
async function startPair(t: ExecutionContext, setup: Setup = {}) {
  const cluster = await startInProcessCluster(t, 1, undefined, setup.settings);
  const errors: Error[] = [];
  const start = async (name: string, options = {}) => {
    const raftmq = cluster.client(options);
    const adapter = createAdapter(raftmq, { onError: (error) => errors.push(error) });
    const replica = await startReplica(t, { ...setup.server, adapter });
    return { ...replica, ...(await replica.visit(name)), raftmq };
  };
  const here = await start('here', setup.client);
  const there = await start('there');
  await waitUntilJoined([here, there]);
  return { here, there, errors };
}

const nest = (depth: number): unknown => (depth === 0 ? 'core' : [nest(depth - 1)]);
const HALF_EMOJI = 'Tea \u{1f375}'.slice(0, 5);

class User {
  id = 7;
  password = 'secret';
  toJSON(): object {
    return { id: this.id };
  }
}

class Day extends Date {
  override toJSON(): string {
    return this.toISOString().slice(0, 10);
  }
}

const VALUES = [
  ...[undefined, Number.NaN, -0, 2 ** 60, Symbol('a'), new Array(2), Object('boxed'), Object(1)],
  ...[new User(), new Day(0), new Date(0), new Date(Number.NaN), new URL('http://a/b'), /a/],
  ...[
    new Map([['a', 1]]),
    new Set([1]),
    Promise.resolve(),
    Object.assign(new Error('a'), { code: 1 }),
  ],
  ...[Buffer.alloc(0), new Uint16Array([1, 2, 3]).subarray(1), new Uint8Array([1]).buffer],
  ...[HALF_EMOJI, { [HALF_EMOJI]: [Buffer.from('a'), new Date(0)] }],
  { id: 7, save: () => {}, missing: undefined, list: [() => {}] },
  { field: { toJSON: (key: string) => key }, bytes: Object.assign([1], { toJSON: () => 2 }) },
  { toJSON: () => ({ bytes: Buffer.from('a') }) },
  JSON.parse('{ "__proto__": { "a": 1 } }'),
];

test.serial("another replica's browser gets the same value as the sender's", async (t) => {
  const { here, there, errors } = await startPair(t, { server: { connectionStateRecovery: {} } });
  for (const value of VALUES) here.io.emit('value', value);
  const changing = { bytes: [1] };
  here.io.emit('value', changing);
  changing.bytes.push(2);
  await here.flush();
  t.is(here.events.length, VALUES.length + 1);
  t.deepEqual(there.events.splice(0), here.events);
  // These depths lie on both sides of msgpack's limit.
  const deep = Array.from({ length: 30 }, (_, n) => ['deep', nest(495 + n)] as const);
  for (const [name, value] of deep) here.io.emit(name, value);
  await here.flush();
  t.is(JSON.stringify(there.events), JSON.stringify(deep));
  t.deepEqual(errors, []);
});

test.serial('socket.data keeps the types of a channel, also with rawValues', async (t) => {
  const { here, there, errors } = await startPair(t, { client: { rawValues: true } });
  const kept = { at: new Date(1), bytes: Buffer.from('a'), id: 2n ** 60n, map: new Map([[1, 2]]) };
  for (const text of ['whole', HALF_EMOJI]) {
    there.socket.data = { ...kept, text, roles: new Set(['a']), user: new User(), save() {} };
    const [socket] = await here.io.in(there.socket.id).timeout(TIMEOUT_MS).fetchSockets();
    t.deepEqual(socket?.data, { ...kept, text, roles: ['a'], user: { id: 7 } });
  }
  t.deepEqual(errors, []);
});

test.serial(
  'calls reach the local sockets at once, in the rooms that they have then',
  async (t) => {
    const { here, there } = await startPair(t);
    const { io, socket } = here;
    io.socketsJoin('game');
    io.to('game').emit('first');
    socket.emit('second');
    io.to('game').emit('game over');
    io.socketsLeave('game');
    io.to('game').emit('between');
    void socket.join('game');
    io.emit('goodbye');
    io.disconnectSockets();
    await eventually(() => !here.client.connected && !there.client.connected);
    t.deepEqual(here.events.flat(), ['first', 'second', 'game over', 'goodbye']);
    t.deepEqual(there.events.flat(), ['first', 'game over', 'goodbye']);
  },
);

for (const [limits, size, setup] of [
  ['the default limits', 3 << 20, {}],
  ["a node's lowest limit", 30_000, { settings: { 'client.valueBytes': 1024 } }],
  ['low limits of the client', 30_000, { client: { pendingMax: 3, pendingBytesMax: 20_000 } }],
] as const) {
  test.serial(`large events keep their place among small ones, with ${limits}`, async (t) => {
    const { here, there, errors } = await startPair(t, setup);
    const text = 'abcdefg'.repeat(size / 7);
    for (const value of [1, text, 2, Buffer.from(text), 3, 4, 5, 6, text + HALF_EMOJI, 7])
      here.io.emit('value', value);
    await here.flush();
    const print = ([, value]: unknown[]): string => `${typeof value} ${value}`;
    t.is(there.events.length, 10);
    t.true(there.events.map(print).join() === here.events.map(print).join());
    t.deepEqual(errors, []);
  });
}

test.serial('close sends a burst of more messages than a client lets wait', async (t) => {
  const { here, there, errors } = await startPair(t, { client: { pendingMax: 10_000 } });
  const count = 20_000;
  const received: number[] = [];
  there.io.on('tick', (n) => received.push(n));
  for (let n = 0; n < count; n++) here.io.serverSideEmit('tick', n);
  await here.io.close();
  await here.raftmq.close();
  await eventually(() => received.length === count);
  t.true(received.every((n, index) => n === index));
  t.deepEqual(errors, []);
});

test.serial('fetchSockets lists 10,000 sockets with 3 kB of cookies each', async (t) => {
  const { here, there, errors } = await startPair(t);
  const { sockets, adapter } = there.io.sockets;
  const ids = Array.from({ length: 10_000 }, (_, n) => `socket ${n}`);
  const cookieOf = (id: string): string => id.padEnd(3000, 'x');
  // Real connections would need more file descriptors than many hosts allow.
  for (const id of ids) {
    const handshake = { ...there.socket.handshake, headers: { cookie: cookieOf(id) } };
    const rooms = new Set([id, 'crowd']);
    sockets.set(id, { id, handshake, rooms, data: {} } as unknown as Socket);
    void adapter.addAll(id, rooms);
  }
  t.teardown(() => {
    for (const id of ids) sockets.delete(id);
  });
  const listed = await here.io.in('crowd').timeout(TIMEOUT_MS).fetchSockets();
  t.is(listed.map(({ id }) => id).join(), ids.join());
  t.true(listed.every(({ id, handshake }) => handshake.headers.cookie === cookieOf(id)));
  t.deepEqual(errors, []);
});

test.serial('a circular value and a closed client are reported', async (t) => {
  const { here, there, errors } = await startPair(t);
  const circular: unknown[] = [];
  circular.push(circular);
  here.io.serverSideEmit('note', circular);
  t.regex(`${errors.shift()}`, /cannot encode a message of type SERVER_SIDE_EMIT/);
  await here.flush();
  t.is(errors.length, 0);
  await here.raftmq.close();
  here.io.emit('local only');
  await eventually(() => here.events.length === 1 && errors.length > 0);
  t.is((errors[0] as RaftmqError).code, 'CLOSED');
  t.deepEqual(there.events, []);
});

test.serial('an event after close arrives, but does not bring its replica back', async (t) => {
  const { here, there } = await startPair(t);
  await here.io.close();
  here.io.emit('user left');
  await eventually(() => there.events.length === 1);
  t.is(await there.io.sockets.adapter.serverCount(), 1);
});

test.serial(
  'a listener for disconnect can still make requests when its adapter has closed',
  async (t) => {
    const { here, errors } = await startPair(t);
    await here.io.of('/').adapter.close();
    t.is((await here.io.fetchSockets()).length, 2);
    t.deepEqual(errors, []);
  },
);
