import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { createIdentityWriter } from '../../../lib/server/startup/join-options.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { manualClock } from '../../support/manual-clock.ts';

test('a removed node waits only a limited time for its disk before it stops', async (t) => {
  const clock = manualClock();
  const directory = { change: () => new Promise(() => {}) };
  let stops = 0;
  const persist = createIdentityWriter(directory as never, { logger: SILENT, clock }, () => {
    stops += 1;
  });
  void persist({ removed: 7 });
  await setImmediate();
  t.is(stops, 0);
  clock.advance(5000);
  await setImmediate();
  t.is(stops, 1);
});
