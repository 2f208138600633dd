import test from 'ava';
import { cleanUpAfterGrowth } from '../../../lib/server/startup/return-memory.ts';

/** Returns the seconds of the clean-ups of a process whose size in MiB is `sizeAt(second)`. */
function listCleanUps(sizeAt: (second: number) => number, seconds: number): Promise<number[]> {
  const { promise, resolve } = Promise.withResolvers<number[]>();
  const cleanUps: number[] = [];
  let now = 0;
  const wait = async (ms: number): Promise<void> => {
    now += ms / 1000;
    if (now > seconds) await new Promise(() => resolve(cleanUps));
  };
  const readBytes = (): number => sizeAt(now) * 2 ** 20;
  void cleanUpAfterGrowth(() => cleanUps.push(now), readBytes, wait);
  return promise;
}

test('a process that stays below 128 MiB is left alone', async (t) => {
  t.deepEqual(await listCleanUps(() => 127, 1000), []);
});

test('after growth, the pauses between clean-ups double up to a limit', async (t) => {
  const cleanUps = await listCleanUps((second) => (second < 10 ? 100 : 128), 1000);
  t.deepEqual(cleanUps, [10, 15, 25, 45, 85, 165, 325, 645, 965]);
});

test('growth counts from the latest clean-up, and shortens the pauses again', async (t) => {
  const sizeAt = (second: number): number => (second === 10 ? 200 : second < 50 ? 80 : 120);
  t.deepEqual(await listCleanUps(sizeAt, 70), [10, 15, 25, 45, 50, 55, 65]);
});
