import test from 'ava';
import { explore, SETTINGS } from './search.ts';

test('no acknowledged write is lost in any crash state or corruption of two operations', async (t) => {
  const { exhaustiveTo, failure, states, distinct, rotten } = await explore({
    operations: 2,
    seconds: 100,
    settings: SETTINGS.slice(0, 1),
  });
  t.deepEqual([failure, exhaustiveTo], [null, 2]);
  t.true(states > 10_000 && distinct > 3000 && rotten > 1000);
});
