import { CATALOG } from '../../sim/scenarios/catalog.ts';
import {
  createSuiteDetector,
  detectWithSimulation,
  detectWithSmallDisks,
  detectWithSteps,
} from './detectors.ts';
import type { Detector } from './finding.ts';

/** The available detectors, by name. registry.ts assigns them to groups of mutants. */
export const DETECTORS: Readonly<Record<string, () => Promise<Detector>>> = {
  explore: async () => (await import('./model-check-detector.ts')).detectWithModelCheck,
  'crash-states': async () => {
    const { findCrashViolation } = await import('../crash-states/search.ts');
    return ({ seconds }) => findCrashViolation({ operations: CRASH_STATE_OPERATIONS, seconds });
  },
  'small-disks': async () => detectWithSmallDisks,
  steps: async () => detectWithSteps,
  sim: async () => detectWithSimulation,
  ...Object.fromEntries(
    CATALOG.map(({ suite }) => [suite, async () => createSuiteDetector(suite)]),
  ),
};

/** The length of the longest sequence of log operations whose crash states are explored. */
const CRASH_STATE_OPERATIONS = 3;
