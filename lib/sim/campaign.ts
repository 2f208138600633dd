import { LATENCY_BOUNDS, type LatencyBound } from './checkers/latency.ts';
import { COVERAGE_POINT_NAMES, COVERAGE_POINTS, type CoveragePoint } from './coverage.ts';
import { createCounters, FAULT_NAMES, FAULTS, type Fault } from './faults/kinds.ts';
import { generatePlan, type PlanChanges } from './plan.ts';
import { type RunResult, runPlan } from './run-seed.ts';
import { cpuUsedMs, type ShrinkResult, shrink } from './shrink.ts';
import type { SystemUnderTest } from './system-under-test.ts';
import { Violation } from './violation.ts';

/** In how large a part of the runs each class of fault has to take effect, or nothing is proved by them. */
const MIN_FAULT_RATE = 0.05;
/** With fewer runs than this it may be chance. */
const MIN_RUNS_FOR_FAULT_RATE = 200;
/** The same for what is rarer than faults: some of it comes once in many hundreds of runs. */
const MIN_RUNS_FOR_COVERAGE = 5000;
/** Processor time for making a failing run small. */
const SHRINK_SECONDS = 30;

export type SimulateOptions = {
  readonly firstSeed?: number;
  readonly seeds: number;
  /** No run begins after so long; without end if left out. */
  readonly seconds?: number;
  /** Every seed is played twice: both runs must be the same. */
  readonly twice?: boolean;
  /** What is other than the seeds have it, for all runs. */
  readonly changes?: PlanChanges;
};

/** The run that broke a rule, and the same made small. */
export type SimulationFailure = { readonly whole: RunResult; readonly small: ShrinkResult };

/** One seed after another, and what they came to in all. */
export class Campaign {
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
  readonly #runsWithFault = createCounters(FAULTS);
  readonly coverage = createCounters(COVERAGE_POINTS);
  /** Of what users feel, the largest part of its bound that any run needed. */
  readonly #latencyRatios = createCounters(LATENCY_BOUNDS);

  /**
   * Goes on until a run breaks a rule.
   *
   * @param look is called after each run, and before one that failed is made small.
   */
  async run<A>(
    system: SystemUnderTest<A>,
    { firstSeed = 1, seeds, seconds = Infinity, twice = false, changes = {} }: SimulateOptions,
    onResult: (played: RunResult) => void = () => {},
  ): Promise<SimulationFailure | null> {
    for (let seed = firstSeed; seed < firstSeed + seeds && this.seconds < seconds; seed += 1) {
      const runWith = (changed: PlanChanges): Promise<RunResult> =>
        runPlan(generatePlan(seed, changed), system);
      const played = await runWith(changes);
      this.#add(played);
      const isSame = !twice || played.violation || (await runWith(changes)).hash === played.hash;
      const nondeterminism = new Violation(
        'determinism',
        `seed ${seed} produced two different runs`,
      );
      const whole = isSame ? played : { ...played, violation: nondeterminism };
      onResult(whole);
      if (!isSame) return { whole, small: { changes, played: whole, runs: 0 } };
      if (!whole.violation) continue;
      return { whole, small: await shrink(whole, changes, runWith, SHRINK_SECONDS) };
    }
    return null;
  }

  #add({
    events,
    tally,
    operations,
    simulatedMs,
    faults,
    places: coverage,
    service,
  }: RunResult): void {
    addTo(this.total, { seeds: 1, events, operations, simulatedMs, ...tally });
    addTo(this.faults, faults);
    addTo(this.coverage, coverage);
    for (const name of FAULT_NAMES) if (faults[name] > 0) this.#runsWithFault[name] += 1;
    for (const name of Object.keys(service) as LatencyBound[])
      this.#latencyRatios[name] = Math.max(this.#latencyRatios[name], service[name]);
  }

  /** Processor time of this process since the campaign began, in s. */
  get cpuSeconds(): number {
    return (cpuUsedMs() - this.#startedCpuMs) / 1000;
  }

  get seconds(): number {
    return (performance.now() - this.#startedMs) / 1000;
  }

  /** Classes of faults that hardly ever took effect, though there were enough runs for it. */
  get idleFaults(): readonly Fault[] {
    if (this.total.seeds < MIN_RUNS_FOR_FAULT_RATE) return [];
    return FAULT_NAMES.filter((name) => this.faultRate(name) < MIN_FAULT_RATE);
  }

  /** What no run came to, though there were enough of them. */
  get missedCoverage(): readonly CoveragePoint[] {
    if (this.total.seeds < MIN_RUNS_FOR_COVERAGE) return [];
    return COVERAGE_POINT_NAMES.filter((name) => this.coverage[name] === 0);
  }

  /** In how large a part of the runs a class of faults took effect. */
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

function addTo<Name extends string>(
  sums: Record<Name, number>,
  increments: Record<Name, number>,
): void {
  for (const name of Object.keys(increments) as Name[]) sums[name] += increments[name];
}

function roundToThousandths(value: number): number {
  return Math.round(value * 1000) / 1000;
}
