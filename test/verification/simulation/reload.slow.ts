import test from 'ava';
import { runScenario } from '../../sim/run-scenario.ts';
import { findScenarios } from '../../sim/scenarios/catalog.ts';
import { checkReloads } from '../../sim/scenarios/reload/check.ts';
import { OperationCoverage } from '../../sim/scenarios/reload/coverage.ts';

for (const scenario of findScenarios('reload')) {
  test.serial('a reload changes no reply or state, with any operation and argument', async (t) => {
    const coverage = new OperationCoverage();
    const run = (seed: number): void => checkReloads(seed, coverage);
    t.is((await runScenario({ ...scenario, run }, 1)).violation, null);
    t.deepEqual(
      coverage.missing,
      [],
      'add values with an effect to test/sim/scenarios/reload/requests.ts',
    );
  });
}
