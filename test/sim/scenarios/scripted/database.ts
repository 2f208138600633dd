import type { ReplyFields } from '../../../../lib/sim/history/operation.ts';
import type { KvRequest } from '../../history/kv-request.ts';
import { ELECTION_MS } from '../cluster.ts';
import { expect, type Scenario, startCluster } from '../scenario.ts';

const TTL_MS = 2 * ELECTION_MS;

/**
 * Creates a scenario that sends requests to a single node. The reference model then checks every
 * reply, so the script needs no expected values of its own.
 */
function withDatabase(
  script: (database: {
    /** Sends a request, and returns its reply, which is empty if the request failed. */
    send(request: KvRequest): Promise<ReplyFields>;
    wait(ms: number): Promise<void>;
    restart(): Promise<void>;
  }) => Promise<void>,
): Scenario {
  return async (seed) => {
    const { cluster, healed, leader } = await startCluster(1, seed);
    await script({
      async send(request) {
        const result = await cluster.request(leader, request);
        return result.kind === 'ok' ? result.reply : {};
      },
      wait: (ms) => cluster.run(ms),
      async restart() {
        // After a crash, the node would rebuild the recent state from its log and not load it.
        const node = cluster.node(leader);
        const { generation } = node.host;
        node.shutDown();
        await cluster.waitFor(() => node.host.generation > generation, 'the node shuts down');
        await healed.waitUntilReady();
      },
    });
    cluster.checkHistory();
  };
}

/** Transfers leadership to a node whose database is closed, and sends it requests of every kind. */
async function electDuringInstall(seed: number, threadedPart: number): Promise<void> {
  const changes = { threadedPart, snapshots: { everyEntries: 5 }, settings: { keepEntries: 0 } };
  const { cluster, healed, leader, follower } = await startCluster(3, seed, changes);
  const node = cluster.node(follower);
  // After a power failure, the node has no deadlines in memory and must look them up.
  cluster.powerCut(node.id);
  for (let i = 0; i < 10; i += 1) await cluster.replicate(2);
  const index = await cluster.replicate(2, {
    op: 'put',
    key: 'kt',
    value: 'expires',
    ttl: 4 * TTL_MS,
  });
  node.storage.injectFaults({ installDelayMs: 5 * ELECTION_MS });
  cluster.start(node.id);
  await cluster.waitFor(() => (node.state?.commit ?? 0) >= index, 'the node receives a snapshot');
  await cluster.run(ELECTION_MS / 4);
  const requests = (): KvRequest[] => [{ op: 'range', prefix: 'k' }, cluster.command()];
  for (const request of requests()) {
    const { kind } = await cluster.request(node.id, request, 2 * TTL_MS);
    expect(kind === 'ok', `the installing follower has the leader serve ${request.op}`);
  }
  cluster.sim.clients.sendAndForget(leader, 'transfer', { to: node.id });
  await cluster.waitFor(() => node.isLeader, 'the node is elected');
  expect(cluster.countApplied(index) === 2, 'the node is still installing the snapshot');
  for (const request of requests()) cluster.send(node.id, request);
  cluster.send(node.id, { op: 'get', key: 'k1', read: 'stale' }, 10 * TTL_MS);
  await cluster.run(10 * TTL_MS);
  const result = await cluster.request(node.id, { op: 'get', key: 'kt' });
  expect(
    node.isLeader && result.kind === 'ok' && result.reply['found'] === false,
    'the new leader expires the key',
  );
  await healed.checkDatabasesEqual();
  cluster.checkHistory();
}

/** Sequences of requests that a random workload rarely sends without another write in between. */
export const DATABASE_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async 'a node that is elected while it installs a snapshot serves clients afterwards'(seed) {
    for (const threadedPart of [0, 1]) await electDuringInstall(seed, threadedPart);
  },

  'a put clears the TTL of a key, and an increment keeps it': withDatabase(
    async ({ send, wait }) => {
      await send({ op: 'put', key: 'k1', value: 'expires', ttl: TTL_MS });
      await send({ op: 'put', key: 'k1', value: 'stays' });
      await send({ op: 'put', key: 'kn1', value: 0, ttl: TTL_MS });
      await send({ op: 'increment', key: 'kn1' });
      for (const key of ['k1', 'kn1']) await send({ op: 'get', key, withTtl: true });
      await wait(2 * TTL_MS);
      await send({ op: 'range', prefix: 'k' });
    },
  ),

  'a key expires although no client writes': withDatabase(async ({ send, wait }) => {
    await send({ op: 'put', key: 'k1', value: 'expires', ttl: TTL_MS });
    await wait(2 * TTL_MS);
    const { found } = await send({ op: 'get', key: 'k1', read: 'stale' });
    expect(found === false, 'the key has expired');
  }),

  'the TTL of a counter is a fixed window, and expire replaces it': withDatabase(
    async ({ send, wait }) => {
      for (let i = 0; i < 4; i += 1) {
        await send({ op: 'increment', key: 'kn1', ttl: TTL_MS });
        await wait(TTL_MS / 2);
      }
      await send({ op: 'increment', key: 'kn2', ttl: TTL_MS });
      await send({ op: 'expire', key: 'kn2' });
      await wait(2 * TTL_MS);
      await send({ op: 'range', prefix: 'k' });
    },
  ),

  'a transaction with a failing step changes nothing': withDatabase(async ({ send }) => {
    const steps = [
      { op: 'put', key: 'k1', value: 'not a number' },
      { op: 'increment', key: 'k1' },
    ];
    // biome-ignore lint/suspicious/noThenProperty: the protocol names this field `then`
    await send({ op: 'txn', then: steps });
    await send({ op: 'range', prefix: 'k' });
  }),

  'a page of changes reports whether it ends inside a transaction': withDatabase(
    async ({ send }) => {
      const steps = ['k1', 'k2', 'k3'].map((key) => ({ op: 'put', key, value: `txn ${key}` }));
      // biome-ignore lint/suspicious/noThenProperty: the protocol names this field `then`
      await send({ op: 'txn', then: steps });
      for (const limit of [1, 2, 3, 4])
        await send({ op: 'changes', since: 0, prefix: 'k', limit, withLeases: true });
    },
  ),

  'an overwritten key outlives its previous lease': withDatabase(async ({ send }) => {
    const lease = Number((await send({ op: 'lease.grant', ttl: TTL_MS }))['lease']);
    await send({ op: 'put', key: 'k1', value: 'leased', lease });
    await send({ op: 'put', key: 'k1', value: 'stays' });
    await send({ op: 'lease.revoke', lease });
    await send({ op: 'range', prefix: 'k' });
  }),

  'writes keep their session alive': withDatabase(async ({ send, wait }) => {
    const session = Number((await send({ op: 'session.open', ttl: TTL_MS }))['session']);
    for (const seq of [1, 2, 3, 4]) {
      await wait(TTL_MS / 2);
      await send({ op: 'put', key: 'k1', value: `write ${seq}`, session, seq });
    }
  }),

  'a write in a session takes effect once, also after a restart or an acknowledgement':
    withDatabase(async ({ send, restart }) => {
      const session = Number((await send({ op: 'session.open', ttl: 100 * TTL_MS }))['session']);
      const increment = { op: 'increment', key: 'kn1', session };
      for (const seq of [1, 2, 1]) await send({ ...increment, seq });
      await restart();
      await send({ ...increment, seq: 1 });
      await send({ ...increment, seq: 3, acked: 2 });
      await send({ ...increment, seq: 1 });
      await send({ op: 'get', key: 'kn1' });
    }),
};
