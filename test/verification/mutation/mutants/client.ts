import type { KeepAliveLease } from '../../../../lib/client/features/leases/keep-alive-lease.ts';
import type { ClientRequest } from '../../../../lib/client/requests/pending-request.ts';
import { replace } from '../inject.ts';

/** Bugs in the requests, sessions and leases of the client library. */
export const CLIENT_CALLS = {
  'lease-ttl-counts-from-the-reply': replace(
    () => import('../../../../lib/client/features/leases/keep-alive-lease.ts'),
    {
      KeepAliveLease: (Real) =>
        Object.assign(Object.create(Real), {
          open(...[client, ttlMs, options, clock]: Parameters<typeof KeepAliveLease.open>) {
            // The lease's clock stops for as long as each renewal took.
            let lagMs = 0;
            const renewLease: typeof client.renewLease = async (...args) => {
              const sentAtMs = clock.now();
              const result = await client.renewLease(...args);
              lagMs += clock.now() - sentAtMs;
              return result;
            };
            const grantLease = client.grantLease.bind(client);
            const revokeLease = client.revokeLease.bind(client);
            const late = { now: () => clock.now() - lagMs, wall: () => clock.wall() - lagMs };
            const requests = { grantLease, renewLease, revokeLease };
            return Real.open(requests, ttlMs, options, { ...clock, ...late });
          },
        }),
    },
  ),
  'get-overtakes-own-write': replace(
    () => import('../../../../lib/client/requests/order/named-keys.ts'),
    {
      findNamedKeys: (real, op, args) => (op === 'get' ? null : real(op, args)),
    },
  ),
  'update-overwrites-a-concurrent-write': replace(
    () => import('../../../../lib/client/calls/update.ts'),
    {
      // The write expects the latest revision, instead of the one that its value was computed from.
      createUpdateRequests: (create, ...args) => {
        const { get, swap } = create(...args);
        return { get, swap: async (_, value) => swap(await get(), value) };
      },
    },
  ),
  'update-reuses-its-result-after-a-conflict': replace(
    () => import('../../../../lib/client/calls/cas-by-value.ts'),
    { tryPack: () => Buffer.alloc(1) },
  ),
  'write-without-session-is-resent': replace(
    () => import('../../../../lib/client/requests/pending-request.ts'),
    { isSafeToResend: (_, { spec }) => spec.target === null },
  ),
  'outcome-describes-only-the-last-attempt': replace(
    () => import('../../../../lib/client/requests/request-errors.ts'),
    {
      withFinalOutcome: (_real, _pending, reply) => reply,
      createDeadlineError: (real, pending, ...rest) =>
        real(Object.assign(pending, { mayHaveExecuted: false }), ...rest),
    },
  ),
  'offer-of-a-session-never-expires': replace(
    () => import('../../../../lib/kv/operations/writes.ts'),
    {
      executeWrite: (real, database, command, id) =>
        real(
          database,
          command.op === 'session.open' ? { ...command, offeredAt: null } : command,
          id,
        ),
    },
  ),
  'expired-session-repeats-an-applied-write': replace(
    () => import('../../../../lib/client/requests/session.ts'),
    {
      SessionManager: (Real) =>
        class extends Real {
          override renumber(pending: ClientRequest): boolean {
            pending.mayHaveExecuted = false;
            return super.renumber(pending);
          }
        },
    },
  ),
  'resent-write-outlives-its-deadline': replace(
    () => import('../../../../lib/client/requests/deadlines.ts'),
    {
      findExtension: (real, pending, ...rest) =>
        pending.sessionFields !== null && pending.sentOn !== null
          ? { reason: 'outcome' as const, ms: pending.spec.timeoutMs }
          : real(pending, ...rest),
    },
  ),
};

/** Bugs in the library's workers. */
export const CLIENT_WORKERS = {
  'lost-job-counts-as-acknowledged': replace(
    () => import('../../../../lib/client/features/queues/settler.ts'),
    {
      Settler: (Real) =>
        class extends Real {
          override async acknowledgeWith(
            ...args: Parameters<typeof Real.prototype.acknowledgeWith>
          ) {
            return { ...(await super.acknowledgeWith(...args)), lost: [] };
          }
        },
    },
  ),
};

/** Bugs in the requests that a node parks. */
export const PARKED_WAITS = {
  'resent-request-waits-its-whole-time-again': replace(
    () => import('../../../../lib/client/requests/deadlines.ts'),
    { shortenWait: () => {} },
  ),
};
