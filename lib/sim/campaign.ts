import { selectSystem } from './built-in-systems.ts';
import { LATENCY_BOUNDS, type LatencyBound } from './checkers/latency-bounds.ts';
import { COVERAGE_POINT_NAMES, COVERAGE_POINTS, type CoveragePoint } from './coverage.ts';
import { createCounters, FAULT_NAMES, FAULTS, type Fault } from './faults/kinds.ts';
import { generatePlan, type PlanChanges } from './plan.ts';
import {
  type CatalogEntry,
  runScenario,
  SCENARIO_CYCLE,
  type ScenarioResult,
} from './run-scenario.ts';
import { getResult, type RunResult, runPlan } from './run-seed.ts';
import { getSeedRole } from './seed-cycle.ts';
import { cpuUsedMs, type ShrinkResult, shrink } from './shrink.ts';
import { runOnSmallDisks } from './small-disks/run.ts';
import type { SystemUnderTest } from './system-under-test.ts';
import { Violation } from './violation.ts';

/** The minimum fraction of runs in which each fault must take effect to count as tested. */
const MIN_FAULT_RATE = 0.05;
/** With fewer runs than this, a low fault rate may be coincidence. */
const MIN_RUNS_FOR_FAULT_RATE = 200;
/** Without the scenarios, some coverage points occur only once in hundreds of runs. */
const MIN_RUNS_FOR_COVERAGE = 5000;
/** The CPU time budget for shrinking a failing run. */
const SHRINK_SECONDS = 30;

/** The options of `simulate`. */
export type SimulateOptions = {
  /** @default 1 */
  readonly firstSeed?: number;
  /** The maximum number of consecutive seeds to run. */
  readonly seeds: number;
  /**
   * No new run starts after this many seconds.
   * @default Infinity
   */
  readonly seconds?: number;
  /**
   * Runs each seed twice and fails if the two runs differ.
   * @default false
   */
  readonly twice?: boolean;
  /**
   * The time limit for shrinking a failing run to a smaller one.
   * @default 30
   */
  readonly shrinkSeconds?: number;
  /** Overrides that are applied to the plan of every seed. */
  readonly changes?: PlanChanges;
};

/** A failing run, as it was found and after shrinking. */
export type SimulationFailure = {
  readonly original: RunResult;
  readonly shrunk: ShrinkResult;
  /** @deprecated Use `original`. */
  readonly whole: RunResult;
  /** @deprecated Use `shrunk`. */
  readonly small: ShrinkResult;
};

/** The result of `simulate`. */
export type SimulationResult = {
  /** The first failing run, or null if all runs passed. */
  readonly failed: SimulationFailure | null;
  /** Statistics over all runs, such as the number of events, faults and leader changes. */
  readonly summary: Readonly<Record<string, unknown>>;
};

/** Receives the result of each run, and whether a failing run is about to be shrunk. */
type ResultListener = (result: RunResult, isShrinking: boolean) => void;

/** Runs consecutive seeds and accumulates their statistics. */
export class Campaign {
  readonly #system: SystemUnderTest<unknown> | undefined;
  readonly #startedMs = performance.now();
  readonly #startedCpuMs = cpuUsedMs();
  readonly total = {
    seeds: 0,
    events: 0,
    turns: 0,
    inputs: 0,
    applied: 0,
    operations: 0,
    elections: 0,
    simulatedMs: 0,
  };
  /** The runs on small disks do not follow the seed's plan, so the other statistics leave them out. */
  smallDiskRuns = 0;
  /** Of the other statistics, only the coverage includes the scenarios. */
  scenarioRuns = 0;
  readonly faults = createCounters(FAULTS);
  readonly #runsWithFault = createCounters(FAULTS);
  readonly coverage = createCounters(COVERAGE_POINTS);
  /** For each latency bound, the highest ratio of measured time to limit in any run. */
  readonly #latencyRatios = createCounters(LATENCY_BOUNDS);

  /**
   * @param system the system that every seed tests. Without it, each seed tests its built-in system,
   * and some also run the database on small disks.
   */
  constructor(system?: SystemUnderTest<unknown>) {
    this.#system = system;
  }

