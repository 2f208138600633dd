import type { Queue } from '../../../../lib/kv/queues/queue.ts';
import type { RaftStatus } from '../../../../lib/raft/state/status.ts';
import { replace } from '../inject.ts';

/** Bugs that need the large terms or revisions of a restored cluster. */
export const LARGE_NUMBERS = {
  'large-term-offers-no-session': replace(
    () => import('../../../../lib/server/admission/session-offers.ts'),
    {
      SessionOffers: (SessionOffers) =>
        class extends SessionOffers {
          override create(status: RaftStatus) {
            return status.term < 2 ** 20 ? super.create(status) : null;
          }
        },
    },
  ),
  'history-block-has-a-32-bit-revision': replace(
    () => import('../../../../lib/kv/keys/change-log.ts'),
    {
      ChangeLog: (ChangeLog) =>
        class extends ChangeLog {
          override add(
            ...[rev, ...change]: Parameters<InstanceType<typeof ChangeLog>['add']>
          ): void {
            super.add(rev >>> 0, ...change);
          }
        },
    },
  ),
};

/** Bugs that leave a change only in memory, until the next change of the same row. */
export const UNSTORED_CHANGES = {
  'paused-queue-is-not-stored': replace(
    () => import('../../../../lib/kv/queues/tables/catalog.ts'),
    {
      QueueCatalog: (QueueCatalog) =>
        class extends QueueCatalog {
          override touch(queue: Queue): void {
            if (queue.paused && this.find(queue.name)) this.addBytes(queue, 'onceBytes', 0);
            else super.touch(queue);
          }
        },
    },
  ),
  'renewal-of-a-session-is-not-stored': replace(
    () => import('../../../../lib/kv/operations/writes.ts'),
    {
      executeWrite: (real, database, command, id) => {
        const result = real(database, command, id);
        const session = command.op === 'session.keep' && database.sessions.find(command.session);
        if (session) session.isDirty = false;
        return result;
      },
    },
  ),
};
