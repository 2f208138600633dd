import { patch, replace } from '../inject.ts';

const completionModule = () => import('../../../../lib/kv/queues/settle/completion.ts');
const retentionModule = () => import('../../../../lib/kv/queues/retention/completed-retention.ts');
const listingModule = () => import('../../../../lib/kv/queues/listing/listing.ts');
const runEndModule = () => import('../../../../lib/kv/queues/settle/run-end.ts');

/** Bugs in completed jobs, results, progress and pages, which the model of queues finds. */
export const JOB_HISTORY = {
  'batch-keeps-only-its-first-result': replace(completionModule, {
    complete: (complete, run, jobs, ack) =>
      complete(run, jobs, patch(ack, { results: ack.results?.slice(0, 1) ?? null })),
  }),
  'record-is-kept-without-space': replace(completionModule, {
    complete: (complete, run, jobs, ack) => complete(run, jobs, patch(ack, { noRecord: null })),
  }),
  'unrequested-result-looks-undefined': replace(completionModule, {
    complete: (complete, run, jobs, ack) =>
      complete(patch(run, { expectsResults: true }), jobs, ack),
  }),
  'completed-job-never-repeats': replace(runEndModule, { findContinuation: () => null }),
  'next-run-inherits-progress': replace(runEndModule, {
    continueAfterSuccess: (continueAfterSuccess, run, job, entry) => {
      const { progress } = run.database.queues;
      const { clear } = progress;
      progress.clear = () => {};
      continueAfterSuccess(run, job, entry);
      progress.clear = clear;
    },
  }),
  'completed-jobs-never-age': replace(retentionModule, {
    setKeepCompleted: (setKeepCompleted, queues, queue, limits) =>
      setKeepCompleted(queues, queue, patch(limits, { age: null })),
  }),
  'completed-jobs-ignore-max-bytes': replace(retentionModule, {
    trimCompleted: (trimCompleted, database, queue, budget) => {
      const { maxBytes } = queue;
      queue.maxBytes = Number.POSITIVE_INFINITY;
      const used = trimCompleted(database, queue, budget);
      queue.maxBytes = maxBytes;
      return used;
    },
  }),
  'purge-keeps-completed-jobs': replace(retentionModule, {
    purgeCompleted: (_, _queues, { completed }) => completed,
  }),
  'offset-always-counts-forward': replace(listingModule, {
    skipJobs: (skipJobs, queues, queue, walk, limit) =>
      skipJobs(queues, queue, patch(walk, { isReverse: false }), limit),
  }),
};

const parkedModule = () => import('../../../../lib/server/parked/result-waits.ts');

/** Bugs in the wait for a result. */
export const RESULT_WAITS = {
  'result-never-wakes-its-caller': replace(parkedModule, {
    ResultWaits: (ResultWaits) =>
      class extends ResultWaits {
        override onApplied(): void {}
      },
  }),
  'callers-poll-for-results': replace(parkedModule, {
    ResultWaits: (ResultWaits) =>
      class extends ResultWaits {
        override intercept<Reply>(_pending: unknown, reply: Reply): Reply {
          return reply;
        }
      },
  }),
};
