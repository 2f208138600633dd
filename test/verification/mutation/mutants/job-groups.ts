import { patch, replace } from '../inject.ts';

const turnsModule = () => import('../../../../lib/kv/queues/groups/turns.ts');
const discardModule = () => import('../../../../lib/kv/queues/retention/discard.ts');
const noticesModule = () => import('../../../../lib/kv/queues/dead-letters/notices.ts');
const listsModule = () => import('../../../../lib/kv/queues/tables/job-lists.ts');
const keysModule = () => import('../../../../lib/kv/queues/tables/job-keys.ts');
const roomModule = () => import('../../../../lib/server/queues/notice-room.ts');

/** Runs `task` so that no turn ends in it. */
function withoutLeaving<T>(groups: { hasTurn(...args: never[]): boolean }, task: () => T): T {
  groups.hasTurn = () => false;
  const result = task();
  Reflect.deleteProperty(groups, 'hasTurn');
  return result;
}

/** Bugs in groups, labels and notices, which the model of queues finds. */
export const JOB_GROUPS = {
  'dead-job-keeps-its-turn': replace(turnsModule, {
    leaveGroups: (leave, database, job) => {
      if (job.extras.deathNumber === 0) leave(database, job);
    },
  }),
  'acknowledged-job-keeps-its-turn': replace(
    () => import('../../../../lib/kv/queues/settle/run-end.ts'),
    {
      succeed: (succeed, run, jobs) =>
        withoutLeaving(run.database.queues.groups, () => succeed(run, jobs)),
    },
  ),
  'repeating-job-keeps-its-turn': replace(turnsModule, {
    leaveGroups: (leave, database, job) => {
      if (!job.extras.hasKey) leave(database, job);
    },
  }),
  'removed-job-keeps-its-turn': replace(
    () => import('../../../../lib/kv/queues/cleanup/removal.ts'),
    {
      removeJobs: (removeJobs, database, command) =>
        withoutLeaving(database.queues.groups, () => removeJobs(database, command)),
    },
  ),
  'completed-job-keeps-its-turn': replace(discardModule, {
    discardDetails: (discardDetails, database, ...args) =>
      withoutLeaving(database.queues.groups, () => discardDetails(database, ...args)),
  }),
  'purged-job-keeps-its-turn': replace(discardModule, {
    discard: (discard, database, queue, runs) => {
      if (queue) discard(database, queue, runs);
      else withoutLeaving(database.queues.groups, () => discard(database, queue, runs));
    },
  }),
  'job-of-a-large-purge-keeps-its-turn': replace(
    () => import('../../../../lib/kv/queues/cleanup/cleanup.ts'),
    {
      advanceQueues: (advance, database) => {
        const { tasks, groups } = database.queues;
        if (tasks.first(1)[0]?.kind === 'lists') withoutLeaving(groups, () => advance(database));
        else advance(database);
      },
    },
  ),
  'delayed-job-keeps-its-turn-despite-a-limit': replace(turnsModule, { leaveForDelay: () => {} }),
  'retry-loses-the-order-of-its-group': replace(turnsModule, {
    leaveForDelay: (leave, database, queue, job) =>
      leave(database, patch(queue, { maxRunningPerGroup: 1 }), job),
  }),
  'due-job-skips-its-group': replace(turnsModule, { holdBack: () => null }),
  'group-exceeds-its-limit': replace(turnsModule, {
    joinGroup: (join, queues, queue, ...args) => {
      const limit = queue.maxRunningPerGroup;
      return join(
        queues,
        limit > 0 ? patch(queue, { maxRunningPerGroup: limit + 1 }) : queue,
        ...args,
      );
    },
  }),
  'key-of-a-label-is-not-freed': replace(keysModule, {
    JobKeys: (JobKeys) =>
      class extends JobKeys {
        override removeLabelled(): void {}
      },
  }),
  'notice-without-room-is-lost': replace(noticesModule, {
    publishNotice: (publish, ...args) => publish(...args) || true,
  }),
  'published-notice-is-forwarded-again': replace(noticesModule, {
    publishNotice: (publish, database, queue, job, reason) =>
      publish(database, queue, job, reason) &&
      (queue.deadLetterQueue === '' || job.extras.isNotice),
  }),
  'dead-notice-is-forwarded': replace(noticesModule, {
    publishNotice: (publish, database, queue, job, reason) =>
      publish(
        database,
        queue,
        patch(job, { extras: patch(job.extras, { isNotice: false }) }),
        reason,
      ),
  }),
  'retention-removes-an-unforwarded-letter': replace(listsModule, {
    JobLists: (JobLists) =>
      class extends JobLists {
        override listOldestDead(
          ...args: Parameters<InstanceType<typeof JobLists>['listOldestDead']>
        ) {
          const [queue, limit] = args;
          const rows = super.listOldestDead(...args);
          return [...super.listOldestDead(queue, limit, 'unforwarded'), ...(args[2] ? [] : rows)];
        }
      },
  }),
};

/** Bugs that only a cluster shows, because the leader decides when to forward. */
export const LATE_NOTICES = {
  'leader-forwards-only-once-a-second': replace(roomModule, {
    NoticeRoom: (NoticeRoom) =>
      class extends NoticeRoom {
        constructor(...[context, wallClock]: ConstructorParameters<typeof NoticeRoom>) {
          const now = (): number => Math.floor(context.clock.now() / 1000) * 1000;
          super(
            { ...context, clock: Object.create(context.clock, { now: { value: now } }) },
            wallClock,
          );
        }
      },
  }),
  'notice-ignores-the-quota': replace(noticesModule, {
    forwardNotices: (forward, database, command) =>
      forward(database, patch(command, { room: 1 << 30 })),
  }),
};
