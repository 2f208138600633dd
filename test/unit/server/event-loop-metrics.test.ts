import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import test from 'ava';
import { EventLoopMetrics } from '../../../lib/server/observability/metrics/event-loop.ts';

setFlagsFromString('--expose-gc');
const gc = runInNewContext('gc') as (options?: { type: 'minor' }) => void;

/** Node.js reports a collection within a few iterations of the event loop. */
async function collect(options?: { type: 'minor' }): Promise<void> {
  if (options) gc(options);
  else gc();
  for (let i = 0; i < 5; i += 1) await setImmediate();
}

test('the event loop metrics count collections by kind until monitoring stops', async (t) => {
  const metrics = new EventLoopMetrics((slots) => new Float64Array(slots));
  const count = (kind: 'minor' | 'major'): number => metrics.collections.get(kind)?.count ?? 0;
  const stop = metrics.monitor();
  for (let i = 0; i < 20; i += 1) await collect({ type: 'minor' });
  await collect();
  t.true(count('minor') >= 20);
  t.true(count('major') >= 1 && count('major') < 20);
  stop();
  const before = count('major');
  await collect();
  t.is(count('major'), before);
});
