import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import test from 'ava';
import { adaptHeapGrowth, HeapGrowth } from '../../../lib/server/startup/tune-process.ts';

/** Returns the growth after collections with these intervals. */
function growthAfter(...intervals: readonly number[]): number {
  const growth = new HeapGrowth();
  let now = 0;
  growth.onCollected(now);
  for (const interval of intervals) {
    now += interval;
    growth.onCollected(now);
  }
  return growth.percent;
}

test('the heap grows more once full collections are less than a second apart', (t) => {
  t.is(growthAfter(1100, 1100, 1100, 1100), 100);
  t.is(growthAfter(900, 900, 900), 200);
});

test('the three collections that shrink an idle heap do not raise its growth', (t) => {
  t.is(growthAfter(8000, 500, 500, 8000), 100);
});

test('the growth falls only when collections are rarer than the higher growth explains', (t) => {
  t.is(growthAfter(900, 900, 900, 2000, 2000, 2000), 200);
  t.is(growthAfter(900, 900, 900, 10_000), 100);
});

test('each full collection of the process counts, and a change sets the flag once', async (t) => {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  const flags: string[] = [];
  // With a frozen clock, the collections are frequent however slow the host is.
  const now = (): number => 0;
  adaptHeapGrowth((flag) => flags.push(flag), now);
  for (let i = 0; i < 8; i += 1) {
    collect();
    await sleep(5);
  }
  t.deepEqual(flags, ['--heap-growing-percent=100', '--heap-growing-percent=200']);
});
