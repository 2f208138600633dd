import type { Detector } from './finding.ts';

/** The available detectors, by name. registry.ts assigns them to groups of mutants. */
export const DETECTORS: Readonly<Record<string, () => Promise<Detector>>> = {
  explore: async () => (await import('./model-check-detector.ts')).detectWithModelCheck,
  'crash-states': async () => {
    const { findCrashViolation } = await import('../crash-states/search.ts');
    return ({ seconds }) => findCrashViolation({ operations: CRASH_STATE_OPERATIONS, seconds });
  },
  watches: async () => (await import('./detectors.ts')).detectWithWatchModel,
  'stalled-clients': async () => {
    const model = await import('../../../lib/sim/models/stalled-clients.ts');
    return async () => {
      for (const scenario of model.STALL_SCENARIOS) {
        const violation = await model.checkStalledClients(scenario);
        if (violation) return { kind: violation.kind, rule: violation.message };
      }
      return null;
    };
  },
  calls: async () => (await import('./detectors.ts')).detectWithCalls,
  channels: async () => (await import('./detectors.ts')).detectWithChannels,
  locks: async () => (await import('./detectors.ts')).detectWithLockHolders,
  turns: async () => (await import('./detectors.ts')).detectWithRecipes,
  workers: async () => (await import('./detectors.ts')).detectWithWorkers,
  queues: async () => (await import('./detectors.ts')).detectWithQueues,
  deployments: async () => (await import('./detectors.ts')).detectWithDeployments,
  'queue-requests': async () => (await import('./detectors.ts')).detectWithQueueRequests,
  'queue-model': async () => (await import('./model-detectors.ts')).detectWithQueueModel,
  drills: async () => (await import('./detectors.ts')).detectWithDrills,
  expiry: async () => (await import('./detectors.ts')).detectWithLongExpiry,
  failover: async () => (await import('./detectors.ts')).detectWithFailover,
  scenarios: async () => (await import('./detectors.ts')).detectWithRaftScenarios,
  links: async () => (await import('./detectors.ts')).detectWithLinkScenarios,
  'fast-failover': async () => (await import('./detectors.ts')).detectWithFailoverScenarios,
  membership: async () => (await import('./detectors.ts')).detectWithMembershipScenarios,
  requests: async () => (await import('./detectors.ts')).detectWithRequestScenarios,
  database: async () => (await import('./detectors.ts')).detectWithDatabaseScenarios,
  service: async () => (await import('./detectors.ts')).detectWithLatencyBounds,
  health: async () => (await import('./detectors.ts')).detectWithHealthSignals,
  'stored-bytes': async () => (await import('./model-detectors.ts')).detectWithRecount,
  admission: async () => (await import('./model-detectors.ts')).detectWithAdmissionModel,
  'full-workers': async () => (await import('./model-detectors.ts')).detectWithWorkersAtQuota,
  space: async () => (await import('./detectors.ts')).detectWithSpaceScenarios,
  'small-disks': async () => (await import('./detectors.ts')).detectWithSmallDisks,
  origins: async () => (await import('./origin-detector.ts')).detectWithOriginScenarios,
  sim: async () => (await import('./detectors.ts')).detectWithSimulation,
};

/** The length of the longest sequence of log operations whose crash states are explored. */
const CRASH_STATE_OPERATIONS = 3;
