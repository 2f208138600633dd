/** A model of worker processes whose jobs are interrupted. Its times are seconds. */
import { Prng } from '../../lib/sim/prng.ts';

export type End = 'crash' | 'shutdown';

export type JobSpec = {
  readonly takes: number;
  readonly arrives?: number;
  /** How a fatal job ends its process. */
  readonly ends?: End;
  readonly hasOneAttempt?: boolean;
};

export type Situation = {
  readonly jobs: readonly JobSpec[];
  readonly processes?: number;
  /** The times at which every process ends for a reason other than its jobs. */
  readonly outages?: readonly (readonly [at: number, end: End])[];
};

/** What a rule remembers about one job. */
export type Tracker = {
  /** A process runs only one isolated job at a time. */
  isIsolated(): boolean;
  /** Returns the delay of the job, or infinity if it becomes a dead letter. */
  interrupt(end: End): number;
  /** Whether the job returns to its place in the queue after that delay. */
  keepsPlace?(): boolean;
};

/** Creates the state of a cluster, and returns the function that registers a job in it. */
export type Rule = (prng: Prng) => (id: number, spec: JobSpec) => Tracker;

export type Result = {
  restarts: number;
  /** The sound jobs that became dead letters. */
  killed: number;
  /** When the last sound job ended, or infinity. */
  endedAt: number;
};

/** `at` is when a waiting job is ready, or when a running one ends. `place` orders the queue. */
type Job = JobSpec & Tracker & { at: number; place: number };
type Process = { running: Job[]; upAt: number };

const [SLOTS, LEASE, RESTART] = [40, 30, 5];
const [TIME_MAX, RESTARTS_MAX] = [3 * 86_400, 500];

export class ModelRun {
  readonly #result: Result = { restarts: 0, killed: 0, endedAt: 0 };
  readonly #prng: Prng;
  readonly #outages: NonNullable<Situation['outages']>;
  readonly #processes: readonly Process[];
  #waiting: Job[];
  #soundCount: number;
  #now = 0;

  constructor(rule: Rule, { jobs, processes = 1, outages = [] }: Situation, seed: number) {
    this.#prng = new Prng(seed);
    const register = rule(this.#prng);
    this.#outages = outages;
    this.#processes = Array.from({ length: processes }, () => ({ running: [], upAt: 0 }));
    this.#waiting = jobs
      .map((spec, i) => ({
        ...spec,
        ...register(seed * jobs.length + i, spec),
        at: (spec.arrives ?? 0) - this.#prng.between(0, 1),
      }))
      .map((job) => ({ ...job, place: job.at }));
    this.#soundCount = jobs.filter(({ ends }) => !ends).length;
  }

  /** Runs until every sound job has ended. */
  finish(): Result {
    while (this.#soundCount > 0 && this.#now < TIME_MAX && this.#result.restarts < RESTARTS_MAX) {
      this.#waiting = this.#waiting
        .sort((a, b) => a.place - b.place)
        .filter((job) => !this.#start(job));
      this.#now = this.#findNextEvent();
      for (const process of this.#processes) this.#advance(process);
    }
    return { ...this.#result, endedAt: this.#soundCount > 0 ? Infinity : this.#now };
  }

  #start(job: Job): boolean {
    if (job.at > this.#now) return false;
    const free = this.#processes.filter(
      ({ running, upAt }) =>
        upAt <= this.#now &&
        running.length < SLOTS &&
        !(job.isIsolated() && running.some((other) => other.isIsolated())),
    );
    if (free.length === 0) return false;
    job.at = this.#now + job.takes;
    this.#prng.pick(free).running.push(job);
    return true;
  }

  #findNextEvent(): number {
    const jobs = [...this.#waiting, ...this.#processes.flatMap(({ running }) => running)];
    const times = [
      ...jobs.map(({ at }) => at),
      ...this.#processes.map(({ upAt }) => upAt),
      ...this.#outages.map(([at]) => at),
    ];
    return Math.min(...times.filter((time) => time > this.#now));
  }

  #advance(process: Process): void {
    const now = this.#now;
    const left = process.running.filter(({ at, ends }) => ends || at > now);
    this.#soundCount -= process.running.length - left.length;
    const end =
      this.#outages.find(([at]) => at === now)?.[1] ?? left.find(({ at }) => at <= now)?.ends;
    process.running = end ? [] : left;
    if (!end) return;
    this.#result.restarts += 1;
    process.upAt = now + RESTART;
    // The leases of the queues of one process end in any order.
    for (const job of this.#prng.happens(0.5) ? left : left.reverse()) {
      const delay = job.interrupt(end);
      job.at = now + (end === 'crash' ? LEASE : 0) + delay;
      if (!job.keepsPlace?.() && delay > 0) job.place = job.at;
      if (job.at < Infinity) this.#waiting.push(job);
      else if (!job.ends) {
        this.#result.killed += 1;
        this.#soundCount -= 1;
      }
    }
  }
}
