/** Rotates the secret of a cluster as docs/security.md says, under load. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { temporaryDirectory } from '../../support/temporary.ts';
import { raftmq } from './command.ts';
import { findLeaks, KEY_DIGITS, RECORDING } from './leaks.ts';
import { LoadedCluster } from './loaded-cluster.ts';

/** Returns the value of a client that keeps its own key, and knows the cluster key of `current`. */
function withClusterKeyOf(current: string, own: string): string {
  return own.slice(0, KEY_DIGITS) + current.slice(KEY_DIGITS);
}

test.serial('a secret and its role values are rotated under load', async (t) => {
  const [old, next] = [await raftmq('secret'), await raftmq('secret')];
  const writer = (secret: string): Promise<string> => raftmq('secret --role write', { secret });
  const [oldWriter, nextWriter] = [await writer(old), await writer(next)];
  const cluster = await LoadedCluster.start(t, old, { settings: RECORDING });
  await cluster.startApplication('old-admin', { secret: old });
  await cluster.startApplication('old-writer', { secret: oldWriter });
  await cluster.restartAll(`${old},${next}`);
  await cluster.startApplication('admin', { secret: `${next},${old}` });
  await cluster.startApplication('writer', { secret: await writer(`${old},${next}`) });
  await cluster.stopApplication('old-admin');
  await cluster.stopApplication('old-writer');
  await cluster.restartAll(`${next},${old}`);
  await cluster.restartAll(next);
  await cluster.finish();

  for (const secret of [next, nextWriter]) {
    t.deepEqual(await cluster.tryEachNode({ secret }), ['accepted']);
  }
  // The cluster's public key is no secret, so the old keys must fail together with the new one too.
  const updated = [old, oldWriter].map((own) => withClusterKeyOf(nextWriter, own));
  for (const secret of [old, oldWriter, ...updated]) {
    t.deepEqual(await cluster.tryEachNode({ secret }), ['UNAUTHORIZED']);
  }
  await t.throwsAsync(cluster.connect({ secret: nextWriter }).snapshot(), { code: 'UNAUTHORIZED' });
  t.deepEqual(await findLeaks(cluster.nodes, [old, next, oldWriter, nextWriter]), []);
});

test.serial('a cluster with key files and a named client rotates by the same list', async (t) => {
  const cwd = temporaryDirectory(t);
  await raftmq('keys new', { cwd });
  await raftmq('keys add shop --role write', { cwd });
  const [keys, shopFile] = [join(cwd, 'keys'), join(cwd, 'shop.key_secret')];
  const settings = { ...RECORDING, access: { keys } };
  const cluster = await LoadedCluster.start(t, undefined, { settings });
  await cluster.startApplication('file', { keys: shopFile });

  const old = await raftmq('secret --keys keys/cluster.key_secret', { cwd });
  const next = await raftmq('secret');
  await cluster.restartAll(`${old},${next}`);
  const shop = (secret: string) => raftmq('secret --keys shop.key_secret', { cwd, secret });
  await cluster.startApplication('list', { secret: await shop(`${next},${old}`) });
  await cluster.stopApplication('file');
  await cluster.restartAll(`${next},${old}`);
  rmSync(join(keys, 'cluster.key_secret'));
  await cluster.restartAll(next);
  await cluster.finish();

  const nextShop = await shop(next);
  t.deepEqual(await cluster.tryEachNode({ secret: nextShop }), ['accepted']);
  for (const secret of [old, withClusterKeyOf(nextShop, old)]) {
    t.deepEqual(await cluster.tryEachNode({ secret }), ['UNAUTHORIZED']);
  }
  t.deepEqual(await findLeaks(cluster.nodes, [old, next, nextShop]), []);
});
