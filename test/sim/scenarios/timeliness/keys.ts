/** Cases in which keys, leases and sessions expire, and in which watches report changes. */
import type { Client, WatchOptions } from '../../../../lib/client/client.ts';
import type { KvStateMachine } from '../../../../lib/kv/state-machine.ts';
import type { Millis } from '../../../../lib/raft/types.ts';
import { txn } from '../models/kv-driver.ts';
import { type Case, type Due, HOUR_MS, type TimedCluster } from './cluster.ts';

/** A TTL during which the interval between clock entries changes several times. */
const LONG_TTL_MS = 20_000;

/** Resolves to the time at which a new watch delivers a change that `matches`. */
function timeOfChange(
  cluster: TimedCluster,
  client: Client,
  options: WatchOptions,
  matches: (change: { readonly key: string; readonly deleted?: boolean }) => boolean,
): Promise<Millis> {
  const wait = async (): Promise<void> => {
    for await (const change of client.watch(options)) if (matches(change)) return;
    throw new Error('the watch has ended');
  };
  return cluster.timeOf(wait());
}

type Expiring = { cluster: TimedCluster; client: Client; key: string; ttlMs: Millis };

/** Creates a key with a lease, and returns the lease and when it must expire. */
async function putLeased({ cluster, client, key, ttlMs }: Expiring): Promise<[number, Due]> {
  let lease = 0;
  const due = await cluster.dueAfter(
    async () => ({ lease } = await client.grantLease(ttlMs)),
    ttlMs,
  );
  await client.put(key, 1, { lease });
  return [lease, due];
}

/** Each function creates a key, and returns when it must expire. */
const EXPIRING_KEYS: Readonly<Record<string, (it: Expiring) => Promise<Due>>> = {
  put: ({ cluster, client, key, ttlMs }) =>
    cluster.dueAfter(() => client.put(key, 1, { ttlMs }), ttlMs),
  cas: ({ cluster, client, key, ttlMs }) =>
    cluster.dueAfter(() => client.cas(key, { absent: true }, 1, { ttlMs }), ttlMs),
  increment: ({ cluster, client, key, ttlMs }) =>
    cluster.dueAfter(() => client.increment(key, 1, { ttlMs }), ttlMs),
  'a txn': ({ cluster, client, key, ttlMs }) => {
    const { op, ...args } = txn([], [{ op: 'put', key, value: 1, ttl: ttlMs }]);
    return cluster.dueAfter(() => client.request('txn', args), ttlMs);
  },
  'a shortened TTL': async ({ cluster, client, key, ttlMs }) => {
    await client.put(key, 1, { ttlMs: HOUR_MS });
    await cluster.settle();
    return cluster.dueAfter(() => client.expire(key, ttlMs), ttlMs);
  },
  'an extended TTL': async ({ cluster, client, key, ttlMs }) => {
    await client.put(key, 1, { ttlMs });
    await cluster.sleep(ttlMs / 2);
    return cluster.dueAfter(() => client.expire(key, ttlMs), ttlMs);
  },
  'a lease': async (it) => (await putLeased(it))[1],
  'a renewed lease': async (it) => {
    const { cluster, client, ttlMs } = it;
    let [lease, due] = await putLeased(it);
    for (let renewals = cluster.random.integer(1, 3); renewals > 0; renewals -= 1) {
      await cluster.sleep(cluster.random.between(0.1, 0.7) * ttlMs);
      due = await cluster.dueAfter(() => client.renewLease(lease), ttlMs);
    }
    return due;
  },
};

/** Starts something that expires, and checks its expiry. */
type Expiry = (it: Expiring) => Promise<void>;

function expireKey(kind: string, create: (it: Expiring) => Promise<Due>): Expiry {
  return async (it) => {
    const { cluster, client, key, ttlMs } = it;
    const deletedAt = timeOfChange(cluster, client, { key }, ({ deleted }) => deleted === true);
    await cluster.settle();
    await cluster.expect(
      `the key of ${kind} expires after ${ttlMs} ms`,
      deletedAt,
      await create(it),
    );
  };
}

function expireSession(renewals: number): Expiry {
  return async ({ cluster, ttlMs }) => {
    const client = await cluster.connect({ sessionTtlMs: ttlMs });
    let session = 0;
    const open = async (): Promise<void> => {
      session = Number((await client.request('session.open', {}))['session']);
    };
    let due = await cluster.dueAfter(open, ttlMs);
    for (let i = 0; i < renewals; i += 1) {
      await cluster.sleep(cluster.random.between(0.1, 0.7) * ttlMs);
      due = await cluster.dueAfter(() => client.request('session.keep', { session }), ttlMs);
    }
    const endedAt = cluster.timeOfState(
      due,
      ({ context }) => !context.database.sessions.findExpiry(session),
    );
    await cluster.expect(`a session expires after ${ttlMs} ms`, endedAt, due);
  };
}

