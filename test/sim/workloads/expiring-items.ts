import type { Millis } from '../../../lib/raft/types.ts';
import type { ReplyFields } from '../../../lib/sim/history/operation.ts';
import { DAY_MS, type Expiring, HOUR_MS, type Send } from '../checkers/long-expiry.ts';

/** The database and embedded machines open and renew sessions with the same requests. */
export const EXPIRING_SESSION: Expiring = {
  description: 'a session',
  keepsLogTime: true,
  point: 'longSessionExpired',
  async create(send, _, ttl) {
    const { session } = await send({ op: 'session.open', ttl });
    return async () =>
      (await send({ op: 'session.keep', session }, 'SESSION_EXPIRED'))['ok'] === false;
  },
};

/** Everything in the database that depends on the passing of time. */
export const EXPIRING_IN_DATABASE: readonly Expiring[] = [
  EXPIRING_SESSION,
  {
    description: 'the lease of a key',
    keepsLogTime: true,
    point: 'longLeaseExpired',
    async create(send, key, ttl) {
      await send({ op: 'put', key, value: key, lease: await grantLease(send, ttl) });
      return () => isAbsent(send, key);
    },
  },
  {
    description: 'the TTL of a key',
    point: 'longKeyExpired',
    async create(send, key, ttl) {
      await send({ op: 'put', key, value: key, ttl });
      return () => isAbsent(send, key);
    },
  },
  {
    description: 'the delay of a job',
    point: 'longDelayEnded',
    async create(send, queue, delay) {
      await publish(send, queue, { delay });
      return () => isReady(send, queue);
    },
  },
  {
    description: 'the lease of a running job',
    keepsLogTime: true,
    point: 'longClaimExpired',
    async create(send, queue, ttl) {
      await publish(send, queue);
      await send({ op: 'queue.take', queue, lease: await grantLease(send, ttl) });
      return () => isReady(send, queue);
    },
  },
  {
    description: 'the backoff of a job',
    point: 'longBackoffEnded',
    async create(send, queue, lifetimeMs) {
      // The second attempt doubles the backoff, but only up to an hour or the queue's own backoff.
      const backoff = lifetimeMs === HOUR_MS ? 0.75 * HOUR_MS : lifetimeMs;
      await send({ op: 'queue.configure', queue, backoff });
      const ids = await publish(send, queue);
      const lease = await grantLease(send, HOUR_MS);
      for (const options of [{ delay: 0 }, {}]) {
        const { claim } = await send({ op: 'queue.take', queue, lease });
        await send({ op: 'queue.release', queue, claim, ids, as: 'retry', ...options });
      }
      return () => isReady(send, queue);
    },
  },
  {
    description: 'the once key of a publish',
    point: 'onceKeyExpired',
    fixedMs: DAY_MS,
    async create(send, queue) {
      const [first] = await publish(send, queue, { once: queue });
      return async () => (await publish(send, queue, { once: queue }))[0] !== first;
    },
  },
  {
    description: 'a limit on the age of a backlog',
    point: 'backlogAged',
    async create(send, queue, ageMs) {
      await publish(send, queue);
      return async () => Number((await describeQueue(send, queue))['age']) >= ageMs;
    },
  },
];

async function grantLease(send: Send, ttl: Millis): Promise<unknown> {
  return (await send({ op: 'lease.grant', ttl }))['lease'];
}

async function isAbsent(send: Send, key: string): Promise<boolean> {
  return (await send({ op: 'get', key }))['found'] === false;
}

async function publish(send: Send, queue: string, options = {}): Promise<readonly number[]> {
  const reply = await send({ op: 'queue.publish', queue, values: [queue], ...options });
  return reply['ids'] as readonly number[];
}

function describeQueue(send: Send, queue: string): Promise<ReplyFields> {
  return send({ op: 'queue.info', queue });
}

async function isReady(send: Send, queue: string): Promise<boolean> {
  return (await describeQueue(send, queue))['ready'] === 1;
}
