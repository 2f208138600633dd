import { AssertionError } from 'node:assert';
import { checkQueueModel } from '../../../lib/sim/models/queue-model-run.ts';
import { checkAdmission, checkStoredBytes } from '../../../lib/sim/models/quota/checks.ts';
import { cpuUsedMs } from '../../../lib/sim/shrink.ts';
import { checkAttemptsAtQuota } from '../quota-model/workers.ts';
import type { Detector } from './finding.ts';

export const detectWithQueueModel = createDetector(checkQueueModel);
export const detectWithRecount = createDetector(checkStoredBytes);
export const detectWithAdmissionModel = createDetector(checkAdmission);
/** The scenario has no seed, so it runs once. */
export const detectWithWorkersAtQuota = createDetector(checkAttemptsAtQuota, 1);

function createDetector(check: (seed: number) => unknown, runs = Infinity): Detector {
  return async ({ firstSeed, seconds }) => {
    const endMs = cpuUsedMs() + seconds * 1000;
    for (let seed = firstSeed; seed < firstSeed + runs && cpuUsedMs() < endMs; seed += 1) {
      try {
        await check(seed);
      } catch (error) {
        if (!(error instanceof AssertionError)) throw error;
        return { kind: 'invariant', rule: error.message, seed };
      }
    }
    return null;
  };
}
