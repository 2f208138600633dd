import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import type { Client, Queue } from '../../../lib/client/client.ts';
import { readOptions } from '../../../lib/server/embed/options-file.ts';
import { readInode } from '../../../lib/storage/data-dir/nodes.ts';
import { eventually, until } from '../../support/wait.ts';
import { createCluster, extract, untilNewestVersion } from '../releases/stored-data.ts';
import { collect, range, recordMessages, untilCounts } from './queue-fixture.ts';
import { extractFixture, upgrade } from './upgrade-fixture.ts';

/** The jobs of the fixtures have these values, by ID. test/fixtures/README.md describes them. */
const VALUES = 'abcdefghijklmn';

/** Returns the record of an older job, which has no times and no worker. */
function record(id: number, state: string, attempts: number, fields: object = {}) {
  const counts = { attempts, deliveries: attempts, maxAttempts: 5 };
  return { id, state, value: VALUES[id - 1], priority: 0, ...counts, ...fields };
}

function getAll(queue: Queue, ids: readonly number[]): Promise<unknown[]> {
  return Promise.all(ids.map((id) => queue.get(id)));
}

async function listDeadIds(queue: Queue): Promise<readonly number[]> {
  return (await collect(queue.deadLetters())).map(({ id }) => id);
}

/** Runs jobs until the queue has acknowledged `acknowledged` in total, and returns their values. */
async function drain(queue: Queue, acknowledged: number): Promise<readonly unknown[]> {
  const values: unknown[] = [];
  const worker = queue.work(({ value }) => values.push(value));
  await untilCounts(queue, { acknowledged, bytes: 0 });
  await worker.close();
  return values;
}

/** Takes the first ready job with a lease that nobody renews, and returns its record afterwards. */
async function crashFirstJob(client: Client, queue: Queue) {
  const id = await eventually(async () => {
    const { lease } = await client.grantLease(200);
    const { jobs } = await client.request('queue.take', { queue: queue.name, lease });
    return (jobs as readonly { id: number }[])[0]?.id ?? false;
  });
  const isOver = (job: { state: string } | undefined) => job?.state !== 'running';
  return await until('the lease to expire', () => queue.get(id), isOver);
}

test('jobs that release 0.4.0 stored in every state survive the upgrade', async (t) => {
  const client = await upgrade(t, 5);
  const [kept, later] = [client.queue('kept'), client.queue('later')];
  // That release stored only the log time, which the upgrade relates to the wall clock.
  const { readyAt = 0 } = (await kept.get(3)) ?? {};
  t.true(readyAt > Date.now());
  t.deepEqual(await getAll(kept, [1, 2, 3, 4, 5, 6, 7, 8]), [
    record(1, 'running', 1),
    record(2, 'dead', 1, { reason: 'it failed' }),
    record(3, 'delayed', 1, { readyAt }),
    undefined,
    record(5, 'ready', 1),
    ...[6, 7, 8].map((id) => record(id, 'ready', 0)),
  ]);
  t.deepEqual(await kept.publish('again', { once: 'first' }), { id: 1, added: false });
  t.deepEqual(await kept.remove([1, 3, 7]), { removed: 3 });
  // The running job stays until the lease of its worker ends.
  t.like(await kept.get(1), { state: 'running', removed: true });
  const { leases } = await client.request('lease.list', {});
  for (const { lease } of leases as { lease: number }[]) await client.revokeLease(lease);
  await kept.retryDead();
  t.deepEqual(await drain(kept, 5), ['e', 'f', 'h', 'b']);

  const delayed = await collect(later.list({ state: 'delayed' }));
  t.deepEqual(
    delayed.map(({ value }) => value),
    range(1500),
  );
  t.deepEqual(await later.remove(delayed.map(({ id }) => id)), { removed: 1500 });
  t.is((await later.info()).bytes, 0);
});

