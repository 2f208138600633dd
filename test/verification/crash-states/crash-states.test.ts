import test from 'ava';
import { explore, replay, SETTINGS } from './search.ts';

// crash-states.long.ts explores the other settings.
test('no acknowledged write is lost in any crash state or corruption of one operation', async (t) => {
  const options = { operations: 1, seconds: 100, settings: SETTINGS.slice(0, 1) };
  const { exhaustiveTo, failure } = await explore(options);
  t.deepEqual([failure, exhaustiveTo], [null, 1]);
});

test('a longer sequence that spans two segments survives every crash state', async (t) => {
  const operations = ['small', 'large', 'replace', 'two', 'vote'] as const;
  for (const setting of SETTINGS) {
    const { failure, distinct } = await replay(setting, operations, false);
    t.is(failure, null);
    t.true(distinct > 30);
  }
});
