import type { Hunt } from './finding.ts';

/** Who can hunt. A simulator that is added here takes part in every hunt of its chapters. */
export const HUNTERS: Readonly<Record<string, () => Promise<Hunt>>> = {
  explore: async () => (await import('./hunt-worlds.ts')).huntExplore,
  'crash-states': async () => {
    const { huntCrashStates } = await import('../store/crash-states/hunt.ts');
    return ({ seconds }) => huntCrashStates({ operations: CRASHED_OPERATIONS, seconds });
  },
  watches: async () => (await import('./hunts.ts')).huntWatches,
  turns: async () => (await import('./hunts.ts')).huntTurns,
  failover: async () => (await import('./hunts.ts')).huntFailover,
  service: async () => (await import('./hunts.ts')).huntService,
  sim: async () => (await import('./hunts.ts')).huntTrouble,
};

/** Longest sequence of operations on the log, every crash state of which is tried. */
const CRASHED_OPERATIONS = 3;
