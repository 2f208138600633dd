import test from 'ava';
import { ORIGIN_SCENARIO_NAMES, runOriginScenario } from '../../sim/faults/origins.ts';
import { kvSystem } from '../../sim/kv-system.ts';
import { quietPlan } from '../../sim/scenarios/cluster.ts';

for (const name of ORIGIN_SCENARIO_NAMES) {
  test.serial(`no node mixes the logs of two clusters when ${name}`, async (t) => {
    await t.notThrowsAsync(runOriginScenario(name, quietPlan(3), kvSystem));
  });
}
