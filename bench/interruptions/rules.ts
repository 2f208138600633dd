import { decodeJob, JOB_BYTES, restorePlace } from '../../lib/kv/queues/job.ts';
import { NEW_QUEUE, UNSTORED_FIELDS } from '../../lib/kv/queues/queue.ts';
import {
  createMemoryStateMachine,
  enableVersion,
} from '../../test/sim/scenarios/models/kv-driver.ts';
import type { Rule } from './model.ts';

/** Runs the code with which the database decides at a cluster version. */
function atVersion(version: number): Rule {
  return () => {
    const { database } = enableVersion(createMemoryStateMachine(), version).context;
    return (id, { hasOneAttempt }) => {
      const queue = {
        ...NEW_QUEUE,
        ...UNSTORED_FIELDS,
        name: 'q',
        maxAttempts: hasOneAttempt ? 1 : 5,
      };
      const job = { ...decodeJob(Buffer.alloc(JOB_BYTES)), id };
      return {
        isIsolated: () => job.isIsolated,
        keepsPlace: () => restorePlace(job),
        interrupt(end) {
          job.attempts += 1;
          const outcome = database.queues.rules.handleLeaseEnd(
            database,
            queue,
            job,
            end === 'crash' ? 'expired' : 'revoked',
          );
          if (outcome.kind === 'dead') return Infinity;
          return outcome.kind === 'delay' ? outcome.delayMs / 1000 : 0;
        },
      };
    };
  };
}

/** An alternative, in which only a new suspect clears the strikes of a job, and that ends its isolation. */
const LAST_STRIKE: Rule = (prng) => {
  let suspects = 0;
  return (_, { hasOneAttempt }) => {
    let [crashes, strikes, suspectsSeen, shutdowns] = [0, 0, 0, 0];
    return {
      isIsolated: () => strikes === 2,
      interrupt(end) {
        if (end === 'shutdown')
          return ++shutdowns > 1 ? prng.between(0, Math.min(3600, 2 ** shutdowns)) : 0;
        if (++crashes === 2 || hasOneAttempt) suspects += 1;
        strikes = crashes > 2 ? (suspectsSeen === suspects ? strikes : 0) + 1 : 0;
        suspectsSeen = suspects;
        if (hasOneAttempt || strikes === 3 || crashes === 20) return Infinity;
        return crashes < 2 ? 0 : Math.min(3600, 2 ** (crashes - 2));
      },
    };
  };
};

export const RULES: Readonly<Record<string, Rule>> = {
  'Cluster version 7': atVersion(7),
  'Cluster version 8': atVersion(8),
  'Cluster version 9': atVersion(9),
  'Isolation for the last strike only': LAST_STRIKE,
};
