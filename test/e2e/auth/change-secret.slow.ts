/** Closes an open cluster and rotates its secret as docs/security.md says, under load. */
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { encodeZ85 } from '../../../lib/auth/curve.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import type { ProcessCluster } from '../support/cluster.ts';
import { raftmq } from './command.ts';
import { LoadedCluster } from './loaded-cluster.ts';

const KEY_DIGITS = 64;
/** The flight recorder adds the traffic of a node to the files that must not contain a secret. */
const RECORDING = { record: { bytes: 1 << 20 } };

/** Returns the value of a client that keeps its own key, and knows the cluster key of `current`. */
function withClusterKeyOf(current: string, own: string): string {
  return own.slice(0, KEY_DIGITS) + current.slice(KEY_DIGITS);
}

/** Stops the nodes, and returns the secret keys that their logs or files contain in any encoding. */
async function findLeaks(nodes: ProcessCluster, values: readonly string[]): Promise<string[]> {
  for (const id of nodes.ids) await nodes.signal(id, 'SIGTERM');
  const texts = readdirSync(nodes.data, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => readFileSync(join(parentPath, name), 'latin1'))
    .concat(nodes.ids.map((id) => nodes.log(id)));
  return values
    .map((value) => Buffer.from(value.slice(0, KEY_DIGITS), 'hex'))
    .flatMap((key) => [key.toString('hex'), key.toString('latin1'), encodeZ85(key)])
    .filter((key) => texts.some((text) => text.includes(key)));
}

test.serial('an open cluster under load is closed by three rolling restarts', async (t) => {
  const secret = await raftmq('secret');
  const cluster = await LoadedCluster.start(t, undefined, { settings: RECORDING });
  await cluster.startApplication('open', {});
  await cluster.restartAll(`none,${secret}`);
  await cluster.startApplication('both', { secret: `${secret},none` });
  await cluster.stopApplication('open');
  await cluster.restartAll(`${secret},none`);
  await cluster.startApplication('closed', { secret });
  await cluster.restartAll(secret);
  await cluster.finish();

  t.deepEqual(await cluster.tryEachNode({ secret }), ['accepted']);
  t.deepEqual(await cluster.tryEachNode({}), ['UNAUTHORIZED']);
  t.deepEqual(await findLeaks(cluster.nodes, [secret]), []);
});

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
