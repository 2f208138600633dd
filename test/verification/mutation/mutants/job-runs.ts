import { patch, replace } from '../inject.ts';

const keptKeysModule = () => import('../../../../lib/kv/queues/groups/kept-keys.ts');
const removalModule = () => import('../../../../lib/kv/queues/cleanup/running-removal.ts');

/** Bugs in the removal of running jobs and in changes of schedules, which the model of queues finds. */
export const JOB_RUNS = {
  'removed-job-frees-its-key-at-once': replace(keptKeysModule, { isKeyKept: () => false }),
  'removed-job-never-frees-its-key': replace(keptKeysModule, { releaseKey: () => {} }),
  'removed-job-is-gone-at-once': replace(removalModule, {
    removeRunning: (_, { queues }, queue, claim, ids) =>
      queues.detachJobs(queue, claim, ids).length,
  }),
  'worker-is-not-told-of-a-removal': replace(removalModule, { countRemovals: () => {} }),
  'rejected-txn-leaves-a-removed-job-running': replace(
    () => import('../../../../lib/kv/queues/dry-run.ts'),
    { rejectSteps: (_, _database, _steps, error) => error },
  ),
  'new-schedule-is-ignored': replace(() => import('../../../../lib/kv/queues/publish/publish.ts'), {
    publish: (publish, database, command) =>
      publish(database, patch(command, { replace: command.replace ?? false })),
  }),
};

/** A bug that only a cluster shows. */
export const LATE_ABORTS = {
  'removal-wakes-no-worker': replace(
    () => import('../../../../lib/server/parked/repeated-reads.ts'),
    {
      RepeatedReads: (RepeatedReads) =>
        class extends RepeatedReads {
          override onRemovals(): void {}
        },
    },
  ),
};
