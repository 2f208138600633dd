import assert from 'node:assert/strict';
import type { Client, KeyValue, ReadOptions } from '../../../../lib/client/client.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import type { Workload } from '../context.ts';
import { settleAll } from '../load.ts';

const PREFIX = 'records/';
const KEYS = 2000;
const PAGE = 20;
const INTERVAL_MS = 250;

type Written = { readonly rev: number; readonly value: string };
type Page = { readonly entries: readonly KeyValue[]; readonly at: number };

function toKey(number: number): string {
  return `${PREFIX}${String(number).padStart(5, '0')}`;
}

/** Each of these reads the `PAGE` keys from `first` on, in ascending order. */
const PAGE_READS: readonly ((
  client: Client,
  first: number,
  options: ReadOptions,
) => Promise<Page>)[] = [
  (client, first, options) => client.range(toKey(first), toKey(first + PAGE), options),
  (client, first, options) =>
    client.prefix(PREFIX, { from: toKey(first), limit: PAGE, ...options }),
  async (client, first, options) => {
    const reverse = { reverse: true, limit: PAGE, ...options };
    const { entries, at } = await client.range(PREFIX, toKey(first + PAGE), reverse);
    return { entries: entries.toReversed(), at };
  },
  (client, first, options) =>
    client.range(toKey(first), toKey(first + PAGE), { keysOnly: true, ...options }),
];

/** Overwrites long-lived keys, and reads them with every kind of read at every consistency. */
export const start: Workload = async ({ kv: { cluster, requests }, load }, random) => {
  const { client } = cluster;
  const acknowledged = new Map<string, Written>();
  let count = 0;

  async function write(key: string): Promise<number> {
    const value = `${count++}`.padEnd(100, '.');
    const { rev } = await requests.write(() => client.put(key, value));
    if (rev > (acknowledged.get(key)?.rev ?? 0)) acknowledged.set(key, { rev, value });
    return rev;
  }

  /** A key may be newer than its last acknowledged write only after a write with an unknown outcome. */
  function verify(
    key: string,
    found: { readonly rev?: number | undefined; readonly value?: unknown },
  ): void {
    const { rev, value } = acknowledged.get(key) as Written;
    if (Number(found.rev) > rev || (found.rev === rev && (found.value ?? value) === value)) return;
    assert.fail(
      `${key} was written at rev ${rev} as ${value}, but a read found ${JSON.stringify(found)}`,
    );
  }

  function verifyPage({ entries }: Page, first: number, length: number): void {
    const keys = Array.from({ length }, (_, i) => toKey(first + i));
    assert.deepEqual(
      entries.map(({ key }) => key),
      keys,
    );
    for (const entry of entries) verify(entry.key, entry);
  }

  await settleAll(Array.from({ length: KEYS }, (_, i) => retryUntilDone(() => write(toKey(i)))));
  load.every('records', INTERVAL_MS, async () => {
    const first = random.integer(0, KEYS - PAGE);
    const key = toKey(first);
    const rev = await write(key);
    const read = random.pick(['linearizable', 'lease', 'stale'] as const);
    const options: ReadOptions = read === 'stale' ? { read, atLeast: rev } : { read };
    const reader = random.happens(0.5) ? client : cluster.nodeClient(random.pick(cluster.members));
    const send = <T extends { readonly at: number }>(request: () => Promise<T>): Promise<T> =>
      read === 'stale' ? requests.measure(request) : requests.read(request);
    verify(key, await send(() => reader.get(key, options)));
    verifyPage(await send(() => random.pick(PAGE_READS)(reader, first, options)), first, PAGE);
    if (random.happens(0.1)) {
      const { changes } = await send(() => reader.changes(rev - 1, { prefix: key, ...options }));
      assert.equal(changes[0]?.rev, rev, `the changes of ${key} lack rev ${rev}`);
    }
    if (random.happens(0.03))
      assert.equal(await requests.measure(() => reader.count(PREFIX, options)), KEYS);
    if (random.happens(0.01))
      verifyPage(await send(() => reader.readAll({ prefix: PREFIX, ...options })), 0, KEYS);
  });
  return async () =>
    verifyPage(await retryUntilDone(() => client.readAll({ prefix: PREFIX })), 0, KEYS);
};
