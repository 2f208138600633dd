import { copyFileSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Router } from 'zeromq';
import { encodeZ85 } from '../../../lib/auth/curve.ts';
import { addClient, createClusterKeys } from '../../../lib/auth/edit-keys.ts';
import { readClientCredentials, readKeyring } from '../../../lib/auth/keyring.ts';
import { formatSecret, generateSecret } from '../../../lib/auth/secret.ts';
import { Client, type ClientOptions, connect } from '../../../lib/client/client.ts';
import { ClientAuth } from '../../../lib/client/platform/auth.ts';
import { SYSTEM_PLATFORM } from '../../../lib/client/platform/system-platform.ts';
import { receiveMessages } from '../../../lib/transport/receive.ts';
import { ConfigError } from '../../../lib/util/errors.ts';
import { shortTimerClock } from '../../support/short-timer-clock.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually, withTimeout } from '../../support/wait.ts';
import { expectError } from './client-fixture.ts';
import { FakeNode, FakeStore, fakeErrorReply } from './fake-node.ts';

/** Holds the keys of two clusters and their clients. No node knows the key of `eve`. */
const root = mkdtempSync(join(tmpdir(), 'raftmq-access-'));
test.after.always(() => {
  zapHandler.close();
  rmSync(root, { recursive: true });
});
const file = (name: string): string => join(root, `${name}.key_secret`);
const secretOf = (name: string): string => formatSecret([readClientCredentials(file(name))]);
const [ours, theirs] = ['ours', 'theirs'].map((name) => {
  createClusterKeys(join(root, name));
  return join(root, name);
}) as [string, string];
addClient(ours, 'alice', 'write', { publicFile: null, outputDirectory: root });
addClient(theirs, 'bob', 'write', { publicFile: null, outputDirectory: root });
const known = new Set(readKeyring(ours).clients.keys());
addClient(ours, 'eve', 'write', { publicFile: null, outputDirectory: root });

/** The ZAP handler (ZeroMQ RFC 27) that authenticates clients for the fake nodes. */
const zapHandler = new Router({ linger: 0 });
test.before(async () => {
  await zapHandler.bind('inproc://zeromq.zap.01');
  void authenticate();
});

async function authenticate(): Promise<void> {
  const requests = receiveMessages(zapHandler, (message: Buffer[]) => message);
  for await (const [route, , version, id, , , , , key] of requests) {
    const status = known.has(encodeZ85(key ?? Buffer.alloc(0))) ? '200' : '400';
    // A request can still arrive while the socket closes.
    if (zapHandler.closed) return;
    await zapHandler.send([route ?? '', '', version ?? '', id ?? '', status, '', '', '']);
  }
}

type Kind = 'keyed' | 'plain';

