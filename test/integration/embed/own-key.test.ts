/** The key that an embedded node without `members` generates, and how it relates to a given secret. */
import fs from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { generateSecret } from '../../../lib/auth/secret.ts';
import { connect } from '../../../lib/client/client.ts';
import { findRunningNodes, readInode } from '../../../lib/storage/data-dir/nodes.ts';
import { replicate, startNode } from '../../../streams/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { bank } from '../../unit/machine/bank.ts';
import { PATIENT, planCluster } from '../machine/embedding.ts';

const readKey = (data: string): string =>
  fs.readFileSync(join(data, '1/cluster.key_secret'), 'utf8');

/** Returns `ok`, or why the node rejects a client with these options. */
async function probe(options: Parameters<typeof connect>[0]): Promise<string> {
  await using client = connect({ ...options, ...PATIENT });
  const describe = ({ message }: Error) => /the secret is \w+/.exec(message)?.[0] ?? message;
  return await client.status().then(() => 'ok', describe);
}

function probePort(data: string, secret?: string): Promise<string> {
  return probe({ endpoints: [`${findRunningNodes(data)[0]?.client}`], secret });
}

for (const [name, start] of [
  ['startNode', startNode],
  ['replicate', (options: Parameters<typeof startNode>[0]) => replicate(bank, options)],
] as const) {
  test(`only those who can read its directory reach a node of ${name}`, async (t) => {
    const { common } = await planCluster(t);
    const { data } = common;
    await (await start(common)).stop();
    const key = readKey(data);
    await using node = await start(common);
    await node.ready;
    t.is(readKey(data), key);
    t.is(fs.statSync(join(data, '1/cluster.key_secret')).mode & 0o777, 0o600);
    t.is(await probe({ data }), 'ok');
    t.is(await probePort(data), 'the secret is missing');
    t.is(await probePort(data, generateSecret()), 'the secret is wrong');
    // A full disk may keep a node from writing this file.
    fs.rmSync(join(data, '1/endpoints'));
    t.is(await probe({ data }), 'ok');
  });
}

test('a client of the directory follows restarts that open, close and rekey the node', async (t) => {
  const { common } = await planCluster(t);
  const { data } = common;
  const secret = generateSecret();
  await using client = connect({ data, ...PATIENT });
  let node = await startNode({ ...common, secret: 'none' });
  t.teardown(() => node.stop());
  await using watch = client.watch({ key: 'n', since: 0 });
  const changes = watch[Symbol.asyncIterator]();
  t.is(await probePort(data), 'ok');
  const steps = [
    [{}, 'the secret is wrong'],
    [{ secret }, 'ok'],
    [{ shared: true }, 'the secret is wrong'],
    [{ shared: true, secret }, 'ok'],
  ] as const;
  for (const [index, [options, withSecret]] of steps.entries()) {
    await node.stop();
    if (index === 2) fs.rmSync(join(data, '1/cluster.key_secret'));
    const written = client.increment('n');
    node = await startNode({ ...common, ...options });
    t.like(await written, { value: index + 1 });
    t.like((await changes.next()).value, { value: index + 1 });
    t.is(await probePort(data), 'the secret is missing');
    t.is(await probePort(data, secret), withSecret);
  }
});

test('a client of the directory keeps waiting while another node has its ports', async (t) => {
  const [{ common }, other] = [await planCluster(t), await planCluster(t)];
  await using _other = await startNode(other.common);
  await using client = connect({ data: common.data, ...PATIENT });
  for (const secret of [undefined, 'none']) {
    await (await startNode({ ...common, secret })).stop();
    // A crash leaves these files.
    const file = join(common.data, '1/endpoints');
    const record = JSON.parse(fs.readFileSync(file, 'utf8'));
    const endpoint = findRunningNodes(other.common.data)[0]?.client;
    fs.writeFileSync(file, JSON.stringify({ ...record, client: endpoint }));
    fs.writeFileSync(join(common.data, '1/lock'), '1\n');
    await t.throwsAsync(client.get('a', { timeoutMs: 1500 }), { code: 'UNREACHABLE' });
  }
  await using _node = await startNode(common);
  t.like(await client.put('a', 1), { rev: 1 });
});

test('a key that is damaged, or that other users could read, is replaced', async (t) => {
  const { common } = await planCluster(t);
  const path = join(common.data, '1/cluster.key_secret');
  await (await startNode(common)).stop();
  for (const damage of [() => fs.truncateSync(path, 150), () => fs.chmodSync(path, 0o644)]) {
    const [oldKey] = /secret-key.*/.exec(readKey(common.data)) ?? [''];
    damage();
    await using _ = await startNode(common);
    t.false(readKey(common.data).includes(oldKey));
    t.is(fs.statSync(path).mode & 0o777, 0o600);
    t.is(await probe({ data: common.data }), 'ok');
  }
});

