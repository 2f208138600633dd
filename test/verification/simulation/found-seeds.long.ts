/** Like found-seeds.slow.ts, for seeds that take up to a minute. */
import test from 'ava';
import { runSeed } from '../../sim/run-seed.ts';

for (const [title, seed] of [
  ['a publish succeeds while lease renewals keep the leader at its uncommitted limit', 730_262],
  ['a job that has waited for its key keeps its age when its priority changes', 731_022],
  ['a new leader asks for the clocks at once if earlier replies were lost', 750_017],
  ['a paused first leader accepts the cluster ID of its successor', 750_172],
] as const) {
  test.serial(title, async (t) => t.is((await runSeed(seed)).violation, null));
}
