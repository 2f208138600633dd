import test from 'ava';
import { splitMaps } from '../../../lib/protocol/client/multi-request.ts';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import { IntakeQueue } from '../../../lib/server/admission/intake-queue.ts';
import type { ClientMessage } from '../../../lib/transport/network.ts';

const MIB = Buffer.alloc(1 << 20);

function createMessages(name: string, count: number, frame = MIB): ClientMessage[] {
  const client = { route: Buffer.from(name), envelope: [] };
  return Array.from({ length: count }, () => ({ client, frames: [frame] }));
}

test('a small burst passes through the queue at once', (t) => {
  const queue = new IntakeQueue();
  const messages = createMessages('a', 256, Buffer.alloc(100));
  t.is(queue.add(messages).burst, messages);
  t.true(queue.isEmpty);
});

test('a full queue rejects the client that filled it, and serves another one next', (t) => {
  const queue = new IntakeQueue();
  const flood = createMessages('a', 100);
  const { burst, rejected } = queue.add(flood);
  t.deepEqual([burst.length, rejected.length], [2, 36]);
  const other = createMessages('b', 4);
  t.deepEqual(queue.add(other), { burst: [], rejected: [] });
  const taken = [...burst];
  while (!queue.isEmpty) taken.push(...queue.takeBurst());
  t.is(taken.indexOf(other[0] as ClientMessage), 3);
  t.deepEqual(
    taken.map((message) => flood.indexOf(message)).filter((index) => index >= 0),
    Array.from({ length: 64 }, (_, i) => i),
  );
  t.is(queue.add(createMessages('a', 64)).rejected.length, 0, 'the room is free again');
});

test('a message with many requests is admitted in parts, between which other clients are served', (t) => {
  const queue = new IntakeQueue();
  const frame = Buffer.concat(
    Array.from({ length: 2500 }, (_, id) => encodeRequest(id, 'get', { key: 'k'.repeat(20) })),
  );
  const other = createMessages('b', 1, Buffer.of(0x80));
  const taken = [...queue.add([...createMessages('a', 1, frame), ...other]).burst];
  t.is(taken.length, 1);
  while (!queue.isEmpty) taken.push(...queue.takeBurst());
  t.is(taken.splice(1, 1)[0], other[0]);
  const frames = taken.flatMap((part) => part.frames);
  t.deepEqual(
    frames.map((part) => splitMaps(part).length),
    [1024, 1024, 452],
  );
  t.true(Buffer.concat(frames).equals(frame));
  const malformed = createMessages('a', 1, frame.subarray(0, -1));
  t.is(queue.add(malformed).burst[0], malformed[0], 'a malformed frame is rejected as a whole');
});
