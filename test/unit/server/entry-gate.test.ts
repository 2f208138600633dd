import test from 'ava';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import type { Input } from '../../../lib/raft/input.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import type { Message } from '../../../lib/raft/message.ts';
import type { NodeLimits } from '../../../lib/server/context.ts';
import { EntryGate } from '../../../lib/server/service/space/entry-gate.ts';
import { SpaceGauges } from '../../../lib/server/service/space/gauges.ts';
import { manualClock } from '../../support/manual-clock.ts';

const ENTRY_BYTES = 100_000;
const PUT = pack({ id: 1, op: 'put', key: 'a', value: Buffer.alloc(ENTRY_BYTES) });
const DELETE = pack({ id: 2, op: 'delete', key: 'a' });

function setUpGate(values: Parameters<SpaceGauges['set']>[0]) {
  const [clock, gauges, delivered] = [manualClock(), new SpaceGauges(), [] as number[]];
  gauges.set(values);
  const limits = { pendingBytes: 1 << 20 } as NodeLimits;
  const context = { clock, limits, isBuiltInMachine: true };
  const gate = new EntryGate(context, gauges, ({ message }: Input<'Received'>) => {
    if (message.kind === 'AppendEntries') delivered.push(...message.entries.map((e) => e.index));
  });
  const receive = (message: Message): void => gate.receive({ kind: 'Received', from: 1, message });
  const append = (first: number, count: number, { commit = 100, term = 1, payload = PUT } = {}) => {
    const entries = Array.from({ length: count }, (_, i) =>
      makeEntry(first + i, 1, 'command', payload),
    );
    const prev = { index: first - 1, term: 1 };
    receive({ kind: 'AppendEntries', term, prev, entries, commit });
  };
  return { clock, gauges, delivered, receive, append };
}

test('a follower receives as many entries as fit, and the rest in order once it has room', (t) => {
  const { clock, gauges, delivered, append } = setUpGate({ writable: 2 * ENTRY_BYTES });
  append(1, 3);
  append(4, 2);
  // The leader sends the unacknowledged entries again.
  append(3, 3);
  clock.advance(1000);
  t.deepEqual(delivered, [1, 2]);
  gauges.set({ writable: 10 * ENTRY_BYTES, measuredIndex: 2 });
  clock.advance(100);
  t.deepEqual(delivered, [1, 2, 3, 4, 5]);
});

test('a full follower receives deletes until its reserve is used up', (t) => {
  const { gauges, delivered, append } = setUpGate({ writable: 0 });
  append(1, 2, { payload: DELETE });
  gauges.set({ isExhausted: 1 });
  append(3, 1, { payload: DELETE });
  t.deepEqual(delivered, [1, 2]);
});

test('a follower takes more entries of an earlier term, which cannot commit on their own', (t) => {
  const { delivered, append } = setUpGate({ writable: 2.1 * ENTRY_BYTES });
  append(1, 6, { commit: 0, term: 2 });
  t.deepEqual(delivered, [1, 2, 3, 4]);
});

test('a full voter that the quorum needs receives new entries, but no backlog', (t) => {
  const { delivered, append } = setUpGate({ writable: 0, isNeeded: 1 });
  append(1, 1, { commit: 0 });
  append(2, 1);
  t.deepEqual(delivered, [1]);
});

test('a node that wins an election no longer waits for the space of held entries', (t) => {
  const { gauges, receive, append } = setUpGate({ writable: 0 });
  append(1, 1);
  t.true(gauges.get('awaitedEntry') > ENTRY_BYTES);
  receive({ kind: 'RequestVoteReply', term: 2, granted: true });
  t.is(gauges.get('awaitedEntry'), 0);
});
