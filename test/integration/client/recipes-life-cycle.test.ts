import test, { type ExecutionContext } from 'ava';
import { clientErrorReply, RaftmqError } from '../../../lib/client/common/error.ts';
import type { KeyValue } from '../../../lib/client/common/operations.ts';
import { clientError } from '../../../lib/client/common/request.ts';
import type { Lock } from '../../../lib/client/features/locks/lock.ts';
import { sleep } from '../../../lib/client/time/clock.ts';
import {
  LOCK_MODES,
  type LockMode,
  MemoryCluster,
  track,
} from '../../unit/client/recipes-fixture.ts';

const TTL = { ttlMs: 600 };

const leaseOf = ({ key }: Pick<Lock, 'key'>): number => Number(key.split('/').at(-1));

const LOSSES: Record<string, (cluster: MemoryCluster, lock: Pick<Lock, 'key'>) => unknown> = {
  'key is deleted': (cluster, { key }) => cluster.execute('delete', { key }),
  'key is overwritten': (cluster, { key }) => cluster.execute('put', { key, value: 1 }),
  'lease is revoked': (cluster, lock) => cluster.execute('lease.revoke', { lease: leaseOf(lock) }),
};

const LOSS_CASES = LOCK_MODES.flatMap((mode) =>
  Object.entries(LOSSES).map(([loss, inflict]) => [`${loss} (${mode})`, inflict, mode] as const),
);

for (const [loss, inflict, mode] of LOSS_CASES) {
  test(`a holder loses the lock to the next waiter when its ${loss}`, async (t) => {
    const cluster = new MemoryCluster();
    const lock = await cluster.connect(undefined, mode).locks().acquire(null, {});
    const next = track(cluster.connect(undefined, mode).locks().acquire(null, {}));
    await cluster.run();
    inflict(cluster, lock);
    await cluster.run(50);
    t.like(lock, { state: 'lost', signal: { reason: { code: 'LEASE_EXPIRED' } } });
    t.is(next.value?.state, 'holding');
    await lock.release();
    t.is(lock.state, 'lost');
  });

  test(`a waiter rejoins at once from any place when its ${loss}`, async (t) => {
    const cluster = new MemoryCluster();
    for (let n = 0; n < 20; n += 1)
      track(cluster.connect(undefined, mode).locks().acquire(null, {}));
    await cluster.run();
    for (const place of [1, 10, 19]) {
      const entry = cluster.queue()[place] as KeyValue;
      inflict(cluster, entry);
      await cluster.run(50);
      const keys = cluster.queue().map(({ key }) => key);
      t.deepEqual([keys.length, keys.includes(entry.key)], [20, false], `place ${place}`);
    }
  });

  test(`a waiter does not take its turn if its ${loss} just before the release`, async (t) => {
    const cluster = new MemoryCluster();
    const holder = await cluster.connect(undefined, mode).locks().acquire(null, {});
    const first = track(cluster.connect(undefined, mode).locks().acquire(null, {}));
    await cluster.run();
    const second = track(cluster.connect(undefined, mode).locks().acquire(null, {}));
    await cluster.run();
    inflict(cluster, cluster.queue()[1] as KeyValue);
    cluster.execute('delete', { key: holder.key });
    await cluster.run(50);
    t.deepEqual([first, second.value?.state], [{}, 'holding']);
  });
}

test('clients of all modes hold a lock one at a time, in order of arrival', async (t) => {
  const cluster = new MemoryCluster();
  const waiters = Array.from({ length: 24 }, (_, n) =>
    track(
      cluster
        .connect(undefined, LOCK_MODES[n % 3])
        .locks()
        .acquire(null, {}),
    ),
  );
  await cluster.run();
  t.is(cluster.queue().length, waiters.length);
  for (const { key, created } of cluster.queue()) {
    const held = waiters.flatMap(({ value }) => (value?.state === 'holding' ? value : []));
    t.deepEqual(
      held.map((lock) => [lock.key, lock.fence]),
      [[key, created]],
    );
    await held[0]?.release();
    await cluster.run();
  }
});

test('a slow join leaves no key if the renewal after it fails', async (t) => {
  const cluster = new MemoryCluster();
  const client = cluster.connect(async (op) => {
    if (op === 'lock.join') await sleep(cluster.clock, TTL.ttlMs / 2);
    if (op === 'lease.keep') throw clientError(op, 'UNREACHABLE', 'no node is up');
  });
  const attempt = track(client.locks().tryAcquire(TTL));
  await cluster.run(TTL.ttlMs / 2 + 50);
  t.deepEqual([attempt.error?.code, cluster.queue()], ['UNREACHABLE', []]);
});

