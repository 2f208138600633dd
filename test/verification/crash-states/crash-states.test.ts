import test from 'ava';
import { explore, replay, SETTINGS } from './search.ts';

/** So many operations in each setting; `npm run proof` tries more. */
const OPERATIONS = [2, 1, 1];

test('D04 D05 D10 D11 D26: whatever a crash or rot leaves of two operations, nothing acknowledged is lost', async (t) => {
  for (const [number, setting] of SETTINGS.entries()) {
    const operations = OPERATIONS[number] ?? 1;
    const { exhaustiveTo, failure, ...met } = await explore({
      operations,
      seconds: 100,
      settings: [setting],
    });
    t.deepEqual([failure, exhaustiveTo], [null, operations]);
    const { states, distinct, rotten } = met;
    if (operations > 1) t.true(states > 10_000 && distinct > 3000 && rotten > 1000);
  }
});

test('D26: a longer sequence goes through two segments and survives as well', async (t) => {
  const operations = ['small', 'large', 'replace', 'two', 'vote'] as const;
  for (const setting of SETTINGS) {
    const { failure, distinct } = await replay(setting, operations, false);
    t.is(failure, null);
    t.true(distinct > 30);
  }
});
