import test from 'ava';
import { TimerQueue } from '../../../lib/machine/timers.ts';
import { derivePrng } from '../../../lib/sim/prng.ts';

/** A map that counts the timers that are looked up or iterated over. */
class CountingMap extends Map<string, number> {
  visits = 0;

  override get(key: string): number | undefined {
    this.visits += 1;
    return super.get(key);
  }

  override *[Symbol.iterator](): MapIterator<[string, number]> {
    for (const entry of this.entries()) {
      this.visits += 1;
      yield entry;
    }
    return undefined;
  }
}

function drain(queue: TimerQueue): readonly (readonly [string, number])[] {
  const fired: [string, number][] = [];
  for (let timer = queue.first; timer; timer = queue.first) {
    fired.push([timer.key, timer.at]);
    queue.cancel(timer.key);
  }
  return fired;
}

test('timers fire by time and then by key, after random changes and after a restore', (t) => {
  const prng = derivePrng(1, 'timers');
  const dueTimes = new Map<string, number>();
  const queue = new TimerQueue(dueTimes);
  for (let i = 0; i < 30_000; i += 1) {
    const key = `t${prng.integer(1, 8000)}`;
    if (prng.happens(0.3)) queue.cancel(key);
    else queue.set(key, prng.integer(1, 500));
  }
  const expected = [...dueTimes].sort(([a, x], [b, y]) => x - y || (a < b ? -1 : 1));
  const restored = new TimerQueue(new Map(dueTimes));
  t.is([...restored.load()].length, Math.floor(expected.length / 2048));
  t.deepEqual(drain(queue), expected);
  t.deepEqual(drain(restored), expected);
});

test('no operation visits many timers, however many were moved or cancelled', (t) => {
  const dueTimes = new CountingMap();
  const queue = new TimerQueue(dueTimes);
  let mostVisits = 0;
  const measure = (operation: () => unknown): void => {
    dueTimes.visits = 0;
    operation();
    mostVisits = Math.max(mostVisits, dueTimes.visits);
  };
  for (let i = 0; i < 15_000; i += 1) measure(() => queue.set(`t${i % 5000}`, i));
  for (let i = 0; i < 4999; i += 1) measure(() => queue.cancel(`t${i}`));
  measure(() => t.is(queue.first?.key, 't4999'));
  t.is(mostVisits, 1);
});
