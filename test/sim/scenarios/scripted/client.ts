import type { Client, TxnOp } from '../../../../lib/client/client.ts';
import { LEASE_KEYS_MAX } from '../../../../lib/kv/keys/leases.ts';
import type { FullCluster } from '../../checkers/full-cluster.ts';
import { ELECTION_MS, type ScriptedCluster } from '../cluster.ts';
import { type Application, getOutcome, startApplication } from '../library.ts';
import { expect, expectEqual, type Scenario, startCluster } from '../scenario.ts';

const TTL_MS = 2000;
const LARGE_SEGMENTS = { disk: { segmentBytes: 1 << 20 } };

/** Refuses the connections of an application until the returned function is called. */
function disconnect({ sim, ids }: ScriptedCluster, { process }: Application): () => void {
  const { connections } = sim.network;
  const heal = connections.cut(
    ids.flatMap((id) => [[id, process.address] as const, [process.address, id] as const]),
  );
  for (const id of ids) connections.reset(id, process.address);
  return heal;
}

/** Restarts the leader as it commits the next entry, so that the library must resend the write. */
async function completeAcrossCrash<T>(
  cluster: ScriptedCluster,
  healed: FullCluster,
  call: () => Promise<T>,
): Promise<T> {
  await healed.waitUntilReady();
  const { sim, leader } = healed;
  const { committed } = sim.checker.oracle;
  const result = call();
  // `complete` reports a failure.
  result.catch(() => {});
  await cluster.waitFor(
    () => sim.committedAfter(committed).some(({ id }) => id !== null),
    'a write is committed',
  );
  cluster.restart(leader.id);
  return cluster.complete(result);
}

function putAll(client: Client, count: number, value: unknown): Promise<unknown> {
  return Promise.all(Array.from({ length: count }, (_, i) => client.put(`p/${1000 + i}`, value)));
}

/** Starts enough watches at past revisions at once for the library to merge their queries. */
async function watchInBurst({ client, process }: Application): Promise<void> {
  const { rev: since } = await client.put('w/start', 0);
  const keys = ['w/a', 'w/b', 'w/c'];
  for (const key of keys) await client.put(key, 1);
  let isMerged = false;
  process.onReply = ({ op, prefix }) => {
    isMerged ||= op === 'changes' && prefix === 'w/';
  };
  const checkFirst = async (prefix: string): Promise<void> => {
    for await (const { key } of client.watch({ prefix, since }))
      return expectEqual(key, prefix, 'the first key of a watch');
  };
  await Promise.all(Array.from({ length: 10 }, () => keys.map(checkFirst)).flat());
  expect(isMerged, 'the watches share a query');
}

async function controlJobs({ client, process }: Application): Promise<void> {
  const queue = client.queue<number>('q');
  await queue.configure({ maxAttempts: 2, backoffMs: 10 });
  await queue.pause();
  const { id } = await queue.publish(1);
  await queue.publish(2);
  const runs: number[] = [];
  const worker = queue.work(({ value }) => {
    runs.push(value);
    if (value === 1) throw new Error('the handler failed');
  });
  const idleOutcome = await getOutcome(queue.idle({ timeoutMs: 500 }));
  expectEqual(idleOutcome, 'TIMEOUT rejected', 'idle() of a paused queue');
  expectEqual(runs, [], 'the list of runs in a paused queue');
  await queue.resume();
  await process.waitUntil(() => runs.length >= 3);
  await queue.idle();
  await worker.close();
  expectEqual(runs.toSorted(), [1, 1, 2], 'the list of runs');
  expectEqual((await queue.get(id))?.state, 'dead', 'the state of the failed job');
  expectEqual((await queue.purge({ state: 'dead' })).purged, 1, 'the number of purged jobs');
  await queue.configure({ maxBytes: 100 });
  const batch = ['a', 'x'.repeat(200), 'b'].map((value) =>
    getOutcome(client.queue('q').publish(value)),
  );
  await client.close({ waitMs: TTL_MS });
  const outcomes = await Promise.all(batch);
  expectEqual(
    outcomes,
    ['ok', 'QUEUE_FULL rejected', 'ok'],
    'the outcome of a batch that close() drains',
  );
}

