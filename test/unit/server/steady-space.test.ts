import test from 'ava';
import { SteadySpace } from '../../../lib/server/service/space/steady-space.ts';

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
