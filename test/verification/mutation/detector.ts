import type { Detector } from './finding.ts';

/** Who can hunt. A simulator that is added here takes part in every hunt of its chapters. */
export const DETECTORS: Readonly<Record<string, () => Promise<Detector>>> = {
  explore: async () => (await import('./model-check-detector.ts')).detectWithModelCheck,
  'crash-states': async () => {
    const { findCrashViolation } = await import('../crash-states/search.ts');
    return ({ seconds }) => findCrashViolation({ operations: CRASH_STATE_OPERATIONS, seconds });
  },
  watches: async () => (await import('./detectors.ts')).detectWithWatchModel,
  turns: async () => (await import('./detectors.ts')).detectWithRecipes,
  failover: async () => (await import('./detectors.ts')).detectWithFailover,
  service: async () => (await import('./detectors.ts')).detectWithLatencyBounds,
  sim: async () => (await import('./detectors.ts')).detectWithSimulation,
};

/** Longest sequence of operations on the log, every crash state of which is tried. */
const CRASH_STATE_OPERATIONS = 3;
