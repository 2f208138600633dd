/** A short form of `npm run simulate -- --seeds 20`: a random run of each role, and the scenarios. */
import test from 'ava';
import { FAULT_NAMES } from '../../../lib/sim/faults/kinds.ts';
import { selectSystem } from '../../sim/built-in-systems.ts';
import { COVERAGE_POINT_NAMES, type CoveragePoint } from '../../sim/coverage.ts';
import { runScenario, SCENARIO_CYCLE } from '../../sim/run-scenario.ts';
import { type FullResult, runPlan } from '../../sim/run-seed.ts';
import { getScenariosOfSeed } from '../../sim/scenarios/catalog.ts';
import { generateSeedPlan, getSeedRole } from '../../sim/seed-cycle.ts';

/** Any eight consecutive seeds have every role of seed-cycle.ts. These were chosen only for their speed. */
const FIRST_SEED = 5;
const LAST_SEED = 12;
const RUNS_MAX = 20;
/** Situations that random runs must reach often, and not just once in a long campaign. */
const COMMON_POINTS: readonly CoveragePoint[] = [
  'flushOverlapped',
  'snapshotOverlapped',
  'sessionReordered',
  'quorumRead',
  'watchReread',
  'machineCalled',
];
/** The suites that are left out, because other tests run them or their workloads. */
const OMITTED_SUITES = [
  // The tests of reloads, job fields, short scenarios and small disks run these.
  'reload',
  'timeliness',
  'group-model',
  'job-fields',
  'watches',
  'watch-bundles',
  'space',
  // These run one workload under random faults, as the random runs below do.
  'queues',
  'unawaited-calls',
];
/** The suites in which a job fails with an error that has a stack. */
const SUITES_WITH_FAILING_JOBS = ['workers', 'full-workers'];

const runs: FullResult[] = [];
const reached = new Set<CoveragePoint>();

/** Runs the random plan of a seed. small-disks.slow.ts has the runs on small disks. */
async function runAtRandom(seed: number): Promise<FullResult> {
  const result = await runPlan(generateSeedPlan(seed), selectSystem(seed));
  runs.push(result);
  return result;
}

function findRarePoints(): readonly CoveragePoint[] {
  const countRuns = (point: CoveragePoint): number =>
    runs.filter(({ coverage }) => coverage[point] > 0).length;
  return COMMON_POINTS.filter((point) => countRuns(point) < 2);
}

function listInjectedFaults(): readonly string[] {
  return FAULT_NAMES.filter((name) => runs.some(({ faults }) => faults[name] > 0));
}

function hasMostFaults(): boolean {
  return listInjectedFaults().length > 0.8 * FAULT_NAMES.length;
}

for (let seed = FIRST_SEED; seed <= LAST_SEED; seed += 1) {
  test.serial(`the random run of seed ${seed} has no violation`, async (t) => {
    const { violation, tally } = await runAtRandom(seed);
    t.is(violation, null);
    t.true(tally.elections > 0);
  });
}

test.serial(
  'random runs inject nearly every fault, and repeat the common situations',
  async (t) => {
    const isCovered = (): boolean => hasMostFaults() && findRarePoints().length === 0;
    for (let seed = LAST_SEED + 1; runs.length < RUNS_MAX && !isCovered(); seed += 1) {
      // A seed with queues has the same kinds of fault, and can take a minute.
      if (getSeedRole(seed).system === 'queues') continue;
      t.is((await runAtRandom(seed)).violation, null, `seed ${seed}`);
    }
    t.log(`${runs.length} runs`);
    t.true(hasMostFaults(), `only ${listInjectedFaults()}`);
    t.deepEqual(findRarePoints(), []);
  },
);

for (let seed = 1; seed <= SCENARIO_CYCLE; seed += 1) {
  for (const scenario of getScenariosOfSeed(seed)) {
    if (OMITTED_SUITES.includes(scenario.suite)) continue;
    test.serial(`seed ${seed}, scenario ${scenario.name}: ${scenario.title}`, async (t) => {
      const hasFailingJobs = SUITES_WITH_FAILING_JOBS.includes(scenario.suite);
      const lines: string[] = [];
      // Further rounds follow only until the scenario has reached its points.
      const { violation, coverage } = await runScenario({ ...scenario, rounds: 1 }, seed, (sim) => {
        if (hasFailingJobs)
          sim.addTracer({ onClient: (_at, _client, _node, text) => void lines.push(text()) });
      });
      t.is(violation, null);
      t.deepEqual(
        scenario.reaches.filter((point) => coverage[point] === 0),
        [],
      );
      for (const point of COVERAGE_POINT_NAMES) if (coverage[point] > 0) reached.add(point);
      if (!hasFailingJobs) return;
      // A frame has the path of the checkout, whose length would change the run of a seed.
      const releases = lines.filter((line) => /^sends \d+: queue\.release .*reason=/.test(line));
      t.true(releases.length > 0);
      t.deepEqual(
        releases.filter((line) => line.includes('\n  at ')),
        [],
        'a failed job has no stack frames',
      );
    });
  }
}

test.serial('the scenarios reach every coverage point', (t) => {
  t.deepEqual(
    COVERAGE_POINT_NAMES.filter((point) => !reached.has(point)),
    [],
  );
});
