// biome-ignore-all lint/suspicious/noThenProperty: `then` is a branch of a transaction.
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';
import { readListing } from '../../../lib/client/calls/listing.ts';
import type { Arguments, Client, KeyValue } from '../../../lib/client/client.ts';
import { command } from '../cli/command.ts';
import { startGateway } from '../gateway/fixture.ts';

/** A page holds only a few of these values. */
const LARGE = 'x'.repeat(300_000);
const keyOf = (n: number): string => `k/${String(n).padStart(5, '0')}`;
const listKeys = (entries: readonly { key: string }[]) => entries.map(({ key }) => key);

async function fill(client: Client, count: number, value: unknown): Promise<string[]> {
  const keys = Array.from({ length: count }, (_, n) => keyOf(n));
  for (let i = 0; i < count; i += 100)
    await client.txn({ then: keys.slice(i, i + 100).map((key) => ({ op: 'put', key, value })) });
  return keys;
}

async function fillLarge(client: Client, count: number): Promise<string[]> {
  const keys = Array.from({ length: count }, (_, n) => keyOf(n));
  for (const key of keys) await client.put(key, LARGE);
  return keys;
}

for (const [cause, write] of [
  ['count', (client: Client) => fill(client, 4500, 1)],
  ['bytes', (client: Client) => fillLarge(client, 14)],
] as const) {
  test.serial(`every interface lists all keys of a reply that is cut by ${cause}`, async (t) => {
    const { client, root, cluster } = await startGateway(t, { historyRevs: 10_000 });
    const keys = await write(client);
    const all = await client.prefix('k/');
    t.deepEqual([listKeys(all.entries), all.more, all.at], [keys, false, keys.length]);
    const { entries } = await client.range(keyOf(1), 'l', { reverse: true });
    t.deepEqual(listKeys(entries), keys.slice(1).reverse());
    t.deepEqual(listKeys((await client.changes(0)).changes), keys);
    t.deepEqual(listKeys((await root.ok('range', { prefix: 'k/' })).entries), keys);
    t.deepEqual(listKeys((await root.ok('changes', { since: 0 })).changes), keys);
    const endpoints = ['--endpoints', `${cluster.config.nodes[0]?.client}`];
    t.is((await command('prefix', 'k/', ...endpoints).finish()).lines.length, keys.length);
    const { stdout } = await command('{"op":"range"}', '--json', ...endpoints).finish();
    t.deepEqual(listKeys(JSON.parse(stdout).entries), keys);

    for (const limit of [undefined, 1000]) {
      const paged: string[] = [];
      for (let more = true; more;) {
        const page = await client.prefix('k/', { from: `${paged.at(-1) ?? ''}\0`, limit });
        paged.push(...listKeys(page.entries));
        more = page.more;
      }
      t.deepEqual(paged, keys, `a loop over pages, with the limit ${limit}`);
    }
  });
}

test.serial(
  'a range has one revision although keys on all sides change between its pages',
  async (t) => {
    const { client } = await startGateway(t);
    await fill(client, 12, 0);
    let round = 0;
    for (const query of [
      { from: keyOf(2), to: keyOf(9) },
      { from: keyOf(2), to: keyOf(9), reverse: true },
      { prefix: 'k/', to: keyOf(9), reverse: true, keysOnly: true },
      { from: keyOf(2) },
    ]) {
      let expected: readonly KeyValue[] = [];
      let pages = 0;
      const request = async (op: string, args: Arguments) => {
        if (op !== 'range') return await client.request(op, args);
        for (let n = 0; n < 12 && pages < 3; n += 1) {
          await ((n + round) % 3 === 0 ? client.delete(keyOf(n)) : client.put(keyOf(n), round));
        }
        await client.put('a', round);
        [round, pages] = [round + 1, pages + 1];
        expected = (await client.request(op, query))['entries'] as KeyValue[];
        return await client.request(op, { ...args, limit: 2 });
      };
      t.deepEqual((await readListing(request, 'range', query))['entries'], expected);
      t.true(pages > 1);
    }
  },
);

