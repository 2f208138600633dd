import type { Table } from '../../../../lib/kv/engine/store.ts';
import { ROW_KINDS } from '../../../../lib/kv/queues/rows.ts';
import { patch, replace } from '../inject.ts';

/** Bugs in work queues: in the database, in the parked takes of a node, and in the client library. */
export const QUEUES = {
  'take-ignores-its-serial': replace(() => import('../../../../lib/kv/queues/take.ts'), {
    take: (take, database, command, id) => take(database, patch(command, { serial: null }), id),
  }),
  'jobs-stay-with-an-ended-lease': replace(() => import('../../../../lib/kv/queues/cleanup.ts'), {
    onLeaseEnded: () => {},
  }),
  'expired-lease-costs-no-attempt': replace(() => import('../../../../lib/kv/queues/settle.ts'), {
    returnClaim: (returnClaim, queues, claim) => returnClaim(queues, claim, 'unused'),
  }),
  'ack-ignores-the-claim': replace(() => import('../../../../lib/kv/queues/settle.ts'), {
    acknowledge: (acknowledge, database, command) => {
      const { catalog, claims } = database.queues;
      const holder = claims
        .firstOfQueue(catalog.find(command.queue)?.id ?? 0, Number.POSITIVE_INFINITY)
        .find(({ jobs }) => jobs.some(({ id }) => command.ids.includes(id)));
      return acknowledge(database, patch(command, { claim: holder?.id ?? command.claim }));
    },
  }),
  'txn-runs-although-its-job-is-lost': replace(
    () => import('../../../../lib/kv/queues/dry-run.ts'),
    { findQueueStepError: () => null },
  ),
  'publish-ignores-once': replace(() => import('../../../../lib/kv/queues/publish.ts'), {
    publish: (publish, database, command) => publish(database, patch(command, { once: null })),
  }),
  'publish-ignores-its-delay': replace(() => import('../../../../lib/kv/queues/publish.ts'), {
    publish: (publish, database, command) => publish(database, patch(command, { delay: null })),
  }),
  'queue-counts-are-flushed-only-once': replace(
    () => import('../../../../lib/kv/queues/catalog.ts'),
    {
      QueueCatalog: (QueueCatalog) =>
        class extends QueueCatalog {
          constructor(table: Table) {
            const put: Table['put'] = (key, value) => {
              if (key[0] !== ROW_KINDS.queue || table.get(key) === null) table.put(key, value);
            };
            const [get, rows] = [table.get.bind(table), table.rows.bind(table)];
            super(patch(table, { put, get, rows }));
          }
        },
    },
  ),
  'parked-takes-are-not-woken-after-apply': replace(
    () => import('../../../../lib/server/service/queues/parked-takes.ts'),
    {
      ParkedTakes: (ParkedTakes) =>
        class extends ParkedTakes {
          override onApplied(): void {}
        },
    },
  ),
  'job-outlives-the-lease-of-its-worker': replace(
    () => import('../../../../lib/client/queues/delivery.ts'),
    {
      Delivery: (Delivery) =>
        class extends Delivery {
          override get signal(): AbortSignal {
            return new AbortController().signal;
          }
        },
    },
  ),
};
