import { setTimeout as sleep } from 'node:timers/promises';
import { readCpuTicks, subtractTicks } from './cpu-ticks.ts';
import type { Report } from './report.ts';
import { type Sample, Sampler } from './sampler.ts';
import { formatRow, formatTable, mergeSamples, type Row } from './table.ts';
import type { Target } from './target.ts';

const SAMPLE_MS = 5000;

/** Samples one cluster during each phase, and collects the rows of its table. */
export class Monitor {
  readonly target: Target;
  readonly #report: Report;
  readonly #sampler: Sampler;
  readonly #samplesPerRow: number;
  readonly #rows: Row[] = [];
  #phase = '';
  #unmerged: Sample[] = [];
  #ticksAtRowStart = readCpuTicks();

  constructor(report: Report, target: Target, rowMs: number) {
    this.target = target;
    this.#report = report;
    this.#sampler = new Sampler(target);
    this.#samplesPerRow = Math.max(2, Math.round(rowMs / SAMPLE_MS));
  }

  /** Returns the samples from now until `work` has finished. The time between phases is left out. */
  async observe(phase: string, work: Promise<unknown>): Promise<readonly Sample[]> {
    await this.#sampler.sample();
    this.#sampler.takeP99Ms();
    this.#phase = phase;
    this.#ticksAtRowStart = readCpuTicks();
    const samples: Sample[] = [];
    const finished = work.then(() => true);
    for (let isOver = false; !isOver;) {
      isOver = await Promise.race([finished, sleep(SAMPLE_MS, false)]);
      const sample = await this.#sampler.sample();
      // A short remainder would distort the rates.
      if (sample.ms < SAMPLE_MS / 2 && this.#unmerged.length === 0 && samples.length > 0) break;
      samples.push(sample);
      this.#unmerged.push(sample);
      if (isOver || this.#unmerged.length === this.#samplesPerRow) this.#endRow();
    }
    return samples;
  }

  printTable(): void {
    if (this.#unmerged.length > 0) this.#endRow();
    this.#report.print(`\nCluster ${this.target.cluster.name}:\n\n${formatTable(this.#rows)}`);
  }

  #endRow(): void {
    const merged = mergeSamples(this.#unmerged, this.#sampler.takeP99Ms());
    const before = this.#ticksAtRowStart;
    this.#ticksAtRowStart = readCpuTicks();
    const ticks = subtractTicks(this.#ticksAtRowStart, before);
    const row = { ...merged, ticks, endMs: this.#report.elapsedMs, phase: this.#phase };
    this.#unmerged = [];
    this.#rows.push(row);
    this.#report.progress(`${this.target.cluster.name}: ${formatRow(row)}`);
  }
}
