/** Runs the gateway and `createHttpHandler` against a node with a secret. */
import { createServer } from 'node:http';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { generateSecret } from '../../../lib/auth/secret.ts';
import { createHttpHandler } from '../../../lib/gateway/index.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { SILENT } from '../../../streams/index.ts';
import { raftmq } from '../../integration/cli/process.ts';
import { HttpCaller } from '../../support/http-caller.ts';
import { createInProcessCluster } from '../../support/in-process-cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { listen } from '../examples/replicas.ts';

const SECRET = generateSecret();

/** Calls `run` while the variable has the given value. */
function withSecret<T>(secret: string, run: () => T): T {
  process.env['RAFTMQ_SECRET'] = secret;
  try {
    return run();
  } finally {
    delete process.env['RAFTMQ_SECRET'];
  }
}

async function setUp(t: ExecutionContext) {
  const cluster = await createInProcessCluster(t, 1);
  await cluster.boot(1, {}, SILENT, SECRET);
  const tokens = join(temporaryDirectory(t), 'tokens.json');
  const print = async (...argv: string[]) =>
    (await withSecret(SECRET, () => raftmq(t, ...argv)).finish()).stdout.trim();
  const token = await print(
    'tokens',
    'add',
    'shop',
    `--tokens=${tokens}`,
    '--allow',
    'write:a',
    'read:a',
  );
  const startGateway = async (secret: string) => {
    const [port = 0] = await freePorts(1);
    const flags = [
      `--listen=127.0.0.1:${port}`,
      `--tokens=${tokens}`,
      `--endpoints=${cluster.config.nodes[0]?.client}`,
    ];
    const gateway = withSecret(secret, () => raftmq(t, 'gateway', ...flags));
    const probe = async () => await (await fetch(`http://127.0.0.1:${port}/readyz`)).text();
    return { ...gateway, probe, caller: new HttpCaller(port, token) };
  };
  return {
    cluster,
    tokens,
    token,
    startGateway,
    derive: (role: string) => print('secret', '--role', role),
  };
}

test('the gateway serves requests with the secret or its role write, and is not ready with read', async (t) => {
  const { startGateway, derive } = await setUp(t);
  for (const secret of [SECRET, await derive('write')]) {
    const { waitForStdout, probe, caller } = await startGateway(secret);
    await waitForStdout('connected to the cluster');
    t.is(await probe(), 'ok');
    await caller.ok('put', { key: 'a', value: secret.length });
    t.like(await caller.ok('get', { key: 'a' }), { value: secret.length });
  }
  const reader = await startGateway(await derive('read'));
  await reader.waitForStdout('connected to the cluster');
  await eventually(async () => /has the role read.*RAFTMQ_SECRET/.test(await reader.probe()));
});

test('the gateway logs that its secret is missing or wrong, and exits if it is malformed', async (t) => {
  const { startGateway } = await setUp(t);
  for (const secret of ['none', generateSecret()]) {
    const { waitForStdout, probe } = await startGateway(secret);
    t.notRegex(await waitForStdout('RAFTMQ_SECRET'), /[\da-f]{32}/);
    t.regex(await probe(), /its log says why/);
  }
  const { code, stderr } = await (await startGateway('password')).finish();
  t.is(code, 2);
  t.regex(stderr, /RAFTMQ_SECRET is malformed/);
});

test('a handler serves requests with a client that has read the role write from the variable', async (t) => {
  const { cluster, tokens, token, derive } = await setUp(t);
  const client = withSecret(await derive('write'), () => cluster.client());
  await client.get('a');
  const handler = createHttpHandler(client, { tokens });
  const server = createServer(handler);
  t.teardown(() => handler.close().then(() => server.close().closeAllConnections()));
  const caller = new HttpCaller(Number(new URL(await listen(server)).port), token);
  await caller.ok('put', { key: 'a', value: 1 });
  t.is((await client.get('a')).value, 1);
});
