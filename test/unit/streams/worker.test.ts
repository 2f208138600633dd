import { once } from 'node:events';
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import type { ExecutionContext } from 'ava';
import test from 'ava';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { realClock } from '../../../lib/server/clock.ts';
import { BATCHES_IN_FLIGHT_MAX, WorkerChannel } from '../../../lib/server/worker/channel.ts';
import { packEntries, packItems, withCopiedBytes } from '../../../lib/server/worker/messages.ts';
import { deserializeError, serializeError } from '../../../lib/server/worker/rpc.ts';
import { AsyncQueue } from '../../../lib/transport/receive.ts';
import {
  ConfigError,
  InvariantViolation,
  StorageError,
  TransportError,
} from '../../../lib/util/errors.ts';
import { manualClock } from '../../support/manual-clock.ts';

function createPorts(t: ExecutionContext): { near: MessagePort; far: MessagePort } {
  const { port1: near, port2: far } = new MessageChannel();
  t.teardown(() => near.close());
  return { near, far };
}

/** A line whose other end is only a port: a parcel is taken when the test says so. */
function setUp(t: ExecutionContext) {
  const { near, far } = createPorts(t);
  const clock = manualClock();
  const channel = new WorkerChannel<string>(near, clock, () => {});
  const nextBatch = async (): Promise<{ messages: string[]; acked: number }> =>
    (await once(far, 'message'))[0];
  const acknowledge = async (acked: number): Promise<void> => {
    const heard = once(near, 'message');
    far.postMessage({ messages: [], acked });
    await heard;
  };
  const fill = (): void => {
    for (let i = 0; i < BATCHES_IN_FLIGHT_MAX; i += 1) {
      channel.send(`${i}`);
      channel.flush();
    }
  };
  return { channel, clock, far, nextBatch, acknowledge, fill };
}

test('no more than so many parcels are on their way: what is said meanwhile leaves as one', async (t) => {
  const { channel, clock, far, acknowledge, fill } = setUp(t);
  const arrived: string[][] = [];
  far.on('message', ({ messages }: { messages: string[] }) => arrived.push(messages));
  fill();
  t.true(channel.isFull);
  channel.send('x');
  channel.send('y');
  clock.runDeferred();
  channel.flush();
  while (arrived.length < BATCHES_IN_FLIGHT_MAX) await new Promise(setImmediate);
  const hasRoom = channel.waitForCapacity();
  await acknowledge(1);
  await hasRoom;
  t.is(arrived.length, BATCHES_IN_FLIGHT_MAX);
  const last = once(far, 'message');
  clock.runDeferred();
  await last;
  t.deepEqual(arrived.at(-1), ['x', 'y']);
  t.true(channel.isFull);
});

test('while the other side is too far behind nothing is taken from a socket', async (t) => {
  const { channel, acknowledge, fill } = setUp(t);
  const socket = new AsyncQueue<string>();
  const iterator = channel.withBackpressure(socket)[Symbol.asyncIterator]();
  socket.push('first');
  t.is((await iterator.next()).value, 'first');
  fill();
  const received: string[] = [];
  const next = iterator.next().then(({ value }) => received.push(value));
  socket.push('second');
  await new Promise(setImmediate);
  t.deepEqual(received, []);
  await acknowledge(1);
  await next;
  t.deepEqual(received, ['second']);
});

test('both sides go on although each has more to say than may be on its way', async (t) => {
  const { near, far } = createPorts(t);
  let taken = 0;
  const count = (): void => {
    taken += 1;
  };
  const channels = [near, far].map((port) => new WorkerChannel<number>(port, realClock, count));
  for (const channel of channels) {
    for (let i = 0; i <= BATCHES_IN_FLIGHT_MAX; i += 1) {
      channel.send(i);
      channel.flush();
    }
  }
  t.deepEqual(
    channels.map(({ isFull }) => isFull),
    [true, true],
  );
  for (let trips = 0; trips < 1000 && taken < 2 * (BATCHES_IN_FLIGHT_MAX + 1); trips += 1) {
    await new Promise(setImmediate);
  }
  t.is(taken, 2 * (BATCHES_IN_FLIGHT_MAX + 1));
});

