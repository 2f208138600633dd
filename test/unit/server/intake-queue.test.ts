import test from 'ava';
import { IntakeQueue } from '../../../lib/server/service/requests/intake-queue.ts';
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
