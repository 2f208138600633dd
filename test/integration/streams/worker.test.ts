import { once } from 'node:events';
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import type { ExecutionContext } from 'ava';
import test from 'ava';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { realClock } from '../../../lib/server/common/clock.ts';
import { BATCHES_IN_FLIGHT_MAX, WorkerChannel } from '../../../lib/server/worker/channel.ts';
import { packEntries, packItems, withCopiedBytes } from '../../../lib/server/worker/messages.ts';
import { deserializeError, serializeError } from '../../../lib/server/worker/rpc.ts';
import { AsyncQueue } from '../../../lib/transport/receive.ts';
import {
  ConfigError,
  InvariantViolation,
  StorageError,
  TransportError,
  UnsupportedValueError,
} from '../../../lib/util/errors.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { eventually } from '../../support/wait.ts';

function createPorts(t: ExecutionContext): { localPort: MessagePort; remotePort: MessagePort } {
  const { port1: localPort, port2: remotePort } = new MessageChannel();
  t.teardown(() => localPort.close());
  return { localPort, remotePort };
}

/** Creates a channel whose other end is a bare port, so the test controls acknowledgements. */
function setUp(t: ExecutionContext) {
  const { localPort, remotePort } = createPorts(t);
  const clock = manualClock();
  const channel = new WorkerChannel<string>(localPort, clock, () => {});
  const nextBatch = async (): Promise<{ messages: string[]; acked: number }> =>
    (await once(remotePort, 'message'))[0];
  const acknowledge = async (acked: number): Promise<void> => {
    const received = once(localPort, 'message');
    remotePort.postMessage({ messages: [], acked });
    await received;
  };
  const fill = (): void => {
    for (let i = 0; i < BATCHES_IN_FLIGHT_MAX; i += 1) {
      channel.send(`${i}`);
      channel.flush();
    }
  };
  return { channel, clock, remotePort, nextBatch, acknowledge, fill };
}

test('a full channel holds further messages and sends them as one batch after an acknowledgement', async (t) => {
  const { channel, clock, remotePort, acknowledge, fill } = setUp(t);
  const arrived: string[][] = [];
  remotePort.on('message', ({ messages }: { messages: string[] }) => arrived.push(messages));
  fill();
  t.true(channel.isFull);
  channel.send('x');
  channel.send('y');
  clock.runDeferred();
  channel.flush();
  await eventually(() => arrived.length >= BATCHES_IN_FLIGHT_MAX);
  const hasCapacity = channel.waitForCapacity();
  await acknowledge(1);
  await hasCapacity;
  t.is(arrived.length, BATCHES_IN_FLIGHT_MAX);
  const last = once(remotePort, 'message');
  clock.runDeferred();
  await last;
  t.deepEqual(arrived.at(-1), ['x', 'y']);
  t.true(channel.isFull);
});

test('withBackpressure stops reading a socket while the channel is full', async (t) => {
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

test('two channels that are both full do not deadlock', async (t) => {
  const { localPort, remotePort } = createPorts(t);
  let receivedCount = 0;
  const count = (): void => {
    receivedCount += 1;
  };
  const channels = [localPort, remotePort].map(
    (port) => new WorkerChannel<number>(port, realClock, count),
  );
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
  for (
    let iterations = 0;
    iterations < 1000 && receivedCount < 2 * (BATCHES_IN_FLIGHT_MAX + 1);
    iterations += 1
  ) {
    await new Promise(setImmediate);
  }
  t.is(receivedCount, 2 * (BATCHES_IN_FLIGHT_MAX + 1));
});

test('sendLast posts immediately even if the channel is full', async (t) => {
  const { channel, remotePort, fill } = setUp(t);
  const arrived: string[] = [];
  remotePort.on('message', ({ messages }: { messages: string[] }) => arrived.push(...messages));
  fill();
  channel.send('before');
  channel.sendLast('last');
  await eventually(() => arrived.length >= BATCHES_IN_FLIGHT_MAX + 2);
  t.deepEqual(arrived.slice(-2), ['before', 'last']);
});

/** Simulates `postMessage`: clones the value and transfers the buffer of `bytes`. */
function simulatePost<T>(value: T, bytes?: Uint8Array<ArrayBuffer>): T {
  return structuredClone(value, { transfer: bytes && bytes.length > 0 ? [bytes.buffer] : [] });
}

test('packing copies the bytes, so a transfer leaves the source buffer usable', (t) => {
  const batch = Buffer.allocUnsafeSlow(8192).fill(7);
  const frame = batch.subarray(100, 300);
  const items = packItems([{ internalId: 1, frame }]);
  simulatePost(items, items.packed);
  t.is(items.packed.length, 0, 'the packed buffer was transferred');
  t.is(frame[199], 7);
  const entry = makeEntry(1, 1, 'command', frame);
  const records = packEntries([entry]);
  t.is(records.buffer.byteLength, entry.record.length);
});

test('withCopiedBytes gives nested byte arrays their own buffers and preserves other values', (t) => {
  const view = Buffer.alloc(8192).subarray(10, 13);
  const value = { kind: 'x', list: [{ at: 1, bytes: view }], numbers: [1, 2], nothing: null };
  const copy = withCopiedBytes(value);
  t.deepEqual(copy, {
    ...value,
    list: [{ at: 1, bytes: new Uint8Array(view) as Buffer }],
  });
  t.is(copy.list[0]?.bytes.buffer.byteLength, 3);
});

const ERRORS: readonly Error[] = [
  new StorageError('FULL', 'the disk is full', { cause: new Error('ENOSPC') }),
  new TransportError('cannot listen', { cause: new TransportError('deeper') }),
  new ConfigError(['one', 'two']),
  new InvariantViolation('impossible state'),
  new UnsupportedValueError('copy() threw', { cause: new Error('locked') }),
  new RangeError('a built-in error'),
];

for (const error of ERRORS) {
  test(`a serialized ${error.name} keeps its class, message, stack, cause and fields`, (t) => {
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

test('a thrown value that is not an Error is serialized as its message', (t) => {
  t.is(deserializeError(serializeError('a string')).message, 'a string');
});

test('a lazily sent message travels with the next batch or after a short delay', async (t) => {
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

test('a message can be retracted until it has been posted', (t) => {
  const { channel, clock } = setUp(t);
  channel.send('a');
  t.true(channel.retract('a'));
  t.false(channel.retract('a'));
  channel.send('b');
  clock.runDeferred();
  t.false(channel.retract('b'));
});
