import { FELT, type Felt } from './checkers/latency.ts';
import { PLACE_NAMES, PLACES, type Place } from './coverage.ts';
import { countsOf, FAULT_NAMES, FAULTS, type Fault } from './faults/kinds.ts';
import { drawPlan, type PlanChanges } from './plan.ts';
import { type Played, playPlan } from './run-seed.ts';
import { cpuUsedMs, type Shrunk, shrink } from './shrink.ts';
import type { Subject } from './system-under-test.ts';
import { Violation } from './violation.ts';

/** In how large a part of the runs each class of fault has to take effect, or nothing is proved by them. */
const EFFECTIVE_PART = 0.05;
/** With fewer runs than this it may be chance. */
const EFFECTIVE_RUNS = 200;
/** The same for what is rarer than faults: some of it comes once in many hundreds of runs. */
const REACHED_RUNS = 5000;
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
export type Failed = { readonly whole: Played; readonly small: Shrunk };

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
  readonly faults = countsOf(FAULTS);
  readonly #effective = countsOf(FAULTS);
  readonly places = countsOf(PLACES);
  /** Of what users feel, the largest part of its bound that any run needed. */
  readonly #service = countsOf(FELT);

  /**
   * Goes on until a run breaks a rule.
   *
   * @param look is called after each run, and before one that failed is made small.
   */
  async play<A>(
    subject: Subject<A>,
    { firstSeed = 1, seeds, seconds = Infinity, twice = false, changes = {} }: SimulateOptions,
    look: (played: Played) => void = () => {},
  ): Promise<Failed | null> {
    for (let seed = firstSeed; seed < firstSeed + seeds && this.seconds < seconds; seed += 1) {
      const playWith = (changed: PlanChanges): Promise<Played> =>
        playPlan(drawPlan(seed, changed), subject);
      const played = await playWith(changes);
      this.#add(played);
      const isSame = !twice || played.violation || (await playWith(changes)).hash === played.hash;
      const other = new Violation('determinism', `seed ${seed} does not play the same twice`);
      const whole = isSame ? played : { ...played, violation: other };
      look(whole);
      if (!isSame) return { whole, small: { changes, played: whole, runs: 0 } };
      if (!whole.violation) continue;
      return { whole, small: await shrink(whole, changes, playWith, SHRINK_SECONDS) };
    }
    return null;
  }

  #add({ events, tally, operations, simulatedMs, faults, places, service }: Played): void {
    addTo(this.total, { seeds: 1, events, operations, simulatedMs, ...tally });
    addTo(this.faults, faults);
    addTo(this.places, places);
    for (const name of FAULT_NAMES) if (faults[name] > 0) this.#effective[name] += 1;
    for (const name of Object.keys(service) as Felt[])
      this.#service[name] = Math.max(this.#service[name], service[name]);
  }

  /** Processor time of this process since the campaign began, in s. */
  get cpuSeconds(): number {
    return (cpuUsedMs() - this.#startedCpuMs) / 1000;
  }

  get seconds(): number {
    return (performance.now() - this.#startedMs) / 1000;
  }

  /** Classes of faults that hardly ever took effect, though there were enough runs for it. */
  get idle(): readonly Fault[] {
    if (this.total.seeds < EFFECTIVE_RUNS) return [];
    return FAULT_NAMES.filter((name) => this.part(name) < EFFECTIVE_PART);
  }

  /** What no run came to, though there were enough of them. */
  get missed(): readonly Place[] {
    if (this.total.seeds < REACHED_RUNS) return [];
    return PLACE_NAMES.filter((name) => this.places[name] === 0);
  }

  /** In how large a part of the runs a class of faults took effect. */
  part(name: Fault): number {
    return this.#effective[name] / Math.max(1, this.total.seeds);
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
      simulated_hours: rounded(hours),
      seconds: rounded(seconds),
      cpu_seconds: rounded(cpuSeconds),
      seeds_per_s: rounded(seeds / seconds),
      per_cpu_minute: {
        seeds: perCpuMinute(seeds),
        events: perCpuMinute(events),
        leader_changes: perCpuMinute(elections),
        simulated_hours: rounded((hours / cpuSeconds) * 60),
      },
      faults: this.faults,
      idle_faults: this.idle,
      places: this.places,
      missed_places: this.missed,
      service: this.#service,
    };
  }
}

function addTo<Name extends string>(sums: Record<Name, number>, more: Record<Name, number>): void {
  for (const name of Object.keys(more) as Name[]) sums[name] += more[name];
}

function rounded(value: number): number {
  return Math.round(value * 1000) / 1000;
}
