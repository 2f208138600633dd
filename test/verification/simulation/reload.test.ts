import test from 'ava';
import { findScenarios } from '../../../lib/scenarios/catalog.ts';
import { checkReloads } from '../../../lib/scenarios/reload/check.ts';
import { OperationCoverage } from '../../../lib/scenarios/reload/coverage.ts';
import { runScenario } from '../../../lib/sim/run-scenario.ts';

for (const scenario of findScenarios('reload')) {
  test.serial('a reload changes no reply or state, with any operation and argument', async (t) => {
    const coverage = new OperationCoverage();
    const run = (seed: number): void => checkReloads(seed, coverage);
    t.is((await runScenario({ ...scenario, run }, 1)).violation, null);
    t.deepEqual(
      coverage.missing,
      [],
      'add values with an effect to lib/scenarios/reload/requests.ts',
    );
  });
}
