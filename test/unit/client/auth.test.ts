import { copyFileSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Packr } from 'msgpackr';
import { Router } from 'zeromq';
import { encodeZ85 } from '../../../lib/auth/curve.ts';
import { addClient, createClusterKeys } from '../../../lib/auth/edit-keys.ts';
import { readKeyring } from '../../../lib/auth/keyring.ts';
import { type ClientOptions, connect } from '../../../lib/client/client.ts';
import { ConfigError } from '../../../lib/util/errors.ts';
import { expectError } from './client-fixture.ts';
import { FakeNode, FakeStore, fakeErrorReply } from './fake-node.ts';

/** Two clusters, their clients, and who knows whom: `eve` has a key that no node knows. */
const root = mkdtempSync(join(tmpdir(), 'raftmq-access-'));
test.after.always(() => {
  door.close();
  rmSync(root, { recursive: true });
});
const file = (name: string): string => join(root, `${name}.key_secret`);
const [ours, theirs] = ['ours', 'theirs'].map((name) => {
  createClusterKeys(join(root, name), 'cluster');
  return join(root, name);
}) as [string, string];
addClient(ours, 'alice', 'write', { publicFile: null, outputDirectory: root });
addClient(theirs, 'bob', 'write', { publicFile: null, outputDirectory: root });
const known = new Set(readKeyring(ours).clients.keys());
addClient(ours, 'eve', 'write', { publicFile: null, outputDirectory: root });

/** Whom the nodes of this process let in (ZeroMQ RFC 27). */
const door = new Router({ linger: 0 });
test.before(async () => {
  await door.bind('inproc://zeromq.zap.01');
  void (async () => {
    for await (const [route, , version, id, , , , , key] of door) {
      const status = known.has(encodeZ85(key ?? Buffer.alloc(0))) ? '200' : '400';
      await door.send([route ?? '', '', version ?? '', id ?? '', status, '', '', '']);
    }
  })();
});

type Kind = 'keyed' | 'plain';

async function open(t: ExecutionContext, kinds: readonly Kind[], keys = ours): Promise<FakeNode[]> {
  const store = new FakeStore();
  const nodes = kinds.map((kind, place) => ({ kind, node: new FakeNode(place + 1, store) }));
  for (const { kind, node } of nodes) await node.open(kind === 'keyed' ? keyed(keys) : {});
  t.teardown(() => {
    for (const { node } of nodes) node.close();
  });
  return nodes.map(({ node }) => node);
}

function keyed(directory: string): Partial<Router> {
  const curveSecretKey = readKeyring(directory).cluster.secretKey;
  return { curveServer: true, curveSecretKey, zapDomain: 'clients', zapEnforceDomain: true };
}

function ask(t: ExecutionContext, nodes: readonly FakeNode[], options: Partial<ClientOptions>) {
  const endpoints = nodes.map(({ endpoint }) => endpoint);
  const client = connect({ endpoints, session: false, ...options });
  t.teardown(() => client.close());
  return client;
}

const packr = new Packr({ useRecords: false, int64AsType: 'number' });

/** The cause is known long before the deadline of a request: that is what is asserted. */
const DEADLINE_MS = 30_000;

const refuses = test.macro({
  exec: async (t, kinds: readonly Kind[], options: Partial<ClientOptions>, cause: RegExp) => {
    const nodes = await open(t, kinds);
    const client = ask(t, nodes, { timeoutMs: DEADLINE_MS, session: true, ...options });
    const beganMs = performance.now();
    const error = await expectError(t, client.get('a'));
    const written = await expectError(t, client.put('a', 1));
    t.is(written?.message.slice('put'.length), error?.message.slice('get'.length));
    t.is(error?.code, 'UNAUTHORIZED');
    t.is(error?.outcome, 'rejected');
    t.regex(error?.message ?? '', cause);
    t.true(performance.now() - beganMs < DEADLINE_MS / 2);
  },
  title: (name = '') => `the cause is told: ${name}`,
});

