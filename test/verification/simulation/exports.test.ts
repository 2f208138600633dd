import test from 'ava';
import type * as types from '../../../lib/sim/index.ts';
import * as sim from '../../../lib/sim/index.ts';

/** Every type that earlier versions exported. This file does not compile if one is missing. */
type EarlierTypes = [
  types.Answer,
  types.Applied,
  types.Asking<unknown>,
  types.Chance,
  types.Change,
  types.Committed,
  types.Entry,
  types.Fault,
  types.History,
  types.Model<unknown, unknown, unknown>,
  types.Operation,
  types.Plan,
  types.PlanChanges,
  types.Played['places'],
  types.Refusal,
  types.Replay<unknown>,
  types.Reply,
  types.Request,
  types.Row,
  types.Shrunk,
  types.Simulated,
  types.SimulateOptions,
  types.StateMachine,
  types.Subject<unknown>,
  types.Table,
  types.Tables,
  types.Transcript,
  types.Violation,
  types.Watcher,
];

const EARLIER_VALUES = [
  'Chance',
  'checkLinearizable',
  'checkWitness',
  'decodeRequest',
  'FAULTS',
  'keyValues',
  'payloadOf',
  'refuse',
  'simulate',
  'Transcript',
  'unpack',
] as const;

test('raftmq/sim exports every name that earlier versions exported', (t) => {
  null satisfies EarlierTypes | null;
  t.deepEqual(
    EARLIER_VALUES.filter((name) => !(name in sim)),
    [],
  );
});

test('the deprecated names of raftmq/sim are aliases of the current ones', (t) => {
  t.is(sim.Chance, sim.Prng);
  t.is(sim.keyValues, sim.kvSystem);
  t.is(sim.refuse, sim.errorReply);
  t.is(new sim.Chance(7).whole(0, 1e6), new sim.Prng(7).integer(0, 1e6));
});

test('the deprecated Transcript keeps its method names', (t) => {
  const lines: string[] = [];
  const transcript = new sim.Transcript((line) => lines.push(line));
  transcript.noted(1, 2, 'is paused');
  transcript.asked(3, 4, 5, () => 'sends 6');
  t.deepEqual(lines, ['1.00 n2 is paused', '3.00 client 4 at n5: sends 6']);
});