test.serial(
  'changes end at the revision of the first page, so a writer cannot prolong them',
  async (t) => {
    const { client } = await startGateway(t);
    const keys = await fill(client, 5, 0);
    const request = async (op: string, args: Arguments) => {
      const page = await client.request(op, { ...args, limit: 2 });
      await fill(client, 5, 1);
      return page;
    };
    const changes = keys.map((key, n) => ({ rev: n + 1, key }));
    const result = await readListing(request, 'changes', { since: 0 });
    t.like(result, { changes: [...changes, undefined], at: 5, more: false });
  },
);

test.serial('the gateway lists all queues, jobs and dead letters', async (t) => {
  const { client, root } = await startGateway(t);
  const numbers = Array.from({ length: 250 }, (_, n) => n);
  await Promise.all(numbers.map((n) => client.queue(`q${n}`).publish(n)));
  t.is((await root.ok('queue.list', {})).queues.length, 250);
  await client.request('queue.publish', { queue: 'many', values: numbers });
  const listed = await root.ok('queue.jobs', { queue: 'many', state: 'ready', offset: 10 });
  const listValues = ({ jobs }: { jobs: { value: number }[] }) => jobs.map(({ value }) => value);
  t.deepEqual([listValues(listed), listed.next], [numbers.slice(10), null]);
  const { lease } = await client.grantLease(60_000);
  const take = { queue: 'many', lease, limit: 250 };
  const { claim, jobs } = await client.request('queue.take', take);
  const ids = (jobs as { id: number }[]).map(({ id }) => id);
  await client.request('queue.release', { queue: 'many', claim, ids, as: 'dead' });
  t.deepEqual(listValues(await root.ok('queue.dead', { queue: 'many' })), numbers);
});

test.serial('a listing that is too large for the memory fails, and names the remedy', async (t) => {
  const { client, root, cluster } = await startGateway(t);
  await fillLarge(client, 250);
  const refused = await root.call('range', { prefix: 'k/' });
  t.regex(refused.text, /TOO_LARGE.*in pages with limit/);
  t.like(await root.ok('range', { prefix: 'k/', limit: 100 }), { more: true });
  const endpoints = ['--endpoints', `${cluster.config.nodes[0]?.client}`];
  const argv = ['--max-old-space-size=64', 'dist/lib/cli/main.js', 'prefix', 'k/', ...endpoints];
  const error = await t.throwsAsync(promisify(execFile)(process.execPath, argv));
  t.like(error, { code: 1, stdout: '' });
  t.regex(error.message, /its share of the heap; read it in pages with limit/);
});

test.serial('a range step without a limit has all keys, or its txn has no effect', async (t) => {
  const { client } = await startGateway(t);
  const drain = (limit?: number) =>
    client.txn({
      then: [
        { op: 'put', key: 'k/new', value: 1 },
        { op: 'range', prefix: 'k/', limit },
        { op: 'delete.range', prefix: 'k/' },
      ],
    });
  const keys = await fill(client, 1500, 1);
  const { results } = await drain();
  t.deepEqual(listKeys(results[1]?.['entries'] as KeyValue[]), [...keys, 'k/new']);
  await fillLarge(client, 6);
  await t.throwsAsync(drain(), { code: 'TOO_LARGE', message: /had no effect; read them in pages/ });
  t.is(await client.count('k/'), 6);
  t.like((await drain(100)).results[1], { more: true });
  await fill(client, 10_001, 1);
  await t.throwsAsync(client.txn({ then: [{ op: 'range' }] }), { code: 'TOO_LARGE' });
});

test.serial('a range step of cluster version 10 keeps its limit of 100 keys', async (t) => {
  const { client } = await startGateway(t, { settings: { clusterVersion: 10 } });
  await fill(client, 150, 1);
  const { results } = await client.txn({ then: [{ op: 'range' }] });
  t.like(results[0], { entries: { length: 100 }, more: true });
});
