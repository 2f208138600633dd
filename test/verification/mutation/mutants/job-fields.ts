import { type Extras, setExtras } from '../../../../lib/kv/queues/job.ts';
import { type Mutation, patch, replace } from '../inject.ts';

const currentRunModule = () => import('../../../../lib/kv/queues/runs/current-run.ts');
const replacementModule = () => import('../../../../lib/kv/queues/publish/replacement.ts');
const crashesModule = () => import('../../../../lib/kv/queues/settle/crashes.ts');

function keepAfterRetry(field: keyof Extras): Mutation {
  return replace(currentRunModule, {
    clearInterruptions(clearInterruptions, job) {
      const kept = job.extras[field];
      clearInterruptions(job);
      setExtras(job, { [field]: kept });
    },
  });
}

/** Bugs that leave one field of a job wrong after a rare sequence of events. */
export const JOB_FIELDS = {
  'retried-job-keeps-its-crashes': keepAfterRetry('crashes'),
  'retried-job-keeps-its-shutdowns': keepAfterRetry('shutdowns'),
  'retried-job-stays-isolated': replace(currentRunModule, {
    clearInterruptions(clearInterruptions, job) {
      const { isIsolated } = job;
      clearInterruptions(job);
      job.isIsolated = isIsolated;
    },
  }),
  'retried-dead-letter-keeps-its-crashes': replace(currentRunModule, {
    clearInterruptions(clearInterruptions, job) {
      const { crashes, failedAt } = job.extras;
      clearInterruptions(job);
      if (failedAt > 0) setExtras(job, { crashes });
    },
  }),
  'retried-dead-letter-forgets-its-refunds': replace(currentRunModule, {
    refundAttempts(refundAttempts, database, job, count) {
      if (job.extras.failedAt > 0) setExtras(job, { refunds: 0 });
      refundAttempts(database, job, count);
    },
  }),
  'replaced-job-forgets-its-crashes': replace(replacementModule, {
    replaceWaiting(replaceWaiting, database, queue, row, value, options) {
      if (row.run.extras.crashes === 1) setExtras(row.run, { crashes: 0 });
      replaceWaiting(database, queue, row, value, options);
    },
  }),
  'replaced-job-forgets-its-shutdowns': replace(replacementModule, {
    replaceWaiting(replaceWaiting, database, queue, row, value, options) {
      setExtras(row.run, { shutdowns: 0 });
      replaceWaiting(database, queue, row, value, options);
    },
  }),
  'successor-loses-its-attempts': replace(replacementModule, {
    setSuccessor: (setSuccessor, queues, queue, id, value, options) =>
      setSuccessor(queues, queue, id, value, patch(options, { maxAttempts: 0 })),
  }),
  'crash-clears-the-shutdowns': replace(crashesModule, {
    countCrash(countCrash, counters, job, isolationCrashes) {
      setExtras(job, { shutdowns: 0 });
      return countCrash(counters, job, isolationCrashes);
    },
  }),
  'strikes-outlast-another-suspect': replace(crashesModule, {
    countCrash(countCrash, counters, job, isolationCrashes) {
      setExtras(job, { suspectsSeen: counters.suspects });
      return countCrash(counters, job, isolationCrashes);
    },
  }),
  'third-strike-is-not-fatal': replace(crashesModule, {
    countCrash: (countCrash, counters, job, isolationCrashes) =>
      countCrash(counters, job, isolationCrashes) && job.extras.strikes > 3,
  }),
};