test('the name of a lock may be as long as its key allows', async (t) => {
  const client = new MemoryCluster().connect();
  t.is((await client.locks('n'.repeat(1002)).acquire(null, {})).key.length, 1024);
  await t.throwsAsync(client.locks('n'.repeat(1003)).acquire(null, {}), { code: 'BAD_REQUEST' });
});

test('a waiter rejoins the queue after an outage, and a canceled one leaves it', async (t) => {
  const cluster = new MemoryCluster();
  const locks = cluster.connect().locks();
  const controller = new AbortController();
  await locks.acquire(null, TTL);
  const canceled = track(locks.acquire(null, { ttlMs: 60_000, signal: controller.signal }));
  const timed = track(locks.acquire(null, { ttlMs: 60_000, timeoutMs: 100 }));
  const patient = track(locks.acquire(null, TTL));
  await cluster.run();
  cluster.lossRate = 1;
  controller.abort('enough');
  await cluster.run(350);
  t.deepEqual([canceled.error, timed.error?.code], ['enough', 'TIMEOUT']);
  await cluster.run(2000);
  t.deepEqual(patient, {});
  cluster.lossRate = 0;
  await cluster.run(500);
  t.deepEqual(
    cluster.queue().map(({ key }) => key),
    [patient.value?.key],
  );
});

/** Queues two waiters behind a holder. From then on, `onReply` handles the replies to the first. */
async function queueSlowWaiter(cluster: MemoryCluster, onReply: (op: string) => Promise<void>) {
  const holder = await cluster.connect().locks().acquire(null, TTL);
  let isQueued = false;
  const client = cluster.connect(async (op) => (isQueued ? onReply(op) : undefined));
  const slow = track(client.locks().acquire(null, TTL));
  await cluster.run();
  const next = track(cluster.connect().locks().acquire(null, TTL));
  await cluster.run();
  isQueued = true;
  return { holder, slow, next };
}

test('a waiter keeps its place when renewals are late but its lease has not ended', async (t) => {
  const cluster = new MemoryCluster();
  let renewals = 0;
  const { holder, slow, next } = await queueSlowWaiter(cluster, async (op) => {
    if (op === 'lease.keep' && [1, 4, 7].includes(++renewals)) await sleep(cluster.clock, 500);
  });
  await cluster.run(4000);
  await holder.release();
  await cluster.run(2000);
  t.deepEqual([slow.value?.state, slow.value?.fence, next], ['holding', holder.fence + 1, {}]);
});

test('a waiter keeps its place during an outage that its lease outlasts', async (t) => {
  const cluster = new MemoryCluster();
  const holder = await cluster.connect().locks().acquire(null, { ttlMs: 60_000 });
  const client = cluster.connect(async (op) => {
    if (cluster.lossRate === 1) throw clientError(op, 'UNREACHABLE', 'no node is up');
  });
  const waiter = track(client.locks().acquire(null, TTL));
  await cluster.run();
  cluster.lossRate = 1;
  await cluster.run(10_000);
  t.regex(cluster.warnings.join(), /the wait for .* no node is up/);
  cluster.lossRate = 0;
  await holder.release();
  await cluster.run(1000);
  t.is(waiter.value?.fence, holder.fence + 1);
});

for (const replies of ['late', 'lost']) {
  test(`a waiter whose replies are always ${replies} lets the next one pass`, async (t) => {
    const cluster = new MemoryCluster();
    const delay = async (op: string) => {
      await sleep(cluster.clock, 450);
      if (replies === 'lost')
        throw new RaftmqError(op, clientErrorReply('TIMEOUT', 'the reply was lost', 'unknown'));
    };
    const { holder, slow, next } = await queueSlowWaiter(cluster, delay);
    await cluster.run(500);
    await holder.release();
    await cluster.run(3 * TTL.ttlMs);
    t.deepEqual(
      [slow.value?.state, slow.error, next.value?.state],
      [undefined, undefined, 'holding'],
    );
  });
}

test('tryLock returns null and leaves no key when the lock is taken', async (t) => {
  const cluster = new MemoryCluster();
  const attempts = [1, 2, 3].map(() => cluster.connect().locks().tryAcquire({}));
  const locks = (await Promise.all(attempts)).filter((lock) => lock !== null);
  t.is(await cluster.connect().locks().tryAcquire({}), null);
  t.is(locks.length, 1);
  t.is(cluster.queue().length, 1);
  for (const name of ['a/', 'a/1', 'ab', 'a%2F'])
    t.not(await cluster.connect().locks(name).tryAcquire({}), null, name);
  await t.throwsAsync(cluster.connect().locks().tryAcquire({ ttlMs: 0 }), { code: 'BAD_REQUEST' });
});

