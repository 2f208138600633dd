import type { QueueCatalog } from '../../../../lib/kv/queues/tables/catalog.ts';
import { replace } from '../inject.ts';

const catalogModule = () => import('../../../../lib/kv/queues/tables/catalog.ts');
const leasesModule = () => import('../../../../lib/kv/keys/leases.ts');
const retentionModule = () => import('../../../../lib/kv/queues/retention/completed-retention.ts');

/** Runs `change` so that it updates queues and their totals only in memory. */
function withoutStoring<T>(catalog: QueueCatalog, change: () => T): T {
  const { touch } = catalog;
  catalog.touch = (queue) => catalog.addBytes(queue, 'onceBytes', 0);
  const result = change();
  catalog.touch = touch;
  return result;
}

/** Returns a mutation that changes the catalog of queues after it has been loaded. */
function afterLoading(change: (catalog: QueueCatalog) => void) {
  return replace(catalogModule, {
    QueueCatalog: (QueueCatalog) =>
      class extends QueueCatalog {
        constructor(...args: ConstructorParameters<typeof QueueCatalog>) {
          super(...args);
          // A fork has a second argument, and loads nothing.
          if (args[1] === undefined) change(this);
        }
      },
  });
}

/** Bugs that make a node that has restarted differ from one that has not. */
export const RELOADS = {
  'purge-of-completed-jobs-is-not-stored': replace(retentionModule, {
    purgeCompleted: (purge, queues, queue) =>
      withoutStoring(queues.catalog, () => purge(queues, queue)),
  }),
  'trim-of-completed-jobs-is-not-stored': replace(retentionModule, {
    trimToCount: (trim, database, command) =>
      withoutStoring(database.queues.catalog, () => trim(database, command)),
  }),
  'promotion-is-not-stored': replace(() => import('../../../../lib/kv/operations/writes.ts'), {
    executeWrite: (execute, database, command, id) =>
      command.op === 'queue.promote'
        ? withoutStoring(database.queues.catalog, () => execute(database, command, id))
        : execute(database, command, id),
  }),
  'repeated-write-does-not-store-its-session': replace(
    () => import('../../../../lib/kv/apply/session-replies.ts'),
    {
      findCachedReply: (find, session, seq) => {
        const reply = find(session, seq);
        if (reply) session.isDirty = false;
        return reply;
      },
    },
  ),
  'reloaded-session-forgets-its-gaps': replace(
    () => import('../../../../lib/kv/sessions/reply-cache.ts'),
    {
      ReplyCache: (ReplyCache) =>
        class extends ReplyCache {
          readonly #loadedNewest = this.newest;

          override has(seq: number): boolean {
            return (seq > this.floor && seq <= this.#loadedNewest) || super.has(seq);
          }
        },
    },
  ),
  'reloaded-queue-restarts-its-rate-period': afterLoading((catalog) => {
    for (const queue of catalog.list('', catalog.count)) queue.periodDeliveries = 0;
  }),
  'reloaded-queue-forgets-an-unfinished-trim': afterLoading((catalog) => {
    for (const queue of catalog.list('', catalog.count)) queue.completedExcess = 0;
  }),
  'reloaded-queues-forget-their-cleanup-tasks': afterLoading(({ counters }) => {
    counters.tasks = 0;
  }),
  'reloaded-leases-have-no-owners': replace(leasesModule, {
    LeaseTable: (LeaseTable) =>
      class extends LeaseTable {
        constructor(...args: ConstructorParameters<typeof LeaseTable>) {
          super(...args);
          if (args[3] === undefined)
            for (const { owner } of this.from(0)) this.owners.add(owner, -1);
        }
      },
  }),
  'reloaded-history-forgets-skipped-revisions': replace(
    () => import('../../../../lib/kv/keys/change-log.ts'),
    {
      ChangeLog: (ChangeLog) =>
        class extends ChangeLog {
          constructor(...[table, limits, bytes, sum]: ConstructorParameters<typeof ChangeLog>) {
            super(table, limits, bytes, sum);
          }
        },
    },
  ),
  'removed-lease-stays-cached': replace(leasesModule, {
    LeaseTable: (LeaseTable) =>
      class extends LeaseTable {
        #lastFound = 0;

        override has(id: number): boolean {
          if (id !== this.#lastFound && !super.has(id)) return false;
          this.#lastFound = id;
          return true;
        }
      },
  }),
  'removal-keeps-the-cached-age': replace(() => import('../../../../lib/kv/operations/writes.ts'), {
    executeWrite: (execute, database, command, id) => {
      const queue =
        command.op === 'queue.remove' ? database.queues.catalog.find(command.queue) : null;
      const oldestAt = queue?.oldestAt;
      const result = execute(database, command, id);
      if (queue && oldestAt) queue.oldestAt = oldestAt;
      return result;
    },
  }),
};
