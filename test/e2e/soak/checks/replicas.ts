import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import type { KeyValue } from '../../../../lib/client/client.ts';
import { until } from '../../../support/wait.ts';
import type { WriteTracker } from '../../support/write-tracker.ts';
import type { Report } from '../report.ts';
import type { SupervisedCluster } from '../supervised-cluster.ts';

type Replica = { readonly id: number; readonly entries: readonly KeyValue[] };

/** Returns the first difference between the keys of two replicas, or null if there is none. */
export function findDifference(a: Replica, b: Replica): string | null {
  const describe = ({ id, entries }: Replica, i: number): string =>
    `node ${id} has ${JSON.stringify(entries[i] ?? 'no further key').slice(0, 300)}`;
  for (let i = 0; i < Math.max(a.entries.length, b.entries.length); i++) {
    if (isDeepStrictEqual(a.entries[i], b.entries[i])) continue;
    return `${describe(a, i)}, but ${describe(b, i)}`;
  }
  return null;
}

/** Reads every key from every member's own database at one revision, and compares them. */
export async function auditReplicas(cluster: SupervisedCluster): Promise<void> {
  const readAll = async (id: number) => {
    const options = { read: 'stale', timeoutMs: 20_000 } as const;
    return { id, ...(await cluster.nodeClient(id).readAll(options)) };
  };
  const [first, ...others] = await until(
    'all replicas to reach the same revision',
    async () => {
      const replicas = await Promise.all(cluster.members.map(readAll));
      // The error of `until` would otherwise print the whole database.
      return replicas.map((replica) => ({ ...replica, toJSON: () => replica.at }));
    },
    (replicas) => replicas.every(({ at }) => at === replicas[0]?.at),
  );
  for (const other of others) {
    const difference = first && findDifference(first, other);
    assert.ok(!difference, `the replicas differ at rev ${other.at}: ${difference}`);
  }
}

/** Ends a load of unique keys, and checks that every member has exactly the writes that it should. */
export async function auditWrites(
  report: Report,
  cluster: SupervisedCluster,
  load: WriteTracker,
): Promise<void> {
  await load.close();
  const discrepancies = await cluster.nodes.verifyWrites(load, cluster.members);
  report.printFields('writes', {
    acknowledged: load.acknowledged.size,
    unknown: load.unknown.size,
    rejected: load.rejected.size,
    lost: discrepancies.length,
  });
  for (const discrepancy of discrepancies) report.fail('writes', `LOST ${discrepancy}`);
}