async function open(t: ExecutionContext, kinds: readonly Kind[], keys = ours): Promise<FakeNode[]> {
  const store = new FakeStore();
  const nodes = kinds.map((kind, index) => ({ kind, node: new FakeNode(index + 1, store) }));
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

function connectTo(
  t: ExecutionContext,
  nodes: readonly FakeNode[],
  options: Partial<ClientOptions>,
) {
  const endpoints = nodes.map(({ endpoint }) => endpoint);
  const client = connect({ endpoints, session: false, ...options });
  t.teardown(() => client.close());
  return client;
}

/** A long timeout, to show that an authentication error is reported well before the deadline. */
const DEADLINE_MS = 30_000;

const failsEarly = test.macro({
  exec: async (t, kinds: readonly Kind[], options: Partial<ClientOptions>, cause: RegExp) => {
    const nodes = await open(t, kinds);
    const client = connectTo(t, nodes, { timeoutMs: DEADLINE_MS, session: true, ...options });
    const startMs = performance.now();
    const read = await expectError(t, client.get('a'));
    const written = await expectError(t, client.put('a', 1));
    for (const error of [read, written]) {
      const message = error?.message ?? '';
      t.like(error, { code: 'UNAUTHORIZED', outcome: 'rejected' });
      t.regex(message, cause);
      t.true(nodes.some(({ endpoint }) => message.includes(endpoint)));
    }
    // A message lists the nodes that have rejected the client so far, and that list can grow.
    const withoutNodes = (message = '') => message.replace(/^(get|put)|\(tcp:.*?\)/g, '');
    t.is(withoutNodes(written?.message), withoutNodes(read?.message));
    t.true(performance.now() - startMs < DEADLINE_MS / 2);
  },
  title: (name = '') => `a request fails early with the cause when ${name}`,
});

test(
  'the client has no key',
  failsEarly,
  ['keyed', 'keyed'],
  {},
  /the secret is missing: .*RAFTMQ_SECRET/,
);
test(
  'the client key is unknown',
  failsEarly,
  ['keyed'],
  { keys: file('eve') },
  /does not recognize the key of eve in/,
);
test(
  'the key belongs to another cluster',
  failsEarly,
  ['keyed'],
  { keys: file('bob') },
  /cluster key mismatch: /,
);
test(
  'the cluster does not use keys',
  failsEarly,
  ['plain'],
  { keys: file('alice') },
  /does not use keys: .*VALUE,none/,
);
test(
  'the secret is wrong',
  failsEarly,
  ['keyed'],
  { secret: generateSecret() },
  /secret is wrong: the cluster has another/,
);
test(
  'every secret of a list is wrong',
  failsEarly,
  ['keyed'],
  { secret: `${generateSecret()},none,${generateSecret()}` },
  /secret is wrong/,
);
test(
  'the key in a secret is unknown',
  failsEarly,
  ['keyed'],
  { secret: secretOf('eve') },
  /secret is wrong: .* does not recognize/,
);
test(
  'the cluster has no secret',
  failsEarly,
  ['plain'],
  { secret: secretOf('alice') },
  /cluster has no secret, but this client has one/,
);
test('an authentication error is reported even if another node is down', async (t) => {
  const [node, gone] = (await open(t, ['keyed', 'keyed'])) as [FakeNode, FakeNode];
  gone.close();
  for (const options of [{ timeoutMs: DEADLINE_MS }, { awaitStart: false }]) {
    const client = connectTo(t, [node, gone], options);
    t.is((await expectError(t, client.get('a')))?.code, 'UNAUTHORIZED');
  }
});

test('a client without a key finds out whether a node that closed the handshake needs one', async (t) => {
  const [keyedNode, plainNode] = (await open(t, ['keyed', 'plain'])) as [FakeNode, FakeNode];
  for (const code of ['EPIPE', 'ECONNRESET']) {
    const diagnose = async ({ endpoint }: FakeNode) => {
      const strategy = new ClientAuth().strategyFor(endpoint);
      await strategy.onRejected({ code }, 1);
      return strategy.authError;
    };
    // A probe can time out on a busy host, and the client then tries again.
    t.regex(
      await eventually(async () => (await diagnose(keyedNode)) ?? false),
      /secret is missing/,
    );
    t.is(await diagnose(plainNode), null);
  }
});

test('the error of a client with the right key names the port, if a node keeps closing the handshake', async (t) => {
  const [node] = (await open(t, ['keyed'])) as [FakeNode];
  const strategy = new ClientAuth({ keys: file('alice') }).strategyFor(node.endpoint);
  const error = await eventually(async () => {
    await strategy.onRejected({ code: 'EPIPE' }, 1);
    return strategy.authError ?? false;
  });
  t.regex(error, /check that no client port is given as an events port/);
});

const connects = test.macro({
  exec: async (t, kinds: readonly Kind[], options: Partial<ClientOptions>) => {
    const client = connectTo(t, await open(t, kinds), { timeoutMs: DEADLINE_MS, ...options });
    await client.put('a', 1);
    t.is((await client.get('a')).value, 1);
  },
  title: (name = '') => `a client connects ${name}`,
});

test('with a valid key', connects, ['keyed', 'keyed'], { keys: file('alice') });
test(
  'without a key to the one node that does not require one yet',
  connects,
  ['keyed', 'plain'],
  {},
);
const migrating = { secret: `${secretOf('alice')},none` };
test('to plaintext nodes if its secret lists none', connects, ['plain'], migrating);
test('with its key if its secret lists none', connects, ['keyed'], migrating);
test('with the last entry of a list', connects, ['keyed'], {
  secret: `none,${secretOf('bob')},${generateSecret()},${secretOf('alice')}`,
});

test('a client reconnects after a node is closed', async (t) => {
  const [node] = (await open(t, ['plain'])) as [FakeNode];
  const client = connectTo(t, [node], { ...migrating, timeoutMs: DEADLINE_MS });
  await client.put('a', 1);
  node.close();
  await node.open(keyed(ours));
  t.is((await client.get('a')).value, 1);
});

test('a client reads its key files again after the cluster key has changed', async (t) => {
  const [node] = (await open(t, ['keyed'], theirs)) as [FakeNode];
  const keys = join(temporaryDirectory(t), 'alice.key_secret');
  copyFileSync(file('alice'), keys);
  const client = connectTo(t, [node], { keys, timeoutMs: DEADLINE_MS });
  t.is((await expectError(t, client.get('a')))?.code, 'UNAUTHORIZED');
  const next = join(keys, '../cluster.key');
  copyFileSync(join(theirs, 'cluster.key'), `${next}.new`);
  renameSync(`${next}.new`, next);
  t.like(await eventually(() => client.get('a')), { ok: true });
});

test('a client redials when the node rejects every request on a connection', async (t) => {
  const [node] = (await open(t, ['plain'])) as [FakeNode];
  const routes: string[] = [];
  node.behaviour = () => {
    if (!routes.includes(node.route)) routes.push(node.route);
    return node.route === routes[0] ? fakeErrorReply('UNAUTHORIZED') : undefined;
  };
  // The `Redialer` would open a spare connection every 200 ms, and any of them could serve the get.
  const platform = { ...SYSTEM_PLATFORM, clock: shortTimerClock(100) };
  await using client = new Client({ endpoints: [node.endpoint], session: false }, platform);
  t.false((await withTimeout(client.get('a'), 'the client did not redial')).found);
  t.is(routes.length, 2);
});

test('a proxy with no backends causes UNREACHABLE instead of an authentication error', async (t) => {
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

test('connect rejects an unusable key file', (t) => {
  const endpoints = ['tcp://127.0.0.1:7201'];
  const problem = (options: Partial<ClientOptions>): string =>
    t.throws(() => connect({ endpoints, ...options }), { instanceOf: ConfigError })?.message ?? '';
  t.regex(
    problem({ keys: join(root, 'nobody') }),
    /cannot read .*nobody: no such file or directory/,
  );
  t.regex(
    problem({ keys: join(ours, 'clients/alice.key') }),
    /contains only a public key: .*key_secret/,
  );
  t.regex(problem({ keys: file('alice'), secret: 'none' }), /cannot be combined with keys/);
});