test('jobs that release 0.5.0 stored in every state survive the upgrade', async (t) => {
  const client = await upgrade(t, 6);
  const kept = client.queue('kept');
  const [crashed, paused] = [client.queue('crashed'), client.queue('paused')];
  t.deepEqual(await getAll(kept, [1, 2, 3, 4, 5, 6, 7, 8, 9]), [
    record(1, 'running', 1),
    ...[2, 3].map((id) => record(id, 'dead', 1, { reason: 'it failed' })),
    record(4, 'dead', 1, { reason: 'a long reason '.repeat(10) }),
    record(5, 'ready', 1, { reason: 'try again' }),
    undefined,
    ...[7, 8].map((id) => record(id, 'ready', 0)),
    record(9, 'ready', 0, { priority: 5 }),
  ]);
  t.like(await kept.get(10), record(10, 'delayed', 0, { priority: 9, publishedAt: undefined }));
  t.like(await getAll(crashed, [11, 12, 13]), [
    record(11, 'running', 3),
    record(12, 'ready', 2),
    record(13, 'ready', 1),
  ]);
  t.like(await crashed.info(), { ready: 2, running: 1, backoffMs: 10 });
  t.like(await paused.info(), { ready: 1, paused: true });

  t.deepEqual(await kept.publish('again', { once: 'first' }), { id: 1, added: false });
  t.deepEqual(await kept.publish('again', { unique: 'ready' }), { id: 9, added: false });
  const replacement = { unique: 'delayed', replace: true, priority: 9 };
  t.deepEqual(await kept.publish('J', replacement), { id: 10, added: false });
  t.deepEqual(await kept.publish('new', { key: 'ready' }), { id: 15, added: true });
  await kept.retryDead();
  // A revocation returns the running jobs, and gives them back the attempts that they took.
  for (const { lease } of (await client.request('lease.list', {}))['leases'] as { lease: number }[])
    await client.revokeLease(lease);
  t.like(
    [await kept.get(1), await crashed.get(11)],
    [record(1, 'ready', 0, { deliveries: 1 }), record(11, 'ready', 2, { deliveries: 3 })],
  );
  t.like(await crashed.info(), { ready: 3, suspects: 2 });
  t.deepEqual(await drain(kept, 11), ['J', 'i', 'a', 'g', 'h', 'e', 'new', 'b', 'c', 'd']);
  t.deepEqual(await drain(crashed, 3), ['k', 'l', 'm']);
  t.is((await crashed.info()).suspects, 0);
  await paused.resume();
  t.deepEqual(await drain(paused, 1), ['n']);
});

test('the schedules, runs and suspects of release 0.6.0 survive the upgrade', async (t) => {
  const client = await upgrade(t, 7);
  const [kept, many] = [client.queue('kept'), client.queue('many')];
  const [running, ...others] = await collect(kept.list({ repeating: true }));
  const replacement = { value: 'A', repeat: { everyMs: 31_536_000_000 } };
  t.like(running, record(1, 'running', 1, { repeat: { everyMs: 500 }, replacement }));
  t.like(others, [{ id: 2, key: 'failed', reason: 'it failed' }, undefined]);
  t.like(await getAll(kept, [3, 4]), [
    record(3, 'dead', 1, { value: 'b' }),
    record(4, 'delayed', 0, { key: 'once' }),
  ]);
  t.deepEqual(await kept.purge(), { purged: 2 });
  t.is((await collect(many.list({ repeating: true }))).length, 300);
  t.deepEqual(await many.purge({ keepRepeating: false }), { purged: 300, repeating: 300 });
  t.is((await client.queue('crashed').info()).suspects, 1);

  for (const { lease } of (await client.request('lease.list', {}))['leases'] as { lease: number }[])
    await client.revokeLease(lease);
  const { messages, onError } = recordMessages();
  const takeFirst = async (name: string) =>
    (await client.queue(name).jobs({ onError }).next()).value;
  const tickAt = Number(running?.publishedAt) + 500;
  const jobs = [await takeFirst('kept'), await takeFirst('crashed')];
  t.like(jobs, [
    { value: 'A', attempt: 1, delivery: 2, tickAt },
    { value: 'e', attempt: 1, delivery: 3 },
  ]);
  t.regex(
    messages.join('\n'),
    /^starting job 5 of the queue crashed, whose worker has crashed 2 times/m,
  );
  for (const job of jobs) await job?.ack();
});

test('the jobs, locks and cached replies of release 0.7.0 survive the upgrade', async (t) => {
  const client = await upgrade(t, 8);
  const kept = client.queue('kept');
  t.like(await kept.info(), { ready: 3, redeliver: true });
  t.like(await kept.get(1), record(1, 'ready', 0, { maxAttempts: 1, deliveries: 1, shutdowns: 1 }));
  t.like((await client.prefix('lock/')).entries, [{ value: 'holder' }, undefined]);
  const resend = (seq: number) =>
    client.request('queue.publish', { queue: 'kept', values: [0], session: 2 ** 46 + 12345, seq });
  t.like([await resend(1), await resend(3)], [{ ids: [4] }, { skipped: true }]);
  t.deepEqual(await drain(kept, 3), ['a', 'c', 'd']);
});

test('the results, progress and limits of release 0.8.0 survive the upgrade', async (t) => {
  const client = await upgrade(t, 9);
  const [kept, limited] = [client.queue('kept'), client.queue('limited')];
  const settings = { maxRunning: 4, keepCompleted: { count: 100 } };
  t.like(await kept.info(), { ready: 1, running: 1, completed: 3, ...settings });
  t.like(await getAll(kept, [1, 2, 3, 4, 5]), [
    { state: 'completed', value: 'a', result: 'A' },
    { state: 'completed', value: 'b', resultError: 'too large' },
    { state: 'running', value: 'c', progress: 'half' },
    { state: 'completed', value: 'd', result: 'D' },
    { state: 'ready', value: 'e' },
  ]);
  t.is(await kept.result(4), 'D');
  t.like(await limited.info(), { ready: 1, running: 1, limitedBy: 'rateLimit' });
});

