import { patch, replace } from '../inject.ts';

const publishModule = () => import('../../../../lib/kv/queues/publish/publish.ts');
const writesModule = () => import('../../../../lib/kv/queues/writes.ts');
const recordsModule = () => import('../../../../lib/kv/queues/listing/job-records.ts');
const removalModule = () => import('../../../../lib/kv/queues/cleanup/removal.ts');

/** Bugs in priorities, keys, times, lookup, removal and pausing, which the model of queues finds. */
export const JOB_CONTROL = {
  'job-with-a-refunded-attempt-is-no-retry': replace(
    () => import('../../../../lib/kv/queues/job.ts'),
    { isRetry: (_, job) => job.attempts > 0 },
  ),
  'publish-ignores-its-priority': replace(publishModule, {
    publish: (publish, database, command) => publish(database, patch(command, { priority: 0 })),
  }),
  'publish-ignores-its-time': replace(publishModule, {
    publish: (publish, database, command) => publish(database, patch(command, { at: null })),
  }),
  'publish-ignores-its-unique-key': replace(publishModule, {
    publish: (publish, database, command) => publish(database, patch(command, { unique: null })),
  }),
  'publish-never-replaces': replace(publishModule, {
    publish: (publish, database, command) => publish(database, patch(command, { replace: false })),
  }),
  'once-key-ignores-its-window': replace(publishModule, {
    publish: (publish, database, command) => publish(database, patch(command, { window: null })),
  }),
  'retried-job-keeps-its-place': replace(
    () => import('../../../../lib/kv/queues/runs/scheduling.ts'),
    {
      schedule: (schedule, database, queue, run, delayMs, _, unique) =>
        schedule(database, queue, run, delayMs, true, unique),
    },
  ),
  'snooze-uses-an-attempt': replace(() => import('../../../../lib/kv/queues/settle/settle.ts'), {
    release: (release, database, command) =>
      release(
        database,
        command.as === 'unused' && command.delay ? patch(command, { as: 'retry' }) : command,
      ),
  }),
  'remove-handles-only-its-first-id': replace(removalModule, {
    removeJobs: (removeJobs, database, command) =>
      removeJobs(database, patch(command, { ids: command.ids?.slice(0, 1) ?? null })),
  }),
  'purge-of-dead-letters-removes-ready-jobs': replace(removalModule, {
    purge(purge, database, command) {
      const isAffected = command.state === 'dead' && !command.keepRepeating;
      return purge(database, isAffected ? patch(command, { state: 'ready' }) : command);
    },
  }),
  'pause-has-no-effect': replace(writesModule, {
    QUEUE_WRITE_HANDLERS: (handlers) =>
      patch(handlers, {
        'queue.pause': (database, command) => {
          const result = handlers['queue.pause'](database, command);
          handlers['queue.resume'](database, {
            op: 'queue.resume',
            group: null,
            queue: command.queue,
          });
          return result;
        },
      }),
  }),
  'resume-has-no-effect': replace(writesModule, {
    QUEUE_WRITE_HANDLERS: (handlers) =>
      patch(handlers, { 'queue.resume': () => ({ paused: false }) }),
  }),
  'get-misses-running-jobs': replace(recordsModule, {
    getJob: (getJob, database, command) => {
      const result = getJob(database, command);
      return result.job?.state === 'running' ? { job: null } : result;
    },
  }),
  'jobs-are-listed-by-id': replace(recordsModule, {
    listJobs: (listJobs, database, command) => {
      const page = listJobs(database, command);
      return { ...page, jobs: page.jobs.toSorted((a, b) => a.id - b.id) };
    },
  }),
  'delays-ignore-the-wall-clock': replace(() => import('../../../../lib/kv/time/downtime.ts'), {
    followWallClock: (follow, ...args) => ({ ...follow(...args), downtime: 0 }),
  }),
};

/** Bugs that need the workers and producers of the client library to show. */
export const JOB_DELIVERY = {
  'expired-jobs-are-never-isolated': replace(
    () => import('../../../../lib/kv/queues/settle/settle.ts'),
    {
      returnClaim: (returnClaim, queues, claim, end) =>
        returnClaim(queues, claim, end === 'expired' ? 'revoked' : end),
    },
  ),
  'closed-connection-keeps-its-take': replace(
    () => import('../../../../lib/server/parked/takes.ts'),
    {
      ParkedTakes: (ParkedTakes) =>
        class extends ParkedTakes {
          override cancel(): void {}
        },
    },
  ),
};
