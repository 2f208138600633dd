import test from 'ava';
import { runInRotation, runRounds, summarize } from '../../../bench/slices.ts';

test('runRounds measures each subject once per round, in changing orders', async (t) => {
  const calls: string[] = [];
  const results = await runRounds(['a', 'b', 'c'], 12, async (name) => {
    calls.push(name);
    return name;
  });
  const rounds = calls.join('').match(/.../g) ?? [];
  t.deepEqual(
    results,
    [...'abc'].map((name) => Array(12).fill(name)),
  );
  t.deepEqual(
    rounds.map((round) => [...round].sort().join('')),
    Array(12).fill('abc'),
  );
  t.is(new Set(rounds.map((round) => round[0])).size, 3);
});

test('runInRotation gives each subject each place once in as many rounds', async (t) => {
  let calls = '';
  const results = await runInRotation(['a', 'b', 'c'], 3, async (name) => {
    calls += name;
    return calls.length;
  });
  t.is(calls, 'abcbcacab');
  t.deepEqual(results, [
    [1, 6, 8],
    [2, 4, 9],
    [3, 5, 7],
  ]);
});

test('summarize takes ratios within rounds, so a change of the host cancels out', (t) => {
  const slices = (...rates: number[]) =>
    rates.map((ops_per_s) => ({ ops_per_s, p50_ms: 1, p99_ms: 2, server_us: 6000 / ops_per_s }));
  t.like(summarize(slices(100, 600, 40, 300, 50), slices(100, 300, 10, 100, 10)), {
    ops_per_s: 100,
    ratio: 3,
    quartiles: [2, 4],
    cpu_ratio: 0.333,
    cpu_quartiles: [0.25, 0.5],
  });
});
