import test from 'ava';
import {
  ORIGIN_SCENARIOS,
  type OriginScenario,
  runOriginScenario,
} from '../../../lib/sim/faults/origins.ts';
import { kvSystem } from '../../../lib/sim/kv-system.ts';
import { quietPlan } from '../../../lib/sim/scenarios/cluster.ts';

for (const name of Object.keys(ORIGIN_SCENARIOS) as readonly OriginScenario[]) {
  test.serial(`no node mixes the logs of two clusters when ${name}`, async (t) => {
    await t.notThrowsAsync(runOriginScenario(name, quietPlan(3), kvSystem));
  });
}
