import test from 'ava';
import type { Input } from '../../../lib/raft/input.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import type { Message } from '../../../lib/raft/message.ts';
import { EntryGate } from '../../../lib/server/service/space/entry-gate.ts';
import { SpaceGauges } from '../../../lib/server/service/space/gauges.ts';
import { manualClock } from '../../support/manual-clock.ts';

const ENTRY_BYTES = 100_000;

function setUpGate(values: Parameters<SpaceGauges['set']>[0]) {
  const [clock, gauges, delivered] = [manualClock(), new SpaceGauges(), [] as number[]];
  gauges.set({ free: 1 << 20, ...values });
  const gate = new EntryGate(clock, gauges, ({ message }: Input<'Received'>) => {
    if (message.kind === 'AppendEntries') delivered.push(...message.entries.map((e) => e.index));
  });
  const receive = (message: Message): void => gate.receive({ kind: 'Received', from: 1, message });
  const append = (first: number, count: number, commit = 100): void => {
    const entries = Array.from({ length: count }, (_, i) =>
      makeEntry(first + i, 1, 'command', Buffer.alloc(ENTRY_BYTES)),
    );
    const prev = { index: first - 1, term: 1 };
    receive({ kind: 'AppendEntries', term: 1, prev, entries, commit });
  };
  return { clock, gauges, delivered, receive, append };
}

test('a follower receives as many entries as fit, and the rest in order once it has room', (t) => {
  const { clock, gauges, delivered, append } = setUpGate({ logRoom: 2.5 * ENTRY_BYTES });
  append(1, 3);
  append(4, 2);
  // The leader sends the unacknowledged entries again.
  append(3, 3);
  clock.advance(1000);
  t.deepEqual(delivered, [1, 2]);
  gauges.set({ logRoom: 10 * ENTRY_BYTES, measuredIndex: 2 });
  clock.advance(100);
  t.deepEqual(delivered, [1, 2, 3, 4, 5]);
});

test('a full voter that the quorum needs receives new entries, but no backlog', (t) => {
  const { delivered, append } = setUpGate({ logRoom: 0, isNeeded: 1 });
  append(1, 1, 0);
  append(2, 1, 100);
  t.deepEqual(delivered, [1]);
});

test('a node that wins an election no longer waits for the space of held entries', (t) => {
  const { gauges, receive, append } = setUpGate({ logRoom: 0 });
  append(1, 1);
  t.true(gauges.get('awaitedBytes') > gauges.get('free'));
  receive({ kind: 'RequestVoteReply', term: 2, granted: true });
  t.is(gauges.get('awaitedBytes'), 0);
});
