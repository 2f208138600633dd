import test from 'ava';
import { FullCampaign } from '../../sim/campaign.ts';
import { COVERAGE_POINT_NAMES } from '../../sim/coverage.ts';
import { type CatalogEntry, runScenario } from '../../sim/run-scenario.ts';
import { CATALOG, getScenariosOfSeed } from '../../sim/scenarios/catalog.ts';
import { ScriptedCluster } from '../../sim/scenarios/cluster.ts';
import { MUTANTS } from '../mutation/registry.ts';

function define(run: CatalogEntry['run']): CatalogEntry {
  return { name: 'test', suite: 'test', title: 'test', rounds: 1, reaches: ['busy'], run };
}

test('a scenario is responsible for each coverage point', (t) => {
  const declared = CATALOG.flatMap(({ reaches }) => reaches);
  t.deepEqual(
    COVERAGE_POINT_NAMES.filter((point) => !declared.includes(point)),
    [],
  );
});

test('twenty consecutive seeds run each scenario once', (t) => {
  const scenarios = Array.from({ length: 20 }, (_, i) => getScenariosOfSeed(4711 + i)).flat();
  t.deepEqual(scenarios.map(({ name }) => name).sort(), CATALOG.map(({ name }) => name).sort());
});

test('each detector is a suite, a random run of simulate or a command of its own', (t) => {
  const known = [
    ...CATALOG.map(({ suite }) => suite),
    'sim',
    'small-disks',
    'steps',
    'explore',
    'crash-states',
  ];
  t.deepEqual(
    MUTANTS.flatMap(({ detectors }) => detectors).filter((name) => !known.includes(name)),
    [],
  );
});

test.serial(
  'a scenario is not repeated after a violation, even one that it does not throw',
  async (t) => {
    let rounds = 0;
    const scenario = define(() => {
      rounds += 1;
      if (rounds === 2) new ScriptedCluster(1).sim.fail('planted fault');
    });
    t.is((await runScenario(scenario, 1)).violation?.message, 'planted fault');
    t.is(rounds, 2);
  },
);

test.serial('a campaign with scenarios reports a missed point from twenty seeds on', async (t) => {
  const campaign = new FullCampaign();
  await campaign.runScenarios([define(() => {})], 1, false);
  campaign.total.seeds = 19;
  t.deepEqual(campaign.missedCoverage, []);
  campaign.total.seeds = 20;
  t.true(campaign.missedCoverage.includes('busy'));
});