async function exceedLimits(client: Client): Promise<void> {
  const { lease } = await client.grantLease(60_000);
  await Promise.all(
    Array.from({ length: LEASE_KEYS_MAX }, (_, i) => client.put(`p/${i}`, 1, { lease })),
  );
  await client.put('counter', 2n ** 63n - 1n);
  const { rev } = await client.put('large', 'x'.repeat(60_000));
  const excesses: Readonly<Record<string, readonly TxnOp[]>> = {
    'a full lease': [{ op: 'put', key: 'leased', value: 1, lease }],
    'an overflow': [{ op: 'increment', key: 'counter' }],
    'a large reply': Array<TxnOp>(20).fill({ op: 'get', key: 'large' }),
  };
  for (const [name, steps] of Object.entries(excesses)) {
    const outcome = await getOutcome(
      // biome-ignore lint/suspicious/noThenProperty: the protocol defines this field name
      client.txn({ then: [{ op: 'put', key: 'first', value: 1 }, ...steps] }),
    );
    expect(outcome.endsWith('rejected'), `a transaction with ${name} is rejected`);
    expectEqual((await client.get('first')).at, rev, `the revision after ${name}`);
  }
}

/** The parts of the client library that the random workloads do not call. */
export const CLIENT_SCENARIOS: Readonly<Record<string, Scenario>> = {
  async 'conditional writes return their first result when they are resent after a crash'(seed) {
    const { cluster, healed } = await startCluster(3, seed);
    const { client } = startApplication(cluster);
    const run = <T>(call: () => Promise<T>): Promise<T> =>
      completeAcrossCrash(cluster, healed, call);
    await cluster.complete(client.put('a', 'first'));
    const { swapped } = await run(() => client.cas('a', { value: 'first' }, 'second'));
    expect(swapped, 'cas succeeds');
    const steps = [{ op: 'put', key: 'b', value: 'first' } as const];
    const txn = { if: [{ key: 'b', expect: { value: 'first' } }], else: steps };
    expect(!(await run(() => client.txn(txn))).succeeded, 'txn does not see its own write');
    expect((await run(() => client.delete('a'))).deleted, 'delete finds its key');
    const { deleted } = await run(() => client.deletePrefix('b'));
    expectEqual(deleted, 1, 'the number of deleted keys');
    cluster.checkHistory();
  },

  async 'readAll returns the keys of one revision although they change between its pages'(seed) {
    const { cluster } = await startCluster(1, seed, LARGE_SEGMENTS);
    const { client: writer } = startApplication(cluster, 0);
    const { client, process } = startApplication(cluster, 1);
    await cluster.complete(putAll(writer, 24, 'x'.repeat(60_000)));
    let writes: Promise<unknown> | undefined;
    process.lagMs = (direction) => (direction === 'toNode' ? ELECTION_MS / 4 : 0);
    process.onReply = ({ op }, { more }) => {
      if (op !== 'range' || !more) return;
      writes ??= Promise.all([
        writer.delete('p/1001'),
        ...['p/0', 'p/1002', 'p/1023'].map((key) => writer.put(key, 1)),
      ]);
    };
    const during = await cluster.complete(client.readAll({ prefix: 'p/' }));
    expect(writes !== undefined, 'the keys take several pages');
    const after = await cluster.complete(client.readAll({ prefix: 'p/' }));
    expectEqual(during, after, 'the result during the writes');
  },

  async 'a deletion in parts removes exactly the keys of its prefix'(seed) {
    const { cluster } = await startCluster(1, seed, LARGE_SEGMENTS);
    const { client } = startApplication(cluster);
    await cluster.complete(
      Promise.all([putAll(client, 1100, 1), client.put('p0', 1), client.put('p', 1)]),
    );
    const { deleted } = await cluster.complete(client.deletePrefix('p/', { atomic: false }));
    const remaining = await cluster.complete(client.count('p'));
    expectEqual([deleted, remaining], [1100, 2], 'the number of deleted and remaining keys');
  },

  async 'watches and mirrors catch up, with and without the missed changes'(seed) {
    const { cluster } = await startCluster(3, seed, {
      clients: { isWatched: true },
      database: { historyRevs: 10 },
    });
    const { client: writer } = startApplication(cluster, 0);
    const { client, process } = startApplication(cluster, 1);
    await cluster.complete(putAll(writer, 30, 0));
    await cluster.complete(watchInBurst(startApplication(cluster, 2)));
    const prefixes = ['p/', 'p/100', 'p/101', 'p/102'];
    const mirrors = await cluster.complete(
      Promise.all(prefixes.map((prefix) => client.mirror(prefix))),
    );
    for (const count of [3, 25]) {
      const ends = [...process.links].map((link) => link.refuse());
      await cluster.complete(writer.delete(`p/${1000 + count}`));
      await cluster.complete(putAll(writer, count, count));
      for (const end of ends) end();
      for (const [i, mirror] of mirrors.entries()) {
        const { entries } = await cluster.complete(writer.readAll({ prefix: prefixes[i] }));
        const isEqual = (): boolean =>
          mirror.size === entries.length &&
          entries.every(({ key, value }) => mirror.get(key) === value);
        await cluster.waitFor(isEqual, `the mirror of ${prefixes[i]} equals the database`);
      }
    }
  },

  async 'a registration returns after an outage that ends a lease and a leadership'(seed) {
    const { cluster } = await startCluster(1, seed, { clients: { isWatched: true } });
    const application = startApplication(cluster);
    const { client } = application;
    const election = client.election<string>('e');
    const registration = await cluster.complete(
      client.register('service', 'up', { ttlMs: TTL_MS }),
    );
    const lease = await cluster.complete(client.lease(TTL_MS));
    const leadership = await cluster.complete(election.campaign('first', { ttlMs: TTL_MS }));
    const leaders = election.observe();
    const { value: observed } = await cluster.complete(leaders.next());
    expectEqual(observed?.value, 'first', 'the observed leader');
    await cluster.complete(client.put('temporary', 1, { ttlMs: TTL_MS }));
    const reconnect = disconnect(cluster, application);
    await cluster.run(2 * TTL_MS);
    expect(lease.signal.aborted && leadership.signal.aborted, 'the holder knows of its losses');
    reconnect();
    expectEqual((await cluster.complete(leaders.next())).value, null, 'the observed leader');
    await cluster.run(3 * TTL_MS);
    const exists = async (key: string): Promise<boolean> =>
      (await cluster.complete(client.get(key))).found;
    expect(await exists('service'), 'the registration is restored');
    expect(!(await exists('temporary')), 'a key with a TTL has expired');
    await cluster.complete(registration.close());
    expect(!(await exists('service')), 'a closed registration has no key');
  },

  async 'a lock passes through a long queue of waiters in the order of their fences'(seed) {
    const { cluster } = await startCluster(1, seed, { clients: { isWatched: true } });
    const fences: number[] = [];
    const hold = async ({ client, process }: Application): Promise<void> => {
      const lock = await client.lock('l');
      expect(lock.fence > (fences.at(-1) ?? 0), 'the fences increase');
      fences.push(lock.fence);
      await process.sleep(1 / 100);
      expectEqual(fences.at(-1), lock.fence, 'the latest fence while a lock is held');
      await lock.release();
    };
    await cluster.complete(
      Promise.all(Array.from({ length: 24 }, (_, i) => hold(startApplication(cluster, i)))),
    );
  },

  async 'a transaction whose later step exceeds a limit changes nothing'(seed) {
    const { cluster } = await startCluster(1, seed, LARGE_SEGMENTS);
    await cluster.complete(exceedLimits(startApplication(cluster).client));
  },

  async 'a failing job, and one that is too large, do not affect the other jobs'(seed) {
    const { cluster } = await startCluster(1, seed);
    await cluster.complete(controlJobs(startApplication(cluster)));
  },
};