test('the last word leaves at once, however far behind the other side is', async (t) => {
  const { channel, far, fill } = setUp(t);
  const arrived: string[] = [];
  far.on('message', ({ messages }: { messages: string[] }) => arrived.push(...messages));
  fill();
  channel.send('before');
  channel.sendLast('last');
  while (arrived.length < BATCHES_IN_FLIGHT_MAX + 2) await new Promise(setImmediate);
  t.deepEqual(arrived.slice(-2), ['before', 'last']);
});

/** What arrives in another thread: a clone, of which the memory has moved. */
function posted<T>(value: T, bytes?: Uint8Array<ArrayBuffer>): T {
  return structuredClone(value, { transfer: bytes && bytes.length > 0 ? [bytes.buffer] : [] });
}

test('nothing is handed over but what was packed: others still read the memory it was in', (t) => {
  const batch = Buffer.allocUnsafeSlow(8192).fill(7);
  const frame = batch.subarray(100, 300);
  const items = packItems([{ internalId: 1, frame }]);
  posted(items, items.packed);
  t.is(items.packed.length, 0, 'the packed memory is gone');
  t.is(frame[199], 7);
  const entry = makeEntry(1, 1, 'command', frame);
  const records = packEntries([entry]);
  t.is(records.buffer.byteLength, entry.record.length);
});

test('bytes anywhere in plain data get memory of their own, and the rest stays as it is', (t) => {
  const view = Buffer.alloc(8192).subarray(10, 13);
  const value = { kind: 'x', list: [{ at: 1, bytes: view }], numbers: [1, 2], nothing: null };
  const own = withCopiedBytes(value);
  t.deepEqual(own, {
    ...value,
    list: [{ at: 1, bytes: new Uint8Array(view) as Buffer }],
  });
  t.is(own.list[0]?.bytes.buffer.byteLength, 3);
});

const ERRORS: readonly Error[] = [
  new StorageError('FULL', 'the disk is full', { cause: new Error('ENOSPC') }),
  new TransportError('cannot listen', { cause: new TransportError('deeper') }),
  new ConfigError(['one', 'two']),
  new InvariantViolation('cannot be'),
  new RangeError('of Node.js itself'),
];

for (const error of ERRORS) {
  test(`a ${error.name} is the same to whoever hears of it in another thread`, (t) => {
    const arrived = deserializeError(structuredClone(serializeError(error)));
    t.is(arrived.constructor, error.constructor);
    t.is(arrived.message, error.message);
    t.is(arrived.stack, error.stack);
    t.is(
      (arrived.cause as Error | undefined)?.message,
      (error.cause as Error | undefined)?.message,
    );
    for (const name of ['code', 'problems'] as const) {
      t.deepEqual(
        (arrived as unknown as Record<string, unknown>)[name],
        (error as unknown as Record<string, unknown>)[name],
      );
    }
  });
}

test('what was thrown and is no error is told as it is', (t) => {
  t.is(deserializeError(serializeError('a word')).message, 'a word');
});

test('a letter that nobody waits for travels with the next one, or a little later', async (t) => {
  const { channel, clock, nextBatch } = setUp(t);
  const first = nextBatch();
  channel.sendLazily('a');
  t.is(clock.runDeferred(), 0);
  channel.send('b');
  clock.runDeferred();
  t.deepEqual((await first).messages, ['a', 'b']);
  const second = nextBatch();
  channel.sendLazily('c');
  clock.advance(20);
  t.deepEqual((await second).messages, ['c']);
});

test('a letter may be taken back until it has left', (t) => {
  const { channel, clock } = setUp(t);
  channel.send('a');
  t.true(channel.retract('a'));
  t.false(channel.retract('a'));
  channel.send('b');
  clock.runDeferred();
  t.false(channel.retract('b'));
});
