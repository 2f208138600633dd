import type { LatencyHistograms, NodeReport } from '../protocol/dashboard-events.ts';

/** What the cluster does is told for steps of so many ms, and so many of them are kept. */
const STEP_MS = 2000;
const STEPS_MAX = 90;
const STEPS_NOW = 3;

export type Kind = 'writes' | 'reads' | 'syncs';
type Step = { readonly at: number } & Record<Kind, number[]>;

/** What all nodes together have done lately: nodes tell how much they have done in all. */
export class Rates {
  readonly #steps: Step[] = [];
  readonly #last = new Map<number, { readonly run: number; readonly work: LatencyHistograms }>();
  #bounds: readonly number[] = [];

  note(node: number, { run, work }: NodeReport, now: number): void {
    if (!work) return;
    const before = this.#last.get(node);
    this.#last.set(node, { run, work });
    if (before?.run !== run) return;
    this.#bounds = work.bounds;
    const step = this.#step(now);
    for (const kind of ['writes', 'reads', 'syncs'] as const) {
      work[kind].forEach((times, i) => {
        step[kind][i] = (step[kind][i] ?? 0) + times - (before.work[kind][i] ?? 0);
      });
    }
  }

  #step(now: number): Step {
    const at = Math.floor(now / STEP_MS);
    const last = this.#steps.at(-1);
    if (last?.at === at) return last;
    const step = { at, writes: [], reads: [], syncs: [] };
    this.#steps.push(step);
    if (this.#steps.length > STEPS_MAX) this.#steps.shift();
    return step;
  }

  /** How many a second, step by step; the present one is not over and left out. */
  series(kind: Kind, now: number): readonly number[] {
    const end = Math.floor(now / STEP_MS);
    const known = new Map(this.#steps.map((step) => [step.at, sumOf(step[kind])]));
    const from = Math.max(this.#steps[0]?.at ?? end, end - STEPS_MAX);
    return Array.from({ length: end - from }, (_, i) => {
      return ((known.get(from + i) ?? 0) * 1000) / STEP_MS;
    });
  }

  /** How many a second now; null if nobody has counted for long enough. */
  now(kind: Kind, now: number): number | null {
    const last = this.series(kind, now).slice(-STEPS_NOW);
    return last.length === 0 ? null : sumOf(last) / last.length;
  }

  /** That part of them took no more than so many ms; null if there were none lately. */
  quantile(kind: Kind, part: number, now: number): number | null {
    const since = Math.floor(now / STEP_MS) - STEPS_NOW - 2;
    const counts: number[] = [];
    for (const step of this.#steps.filter(({ at }) => at >= since)) {
      step[kind].forEach((times, i) => {
        counts[i] = (counts[i] ?? 0) + times;
      });
    }
    let left = sumOf(counts) * part;
    if (left === 0) return null;
    for (const [i, times] of counts.entries()) {
      const [from, to] = [this.#bounds[i - 1] ?? 0, this.#bounds[i]];
      if (to === undefined) return from * 1000;
      // as if those of a step were spread evenly over it
      if (left <= times) return (from + ((to - from) * left) / times) * 1000;
      left -= times;
    }
    return null;
  }
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number, 0);
}
