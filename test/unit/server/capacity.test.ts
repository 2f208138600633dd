import test from 'ava';
import { NEVER, Subject } from 'rxjs';
import { decodeTurn, encodeTurn, STATE } from '../../../lib/diagnostics/recorder/codecs.ts';
import { computeDigest } from '../../../lib/diagnostics/recorder/digest.ts';
import { decodeFields, encodeFields, FieldReader } from '../../../lib/protocol/codec.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import type { Input } from '../../../lib/raft/input.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import type { Message } from '../../../lib/raft/message.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { restoreState } from '../../../lib/raft/state/init.ts';
import { SpaceGauges } from '../../../lib/server/disk/gauges.ts';
import { CapacitySampler } from '../../../lib/server/space/capacity-sampler.ts';
import { watchCapacity } from '../../../streams/timers.ts';
import { manualClock } from '../../support/manual-clock.ts';
import { createNode, from, step } from '../raft/builders.ts';

const ENTRY_BYTES = 100_000;
const PUT = pack({ id: 1, op: 'put', key: 'a', value: Buffer.alloc(ENTRY_BYTES) });
const DELETE = pack({ id: 2, op: 'delete', key: 'a' });

function setUpFollower(values: Parameters<SpaceGauges['room']['set']>[0]) {
  const [clock, gauges, delivered] = [manualClock(), new SpaceGauges(), [] as number[]];
  gauges.room.set(values);
  const [state, output$, stateMachine] = [
    createNode(2),
    new Subject<Output>(),
    { applied: 0, rev: 0 },
  ];
  const context = { space: { gauges } as never, stateMachine, isBuiltInMachine: true };
  const sampler = new CapacitySampler(context, state);
  const turn = (input: Input): void => {
    const output = step(state, sampler.sample({ now: 0, inputs: [input] }));
    delivered.push(...(output.write?.entries ?? []).map(({ index }) => index));
    sampler.onTurn(state);
    output$.next(output);
  };
  watchCapacity(clock, sampler, output$, NEVER).subscribe(turn);
  const receive = (message: Message): void => turn({ kind: 'Received', from: 1, message });
  const append = (first: number, count: number, { commit = 100, term = 1, payload = PUT } = {}) => {
    const entries = Array.from({ length: count }, (_, i) =>
      makeEntry(first + i, 1, 'command', payload),
    );
    const prev = { index: first - 1, term: Math.min(first - 1, 1) };
    receive({ kind: 'AppendEntries', term, prev, entries, commit });
  };
  return { state, stateMachine, sampler, clock, gauges, delivered, receive, append };
}

test('a follower receives as many entries as fit, and the rest in order once it has room', (t) => {
  const { clock, gauges, delivered, append } = setUpFollower({ writable: 2 * ENTRY_BYTES });
  append(1, 3);
  append(4, 2);
  // The leader sends the unacknowledged entries again.
  append(3, 3);
  clock.advance(1000);
  t.deepEqual(delivered, [1, 2]);
  gauges.room.set({ writable: 10 * ENTRY_BYTES, measuredIndex: 2 });
  clock.advance(100);
  t.deepEqual(delivered, [1, 2, 3, 4, 5]);
});

test('a full follower receives deletes until its reserve is used up', (t) => {
  const { gauges, delivered, append } = setUpFollower({ writable: 0 });
  append(1, 2, { payload: DELETE });
  gauges.room.set({ isExhausted: true });
  append(3, 1, { payload: DELETE });
  t.deepEqual(delivered, [1, 2]);
});

test('a follower takes more entries of an earlier term, which cannot commit on their own', (t) => {
  const { delivered, append } = setUpFollower({ writable: 2.1 * ENTRY_BYTES });
  append(1, 6, { commit: 0, term: 2 });
  t.deepEqual(delivered, [1, 2, 3, 4]);
});

test('a full voter that the quorum needs receives new entries, but no backlog', (t) => {
  const { delivered, append } = setUpFollower({ writable: 0, isNeeded: true });
  append(1, 1, { commit: 0 });
  append(2, 1);
  t.deepEqual(delivered, [1]);
});

test('a node in a later term no longer waits for the space of held entries', (t) => {
  const { gauges, receive, append } = setUpFollower({ writable: 0 });
  append(1, 1);
  t.true((gauges.awaitedEntry.bytes ?? 0) > ENTRY_BYTES);
  receive({ kind: 'RequestVoteReply', term: 2, granted: true });
  t.is(gauges.awaitedEntry.bytes, null);
});

test('the ready index is the applied index, as far as the disk is known to have room', (t) => {
  const { stateMachine, gauges, sampler } = setUpFollower({ isAmple: true, readyIndex: 9 });
  const sample = () => sampler.sample({ now: 0, inputs: [] }).inputs;
  stateMachine.applied = 10;
  t.deepEqual(sample(), [{ kind: 'ReadyIndexChanged', index: 9 }]);
  gauges.room.set({ readyIndex: Infinity });
  t.deepEqual(sample(), [{ kind: 'ReadyIndexChanged', index: 10 }]);
});

test('a recording replays held entries alike, although it has no commands', (t) => {
  const { state, gauges, sampler, append } = setUpFollower({ writable: ENTRY_BYTES });
  append(1, 2);
  const copy = restoreState(decodeFields(STATE, new FieldReader(encodeFields(STATE, state))));
  gauges.room.set({ writable: 0.6 * ENTRY_BYTES, measuredIndex: 1 });
  const entries = [DELETE, PUT].map((payload, i) => makeEntry(3 + i, 1, 'command', payload));
  const input = from(1, {
    kind: 'AppendEntries',
    term: 1,
    prev: { index: 2, term: 1 },
    entries,
    commit: 4,
  });
  const turn = sampler.sample({ now: 0, inputs: [input] });
  t.is(computeDigest(step(copy, decodeTurn(encodeTurn(turn)))), computeDigest(step(state, turn)));
  t.is(copy.log.last.index, 3);
});
