/** Seeds of long campaigns that reach a situation for which no script exists. */
import test from 'ava';
import { runOnSmallDisks } from '../../../lib/sim/small-disks/run.ts';

test.serial('a node starts if its disk has filled up since a power failure', async (t) => {
  t.is((await runOnSmallDisks(792_176)).violation, null);
});
