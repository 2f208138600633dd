import { createCounters, FAULTS } from './faults/kinds.ts';
import type { PlanChanges } from './plan.ts';
import type { RunResult } from './run.ts';
import { cpuUsedMs, type ShrinkResult, shrink } from './shrink.ts';
import { Violation } from './violation.ts';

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
};

/** The result of `simulate`. */
export type SimulationResult = {
  /** The first failing run, or null if all runs passed. */
  readonly failed: SimulationFailure | null;
  /** Statistics over all runs, such as the number of events, faults and leader changes. */
  readonly summary: Readonly<Record<string, unknown>>;
};

/** Receives the result of each run, and whether a failing run is about to be shrunk. */
export type ResultListener = (result: RunResult, isShrinking: boolean) => void;

/** Runs consecutive seeds and accumulates their statistics. */
export class Campaign<Result extends RunResult = RunResult> {
  readonly #runPlan: (seed: number, changes: PlanChanges) => Promise<Result>;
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
  readonly faults = createCounters(FAULTS);

  constructor(runPlan: (seed: number, changes: PlanChanges) => Promise<Result>) {
    this.#runPlan = runPlan;
  }

  /** Runs seeds until one fails or a limit is reached. */
  async run(
    options: SimulateOptions,
    onResult: ResultListener = () => {},
  ): Promise<SimulationFailure | null> {
    const { firstSeed = 1, seeds, seconds = Infinity } = options;
    for (let seed = firstSeed; seed < firstSeed + seeds && this.seconds < seconds; seed += 1) {
      const failure = await this.runSeed(seed, options, onResult);
      if (failure) return failure;
    }
    return null;
  }

  protected async runSeed(
    seed: number,
    { twice = false, changes = {}, shrinkSeconds = SHRINK_SECONDS }: SimulateOptions,
    onResult: ResultListener,
  ): Promise<SimulationFailure | null> {
    const runWith = (changed: PlanChanges): Promise<Result> => this.#runPlan(seed, changed);
    const first = await runWith(changes);
    this.add(first);
    const result = twice ? await checkDeterminism(first, () => runWith(changes)) : first;
    onResult(result, first.violation !== null);
    if (first.violation)
      return { original: first, shrunk: await shrink(first, changes, runWith, shrinkSeconds) };
    return result.violation && { original: result, shrunk: { changes, played: result, runs: 0 } };
  }

  protected add({ events, tally, operations, simulatedMs, faults }: Result): void {
    addTo(this.total, { seeds: 1, events, operations, simulatedMs, ...tally });
    addTo(this.faults, faults);
  }

  /** The CPU time that this process has used since the campaign started. */
  get cpuSeconds(): number {
    return (cpuUsedMs() - this.#startedCpuMs) / 1000;
  }

  get seconds(): number {
    return (performance.now() - this.#startedMs) / 1000;
  }

  summary(): Record<string, unknown> {
    const { cpuSeconds, seconds } = this;
    const { elections, simulatedMs, ...total } = this.total;
    const { seeds, events } = total;
    const hours = simulatedMs / 3_600_000;
    const perCpuMinute = (count: number): number => Math.round((count / cpuSeconds) * 60);
    return {
      ...total,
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
    };
  }
}

/** Repeats a run that has passed, and adds a violation to its result if the second run differs. */
export async function checkDeterminism<
  Result extends Pick<RunResult, 'seed' | 'hash' | 'violation'>,
>(result: Result, repeat: () => Promise<Result>, where = ''): Promise<Result> {
  if (result.violation || (await repeat()).hash === result.hash) return result;
  const message = `seed ${result.seed} produced two different runs${where}`;
  return { ...result, violation: new Violation('determinism', message) };
}

export function addTo<Name extends string>(
  sums: Record<Name, number>,
  increments: Record<Name, number>,
): void {
  for (const name of Object.keys(increments) as Name[]) sums[name] += increments[name];
}

function roundToThousandths(value: number): number {
  return Math.round(value * 1000) / 1000;
}
