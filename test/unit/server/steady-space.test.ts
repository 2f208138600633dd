import test from 'ava';
import { SteadySpace } from '../../../lib/server/disk/steady-space.ts';

const MIB = 1 << 20;

function measure(steady: SteadySpace, files: number, free: number, now: number): number {
  const sizes = { space: (files + free) * MIB, files: files * MIB, free: free * MIB };
  return steady.update(sizes, now) / MIB;
}

test('a drop in space that a removed file can explain counts only if it lasts', (t) => {
  const steady = new SteadySpace();
  measure(steady, 100, 50, 0);
  t.deepEqual(
    [10, 1000, 2000, 3000].map((now) => measure(steady, 20, 50, now)),
    [150, 150, 70, 70],
  );
});

for (const [condition, before, after] of [
  ['exceeds the files of the node', 4000, 8],
  ['leaves nothing free', 50, 0],
] as const) {
  test(`a drop in space counts at once if it ${condition}`, (t) => {
    const steady = new SteadySpace();
    measure(steady, 100, before, 0);
    t.is(measure(steady, 100, after, 10), 100 + after);
  });
}

test('a replaced database file counts as space for as long as its defragmentation runs', (t) => {
  const steady = new SteadySpace();
  const update = (space: number, now: number, isReplacing: boolean): number =>
    steady.update({ space, files: 6e7, free: 1e7 }, now, isReplacing);
  update(1e8, 0, true);
  for (const now of [1000, 2000, 3000]) t.is(update(7e7, now, true), 1e8);
  update(7e7, 4000, false);
  t.is(update(7e7, 5000, false), 7e7);
});
