/** Seeds of long campaigns that reach a situation for which no script exists. */
import test from 'ava';
import { runSeed } from '../../../lib/sim/run-seed.ts';
import { runOnSmallDisks } from '../../../lib/sim/small-disks/run.ts';

test.serial('a node starts if its disk has filled up since a power failure', async (t) => {
  t.is((await runOnSmallDisks(792_176)).violation, null);
});

test.serial('a TTL that is due just after a clock entry expires with the next one', async (t) => {
  t.is((await runSeed(792_222)).violation, null);
});

test.serial(
  'a worker that dies after it has returned its jobs does not isolate them',
  async (t) => {
    t.is((await runSeed(795_195)).violation, null);
  },
);