test('closing a client releases its holders and waiters, and is bounded in an outage', async (t) => {
  for (const lossRate of [0, 1]) {
    const cluster = new MemoryCluster();
    const client = cluster.connect();
    const lock = await client.locks().acquire(null, {});
    const waiter = track(client.locks().acquire(null, {}));
    await cluster.run();
    cluster.lossRate = lossRate;
    const closed = track(client.close());
    await cluster.run(lossRate * 1100);
    t.deepEqual([lock.state, waiter.error?.code, 'value' in closed], ['released', 'CLOSED', true]);
    t.is(cluster.queue().length, lossRate * 2);
    await t.throwsAsync(client.locks().acquire(null, {}), { code: 'CLOSED' });
  }
});

test('the error of a closed client names the call that was waiting', async (t) => {
  const cluster = new MemoryCluster();
  await cluster.connect().election().campaign(1);
  const client = cluster.connect();
  const campaign = track(client.election().campaign(2));
  await cluster.run();
  await client.close();
  await cluster.run();
  t.regex(`${campaign.error?.message}`, /^elections: the client is closed/);
});

test('only the leader can proclaim, and observers see only leaders', async (t) => {
  const cluster = new MemoryCluster();
  const [first, second] = [cluster.connect().election(), cluster.connect().election()];
  const observed = cluster.connect().election().observe();
  const next = async () => (await observed.next()).value;
  await t.throwsAsync(first.proclaim(0), { code: 'NOT_LEADER' });
  const leadership = await first.campaign(1);
  const { fence } = leadership;
  const campaigns = [track(second.campaign('waits')), track(second.campaign('waits too'))];
  t.deepEqual(await next(), { value: 1, fence });
  await t.throwsAsync(second.proclaim(0), { code: 'NOT_LEADER' });
  await first.proclaim(2);
  t.deepEqual(await next(), { value: 2, fence });
  cluster.execute('put', { key: leadership.key, value: 3, lease: 'keep' });
  t.deepEqual(await next(), { value: 3, fence });
  t.is(await first.campaign(4), leadership);
  await cluster.run(50);
  t.like(cluster.queue()[0], { value: 4, rev: leadership.rev });
  t.deepEqual(await next(), { value: 4, fence });
  await second.resign();
  await first.resign();
  t.is(await next(), null);
  t.deepEqual(
    campaigns.map(({ error }) => error?.code),
    ['ABORTED', 'ABORTED'],
  );
  await t.throwsAsync(first.proclaim(5), { code: 'NOT_LEADER' });
});

test('proclaim does not re-create the key of a leader that has not noticed its loss', async (t) => {
  const cluster = new MemoryCluster();
  const election = cluster.connect().election();
  const leadership = await election.campaign(1);
  cluster.execute('delete', { key: leadership.key });
  await t.throwsAsync(election.proclaim(2), { code: 'NOT_LEADER' });
  t.deepEqual([leadership.state, cluster.queue()], ['lost', []]);
});

test('leader() finds the oldest candidate when the keys fill several pages', async (t) => {
  const cluster = new MemoryCluster();
  for (const name of ['z', 'a', 'b'])
    cluster.execute('put', { key: `elections/a/${name}`, value: name.repeat(600_000) });
  t.is((await cluster.connect().election().leader())?.fence, 1);
});

for (const mode of LOCK_MODES) {
  test(`a waiter honors older keys that sort after a long queue (${mode})`, async (t) => {
    const cluster = new MemoryCluster();
    const foreign = Array.from({ length: 40 }, (_, n) => `locks/a/${n % 2 ? '!' : '~'}${99 - n}`);
    for (const key of foreign) cluster.execute('put', { key, value: null });
    const waiter = track(cluster.connect(undefined, mode).locks().acquire(null, {}));
    await cluster.run();
    for (let n = 0; n < 20; n += 1) cluster.execute('put', { key: `locks/a/!!${n}`, value: null });
    for (const key of foreign.reverse()) {
      await cluster.run();
      t.deepEqual(waiter, {});
      cluster.execute('delete', { key });
    }
    await cluster.run();
    t.is(waiter.value?.state, 'holding');
  });
}

