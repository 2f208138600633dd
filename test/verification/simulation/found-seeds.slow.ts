/** Seeds of long campaigns that reach a situation for which no script exists. */
import test from 'ava';
import { findScenarios } from '../../../lib/sim/scenarios/catalog.ts';
import { type CatalogEntry, runScenario } from '../../../lib/sim/scenarios/run.ts';

const run = (name: string, seed: number) =>
  runScenario(findScenarios(name)[0] as CatalogEntry, seed);

test.serial(
  'a lone write may get BUSY while a command of the leader fills the limit',
  async (t) => {
    t.is((await run('queues', 792_154)).violation, null);
  },
);
