import test from 'ava';
import { judge, type Rule } from './judge.ts';
import { createTraffic, type Traffic } from './link.ts';
import type { Call, Fields, Program } from './program.ts';
import type { Outcome } from './run.ts';

const put = (key: string, value: number): Call => {
  return { tick: 0, method: 'put', operation: { op: 'put', key, value }, options: {} };
};
const GET: Call = { tick: 0, method: 'get', operation: { op: 'get', key: 'a' }, options: {} };
const DELETE_IN_PARTS: Call = {
  tick: 0,
  method: 'deletePrefix',
  operation: { op: 'delete.range', prefix: 'a' },
  options: { atomic: false },
};
const EVICTED = { result: null, error: 'the reply is no longer cached' };

/** Judges a run in which each call takes one round trip, except as `changes` says. */
function findRules(
  calls: readonly Call[],
  changes: readonly Partial<Outcome>[],
  { traffic = {}, contents }: { traffic?: Partial<Traffic>; contents?: Fields } = {},
): Rule[] {
  const program: Program = { stored: new Map(), calls, loss: null, hasSession: true };
  const run = {
    outcomes: calls.map((_, i) => {
      return { startedAt: 0, endedAt: 1, result: {}, error: null, ...changes[i] };
    }),
    traffic: { ...createTraffic(), ...traffic },
    contents: new Map(Object.entries(contents ?? {})),
  };
  return judge(program, run, null, contents !== undefined).map(({ rule }) => rule);
}

test('a call of one request may take 3.5 round trips, and no more', (t) => {
  t.deepEqual(findRules([GET], [{ endedAt: 3.5 }]), []);
  t.deepEqual(findRules([GET], [{ endedAt: 3.75 }]), ['program', 'call']);
});

test('a call may wait for deletions in parts only if they cover its key', (t) => {
  const deletions = [DELETE_IN_PARTS, DELETE_IN_PARTS];
  t.deepEqual(findRules([...deletions, put('a', 1)], [{}, {}, { endedAt: 7 }]), []);
  t.deepEqual(findRules([...deletions, put('b', 1)], [{}, {}, { endedAt: 7 }]), ['call']);
});

test('a write may be sent and logged again only if its reply was lost', (t) => {
  const twice = { entries: 2, writes: 2 };
  const lost = { ...twice, lostReplies: 1, lostWriteReplies: 1 };
  t.deepEqual(findRules([put('a', 1)], [], { traffic: twice }), ['entries', 'writes']);
  t.deepEqual(findRules([put('a', 1), GET], [], { traffic: twice }), ['writes']);
  t.deepEqual(findRules([put('a', 1)], [], { traffic: lost }), []);
});

test('no read and no write may fail', (t) => {
  t.deepEqual(findRules([put('a', 1)], [EVICTED]), ['failures']);
  t.deepEqual(findRules([GET], [EVICTED]), ['failures']);
});

test('a read that sees a later write, or a write that is overtaken, violates the order', (t) => {
  const calls = [put('a', 1), GET, put('a', 2)];
  const reading = (value: number) => [{}, { result: { found: true, value } }];
  t.deepEqual(findRules(calls, reading(1), { contents: { a: 2 } }), []);
  t.deepEqual(findRules(calls, reading(2), { contents: { a: 2 } }), ['order']);
  t.deepEqual(findRules(calls, reading(1), { contents: { a: 1 } }), ['order']);
});
