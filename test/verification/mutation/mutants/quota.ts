import { patch, replace } from '../inject.ts';

/** Bugs that leave stored data uncounted, or keep a client from freeing it. */
export const STORED_BYTES = {
  'reasons-are-not-counted-after-a-restart': replace(
    () => import('../../../../lib/kv/queues/tables/list-rows.ts'),
    { countReasonBytes: () => 0 },
  ),
  'cached-replies-are-not-counted': replace(
    () => import('../../../../lib/kv/sessions/sessions.ts'),
    {
      SessionTable: (SessionTable) =>
        class extends SessionTable {
          override get storedBytes(): number {
            return 0;
          }
        },
    },
  ),
  'successors-are-not-counted': replace(
    () => import('../../../../lib/kv/queues/tables/job-keys.ts'),
    {
      JobKeys: (JobKeys) =>
        class extends JobKeys {
          override update(...args: Parameters<typeof JobKeys.prototype.update>) {
            const [queue, , , changes] = args;
            const { keyBytes } = queue;
            const entry = super.update(...args);
            if ('successor' in changes) queue.keyBytes = keyBytes;
            return entry;
          }
        },
    },
  ),
  'deleted-queue-keeps-its-once-keys': replace(
    () => import('../../../../lib/kv/queues/tables/once-keys.ts'),
    {
      OnceKeys: (OnceKeys) =>
        class extends OnceKeys {
          override removeOfQueue(): number {
            return 0;
          }
        },
    },
  ),
};

/** Bugs in the leader's decision at the quota. */
export const ADMISSION = {
  'freed-jobs-do-not-offset-growth': replace(
    () => import('../../../../lib/kv/queues/tables/catalog.ts'),
    {
      CatalogFork: (CatalogFork) =>
        class extends CatalogFork {
          override get growth(): number {
            return Math.abs(super.growth);
          }
        },
    },
  ),
  'dry-run-ignores-writes-in-progress': replace(
    () => import('../../../../lib/server/space/dry-runs.ts'),
    {
      DryRuns: (DryRuns) =>
        class extends DryRuns {
          override onAdmitted(): void {}
        },
    },
  ),
  'release-is-charged-only-its-request': replace(
    () => import('../../../../lib/protocol/client/amplification.ts'),
    {
      amplifies: (amplifies, request, level) =>
        request.op !== 'queue.release' && amplifies(request, level),
    },
  ),
};

/** Bugs that make a lack of space cost a job an attempt. */
export const SPARED_ATTEMPTS = {
  'lack-of-space-uses-an-attempt': replace(
    () => import('../../../../lib/client/features/queues/space-errors.ts'),
    { findSpaceError: () => null },
  ),
  'delayed-unused-job-uses-an-attempt': replace(
    () => import('../../../../lib/kv/queues/settle/settle.ts'),
    {
      release: (release, database, command) =>
        release(database, command.delay ? patch(command, { as: 'retry' }) : command),
    },
  ),
};

/** Bugs that keep a backlog from draining, or that let it do harm. */
export const DRAINING = {
  'running-jobs-give-no-credit': replace(
    () => import('../../../../lib/server/space/job-credit.ts'),
    {
      JobCredit: (Real) =>
        class extends Real {
          override borrow(): boolean {
            return false;
          }
        },
    },
  ),
  'failed-jobs-repay-their-debt': replace(
    () => import('../../../../lib/server/space/job-credit.ts'),
    {
      JobCredit: (Real) =>
        class extends Real {
          override borrow(...[loan, jobs, now]: Parameters<typeof Real.prototype.borrow>) {
            return super.borrow(loan, { ...jobs, finished: jobs.ended }, now);
          }
          override onSettlement(
            ...[request, bytes, jobs]: Parameters<typeof Real.prototype.onSettlement>
          ) {
            super.onSettlement(request, bytes, { ...jobs, finished: jobs.ended });
          }
        },
    },
  ),
  'other-clients-use-up-the-credit': replace(
    () => import('../../../../lib/server/space/job-credit.ts'),
    {
      JobCredit: (Real) =>
        class extends Real {
          override onSettlement(): void {}
        },
    },
  ),
  'writes-of-handlers-are-not-marked': replace(
    () => import('../../../../lib/client/requests/job-context.ts'),
    {
      JobContext: (Real) =>
        class extends Real {
          override get isInHandler(): boolean {
            return false;
          }
        },
    },
  ),
  'jobs-return-to-a-full-queue-together': replace(
    () => import('../../../../lib/client/features/queues/space-errors.ts'),
    { findFullQueueDelay: (_, { delivery = 1 }) => 1000 * delivery },
  ),
  'worker-without-space-keeps-its-concurrency': replace(
    () => import('../../../../lib/client/features/queues/shortage.ts'),
    {
      Shortage: (Real) =>
        class extends Real {
          override slowDown(startedAtMs: number | null): void {
            super.slowDown(startedAtMs);
            this.jobsMax = Number.POSITIVE_INFINITY;
          }
        },
    },
  ),
};
