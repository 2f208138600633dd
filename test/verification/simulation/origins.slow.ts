import test from 'ava';
import { quietPlan } from '../../../lib/scenarios/cluster.ts';
import {
  ORIGIN_SCENARIOS,
  type OriginScenario,
  runOriginScenario,
} from '../../../lib/sim/faults/origins.ts';
import { kvSystem } from '../../../lib/sim/kv-system.ts';

for (const name of Object.keys(ORIGIN_SCENARIOS) as readonly OriginScenario[]) {
  test.serial(`no node mixes the logs of two clusters when ${name}`, async (t) => {
    await t.notThrowsAsync(runOriginScenario(name, quietPlan(3), kvSystem));
  });
}