test('a waiter keeps waiting when many newer keys sort between it and the holder', async (t) => {
  const cluster = new MemoryCluster();
  cluster.execute('put', { key: 'locks/a/!', value: null });
  const waiter = track(cluster.connect().locks().acquire(null, {}));
  await cluster.run();
  for (let n = 0; n < 300; n += 1) cluster.execute('put', { key: `locks/a/!${n}`, value: null });
  await cluster.run();
  const { work } = cluster;
  await cluster.run(100);
  t.deepEqual([waiter, cluster.work], [{}, work]);
  cluster.execute('delete', { key: 'locks/a/!' });
  await cluster.run();
  t.is(waiter.value?.state, 'holding');
});

for (const isRevoked of [false, true]) {
  test(`a release deletes a key that has lost its lease (lease revoked: ${isRevoked})`, async (t) => {
    const cluster = new MemoryCluster();
    const lock = await cluster.connect().locks().acquire(null, {});
    cluster.execute('put', { key: lock.key, value: 1 });
    if (isRevoked) cluster.execute('lease.revoke', { lease: leaseOf(lock) });
    await lock.release();
    t.deepEqual([cluster.queue(), cluster.execute('lease.list', {})['leases']], [[], []]);
  });
}

const HANDOVERS = 32;

/** Returns the work per waiter to join a queue of `size`, and the work per handover. */
async function measureQueue(size: number, mode: LockMode): Promise<readonly [number, number]> {
  const cluster = new MemoryCluster();
  const locks = cluster.connect(undefined, mode).locks();
  const waiters = Array.from({ length: size }, () => track(locks.acquire(null, {})));
  await cluster.run();
  const joinWork = cluster.work;
  for (let n = 0; n < HANDOVERS; n += 1) {
    await waiters.find(({ value }) => value?.state === 'holding')?.value?.release();
    await cluster.run();
  }
  return [joinWork / size, (cluster.work - joinWork) / HANDOVERS];
}

test('the work per waiter and per handover does not grow with the queue', async (t) => {
  for (const mode of LOCK_MODES) {
    const [small, large] = [await measureQueue(50, mode), await measureQueue(200, mode)];
    t.true(large[0] < 2 * small[0] && large[1] < 2 * small[1], `${small} and ${large}`);
  }
});

/** Runs random calls and faults. At most one lock is ever held, and the queue ends up empty. */
async function runRandomCalls(t: ExecutionContext, seed: number): Promise<void> {
  const cluster = new MemoryCluster(seed);
  const { prng } = cluster;
  const clients = [
    cluster.connect(undefined, LOCK_MODES[seed % 3]),
    cluster.connect(undefined, 'stepwise'),
  ];
  const elections = [...clients, ...clients].map((client) => client.election());
  const campaigns: ReturnType<typeof track<Lock>>[] = [];
  let fence = 0;
  for (let step = 0; step < 50; step += 1) {
    const election = prng.pick(elections);
    const timeoutMs = prng.pick([undefined, prng.integer(1, 500)]);
    const campaign = () => campaigns.push(track(election.campaign(step, { ...TTL, timeoutMs })));
    const deleteKey = () =>
      cluster.execute('delete', { key: prng.pick([...cluster.queue(), { key: '-' }]).key });
    const changeLossRate = () => Object.assign(cluster, { lossRate: prng.pick([0, 0, 0.2, 1]) });
    const resign = () => election.resign();
    const proclaim = () => track(election.proclaim(step));
    prng.pick<() => unknown>([campaign, campaign, resign, proclaim, deleteKey, changeLossRate])();
    await cluster.run(prng.pick([50, 50, 400]));
    await cluster.run(50);
    const held = new Set(
      campaigns.flatMap(({ value }) => (value?.state === 'holding' ? value : [])),
    );
    t.true(held.size <= 1, `seed ${seed}, step ${step}: ${held.size} leaders`);
    for (const lock of held) {
      t.true(lock.fence >= fence, `seed ${seed}, step ${step}: the fence decreased`);
      fence = lock.fence;
    }
  }
  cluster.lossRate = 0;
  for (const election of elections) void election.resign();
  await cluster.run(500);
  t.deepEqual(cluster.queue(), [], `seed ${seed}`);
  for (const { value, error } of campaigns)
    t.regex(
      value?.state ?? error?.code ?? 'pending',
      /^(lost|released|ABORTED|TIMEOUT)$/,
      `seed ${seed}`,
    );
}

test('random calls under faults never produce two leaders or leave a key behind', async (t) => {
  for (let seed = 1; seed <= 4; seed += 1) await runRandomCalls(t, seed);
});
