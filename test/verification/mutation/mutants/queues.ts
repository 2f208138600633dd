import type { Table } from '../../../../lib/kv/engine/store.ts';
import type { Queue } from '../../../../lib/kv/queues/queue.ts';
import type { ListRow } from '../../../../lib/kv/queues/tables/list-rows.ts';
import type { OnceRecord } from '../../../../lib/kv/queues/tables/once-keys.ts';
import { ROW_KINDS } from '../../../../lib/kv/queues/tables/rows.ts';
import type { Bookkeeping } from '../../../../lib/machine/replicated.ts';
import { patch, replace } from '../inject.ts';

const HOUR_MS = 3_600_000;

/** Bugs in work queues: in the database, in the parked takes of a node, and in the client library. */
export const QUEUES = {
  'take-ignores-its-serial': replace(() => import('../../../../lib/kv/queues/take/take.ts'), {
    take: (take, database, command, id) => take(database, patch(command, { serial: null }), id),
  }),
  'jobs-stay-with-an-ended-lease': replace(
    () => import('../../../../lib/kv/queues/cleanup/cleanup.ts'),
    {
      onLeaseEnded: () => {},
    },
  ),
  'expired-lease-costs-no-attempt': replace(
    () => import('../../../../lib/kv/queues/settle/settle.ts'),
    {
      returnClaim: (returnClaim, queues, claim) => returnClaim(queues, claim, 'unused'),
    },
  ),
  'ack-ignores-the-claim': replace(() => import('../../../../lib/kv/queues/settle/settle.ts'), {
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
  'publish-ignores-once': replace(() => import('../../../../lib/kv/queues/publish/publish.ts'), {
    publish: (publish, database, command) => publish(database, patch(command, { once: null })),
  }),
  'publish-ignores-its-delay': replace(
    () => import('../../../../lib/kv/queues/publish/publish.ts'),
    {
      publish: (publish, database, command) => publish(database, patch(command, { delay: null })),
    },
  ),
  'queue-counts-are-flushed-only-once': replace(
    () => import('../../../../lib/kv/queues/tables/catalog.ts'),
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
    () => import('../../../../lib/server/parked/takes.ts'),
    {
      ParkedTakes: (ParkedTakes) =>
        class extends ParkedTakes {
          override onApplied(): void {}
        },
    },
  ),
  'job-outlives-the-lease-of-its-worker': replace(
    () => import('../../../../lib/client/features/queues/delivery.ts'),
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

/** Bugs in the counters of queues, and in the operations that workers do not use. */
export const QUEUE_OPERATIONS = {
  'reported-crash-counts-as-a-shutdown': replace(
    () => import('../../../../lib/kv/queues/cleanup/cleanup.ts'),
    {
      onLeaseEnded: (onLeaseEnded, queues, lease, end, byClock) =>
        onLeaseEnded(queues, lease, end === 'expired' && !byClock ? 'revoked' : end, byClock),
    },
  ),
  'purge-counts-running-jobs-twice': replace(() => import('../../../../lib/kv/queues/writes.ts'), {
    QUEUE_WRITE_HANDLERS: (handlers) =>
      patch(handlers, {
        'queue.purge': (database, command) => {
          const result = handlers['queue.purge'](database, command);
          const queue = database.queues.catalog.find(command.queue);
          if (queue) queue.bytes += queue.runningBytes;
          return result;
        },
      }),
  }),
  'delete-only-purges': replace(() => import('../../../../lib/kv/queues/writes.ts'), {
    QUEUE_WRITE_HANDLERS: (handlers) =>
      patch(handlers, {
        'queue.delete': (database, { queue }) => {
          handlers['queue.purge'](database, {
            op: 'queue.purge',
            queue,
            state: null,
            group: null,
            keepRepeating: false,
            after: null,
          });
          return { deleted: database.queues.catalog.find(queue) !== null };
        },
      }),
  }),
  'retry-ignores-its-ids': replace(() => import('../../../../lib/kv/queues/writes.ts'), {
    QUEUE_WRITE_HANDLERS: (handlers) =>
      patch(handlers, {
        'queue.retry': (database, command) =>
          handlers['queue.retry'](database, patch(command, { ids: null })),
      }),
  }),
  'retried-job-counts-as-published': replace(() => import('../../../../lib/kv/queues/writes.ts'), {
    QUEUE_WRITE_HANDLERS: (handlers) =>
      patch(handlers, {
        'queue.retry': (database, command) => {
          const result = handlers['queue.retry'](database, command);
          const queue = database.queues.catalog.find(command.queue);
          if (queue && 'retried' in result) queue.published += result.retried;
          return result;
        },
      }),
  }),
  'release-drops-its-reason': replace(() => import('../../../../lib/kv/queues/settle/settle.ts'), {
    release: (release, database, command) => release(database, patch(command, { reason: null })),
  }),
  'revoke-ignores-unused': replace(() => import('../../../../lib/kv/queues/cleanup/cleanup.ts'), {
    onLeaseEnded: (onLeaseEnded, queues, lease, end, byClock) =>
      onLeaseEnded(queues, lease, end === 'unused' ? 'revoked' : end, byClock),
  }),
  'txn-checks-the-size-of-each-publish-alone': replace(
    () => import('../../../../lib/kv/queues/dry-run.ts'),
    {
      findQueueStepError: (findError, queues, steps) => {
        const error = findError(queues, steps);
        const fitsAlone = steps.every((step) => findError(queues, [step]) === null);
        return error?.code === 'QUEUE_FULL' && fitsAlone ? null : error;
      },
    },
  ),
  'list-skips-its-first-name': replace(
    () => import('../../../../lib/kv/queues/tables/catalog.ts'),
    {
      QueueCatalog: (QueueCatalog) =>
        class extends QueueCatalog {
          override list(from: string, limit: number): readonly Queue[] {
            return super.list(`${from}\0`, limit);
          }
        },
    },
  ),
  'age-includes-jobs-that-were-taken': replace(
    () => import('../../../../lib/kv/queues/tables/job-lists.ts'),
    {
      JobLists: (JobLists) =>
        class extends JobLists {
          override shift(queue: Queue, row: ListRow, count: number): void {
            const { oldestAt } = queue;
            super.shift(queue, row, count);
            queue.oldestAt = oldestAt;
          }
        },
    },
  ),
};

/** Bugs that show only after hours or days, some of them only if a node restarts in between. */
export const EXPIRY = {
  'once-key-expires-after-an-hour': replace(
    () => import('../../../../lib/kv/queues/tables/once-keys.ts'),
    {
      OnceKeys: (OnceKeys) =>
        class extends OnceKeys {
          override add(
            queueId: number,
            key: Uint8Array,
            ids: OnceRecord,
            expiresAt: number,
            isRemovable: boolean,
          ): void {
            super.add(queueId, key, ids, expiresAt - 23 * HOUR_MS, isRemovable);
          }
        },
    },
  ),
  'once-key-never-expires-after-a-restart': replace(
    () => import('../../../../lib/kv/queues/tables/once-keys.ts'),
    {
      OnceKeys: (OnceKeys) =>
        class extends OnceKeys {
          constructor(...args: ConstructorParameters<typeof OnceKeys>) {
            super(...args);
            this.next = null;
          }
        },
    },
  ),
  'delayed-job-is-never-due-after-a-restart': replace(
    () => import('../../../../lib/kv/queues/tables/catalog.ts'),
    {
      QueueCatalog: (QueueCatalog) =>
        class extends QueueCatalog {
          constructor(table: Table) {
            super(table);
            for (const queue of this.totals.delaying) queue.dueAt = 2 ** 47;
          }
        },
    },
  ),
  'backoff-does-not-double': replace(() => import('../../../../lib/kv/queues/settle/settle.ts'), {
    release: (release, database, command) => {
      const { backoff = null } = database.queues.catalog.find(command.queue) ?? {};
      return release(database, patch(command, { delay: command.delay ?? backoff }));
    },
  }),
  'backoff-has-no-limit': replace(() => import('../../../../lib/kv/queues/settle/settle.ts'), {
    release: (release, database, command) => {
      const { catalog, claims } = database.queues;
      const { id = 0, backoff = 0 } = catalog.find(command.queue) ?? {};
      const jobs = claims.find(id, command.claim)?.jobs ?? [];
      const { attempts = 1 } = jobs.find((job) => command.ids.includes(job.id)) ?? {};
      const delay = backoff * 2 ** (attempts - 1);
      const isLimited = command.delay === null && delay > HOUR_MS;
      return release(database, isLimited ? patch(command, { delay }) : command);
    },
  }),
  'ttl-wraps-at-32-bits': replace(() => import('../../../../lib/kv/time/ttl.ts'), {
    expiryTime: (expiryTime, now, ttlMs) => expiryTime(now, ttlMs >>> 0),
  }),
  'clock-entry-counts-at-most-an-hour': replace(
    () => import('../../../../lib/kv/apply/expiry.ts'),
    {
      advanceLogTime: (advanceLogTime, database, ms, range) =>
        advanceLogTime(database, Math.min(ms, HOUR_MS), range),
    },
  ),
  'idempotency-key-expires-with-any-session': replace(
    () => import('../../../../lib/machine/deduplication.ts'),
    {
      Deduplication: (Deduplication) =>
        class extends Deduplication {
          readonly #bookkeeping: Bookkeeping;

          constructor(bookkeeping: Bookkeeping) {
            super(bookkeeping);
            this.#bookkeeping = bookkeeping;
          }

          override expire(): void {
            const { sessions, once } = this.#bookkeeping;
            const { size } = sessions;
            super.expire();
            if (sessions.size < size) once.clear();
          }
        },
    },
  ),
  'timer-wraps-at-32-bits': replace(() => import('../../../../lib/machine/timers.ts'), {
    TimerQueue: (TimerQueue) =>
      class extends TimerQueue {
        override set(key: string, at: number): void {
          super.set(key, at >>> 0);
        }
      },
  }),
};
