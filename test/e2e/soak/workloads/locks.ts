import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { LockHolders } from '../checks/lock-holders.ts';
import type { Workload } from '../context.ts';

const CONTENDERS = 3;
const INTERVAL_MS = 1500;
/** The TTL is shorter than many faults, so holders lose the lock. */
const OPTIONS = { ttlMs: 2000, timeoutMs: 10_000 } as const;
const GUARDED_KEY = 'guarded/fence';

/** Several clients take turns at one lock, and write under its protection. */
export const start: Workload = async ({ kv: { cluster, requests }, load }, random) => {
  const holders = new LockHolders();
  for (let i = 0; i < CONTENDERS; i++) {
    const client = cluster.nodes.client();
    const takeTurn = async (): Promise<void> => {
      // The wait for other holders is not latency, so it is not measured.
      const lock = await client.lock('soak', OPTIONS);
      try {
        const problem = holders.acquire(lock);
        assert.ok(problem === null, String(problem));
        const { succeeded, results } = await requests.write(() =>
          client.txn({
            if: [lock.guard],
            // biome-ignore lint/suspicious/noThenProperty: this is the branch of a transaction.
            then: [
              { op: 'get', key: GUARDED_KEY },
              { op: 'put', key: GUARDED_KEY, value: lock.fence },
            ],
          }),
        );
        assert.ok(
          succeeded || lock.state !== 'holding',
          `${lock.key} is gone, but its lock is held`,
        );
        const previous = Number(results[0]?.['value'] ?? 0);
        assert.ok(previous < lock.fence, `fence ${lock.fence} wrote after fence ${previous}`);
        await sleep(random.between(0, 100));
      } finally {
        await lock.release();
      }
    };
    load.every('locks', INTERVAL_MS, takeTurn, { isUnpaced: true });
  }
  return undefined;
};
