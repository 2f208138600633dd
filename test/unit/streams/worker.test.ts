import { once } from 'node:events';
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import type { ExecutionContext } from 'ava';
import test from 'ava';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { realClock } from '../../../lib/server/clock.ts';
import { Line, PARCELS_MAX } from '../../../lib/server/worker/channel.ts';
import { packEntries, packItems, withOwnBytes } from '../../../lib/server/worker/messages.ts';
import { packFault, unpackFault } from '../../../lib/server/worker/rpc.ts';
import { AsyncQueue } from '../../../lib/transport/receive.ts';
import {
  ConfigError,
  InvariantViolation,
  StorageError,
  TransportError,
} from '../../../lib/util/errors.ts';
import { manualClock } from '../../support/manual-clock.ts';

function channel(t: ExecutionContext): { near: MessagePort; far: MessagePort } {
  const { port1: near, port2: far } = new MessageChannel();
  t.teardown(() => near.close());
  return { near, far };
}

/** A line whose other end is only a port: a parcel is taken when the test says so. */
function setUp(t: ExecutionContext) {
  const { near, far } = channel(t);
  const clock = manualClock();
  const line = new Line<string>(near, clock, () => {});
  const parcel = async (): Promise<{ letters: string[]; taken: number }> =>
    (await once(far, 'message'))[0];
  const acknowledge = async (taken: number): Promise<void> => {
    const heard = once(near, 'message');
    far.postMessage({ letters: [], taken });
    await heard;
  };
  const fill = (): void => {
    for (let i = 0; i < PARCELS_MAX; i += 1) {
      line.send(`${i}`);
      line.flush();
    }
  };
  return { line, clock, far, parcel, acknowledge, fill };
}

test('no more than so many parcels are on their way: what is said meanwhile leaves as one', async (t) => {
  const { line, clock, far, acknowledge, fill } = setUp(t);
  const arrived: string[][] = [];
  far.on('message', ({ letters }: { letters: string[] }) => arrived.push(letters));
  fill();
  t.true(line.isFull);
  line.send('x');
  line.send('y');
  clock.runDeferred();
  line.flush();
  while (arrived.length < PARCELS_MAX) await new Promise(setImmediate);
  const hasRoom = line.room();
  await acknowledge(1);
  await hasRoom;
  t.is(arrived.length, PARCELS_MAX);
  const last = once(far, 'message');
  clock.runDeferred();
  await last;
  t.deepEqual(arrived.at(-1), ['x', 'y']);
  t.true(line.isFull);
});

test('while the other side is too far behind nothing is taken from a socket', async (t) => {
  const { line, acknowledge, fill } = setUp(t);
  const socket = new AsyncQueue<string>();
  const iterator = line.heldBack(socket)[Symbol.asyncIterator]();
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
  const { near, far } = channel(t);
  let taken = 0;
  const count = (): void => {
    taken += 1;
  };
  const lines = [near, far].map((port) => new Line<number>(port, realClock, count));
  for (const line of lines) {
    for (let i = 0; i <= PARCELS_MAX; i += 1) {
      line.send(i);
      line.flush();
    }
  }
  t.deepEqual(
    lines.map(({ isFull }) => isFull),
    [true, true],
  );
  for (let trips = 0; trips < 1000 && taken < 2 * (PARCELS_MAX + 1); trips += 1) {
    await new Promise(setImmediate);
  }
  t.is(taken, 2 * (PARCELS_MAX + 1));
});

test('the last word leaves at once, however far behind the other side is', async (t) => {
  const { line, far, fill } = setUp(t);
  const arrived: string[] = [];
  far.on('message', ({ letters }: { letters: string[] }) => arrived.push(...letters));
  fill();
  line.send('before');
  line.sendLast('last');
  while (arrived.length < PARCELS_MAX + 2) await new Promise(setImmediate);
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
  const own = withOwnBytes(value);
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
    const arrived = unpackFault(structuredClone(packFault(error)));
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
  t.is(unpackFault(packFault('a word')).message, 'a word');
});

test('a letter that nobody waits for travels with the next one, or a little later', async (t) => {
  const { line, clock, parcel } = setUp(t);
  const first = parcel();
  line.sendQuietly('a');
  t.is(clock.runDeferred(), 0);
  line.send('b');
  clock.runDeferred();
  t.deepEqual((await first).letters, ['a', 'b']);
  const second = parcel();
  line.sendQuietly('c');
  clock.advance(20);
  t.deepEqual((await second).letters, ['c']);
});

test('a letter may be taken back until it has left', (t) => {
  const { line, clock } = setUp(t);
  line.send('a');
  t.true(line.takeBack('a'));
  t.false(line.takeBack('a'));
  line.send('b');
  clock.runDeferred();
  t.false(line.takeBack('b'));
});
