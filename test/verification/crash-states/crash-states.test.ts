import test from 'ava';
import { explore, replay, SETTINGS } from './search.ts';

/** The sequence length for each setting. The full verification run tries longer sequences. */
const OPERATIONS = [2, 1, 1];

test('no acknowledged write is lost in any crash state or corruption of up to two operations', async (t) => {
  for (const [number, setting] of SETTINGS.entries()) {
    const operations = OPERATIONS[number] ?? 1;
    const { exhaustiveTo, failure, ...counts } = await explore({
      operations,
      seconds: 100,
      settings: [setting],
    });
    t.deepEqual([failure, exhaustiveTo], [null, operations]);
    const { states, distinct, rotten } = counts;
    if (operations > 1) t.true(states > 10_000 && distinct > 3000 && rotten > 1000);
  }
});

test('a longer sequence that spans two segments survives every crash state', async (t) => {
  const operations = ['small', 'large', 'replace', 'two', 'vote'] as const;
  for (const setting of SETTINGS) {
    const { failure, distinct } = await replay(setting, operations, false);
    t.is(failure, null);
    t.true(distinct > 30);
  }
});
