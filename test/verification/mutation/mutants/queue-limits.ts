import { patch, replace } from '../inject.ts';

const limitsModule = () => import('../../../../lib/kv/queues/take/limits.ts');
const takesModule = () => import('../../../../lib/server/parked/limited-takes.ts');

/** Bugs in `rateLimit`, `maxRunning` and `promote`, which the model of queues finds. */
export const QUEUE_LIMITS = {
  'rate-limit-counts-takes': replace(limitsModule, {
    recordDeliveries: (record, queue, now) => record(queue, now, 1),
  }),
  'each-delivery-extends-the-period': replace(limitsModule, {
    recordDeliveries: (record, queue, now, count) => {
      record(queue, now, count);
      if (queue.rateCount > 0) queue.periodStart = now;
    },
  }),
  'configure-resets-the-period': replace(limitsModule, {
    setRateLimit: (setRateLimit, queue, limit) => {
      setRateLimit(queue, limit);
      queue.periodDeliveries = 0;
    },
  }),
  'max-running-applies-to-each-take': replace(limitsModule, {
    countAllowed: (countAllowed, queue, now) => countAllowed({ ...queue, running: 0 }, now),
  }),
  'info-hides-the-reached-limit': replace(limitsModule, { describeReachedLimit: () => ({}) }),
  'promote-handles-only-its-first-id': replace(
    () => import('../../../../lib/kv/queues/publish/promotion.ts'),
    {
      promoteJobs: (promoteJobs, database, command) =>
        promoteJobs(database, patch(command, { ids: command.ids.slice(0, 1) })),
    },
  ),
};

/** Bugs in waiting for a limit, which need workers on several nodes to show. */
export const LIMITED_TAKES = {
  'takes-race-for-a-limit': replace(takesModule, { canWaitOnLeader: () => false }),
  'end-of-a-period-wakes-no-take': replace(takesModule, { findWakeDelay: () => 0 }),
  'served-lease-keeps-its-ticket': replace(
    () => import('../../../../lib/server/parked/tickets.ts'),
    {
      Tickets: (Tickets) =>
        class extends Tickets {
          override release(): void {}
        },
    },
  ),
  'period-begins-at-an-outdated-time': replace(limitsModule, {
    estimateAllowance: (estimate, ...args) => ({ ...estimate(...args), hasRateLimit: false }),
  }),
};
