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

test('no acknowledged write is lost in any crash state of one operation with the other settings', async (t) => {
  for (const setting of SETTINGS.slice(1)) {
    const options = { operations: 1, seconds: 100, settings: [setting] };
    const { exhaustiveTo, failure } = await explore(options);
    t.deepEqual([failure, exhaustiveTo], [null, 1]);
  }
});
