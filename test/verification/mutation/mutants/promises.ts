/** Bugs that leave every reply consistent with the log, so that only an application notices them. */
import { patch, replace } from '../inject.ts';

const outcomeModule = () => import('../../../../lib/client/features/queues/outcome.ts');

export const QUEUE_PROMISES = {
  'single-attempt-returns-for-lack-of-space': replace(outcomeModule, {
    // Without `isInterruption`, the node takes the worker's word that the job may run again.
    decideSettlement: (decide, ...args) => {
      const settlement = decide(...args);
      return settlement.spaceError ? patch(settlement, { action: { as: 'unused' } }) : settlement;
    },
  }),
  'shutdown-uses-an-attempt': replace(outcomeModule, {
    decideSettlement: (decide, ...args) => {
      const settlement = decide(...args);
      return settlement.action === 'leave' ? { action: { as: 'retry' as const } } : settlement;
    },
  }),
  'abandoned-job-is-acknowledged': replace(outcomeModule, {
    decideSettlement: (decide, outcome, circumstances) =>
      decide(outcome, patch(circumstances, { hasReadSignal: false })),
  }),
  'publishes-are-sent-concurrently': replace(
    () => import('../../../../lib/client/features/queues/publisher.ts'),
    {
      Publisher: (Real) =>
        class extends Real {
          constructor(...[queue, position, context]: ConstructorParameters<typeof Real>) {
            super(queue, position, context);
            const own = patch(context, { onIdle: () => {} });
            this.add = (job) => new Real(queue, position, own).add(job);
          }
        },
    },
  ),
  'publish-overtakes-the-one-it-follows': replace(
    () => import('../../../../lib/kv/sessions/sessions.ts'),
    { hasSucceeded: () => true },
  ),
  'calls-for-a-key-do-not-wait': replace(
    () => import('../../../../lib/client/requests/order/named-keys.ts'),
    { findNamedKeys: (real, op, args) => (op === 'queue.remove' ? null : real(op, args)) },
  ),
};

export const RECIPE_PROMISES = {
  'guard-always-holds': replace(() => import('../../../../lib/client/features/locks/lock.ts'), {
    Lock: (Real) =>
      class extends Real {
        override readonly guard = { key: 'no such key', expect: { absent: true } } as const;
      },
  }),
  'read-all-ignores-changes-between-pages': replace(
    () => import('../../../../lib/client/calls/read-all.ts'),
    {
      readAll: (readAll, send, options) => {
        const request: typeof send = async (op, args) => ({
          ...(await send(op, args)),
          ...(op === 'changes' && { changes: [], more: false }),
        });
        return readAll(request, options);
      },
    },
  ),
  'mirror-applies-one-change-at-a-time': replace(
    () => import('../../../../lib/client/features/watch/mirror.ts'),
    {
      MirrorMap: (Real) =>
        Object.assign(Object.create(Real), {
          open(...[client, ...rest]: Parameters<typeof Real.open>) {
            const watch = (options: Parameters<typeof client.watch>[0]) => ({
              async *batches() {
                for await (const item of client.watch(options)) yield [item];
              },
            });
            return Real.open({ watch } as never, ...rest);
          },
        }),
    },
  ),
  'registration-is-not-restored': replace(
    () => import('../../../../lib/client/features/leases/registration.ts'),
    {
      Registration: (Real) =>
        class extends Real {
          constructor(...[context, spec]: ConstructorParameters<typeof Real>) {
            const { client } = context;
            const requests: typeof client = {
              request: client.request.bind(client),
              grantLease: client.grantLease.bind(client),
              renewLease: client.renewLease.bind(client),
              revokeLease: client.revokeLease.bind(client),
              watch: (() => client.watch({ key: 'no such key' })) as typeof client.watch,
            };
            super(patch(context, { client: requests }), spec);
          }
        },
    },
  ),
};

export const MACHINE_PROMISES = {
  'timer-fires-a-second-early': replace(() => import('../../../../lib/machine/timers.ts'), {
    TimerQueue: (Real) =>
      class extends Real {
        override set(key: string, at: number): void {
          super.set(key, Math.max(0, at - 1000));
        }
      },
  }),
  'idempotency-key-is-ignored-in-a-session': replace(
    () => import('../../../../lib/machine/deduplication.ts'),
    {
      Deduplication: (Real) =>
        class extends Real {
          #hasSession = false;

          override runInSession(...args: Parameters<typeof Real.prototype.runInSession>) {
            this.#hasSession = Boolean(args[0].session);
            return super.runInSession(...args);
          }

          override runOnce(...[key, run]: Parameters<typeof Real.prototype.runOnce>) {
            return this.#hasSession ? run() : super.runOnce(key, run);
          }
        },
    },
  ),
};
