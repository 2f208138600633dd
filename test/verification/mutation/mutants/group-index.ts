import { patch, replace } from '../inject.ts';

const groupsModule = () => import('../../../../lib/kv/queues/tables/job-groups.ts');
const purgesModule = () => import('../../../../lib/kv/queues/tables/group-purges.ts');
const groupPurgeModule = () => import('../../../../lib/kv/queues/cleanup/group-purge.ts');
const schedulesModule = () => import('../../../../lib/kv/queues/repeat/kept-schedules.ts');

/** Bugs in the counts of groups, and in the purges that take several entries. */
export const GROUP_INDEX = {
  'group-omits-its-dead-letters': replace(groupsModule, {
    JobGroups: (JobGroups) =>
      class extends JobGroups {
        override track(...args: Parameters<InstanceType<typeof JobGroups>['track']>): void {
          if (args[0].list !== 'dead') super.track(...args);
        }
      },
  }),
  'purged-turn-holds-new-jobs-back': replace(groupsModule, {
    JobGroups: (JobGroups) =>
      class extends JobGroups {
        override open(...args: Parameters<InstanceType<typeof JobGroups>['open']>) {
          return { ...super.open(...args), purgedTurns: 0 };
        }
      },
  }),
  'purge-of-a-group-removes-later-jobs': replace(purgesModule, {
    GroupPurges: (GroupPurges) =>
      class extends GroupPurges {
        override find(target: number) {
          const purge = super.find(target);
          return purge && { ...purge, lastJob: Number.MAX_SAFE_INTEGER };
        }
      },
  }),
  'purged-job-starts-when-it-is-due': replace(groupPurgeModule, { dropIfPurged: () => false }),
  'purged-job-starts-between-pages': replace(
    () => import('../../../../lib/kv/queues/take/take.ts'),
    {
      findEligibleJobs: (find, database, queue, ...args) =>
        find(database, queue && patch(queue, { purgingTurns: 0 }), ...args),
    },
  ),
  'unmoved-schedule-is-missing': replace(schedulesModule, {
    findEvenIfUnmoved: (_original, _queues, queue, find) => find(queue),
  }),
  'unmoved-schedule-is-declared-twice': replace(schedulesModule, { moveSchedules: () => {} }),
};
