import assert from 'node:assert/strict';
import { FEATURES } from '../../../../lib/raft/membership/cluster-version.ts';
import type { Workload } from '../context.ts';
import { settleAll } from '../load.ts';

const INTERVAL_MS = 500;
const VALUES = Array.from({ length: 8 }, (_, i) => i);

/**
 * Alternates writes and reads of a key in one turn of the event loop, so that the reads travel through
 * the log. Each must see the write before it, and not the next one.
 */
export const start: Workload = async (soak) => {
  if (soak.clusterVersion < FEATURES.loggedGets) return undefined;
  const { client } = soak.kv.cluster;
  let steps = 0;
  soak.load.every('reads between writes', INTERVAL_MS, async () => {
    // Each step has a new key, because a write of a failed step may take effect later.
    const key = `interleaved/${steps++}`;
    const calls = VALUES.flatMap((value): Promise<unknown>[] => [
      client.put(key, value).then(() => 'stored'),
      client.get(key).then((entry) => entry.value),
    ]);
    const results = await settleAll([...calls, client.delete(key).then(() => 'deleted')]);
    assert.deepEqual(results, [...VALUES.flatMap((value) => ['stored', value]), 'deleted']);
  });
  return undefined;
};