test('a shared node starts in a directory that has moved', async (t) => {
  const { common } = await planCluster(t);
  await (await startNode({ ...common, shared: true })).stop();
  const data = temporaryDirectory(t);
  fs.renameSync(join(common.data, '1'), join(data, '1'));
  await using _ = await startNode({ ...common, data, shared: true });
  t.is(await probe({ data }), 'ok');
});

test("a shared node does not inherit its own key from the previous release's records", async (t) => {
  const { common, find } = await planCluster(t);
  const path = join(common.data, '1');
  await (await startNode(common)).stop();
  const { serverKey: _, ...endpoints } = JSON.parse(
    fs.readFileSync(join(path, 'endpoints'), 'utf8'),
  );
  const options = { 'access.keys': path, 'access.plain': 'never' };
  fs.writeFileSync(join(path, 'endpoints'), JSON.stringify(endpoints));
  fs.writeFileSync(
    join(path, 'options'),
    JSON.stringify({ format: 1, inode: readInode(path), options }),
  );
  const secret = generateSecret();
  await using _node = await startNode({ ...common, shared: true, secret });
  t.is(await probePort(common.data, secret), 'ok');
  t.is(find('shared.keys') ?? find('shared.options'), undefined);
});

test('a member of several that restarts with its data alone still reaches the others', async (t) => {
  const { common, options } = await planCluster(t, 2);
  const other = { ...options(2), data: temporaryDirectory(t) };
  const [first, second] = await Promise.all([startNode(options(1)), startNode(other)]);
  t.teardown(() => second.stop());
  await first.client.put('a', 1, PATIENT);
  await first.stop();
  await using again = await startNode(common);
  t.like(await again.client.put('a', 2, PATIENT), { rev: 2 });
});

test('a process without the secret cannot share a node with members, and so open it', async (t) => {
  const { common, options } = await planCluster(t);
  const secret = generateSecret();
  const service = await startNode({ ...options(), shared: true, secret });
  t.is(await probe({ data: common.data }), 'the secret is missing');
  t.is(await probe({ data: common.data, secret }), 'ok');
  const message = /the secret is missing: the node in/;
  const outdated = { ...common, shared: true, secret: generateSecret() };
  await t.throwsAsync(startNode(outdated), { message: /the secret is wrong: the shared node/ });
  await t.throwsAsync(startNode({ ...common, shared: true }), { message });
  await service.stop();
  await t.throwsAsync(startNode({ ...common, shared: true }), { message });
  await using script = await startNode({
    ...common,
    shared: true,
    secret: `${generateSecret()},${secret}`,
  });
  t.like(await script.client.put('a', 1, PATIENT), { rev: 1 });
  t.is(await probePort(common.data), 'the secret is missing');
});

test('a process with a secret takes a node over that has only its own key', async (t) => {
  const { common, events } = await planCluster(t);
  const secret = generateSecret();
  await using script = await startNode({ ...common, shared: true });
  await using _service = await startNode({ ...common, shared: true, secret });
  t.is(await probePort(common.data, secret), 'ok');
  await using _other = await startNode({ ...common, shared: true, secret: generateSecret() });
  await script.client.put('a', 1, PATIENT);
  t.is(events.filter(({ event }) => event === 'node.start').length, 2);
});

test('a client of the directory waits while a starting node has yet to replace its key', async (t) => {
  const { common } = await planCluster(t);
  await (await startNode(common)).stop();
  fs.rmSync(join(common.data, '1/cluster.key_secret'));
  fs.writeFileSync(join(common.data, '1/lock'), '1\n');
  await using client = connect({ data: common.data, ...PATIENT });
  const written = client.put('a', 1);
  const message = /cluster\.key_secret: no such file/;
  await t.throwsAsync(client.get('b', { timeoutMs: 500 }), { code: 'UNREACHABLE', message });
  await using _ = await startNode(common);
  t.like(await written, { rev: 1 });
});

test('a process with a secret warns if the holder keeps the shared node open', async (t) => {
  const { common, find } = await planCluster(t);
  const holder = await startNode({ ...common, shared: true, secret: 'none' });
  await using next = await startNode({ ...common, shared: true, secret: generateSecret() });
  t.like(await eventually(() => find('shared.keys') ?? false), { hasKeys: false });
  await holder.stop();
  await next.client.put('a', 1, PATIENT);
  t.is(await probePort(common.data), 'the secret is missing');
});
