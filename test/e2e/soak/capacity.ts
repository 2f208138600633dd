import { setTimeout as sleep } from 'node:timers/promises';
import { type CpuTicks, readCpuTicks, subtractTicks } from './cpu-ticks.ts';
import type { Load } from './load.ts';

/** This step makes four fifths of the requests, so it is the first to fall behind its pace. */
export const REFERENCE_STEP = 'key FIFO';
/** A slower pace would leave some checks without a step in a whole phase. */
export const PACE_MIN = 0.05;

/**
 * Returns the load that would saturate the computer, as a multiple of the full load.
 *
 * @param completed the share of the full load that was completed during `ticks`.
 */
export function computeCapacity(completed: number, { total, idle }: CpuTicks): number {
  // Nodes that fall behind on an idle computer are slow themselves, which must not lower the pace.
  return completed / (1 - idle / total);
}

/** Measures the capacity in the second half of the next `ms` at the full load, when the code is warm. */
export async function measureCapacity(load: Load, ms: number): Promise<number> {
  const read = () => ({
    at: performance.now(),
    completedMs: load.completedMs.get(REFERENCE_STEP) ?? 0,
    ticks: readCpuTicks(),
  });
  const from = await sleep(ms / 2).then(read);
  const to = await sleep(ms / 2).then(read);
  const completed = (to.completedMs - from.completedMs) / (to.at - from.at);
  return computeCapacity(completed, subtractTicks(to.ticks, from.ticks));
}
