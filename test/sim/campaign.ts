import {
  addTo,
  Campaign,
  checkDeterminism,
  type ResultListener,
  type SimulateOptions,
  type SimulationFailure,
} from '../../lib/sim/campaign.ts';
import { createCounters, FAULT_NAMES, FAULTS, type Fault } from '../../lib/sim/faults/kinds.ts';
import { selectSystem } from './built-in-systems.ts';
import { LATENCY_BOUNDS, type LatencyBound } from './checkers/latency-bounds.ts';
import { COVERAGE_POINT_NAMES, COVERAGE_POINTS, type CoveragePoint } from './coverage.ts';
import {
  type CatalogEntry,
  runScenario,
  SCENARIO_CYCLE,
  type ScenarioResult,
} from './run-scenario.ts';
import { type FullResult, getFullResult, runPlan } from './run-seed.ts';
import { generateSeedPlan, getSeedRole } from './seed-cycle.ts';
import { runOnSmallDisks } from './small-disks/run.ts';

/** The minimum fraction of runs in which each fault must take effect to count as tested. */
const MIN_FAULT_RATE = 0.05;
/** With fewer runs than this, a low fault rate may be coincidence. */
const MIN_RUNS_FOR_FAULT_RATE = 200;
/** Without the scenarios, some coverage points occur only once in hundreds of runs. */
const MIN_RUNS_FOR_COVERAGE = 5000;

/** Tests the built-in system of each seed, runs some on small disks, and judges the coverage. */
export class FullCampaign extends Campaign<FullResult> {
  /** The runs on small disks do not follow the seed's plan, so the other statistics leave them out. */
  smallDiskRuns = 0;
  /** Of the other statistics, only the coverage includes the scenarios. */
  scenarioRuns = 0;
  readonly #runsWithFault = createCounters(FAULTS);
  readonly coverage = createCounters(COVERAGE_POINTS);
  /** For each latency bound, the highest ratio of measured time to limit in any run. */
  readonly #latencyRatios = createCounters(LATENCY_BOUNDS);

  constructor() {
    super((seed, changes) => runPlan(generateSeedPlan(seed, changes), selectSystem(seed)));
  }

  protected override async runSeed(
    seed: number,
    options: SimulateOptions,
    onResult: ResultListener,
  ): Promise<SimulationFailure | null> {
    return (
      (await super.runSeed(seed, options, onResult)) ??
      this.#runOnSmallDisks(seed, options, onResult)
    );
  }

  /** The seed alone determines a run on small disks, so a failure has nothing to shrink. */
  async #runOnSmallDisks(
    seed: number,
    { twice = false, changes = {} }: SimulateOptions,
    onResult: ResultListener,
  ): Promise<SimulationFailure | null> {
    if (!getSeedRole(seed).hasSmallDisks) return null;
    const run = async (): Promise<FullResult> => getFullResult(await runOnSmallDisks(seed));
    const first = await run();
    this.smallDiskRuns += 1;
    const result = twice ? await checkDeterminism(first, run, ' on small disks') : first;
    onResult(result, false);
    return result.violation && { original: result, shrunk: { changes, played: result, runs: 0 } };
  }

  /** Runs scenarios with one seed. Returns the first that fails, or null. */
  async runScenarios(
    scenarios: readonly CatalogEntry[],
    seed: number,
    twice: boolean,
  ): Promise<ScenarioResult | null> {
    for (const scenario of scenarios) {
      const run = (): Promise<ScenarioResult> => runScenario(scenario, seed);
      const first = await run();
      this.scenarioRuns += 1;
      addTo(this.coverage, first.coverage);
      const result = twice ? await checkDeterminism(first, run) : first;
      if (result.violation) return result;
    }
    return null;
  }

  protected override add(result: FullResult): void {
    super.add(result);
    const { faults, coverage, service } = result;
    addTo(this.coverage, coverage);
    for (const name of FAULT_NAMES) if (faults[name] > 0) this.#runsWithFault[name] += 1;
    for (const name of Object.keys(service) as LatencyBound[])
      this.#latencyRatios[name] = Math.max(this.#latencyRatios[name], service[name]);
  }

  /** The faults that almost never took effect. Empty until there are enough runs to judge. */
  get idleFaults(): readonly Fault[] {
    if (this.total.seeds < MIN_RUNS_FOR_FAULT_RATE) return [];
    return FAULT_NAMES.filter((name) => this.faultRate(name) < MIN_FAULT_RATE);
  }

  /** The coverage points that no run reached. Empty until there are enough runs to judge. */
  get missedCoverage(): readonly CoveragePoint[] {
    const seedsNeeded = this.scenarioRuns > 0 ? SCENARIO_CYCLE : MIN_RUNS_FOR_COVERAGE;
    if (this.total.seeds < seedsNeeded) return [];
    return COVERAGE_POINT_NAMES.filter((name) => this.coverage[name] === 0);
  }

  /** Returns the fraction of runs in which a fault took effect. */
  faultRate(name: Fault): number {
    return this.#runsWithFault[name] / Math.max(1, this.total.seeds);
  }

  override summary(): Record<string, unknown> {
    return {
      ...super.summary(),
      small_disk_runs: this.smallDiskRuns,
      scenario_runs: this.scenarioRuns,
      idle_faults: this.idleFaults,
      places: this.coverage,
      missed_places: this.missedCoverage,
      service: this.#latencyRatios,
    };
  }
}
