import type { Hunt } from './finding.ts';

/** Who can hunt. A simulator that is added here takes part in every hunt of its chapters. */
export const HUNTERS: Readonly<Record<string, () => Promise<Hunt>>> = {
  explore: async () => (await import('./model-check-detector.ts')).huntExplore,
  'crash-states': async () => {
    const { findCrashViolation } = await import('../crash-states/search.ts');
    return ({ seconds }) => findCrashViolation({ operations: CRASHED_OPERATIONS, seconds });
  },
  watches: async () => (await import('./detectors.ts')).huntWatches,
  turns: async () => (await import('./detectors.ts')).huntTurns,
  failover: async () => (await import('./detectors.ts')).huntFailover,
  service: async () => (await import('./detectors.ts')).huntService,
  sim: async () => (await import('./detectors.ts')).huntTrouble,
};

/** Longest sequence of operations on the log, every crash state of which is tried. */
const CRASHED_OPERATIONS = 3;
