/** Seeds of long campaigns that reach a situation for which no script exists. */
import test from 'ava';
import { runSeed } from '../../../lib/sim/run-seed.ts';
import { findScenarios } from '../../../lib/sim/scenarios/catalog.ts';
import { type CatalogEntry, runScenario } from '../../../lib/sim/scenarios/run.ts';
import { runOnSmallDisks } from '../../../lib/sim/small-disks/run.ts';

const run = (name: string, seed: number) =>
  runScenario(findScenarios(name)[0] as CatalogEntry, seed);

test.serial(
  'a lone write may get BUSY while a command of the leader fills the limit',
  async (t) => {
    t.is((await run('queues', 792_154)).violation, null);
  },
);

test.serial('a node starts if its disk has filled up since a power failure', async (t) => {
  t.is((await runOnSmallDisks(792_176)).violation, null);
});

test.serial('a TTL that is due just after a clock entry expires with the next one', async (t) => {
  t.is((await runSeed(792_222)).violation, null);
});
