import test from 'ava';
import type { Input } from '../../../lib/raft/input.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import { createState } from '../../../lib/raft/state/init.ts';
import { entries, from, SETTINGS, step } from './builders.ts';

/** Node 2 has no vote. Each function returns the acknowledgements of its turn. */
function setUp() {
  const configurations = [{ index: 0, configuration: votersOnly([1]) }];
  const state = createState({ id: 2, configurations, settings: SETTINGS, seed: 1 });
  const turn = (...inputs: Input[]) =>
    step(state, { now: 0, inputs }).messagesAfterSync.flatMap(({ message: m }) => {
      if (m.kind !== 'AppendEntriesReply' || m.result !== 'matched') return [];
      return m.notReady ? `${m.index}, not ready` : m.index;
    });
  const send = (added: ReturnType<typeof entries>, commit: number, term = 1) =>
    turn(from(1, { kind: 'AppendEntries', term, prev: state.log.last, entries: added, commit }));
  const append = (last: number, commit: number, term = 1) => {
    const { index } = state.log.last;
    return send(entries('1 '.repeat(last - index), index + 1), commit, term);
  };
  const ready = (index: number) => turn({ kind: 'ReadyIndexChanged', index });
  ready(0);
  return { turn, send, append, ready };
}

test('a learner acknowledges entries once it has applied those that are committed', (t) => {
  const { append, ready } = setUp();
  t.deepEqual([append(10, 10), append(30, 20)], [['10, not ready'], ['30, not ready']]);
  t.deepEqual([ready(9), ready(10), ready(20)], [[], [10], [30]]);
});

test('a learner that is not ready keeps one of its repeated replies', (t) => {
  const { append, ready } = setUp();
  for (let i = 0; i < 100; i += 1) t.deepEqual(append(10, 10), ['10, not ready']);
  t.deepEqual(ready(10), [10]);
});

test('a voter delays nothing, not even what it kept as a learner', (t) => {
  const { append, send } = setUp();
  append(10, 10);
  const promotion = encodeConfiguration(votersOnly([1, 2]));
  t.deepEqual(send([makeEntry(11, 1, 'config', promotion)], 10), [11, 10]);
});

test('a learner drops the acknowledgements that it delayed in an earlier term', (t) => {
  const { append, turn, ready } = setUp();
  append(10, 5);
  turn(from(1, { kind: 'Heartbeat', term: 2, round: 1, commit: { index: 5, term: 1 } }));
  t.deepEqual(ready(5), []);
});

test('a learner that is not ready acknowledges at once, and again when it is', (t) => {
  const { append, ready } = setUp();
  for (let i = 1; i <= 100; i += 1) t.deepEqual(append(i, i), [`${i}, not ready`]);
  t.deepEqual(ready(100), [1, 100]);
});

test('a learner also waits for entries that are committed later in the same turn', (t) => {
  const { turn, ready } = setUp();
  const prev = { index: 0, term: 0 };
  const append = from(1, {
    kind: 'AppendEntries',
    term: 1,
    prev,
    entries: entries('1'),
    commit: 0,
  });
  const commit = from(1, { kind: 'Heartbeat', term: 1, round: 1, commit: { index: 1, term: 1 } });
  t.deepEqual([turn(append, commit), ready(1)], [['1, not ready'], [1]]);
});