const EXPIRIES: Readonly<Record<string, Expiry>> = {
  ...Object.fromEntries(
    Object.entries(EXPIRING_KEYS).map(([kind, create]) => [kind, expireKey(kind, create)]),
  ),
  'a session': expireSession(0),
  'a renewed session': expireSession(2),
};

/** Returns a case that runs expiries at the same time. Without `ttlMs`, each gets a random TTL. */
function expireTogether(
  choose: (cluster: TimedCluster) => readonly Expiry[],
  ttlMs?: Millis,
): Case {
  return async (cluster) => {
    const client = await cluster.connect();
    const run = async (expiry: Expiry, i: number): Promise<void> => {
      await cluster.sleep(i * cluster.random.between(0, 1000));
      await expiry({
        cluster,
        client,
        key: `${cluster.name}/${i}`,
        ttlMs: ttlMs ?? cluster.pickDuration(),
      });
    };
    await Promise.all(choose(cluster).map(run));
  };
}

/** Lets more keys expire at once than one clock entry may remove. */
const expireMany: Case = async (cluster) => {
  const [client, ttl] = [await cluster.connect(), cluster.pickDuration()];
  const putMany = (_: unknown, batch: number) => {
    const keys = Array.from({ length: 120 }, (_, i) => `${cluster.name}/${batch}/${i}`);
    const { op, ...args } = txn(
      [],
      keys.map((key) => ({ op: 'put', key, value: 1, ttl })),
    );
    return client.request('txn', args);
  };
  const due = await cluster.dueAfter(() => Promise.all(Array.from({ length: 9 }, putMany)), ttl);
  const isLeft = ({ context }: KvStateMachine): boolean =>
    context.database.state.keyDeadlines.count > 0;
  await cluster.expect(
    'all keys expire',
    cluster.timeOfState(due, (it) => !isLeft(it)),
    due,
  );
};

const ALL_EXPIRIES = Object.values(EXPIRIES);

export const EXPIRY_CASES: Readonly<Record<string, Case>> = Object.fromEntries([
  ...Object.entries(EXPIRIES).flatMap(([kind, expiry]): [string, Case][] => [
    [`${kind} alone`, expireTogether(() => [expiry])],
    [
      `${kind} among others`,
      expireTogether(({ random }) => [random.pick(ALL_EXPIRIES), expiry, expiry]),
    ],
  ]),
  ['many keys', expireMany],
  ['long TTLs', expireTogether(() => ALL_EXPIRIES, LONG_TTL_MS)],
]);

/** Each function changes a key that exists and has `lease`. */
const CHANGES: Readonly<
  Record<string, (client: Client, key: string, lease: number) => Promise<unknown>>
> = {
  put: (client, key) => client.put(key, 2),
  cas: (client, key) => client.cas(key, { value: 1 }, 2),
  increment: (client, key) => client.increment(key),
  expire: (client, key) => client.expire(key, HOUR_MS),
  delete: (client, key) => client.delete(key),
  deletePrefix: (client, key) => client.deletePrefix(key),
  txn: (client, key) => {
    const { op, ...args } = txn(
      [],
      [
        { op: 'put', key: 'other', value: 2 },
        { op: 'delete', key },
      ],
    );
    return client.request('txn', args);
  },
  revokeLease: (client, _, lease) => client.revokeLease(lease),
};

/** Makes each kind of change, while each node has watches of every kind and others come and go. */
const watchChanges: Case = async (cluster) => {
  const [writer, watchers] = [await cluster.connect(), await cluster.connectToAll()];
  for (const [kind, change] of Object.entries(CHANGES)) {
    const [prefix, key] = [`${cluster.name}/${kind}/`, `${cluster.name}/${kind}/key`];
    const { lease } = await writer.grantLease(HOUR_MS);
    const { rev } = await writer.put(key, 1, { lease });
    await cluster.settle();
    const selectors: readonly WatchOptions[] = [{ key }, { prefix }, { prefix, since: rev }, {}];
    const left = new AbortController();
    const waits = watchers.flatMap((client) =>
      selectors
        .filter(() => cluster.random.happens(0.6))
        .map((options) => {
          if (cluster.random.happens(0.3))
            void timeOfChange(cluster, client, { ...options, signal: left.signal }, () => false);
          return { options, time: timeOfChange(cluster, client, options, (it) => it.key === key) };
        }),
    );
    await cluster.settle();
    left.abort();
    await cluster.settle();
    const due = await cluster.dueAfter(() => change(writer, key, lease));
    for (const { options, time } of waits)
      await cluster.expect(`the watch ${JSON.stringify(options)} reports ${kind}`, time, due);
  }
};

export const WATCH_CASES: Readonly<Record<string, Case>> = { watches: watchChanges };
