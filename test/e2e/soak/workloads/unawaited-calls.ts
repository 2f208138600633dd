import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { FEATURES } from '../../../../lib/raft/membership/cluster-version.ts';
import type { Workload } from '../context.ts';
import { settleAll } from '../load.ts';

const INTERVAL_MS = 300;
/** The calls of a step leave in separate messages, so that a fault can come between them. */
const GAP_MS = 10;

/** Writes, reads and deletes a key without awaiting the calls, which must take effect in their order. */
export const start: Workload = async (soak) => {
  if (soak.clusterVersion < FEATURES.keyOrder) return undefined;
  const { client } = soak.kv.cluster;
  let steps = 0;
  soak.load.every('calls that are not awaited', INTERVAL_MS, async () => {
    // Each step has a new key, because a write of a failed step may take effect later.
    const key = `unawaited/${steps++}`;
    const calls = [
      () => client.put(key, 10).then(() => 'stored'),
      () => client.increment(key).then(({ value }) => value),
      () => client.get(key).then(({ value }) => value),
      () => client.delete(key).then(() => 'deleted'),
      () => client.get(key).then(({ found }) => found),
    ];
    let turn = Promise.resolve();
    const results = calls.map((call) => {
      turn = turn.then(() => sleep(GAP_MS));
      return turn.then<unknown>(call);
    });
    assert.deepEqual(await settleAll(results), ['stored', 11, 11, 'deleted', false]);
  });
  return undefined;
};
