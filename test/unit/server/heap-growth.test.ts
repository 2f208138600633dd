import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import test from 'ava';
import { adaptHeapGrowth, HeapGrowth } from '../../../lib/server/startup/tune-process.ts';

const BUSY = [900, 900, 900, 900, 900];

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
  t.is(growthAfter(1100, 1100, 1100, 1100), 25);
  t.is(growthAfter(900, 900, 900), 50);
  t.is(growthAfter(...BUSY), 200);
  t.is(growthAfter(...BUSY, ...BUSY), 200);
});

test('the three collections that shrink an idle heap do not raise its growth', (t) => {
  t.is(growthAfter(8000, 500, 500, 8000), 25);
});

test('the growth falls only when collections are rarer than the higher growth explains', (t) => {
  t.is(growthAfter(...BUSY, 2000, 2000, 2000), 200);
  t.is(growthAfter(...BUSY, 10_000), 100);
  t.is(growthAfter(...BUSY, 10_000, 10_000, 10_000, 10_000), 25);
});

test('only the full collections of the process count, and a change sets the flag once', async (t) => {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as NodeJS.GCFunction;
  const flags: string[] = [];
  // With a frozen clock, the collections are frequent however slow the host is.
  const now = (): number => 0;
  adaptHeapGrowth((flag) => flags.push(flag), now);
  const runCollections = async (type: 'minor' | 'major') => {
    for (let i = 0; i < 10; i += 1) {
      collect({ type });
      await sleep(5);
    }
    return flags.map((flag) => flag.replace('--heap-growing-percent=', ''));
  };
  t.deepEqual(await runCollections('minor'), ['25']);
  t.deepEqual(await runCollections('major'), ['25', '50', '100', '200']);
});
