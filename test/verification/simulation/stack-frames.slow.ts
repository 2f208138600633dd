import test from 'ava';
import { findScenarios } from '../../../lib/scenarios/catalog.ts';
import { runScenario } from '../../../lib/sim/run-scenario.ts';

// A frame has the path of the checkout, whose length would change the run of a seed.
for (const scenario of ['workers', 'full-workers'].flatMap(findScenarios)) {
  test.serial(`the jobs of the scenario ${scenario.name} get no stack frames`, async (t) => {
    const lines: string[] = [];
    const { violation } = await runScenario(scenario, 1, (sim) =>
      sim.addTracer({ onClient: (_at, _client, _node, text) => void lines.push(text()) }),
    );
    const releases = lines.filter((line) => /^sends \d+: queue\.release .*reason=/.test(line));
    t.is(violation, null);
    t.true(releases.length > 0);
    t.deepEqual(
      releases.filter((line) => line.includes('\n  at ')),
      [],
    );
  });
}