test('the keys of older jobs are taken for a publish of several, and older queues accept groups', async (t) => {
  const [client] = await (await createCluster(t, join(extract(t, '0.8.0').root, 'one'), 1)).start();
  await untilNewestVersion(client);
  const [queue, keys] = [client.queue('jobs'), ['c', 'keyed', 'd']];
  const args = { queue: 'jobs', values: keys, keys, group: 'g' };
  t.like(await client.request('queue.publish', args), { existing: [1] });
  t.like(await queue.info(), { ready: 4, held: 1 });
  const values: unknown[] = [];
  await using _ = queue.work(({ value }) => void values.push(value));
  await untilCounts(queue, { acknowledged: 5 });
  t.deepEqual(values, ['ready', 'keyed', 'c', 'd']);
  t.true((await queue.publish('again', { key: 'keyed' })).added);
});

test('the locks and ordered writes of release 0.8.0 survive the upgrade', async (t) => {
  const client = await upgrade(t, 9);
  t.like((await client.prefix('lock/')).entries, [{ value: 'waiter' }, undefined]);
  const session = (await client.get('session'))?.value;
  const put = (seq: number, fields: object = {}) =>
    client.request('put', { key: 'ordered', value: seq, session, seq, ...fields });
  // The first write has a cached reply, and the third has none.
  await put(1);
  t.like(await put(3, { behind: [1, 2] }), { skipped: true, behind: 2 });
  t.like(await client.get('ordered'), { value: 1, version: 1 });
  await put(2);
  await put(3, { behind: [1, 2] });
  t.like(await client.get('ordered'), { value: 3, version: 3 });
});

test('the members that a shared node of release 0.7.0 recorded are readable', (t) => {
  const path = join(extractFixture(t, 8), '1');
  // The file counts only in the directory in which it was written.
  const file = join(path, 'options');
  writeFileSync(file, readFileSync(file, 'utf8').replace(/(?<="inode":")\d+/, readInode(path)));
  t.like(readOptions(path), { cluster: 'kept', members: { members: { 1: '127.0.0.1:27101' } } });
});

for (const [version, release, deadIds, isolatedQueue, isolatedId] of [
  [5, '0.4.0', [2], 'kept', 5],
  [6, '0.5.0', [2, 3, 4], 'crashed', 12],
] as const) {
  test(`keepDead counts the dead letters of release ${release} as the oldest`, async (t) => {
    const client = await upgrade(t, version);
    const kept = client.queue('kept');
    await kept.configure({ keepDead: { count: deadIds.length } });
    t.deepEqual(await listDeadIds(kept), deadIds);
    const { lease } = await client.grantLease(600_000);
    const { claim } = await client.request('queue.take', { queue: 'kept', lease, limit: 10 });
    await client.request('queue.release', { queue: 'kept', claim, ids: [7], as: 'dead' });
    await untilCounts(kept, { dead: deadIds.length });
    t.deepEqual(await listDeadIds(kept), [...deadIds.slice(1), 7]);
    t.is(typeof (await kept.get(7))?.failedAt, 'number');
  });

  test(`the age of the dead letters of release ${release} counts from when keepDead is set`, async (t) => {
    const kept = (await upgrade(t, version)).queue('kept');
    const before = await kept.info();
    await kept.configure({ keepDead: { ageMs: 600_000 } });
    // The delay makes the leader log the clock entries that would remove expired dead letters.
    const { id } = await kept.publish('soon', { delayMs: 200 });
    await until(
      'the delay to pass',
      () => kept.get(id),
      (job) => job?.state === 'ready',
    );
    await kept.remove([id]);
    t.deepEqual(await listDeadIds(kept), deadIds);
    await kept.configure({ keepDead: { ageMs: 300 } });
    const { bytes } = await untilCounts(kept, { dead: 0 });
    t.is(before.bytes - bytes, 2 * deadIds.length);
  });

  test(`a job that release ${release} isolated is a suspect that dies of further crashes`, async (t) => {
    const client = await upgrade(t, version);
    const queue = client.queue(isolatedQueue);
    await queue.configure({ backoffMs: 0 });
    const { attempts } = (await queue.get(isolatedId)) ?? {};
    t.like(await crashFirstJob(client, queue), { id: isolatedId, attempts, crashes: 3 });
    t.like(await crashFirstJob(client, queue), { id: isolatedId, attempts, crashes: 4 });
    t.like(await crashFirstJob(client, queue), {
      id: isolatedId,
      state: 'dead',
      reason: 'its worker crashed 5 times while running it',
    });
    const other = await crashFirstJob(client, queue);
    t.like(other, { id: isolatedId + 1, state: 'ready', crashes: 1, publishedAt: undefined });
    t.like(await queue.info(), { crashed: 1 });
  });
}
