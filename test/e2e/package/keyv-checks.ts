/** Runs Keyv's own test suite against the example store of the installed package. */
import { match } from 'node:assert/strict';
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Project } from './project.ts';

/**
 * The suite's peer range requires Keyv 5, which cache-manager uses too, so the latest release has an alias.
 * The suite also brings sqlite3, which it does not use and whose install script would download a binary.
 */
export const KEYV = [
  '--ignore-scripts',
  'keyv@5',
  'keyv-latest@npm:keyv@latest',
  '@keyv/test-suite',
  'vitest',
];

const TEST_FILE = `
import keyvTestSuite from '@keyv/test-suite';
import Keyv5 from 'keyv';
import LatestKeyv from 'keyv-latest';
import { startNode } from 'raftmq/node';
import * as vitest from 'vitest';
import { RaftmqStore } from './keyv-store.mjs';

const { afterAll, expect, test } = vitest;
const node = await startNode({ data: 'keyv-data' });
await node.ready;
afterAll(() => node.stop());
const store = () => new RaftmqStore(node.client);
const open = (Keyv, options) => new Keyv({ store: store(), throwOnErrors: true, ...options });
const testBoth = test.each([['Keyv 5', Keyv5], ['the latest Keyv', LatestKeyv]]);

keyvTestSuite(vitest, Keyv5, store);

testBoth('%s reads, writes and deletes several keys at once', async (_, Keyv) => {
  const cache = open(Keyv, { namespace: 'many' });
  expect(await cache.setMany([{ key: 'a', value: 1 }, { key: 'b', value: 2, ttl: 600_000 }])).toEqual([true, true]);
  expect(await cache.getMany(['a', 'b', 'c'])).toEqual([1, 2, undefined]);
  expect(await cache.hasMany(['a', 'c'])).toEqual([true, false]);
  expect(await cache.deleteMany(['a', 'b'])).toEqual(Keyv === Keyv5 ? true : [true, true]);
  expect(await cache.has('a')).toBe(false);
});

testBoth('%s clears 50,000 keys, and none of a similar namespace', async (_, Keyv) => {
  const [cache, neighbor] = [open(Keyv, { namespace: 'a' }), open(Keyv, { namespace: 'a/b' })];
  await neighbor.set('kept', 1);
  for (let first = 0; first < 50_000; first += 1000)
    await Promise.all(Array.from({ length: 1000 }, (_, n) => cache.set(String(first + n), n)));
  expect(await node.client.count('keyv/a/')).toBe(50_000);
  await cache.clear();
  expect(await node.client.count('keyv/a/')).toBe(0);
  expect(await neighbor.get('kept')).toBe(1);
});

testBoth('%s takes a TTL that has a fraction, lasts 400 days or lies in the past', async (_, Keyv) => {
  const cache = open(Keyv, { namespace: 'ttl', useKeyPrefix: false });
  for (const ttl of [600_000.5, 400 * 86_400_000]) {
    await cache.set('a', ttl, ttl);
    expect(await cache.get('a')).toBe(ttl);
    expect(await node.client.get('keyv/ttl/a', { withTtl: true })).toHaveProperty('remaining');
  }
  await cache.set('a', 1, -5);
  expect(await cache.get('a')).toBeUndefined();
});
`;

export async function checkKeyvStore(project: Project): Promise<void> {
  const example = 'keyv-store.mjs';
  copyFileSync(join(project.packagePath, 'examples', example), join(project.path, example));
  writeFileSync(join(project.path, 'keyv.test.js'), TEST_FILE);
  const vitest = join(project.path, 'node_modules/.bin/vitest');
  const env = { NO_COLOR: '1', TMPDIR: project.path };
  const run = project.spawn(vitest, ['run', '--testTimeout=100000'], { env });
  match(await run.succeeded(), /Tests +\d\d+ passed/);
}
