import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import test from 'ava';
import { adaptHeapGrowth, HeapGrowth } from '../../../lib/server/startup/tune-process.ts';

const BUSY: readonly number[] = Array(11).fill(700);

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

test('the growth doubles with every four collections in quick succession, up to 200%', (t) => {
  t.is(growthAfter(800, 800, 800, 800), 50);
  t.is(growthAfter(700, 700, 700), 100);
  t.is(growthAfter(700, 700, 700, 700, 700, 700), 100);
  t.is(growthAfter(...BUSY), 200);
  t.is(growthAfter(...BUSY, ...BUSY), 200);
});

test('the three collections that shrink an idle heap do not raise its growth', (t) => {
  t.is(growthAfter(8000, 500, 500, 8000), 50);
});

test('the growth falls after a quiet minute, and not in a pause between two bursts', (t) => {
  t.is(growthAfter(...BUSY, 2000, 10_000, 10_000, 10_000), 200);
  t.is(growthAfter(...BUSY, 30_000, 30_000, 30_000, 30_000), 100);
  t.is(growthAfter(...BUSY, ...Array(20).fill(30_000)), 50);
});

test('only the full collections of the process count, and a change sets the flag once', async (t) => {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as NodeJS.GCFunction;
  const flags: string[] = [];
  // With a frozen clock, the collections are frequent however slow the host is.
  const now = (): number => 0;
  adaptHeapGrowth((flag) => flags.push(flag), now);
  const runCollections = async (type: 'minor' | 'major') => {
    for (let i = 0; i < 16; i += 1) {
      collect({ type });
      await sleep(5);
    }
    return flags.map((flag) => flag.replace('--heap-growing-percent=', ''));
  };
  t.deepEqual(await runCollections('minor'), ['50']);
  t.deepEqual(await runCollections('major'), ['50', '100', '200']);
});
