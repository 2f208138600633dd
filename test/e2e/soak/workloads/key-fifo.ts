import assert from 'node:assert/strict';
import { REFERENCE_STEP } from '../capacity.ts';
import type { Workload } from '../context.ts';
import { isOutage, settleAll } from '../load.ts';

const PREFIX = 'fifo/';
const INTERVAL_MS = 200;
const BATCH_KEYS = 400;
/** The keys of each batch that are deleted one by one. A range delete removes the others. */
const SINGLE_DELETES = 40;
/** The number of batches that are stored. A key waits this long, so it may outlive a failover. */
const BACKLOG = 10;

/** The revision of each acknowledged put, or null for a rejected one. Unknown outcomes are absent. */
type Batch = { readonly first: number; readonly revs: Map<string, number | null> };

function toKey(number: number): string {
  return `${PREFIX}${String(number).padStart(12, '0')}`;
}

/** Puts ever new keys, and deletes them in the same order soon after. */
export const start: Workload = async ({ kv: { cluster, requests }, load }) => {
  const { client } = cluster;
  const batches: Batch[] = [];
  let next = 0;
  /** The highest key whose put has an unknown outcome. */
  let lastUnknown = '';

  async function produce(): Promise<void> {
    const batch: Batch = { first: next, revs: new Map() };
    batches.push(batch);
    const put = async (key: string): Promise<void> => {
      try {
        batch.revs.set(key, (await requests.write(() => client.put(key, key))).rev);
      } catch (error) {
        if (isOutage(error) && error.outcome === 'rejected') batch.revs.set(key, null);
        else if (key > lastUnknown) lastUnknown = key;
        throw error;
      }
    };
    await settleAll(Array.from({ length: BATCH_KEYS }, () => put(toKey(next++))));
  }

  async function consume({ first, revs }: Batch): Promise<void> {
    const [from, to] = [toKey(first), toKey(first + BATCH_KEYS)];
    const { entries } = await requests.read(() => client.range(from, to));
    const stored = new Map(entries.map(({ key, value, rev }) => [key, value === key ? rev : -1]));
    for (const [key, rev] of revs) {
      if ((stored.get(key) ?? null) === rev) continue;
      assert.fail(`the put of ${key} had rev ${rev}, but a range found rev ${stored.get(key)}`);
    }
    // From here on, the keys may be missing if this step is repeated.
    revs.clear();
    const singles = entries.slice(0, SINGLE_DELETES);
    await settleAll(singles.map(({ key }) => requests.write(() => client.delete(key))));
    await requests.write(() => client.deleteRange(from, to));
    batches.shift();
  }

  load.every(REFERENCE_STEP, INTERVAL_MS, async () => {
    if (batches[0] && batches.length >= BACKLOG) await consume(batches[0]);
    await produce();
  });
  // This read starts before every key that was ever deleted, as a consumer without a cursor does.
  load.every('head of the key FIFO', 1000, async () => {
    const oldest = toKey(batches[0]?.first ?? 0);
    const { entries } = await requests.read(() => client.prefix(PREFIX, { limit: 1 }));
    const [head] = entries;
    if (!head || head.key >= oldest) return;
    // Only a put that took effect after it had timed out can be left behind.
    await requests.write(() => client.deleteRange(PREFIX, oldest));
    const isExplained = load.toleratesOutages && head.key <= lastUnknown;
    assert.ok(isExplained, `${head.key} exists although it was deleted`);
  });
  return undefined;
};
