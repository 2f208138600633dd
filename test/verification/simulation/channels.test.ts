import test from 'ava';
import { type CatalogEntry, runScenario } from '../../sim/run-scenario.ts';
import { findScenarios } from '../../sim/scenarios/catalog.ts';

test('channels keep their order and report every loss, although nodes and subscribers fail', async (t) => {
  const scenario = findScenarios('channels')[0] as CatalogEntry;
  const { violation, coverage } = await runScenario({ ...scenario, rounds: 1 }, 1);
  t.is(violation, null);
  for (const point of ['channelLoss', 'channelMoved', 'channelQueueFull', 'channelCalm'] as const)
    t.true(coverage[point] > 0, point);
});
