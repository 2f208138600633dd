import test from 'ava';
import { LagMeter } from '../../../lib/server/health/freshness.ts';

/** Returns the backlog, in entries, of a node at the time at which it counts as caught up. */
function findBacklog(commitAt: (ms: number) => number, appliedAt: (ms: number) => number) {
  const freshness = new LagMeter();
  for (let ms = 0; ms < 60_000; ms += 250) {
    const applied = Math.min(commitAt(ms), appliedAt(ms));
    freshness.sample(ms, commitAt(ms), applied);
    if (freshness.hasSettled) return commitAt(ms) - applied;
  }
  return null;
}

const underLoad = (ms: number): number => 4000 + ms;

test('a restarted node has not caught up while it still gains on the leader', (t) => {
  t.is(
    findBacklog(underLoad, (ms) => 2 * ms),
    0,
  );
});

test('a restarted node with a constant lag has caught up as far as it can', (t) => {
  t.is(
    findBacklog(underLoad, (ms) => underLoad(ms) - 500),
    500,
  );
});
