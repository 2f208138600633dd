import { cpuUsedMs } from '../../../lib/sim/shrink.ts';
import { BOUNDS, type Bounds } from '../model-check/bounds.ts';
import { explore } from '../model-check/explore.ts';
import { StateSpace } from '../model-check/global-state.ts';
import type { Detector } from './finding.ts';

/** The maximum number of states to explore for one set of bounds. */
const STATES_MAX = 3_000_000;

/**
 * The bounds to explore, smallest first: empty disks, logs from earlier terms, and then all faults.
 */
const SPACES: readonly Bounds[] = [
  BOUNDS,
  { ...BOUNDS, crashes: 0, disks: ['1'] },
  { ...BOUNDS, crashes: 0, disks: ['1', '2'], terms: 4 },
  { ...BOUNDS, crashes: 0, values: 0, disks: ['1 1 1', '2', '2'], terms: 4 },
  { ...BOUNDS, terms: 3, drops: 1, duplicates: 1, heartbeats: 1, resignations: 1 },
];

/** Runs the model checker, which explores all event orders within small bounds, breadth first. */
export const detectWithModelCheck: Detector = async ({ seconds }) => {
  for (const bounds of SPACES) {
    const limits = { states: STATES_MAX, seconds: seconds / SPACES.length };
    const { found } = explore(new StateSpace(bounds), limits, () => cpuUsedMs() / 1000);
    if (found) return { kind: found.kind === 'error' ? 'crash' : 'invariant', rule: found.rule };
  }
  return null;
};
