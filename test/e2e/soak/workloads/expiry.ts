import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../../support/wait.ts';
import type { Workload } from '../context.ts';
import { settleAll } from '../load.ts';

const PREFIX = 'expiring/';
const KEYS_PER_STEP = 20;
const LEASE_TTL_MS = 2000;

/** Checks that keys with a TTL or a lease never disappear early, and that they all expire. */
export const start: Workload = async ({ kv: { cluster, requests }, load }, random) => {
  const { client } = cluster;
  let count = 0;
  const newKeys = (): string[] =>
    Array.from({ length: KEYS_PER_STEP }, () => `${PREFIX}${count++}`);
  /** A key that is read close to the end of its TTL. */
  let probe: { readonly key: string; readonly livesUntil: number } | null = null;

  load.every('TTLs', 400, async () => {
    if (probe) {
      const { key, livesUntil } = probe;
      const { found } = await requests.read(() => client.get(key, { withTtl: true }));
      const leftMs = Math.floor(livesUntil - performance.now());
      if (leftMs <= 0 || !found) probe = null;
      assert.ok(found || leftMs <= 0, `${key} expired at least ${leftMs} ms early`);
    }
    const [keys, ttlMs] = [newKeys(), random.integer(300, 2000)];
    const livesUntil = performance.now() + ttlMs;
    await settleAll(keys.map((key) => requests.write(() => client.put(key, 1, { ttlMs }))));
    probe ??= { key: keys[0] as string, livesUntil };
  });

  load.every('leases', 1500, async () => {
    const lease = await requests.measure(() => client.lease(LEASE_TTL_MS));
    const keys = newKeys();
    try {
      await settleAll(
        keys.map((key) => requests.write(() => client.put(key, 1, { lease: lease.id }))),
      );
      // Some leases live longer than their TTL, which only renewals allow.
      await sleep(random.between(0, 1.25 * LEASE_TTL_MS));
      const key = random.pick(keys);
      const { found } = await requests.read(() => client.get(key));
      assert.ok(found || lease.signal.aborted, `${key} is gone, but its lease ${lease.id} is held`);
      const info = await requests.read(() => client.leaseInfo(lease.id));
      assert.deepEqual(info.keys.toSorted(), keys.toSorted());
    } finally {
      await lease.close();
    }
  });

  // An older build has neither operation.
  const hasExpire = Number((await client.status()).clusterVersion) >= 5;
  load.every('counters and sessions', 500, async () => {
    if (!hasExpire) return;
    const [counter, session] = [`${PREFIX}${count++}`, `${PREFIX}${count++}`];
    const windowEnd = performance.now() + LEASE_TTL_MS;
    await requests.write(() => client.increment(counter, 1, { ttlMs: LEASE_TTL_MS }));
    const { value } = await requests.write(() =>
      client.increment(counter, 1, { ttlMs: 2 * LEASE_TTL_MS }),
    );
    assert.ok(
      value === 2 || performance.now() > windowEnd,
      `${counter} restarted within its window`,
    );
    const { remaining = 0 } = await requests.read(() => client.get(counter, { withTtl: true }));
    assert.ok(
      value === 1 || remaining <= LEASE_TTL_MS,
      `an increment extended the TTL of ${counter}`,
    );
    await requests.write(() => client.put(session, 'data', { ttlMs: 10 * LEASE_TTL_MS }));
    await requests.write(() => client.expire(session, random.integer(300, 2000)));
  });

  // These leases are abandoned, so that they expire.
  load.every('leases', 500, async () => {
    const { lease } = await requests.measure(() => client.grantLease(LEASE_TTL_MS));
    await requests.write(() => client.put(`${PREFIX}${count++}`, 1, { lease }));
  });

  return async () => {
    await until(
      'all keys with a TTL or a lease to expire',
      () => client.count(PREFIX),
      (keys) => keys === 0,
    );
    await until(
      'all these leases to expire',
      () => client.listLeases(),
      // The busy client keeps its own, which have a longer TTL.
      (leases) => leases.every(({ ttl }) => ttl > LEASE_TTL_MS),
    );
  };
};