test('no key', refuses, ['keyed', 'keyed'], {}, /demands a key: .*--keys FILE/);
test('an unknown key', refuses, ['keyed'], { keys: file('eve') }, /do not know the key of eve in/);
test('a key of another cluster', refuses, ['keyed'], { keys: file('bob') }, /not the cluster that/);
test('no keys there', refuses, ['plain'], { keys: file('alice') }, /takes no keys: .*--plain/);
test('a refusal counts, although another node is down', async (t) => {
  const [node, gone] = (await open(t, ['keyed', 'keyed'])) as [FakeNode, FakeNode];
  gone.close();
  const client = ask(t, [node, gone], { timeoutMs: DEADLINE_MS });
  t.is((await expectError(t, client.get('a')))?.code, 'UNAUTHORIZED');
});

const serves = test.macro({
  exec: async (t, kinds: readonly Kind[], options: Partial<ClientOptions>) => {
    const client = ask(t, await open(t, kinds), { timeoutMs: DEADLINE_MS, ...options });
    await client.put('a', 1);
    t.is((await client.get('a')).value, 1);
  },
  title: (name = '') => `a client is served: ${name}`,
});

test('with its key', serves, ['keyed', 'keyed'], { keys: file('alice') });
test('without one, by the only node that takes none yet', serves, ['keyed', 'plain'], {});
const moving = { keys: file('alice'), plain: true };
test('by nodes that take no keys yet, if it may ask in the clear', serves, ['plain'], moving);
test('with its key, though it may ask in the clear', serves, ['keyed'], moving);

test('a node that moves to keys is found again, and a new key of the cluster as well', async (t) => {
  const [node] = (await open(t, ['plain'])) as [FakeNode];
  const client = ask(t, [node], { ...moving, timeoutMs: DEADLINE_MS });
  await client.put('a', 1);
  node.close();
  await node.open(keyed(ours));
  t.is((await client.get('a')).value, 1);
  node.close();
  await node.open(keyed(theirs));
  t.is((await expectError(t, client.get('a')))?.code, 'UNAUTHORIZED');
  const next = join(root, 'next.key');
  copyFileSync(join(theirs, 'cluster.key'), `${next}.new`);
  renameSync(`${next}.new`, next);
  t.teardown(() => rmSync(next));
  while (!(await client.get('a').catch(() => null)))
    await new Promise((next) => setImmediate(next));
  t.pass();
});

test('a connection for which the node knows no key is left for another one', async (t) => {
  const store = new FakeStore();
  const router = new Router({ linger: 0 });
  await router.bind('tcp://127.0.0.1:*');
  t.teardown(() => router.close());
  const routes: string[] = [];
  void (async () => {
    for await (const [route = Buffer.alloc(0), ...frames] of router) {
      const name = route.toString('hex');
      if (!routes.includes(name)) routes.push(name);
      const replies = frames.map((frame) => {
        const request = packr.unpack(frame);
        const isKnown = name !== routes[0];
        const reply = isKnown ? store.execute(request, 1) : fakeErrorReply('UNAUTHORIZED');
        return packr.pack({ id: request.id, ...reply });
      });
      await router.send([route, ...replies]);
    }
  })();
  const endpoints = [router.lastEndpoint ?? ''];
  const client = connect({ endpoints, session: false, timeoutMs: DEADLINE_MS });
  t.teardown(() => client.close());
  t.false((await client.get('a')).found);
  t.is(routes.length, 2);
});

test('behind a proxy whose nodes are down a client waits, as for any node', async (t) => {
  const server = createServer((socket) => socket.destroy());
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => server.close());
  const { port } = server.address() as { port: number };
  const endpoints = [`tcp://127.0.0.1:${port}`];
  for (const keys of [file('alice'), undefined]) {
    const client = connect({ endpoints, keys, timeoutMs: 500 });
    t.is((await expectError(t, client.get('a')))?.code, 'UNREACHABLE');
    await client.close();
  }
});

test('a key that cannot be used is refused before anything is sent', (t) => {
  const endpoints = ['tcp://127.0.0.1:7201'];
  const problem = (options: Partial<ClientOptions>): string =>
    t.throws(() => connect({ endpoints, ...options }), { instanceOf: ConfigError })?.message ?? '';
  t.regex(problem({ keys: join(root, 'nobody') }), /nobody cannot be read: there is no such file/);
  t.regex(
    problem({ keys: join(ours, 'clients/alice.key') }),
    /public half of a key only: .*key_secret/,
  );
  t.regex(problem({ plain: true }), /plain: only beside keys/);
});
