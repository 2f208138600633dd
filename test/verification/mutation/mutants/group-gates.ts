import { patch, replace } from '../inject.ts';

const gatesModule = () => import('../../../../lib/kv/queues/groups/gates.ts');

/** Bugs in the pause and the rate limit of a group, which the model of queues finds. */
export const GROUP_GATES = {
  'pause-shortens-an-earlier-one': replace(gatesModule, {
    setPause: (setPause, database, queue, group, end) => {
      const gate = database.queues.gates.find(queue.id, group);
      if (gate && end) database.queues.gates.save({ ...gate, pausedUntil: 1 });
      setPause(database, queue, group, end);
    },
  }),
  'job-with-a-new-turn-passes-a-closed-gate': replace(gatesModule, { passGate: () => null }),
  'used-up-rate-leaves-jobs-ready': replace(gatesModule, { recallReadyJobs: () => {} }),
  'gate-never-opens-by-itself': replace(gatesModule, { advanceGates: () => {} }),
  'gate-does-not-replace-a-job-that-left': replace(gatesModule, { refillGate: () => {} }),
  'one-take-exceeds-the-rate-of-a-group': replace(gatesModule, {
    countAdmitted: (countAdmitted, queue, gate) =>
      countAdmitted(queue, patch(gate, { deliveries: Math.min(1, gate.deliveries) })),
  }),
  'new-rate-ignores-waiting-jobs': replace(gatesModule, {
    setGroupRate: (_, _database, queue, { count, period }) => {
      Object.assign(queue, { groupRateCount: count, groupRatePeriod: period });
    },
  }),
  'deleted-queue-keeps-its-gates': replace(gatesModule, { sweepGates: () => {} }),
};
