import assert from 'node:assert/strict';
import { type Client, type Lock, RaftmqError } from '../../../../lib/client/client.ts';
import { until } from '../../../support/wait.ts';
import type { Workload } from '../context.ts';

const PENDING_MAX = 8;
const TTL_MS = 3000;
const SERVICE_KEY = 'busy/service';

/**
 * One client is at its `pendingMax` throughout. Its leadership, its registration, its mirror and its
 * state must work as they do on any other client.
 */
export const start: Workload = async ({ kv: { cluster, requests }, load }, random) => {
  const endpoints = cluster.members.map((id) => cluster.nodes.address(id).client);
  const busy = cluster.nodes.connect({ endpoints, pendingMax: PENDING_MAX });
  const { client } = cluster;
  for (let i = 0; i < PENDING_MAX; i += 1) void occupy(busy);
  const election = busy.election('busy');
  const mirror = await busy.mirror('busy/');
  const register = () => busy.register(SERVICE_KEY, 'up', { ttlMs: TTL_MS });
  let registration = await register();
  let leadership: Lock | null = null;
  /** Whether the cluster has been healthy since the leadership began. */
  let isUndisturbed = false;

  load.every('busy client', 500, async () => {
    await assert.rejects(busy.get('a'), { code: 'TOO_MANY_PENDING' });
    isUndisturbed &&= !load.toleratesOutages;
    if (leadership?.state !== 'holding') {
      const mayLose = !isUndisturbed;
      isUndisturbed = false;
      assert.ok(mayLose, `the leadership was lost in a calm phase: ${leadership?.signal.reason}`);
      leadership = await election.campaign(0, { ttlMs: TTL_MS, timeoutMs: 10_000 });
      isUndisturbed = !load.toleratesOutages;
    }
    const { guard } = leadership;
    const proclaimed = election.proclaim(random.integer(1, 1000)).catch(() => {});
    const { succeeded } = await requests.write(() => client.txn({ if: [guard] }));
    // A cluster below version 5 has no condition that survives a concurrent proclaim.
    const isExact = 'created' in guard.expect && leadership.state === 'holding';
    assert.ok(succeeded || !isExact, `the guard of ${guard.key} failed while it was held`);
    await proclaimed;
  });

  load.every('busy client', 5000, () => requests.write(() => client.delete(SERVICE_KEY)));

  return async () => {
    const isReady = (state: string): boolean => state === 'ready';
    await until('the busy client to be ready', async () => busy.state, isReady);
    await until('its registration to be mirrored', async () => mirror.has(SERVICE_KEY), Boolean);
    await registration.close();
    await until('its registration to end', async () => !mirror.has(SERVICE_KEY), Boolean);
    registration = await register();
    // A phase with faults may begin and end between two steps.
    isUndisturbed = false;
  };
};

/** Holds one of the client's places with a read that waits for a revision far in the future. */
async function occupy(client: Client): Promise<void> {
  for (;;) {
    try {
      await client.get('a', { atLeast: 2 ** 40, timeoutMs: 60_000 });
    } catch (error) {
      if (!(error instanceof RaftmqError) || error.code === 'CLOSED') return;
    }
  }
}
