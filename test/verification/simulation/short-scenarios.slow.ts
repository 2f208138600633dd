import test from 'ava';
import { runScenario } from '../../sim/run-scenario.ts';
import { findScenarios } from '../../sim/scenarios/catalog.ts';

for (const scenario of [
  'watches',
  'watch-bundles',
  'restored/1',
  'timeliness',
  'group-model',
  'time',
].flatMap(findScenarios)) {
  test.serial(`the scenario "${scenario.title}" violates no invariant`, async (t) => {
    t.is((await runScenario(scenario, 1)).violation, null);
  });
}