  /** Runs seeds until one fails or a limit is reached. */
  async run(
    options: SimulateOptions,
    onResult: ResultListener = () => {},
  ): Promise<SimulationFailure | null> {
    const { firstSeed = 1, seeds, seconds = Infinity } = options;
    for (let seed = firstSeed; seed < firstSeed + seeds && this.seconds < seconds; seed += 1) {
      const failure =
        (await this.#runPlan(seed, options, onResult)) ??
        (await this.#runOnSmallDisks(seed, options, onResult));
      if (failure) return failure;
    }
    return null;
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

  async #runPlan(
    seed: number,
    { twice = false, changes = {}, shrinkSeconds = SHRINK_SECONDS }: SimulateOptions,
    onResult: ResultListener,
  ): Promise<SimulationFailure | null> {
    const runWith = (changed: PlanChanges): Promise<RunResult> =>
      runPlan(generatePlan(seed, changed), this.#system ?? selectSystem(seed));
    const first = await runWith(changes);
    this.#add(first);
    const result = twice ? await checkDeterminism(first, () => runWith(changes)) : first;
    onResult(result, first.violation !== null);
    if (first.violation)
      return createFailure(first, await shrink(first, changes, runWith, shrinkSeconds));
    return result.violation && createFailure(result, { changes, played: result, runs: 0 });
  }

  /** The seed alone determines a run on small disks, so a failure has nothing to shrink. */
  async #runOnSmallDisks(
    seed: number,
    { twice = false, changes = {} }: SimulateOptions,
    onResult: ResultListener,
  ): Promise<SimulationFailure | null> {
    if (this.#system || !getSeedRole(seed).hasSmallDisks) return null;
    const run = async (): Promise<RunResult> => getResult(await runOnSmallDisks(seed));
    const first = await run();
    this.smallDiskRuns += 1;
    const result = twice ? await checkDeterminism(first, run, ' on small disks') : first;
    onResult(result, false);
    return result.violation && createFailure(result, { changes, played: result, runs: 0 });
  }

  #add({ events, tally, operations, simulatedMs, faults, coverage, service }: RunResult): void {
    addTo(this.total, { seeds: 1, events, operations, simulatedMs, ...tally });
    addTo(this.faults, faults);
    addTo(this.coverage, coverage);
    for (const name of FAULT_NAMES) if (faults[name] > 0) this.#runsWithFault[name] += 1;
    for (const name of Object.keys(service) as LatencyBound[])
      this.#latencyRatios[name] = Math.max(this.#latencyRatios[name], service[name]);
  }

  /** The CPU time that this process has used since the campaign started. */
  get cpuSeconds(): number {
    return (cpuUsedMs() - this.#startedCpuMs) / 1000;
  }

  get seconds(): number {
    return (performance.now() - this.#startedMs) / 1000;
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

  summary(): Record<string, unknown> {
    const { cpuSeconds, seconds } = this;
    const { elections, simulatedMs, ...total } = this.total;
    const { seeds, events } = total;
    const hours = simulatedMs / 3_600_000;
    const perCpuMinute = (count: number): number => Math.round((count / cpuSeconds) * 60);
    return {
      ...total,
      small_disk_runs: this.smallDiskRuns,
      scenario_runs: this.scenarioRuns,
      leader_changes: elections,
      simulated_hours: roundToThousandths(hours),
      seconds: roundToThousandths(seconds),
      cpu_seconds: roundToThousandths(cpuSeconds),
      seeds_per_s: roundToThousandths(seeds / seconds),
      per_cpu_minute: {
        seeds: perCpuMinute(seeds),
        events: perCpuMinute(events),
        leader_changes: perCpuMinute(elections),
        simulated_hours: roundToThousandths((hours / cpuSeconds) * 60),
      },
      faults: this.faults,
      idle_faults: this.idleFaults,
      places: this.coverage,
      missed_places: this.missedCoverage,
      service: this.#latencyRatios,
    };
  }
}

/** Repeats a run that has passed, and adds a violation to its result if the second run differs. */
async function checkDeterminism<Result extends RunResult | ScenarioResult>(
  result: Result,
  repeat: () => Promise<Result>,
  where = '',
): Promise<Result> {
  if (result.violation || (await repeat()).hash === result.hash) return result;
  const message = `seed ${result.seed} produced two different runs${where}`;
  return { ...result, violation: new Violation('determinism', message) };
}

function createFailure(original: RunResult, shrunk: ShrinkResult): SimulationFailure {
  return { original, shrunk, whole: original, small: shrunk };
}

function addTo<Name extends string>(
  sums: Record<Name, number>,
  increments: Record<Name, number>,
): void {
  for (const name of Object.keys(increments) as Name[]) sums[name] += increments[name];
}

function roundToThousandths(value: number): number {
  return Math.round(value * 1000) / 1000;
}
