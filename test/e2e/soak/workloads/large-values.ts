import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import type { Workload } from '../context.ts';

const PREFIX = 'large/';
const INTERVAL_MS = 2000;
/** The number of values that are kept. Each is read back just before it is deleted. */
const KEPT = 5;

/** Writes values of up to the default size limit under ever new keys. */
export const start: Workload = async ({ kv: { cluster, requests }, load }, random) => {
  const { client } = cluster;
  const written: { readonly key: string; readonly value: Buffer }[] = [];
  let count = 0;
  load.every('large values', INTERVAL_MS, async () => {
    const [oldest] = written;
    if (oldest && written.length >= KEPT) {
      const { value } = await requests.read(() => client.get<Buffer>(oldest.key));
      written.shift();
      assert.ok(value?.equals(oldest.value), `${oldest.key} is missing or has changed`);
      await requests.write(() => client.deleteRange(PREFIX, `${oldest.key}\0`));
    }
    const key = `${PREFIX}${String(count++).padStart(8, '0')}`;
    const value = randomBytes(Math.round(2 ** random.between(15, 20)));
    await requests.write(() => client.put(key, value));
    written.push({ key, value });
  });
  return undefined;
};
