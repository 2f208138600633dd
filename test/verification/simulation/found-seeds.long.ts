/** Like found-seeds.slow.ts, for seeds that take about a minute. */
import test from 'ava';
import { runSeed } from '../../sim/run-seed.ts';

test.serial(
  'a publish succeeds while lease renewals keep the leader at its uncommitted limit',
  async (t) => {
    t.is((await runSeed(730_262)).violation, null);
  },
);

test.serial(
  'a job that has waited for its key keeps its age when its priority changes',
  async (t) => {
    t.is((await runSeed(731_022)).violation, null);
  },
);
