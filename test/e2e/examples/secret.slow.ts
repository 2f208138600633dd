/** Runs the examples that do not use the library, and the code of docs/protocol.md, against nodes with a secret. */
import { execFileSync, spawnSync } from 'node:child_process';
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { generateSecret } from '../../../lib/auth/secret.ts';
import { SILENT } from '../../../streams/index.ts';
import { startProcess } from '../../integration/cli/process.ts';
import { createInProcessCluster } from '../../support/in-process-cluster.ts';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { readBlocks } from '../package/manual-checks.ts';

const PYTHON = '/usr/bin/python3';
const hasPython = spawnSync(PYTHON, ['-c', 'import zmq, msgpack']).status === 0;
const python = testIf(hasPython, 'python3-zmq and python3-msgpack');
const hasLibzmq =
  spawnSync('cc', ['-E', '-include', 'zmq.h', '-'], { stdio: 'ignore' }).status === 0;

const [SECRET, OTHER] = [generateSecret(), generateSecret()];
const MALFORMED = ['', SECRET.slice(1), `${SECRET}00`, `g${SECRET.slice(1)}`];

function derive(role: string, secret = SECRET): string {
  const env = { ...process.env, RAFTMQ_SECRET: secret };
  const argv = ['dist/lib/cli/main.js', 'secret', '--role', role];
  return execFileSync(process.execPath, argv, { env, encoding: 'utf8' }).trim();
}

const [READER, WRITER] = [derive('read'), derive('write')];

/** Starts a program with the given `RAFTMQ_SECRET`, or without one for null. */
function start(t: ExecutionContext, secret: string | null, ...argv: readonly string[]) {
  const variable = secret === null ? '-uRAFTMQ_SECRET' : `RAFTMQ_SECRET=${secret}`;
  return startProcess(t, 'env', [
    variable,
    'PYTHONPATH=examples/python',
    'PYTHONDONTWRITEBYTECODE=1',
    ...argv,
  ]);
}

async function startNode(t: ExecutionContext, secret = SECRET) {
  const cluster = await createInProcessCluster(t, 1);
  await cluster.boot(1, {}, SILENT, secret);
  const client = cluster.client({ secret });
  await eventually(
    async () => (await client.status()).clusterVersion === cluster.config.clusterVersion,
  );
  const { client: endpoint = '', events = '' } = cluster.config.nodes[0] ?? {};
  return { client, endpoint, events };
}

test('the examples on zeromq.js have the role of their secret, and report a bad one', async (t) => {
  const { client, endpoint, events } = await startNode(t);
  const run = (secret: string | null, name: string, ...argv: string[]) =>
    start(t, secret, process.execPath, `dist/examples/${name}.js`, ...argv);
  t.like(await run(` ${SECRET} ,none`, 'dealer', endpoint).finish('put a 1'), { code: 0 });
  const read = await run(READER, 'dealer', endpoint).finish('get a\nput a 2');
  t.regex(read.stdout, /"value":1/);
  t.regex(read.stderr, /^line 2: UNAUTHORIZED/);
  t.regex((await run(WRITER, 'plain-queue', endpoint).finish()).stdout, /: blue$/m);
  t.regex((await run(WRITER, 'plain-channel', endpoint, events).finish()).stdout, /goodbye/);

  let printed = '';
  run(READER, 'subscriber', events).child.stdout.on('data', (text) => (printed += text));
  await eventually(async () => (await client.put('seen', 1)) && printed.includes('kv.seen'));

  for (const [name, address] of [
    ['dealer', endpoint],
    ['subscriber', events],
  ] as const) {
    for (const secret of [null, OTHER, ...MALFORMED]) {
      const { code, stderr } = await run(secret, name, address).finish('get a');
      t.is(code, 1);
      t.regex(
        stderr,
        secret === null || secret === OTHER
          ? /is RAFTMQ_SECRET right/
          : /: RAFTMQ_SECRET is malformed/,
      );
    }
  }
});

testIf(hasLibzmq, 'a C compiler and libzmq3-dev')(
  'the C example has the role of its secret, and reports a bad one',
  async (t) => {
    const program = join(temporaryDirectory(t), 'hello');
    const flags = ['-Wall', '-Wextra', '-Werror', 'examples/c/hello.c', '-lzmq', '-o', program];
    t.like(await startProcess(t, 'cc', flags).finish(), { code: 0, stderr: '' });
    const [{ client, endpoint }, open] = await Promise.all([startNode(t), startNode(t, 'none')]);
    const run = (secret: string | null, to = endpoint) => start(t, secret, program, to).finish();

    for (const { stderr } of await Promise.all([run(null), run(OTHER)]))
      t.regex(stderr, /^no reply; .*RAFTMQ_SECRET/);
    for (const secret of MALFORMED)
      t.regex((await run(secret)).stderr, /^RAFTMQ_SECRET is malformed/);
    t.regex((await run(READER)).stderr, /UNAUTHORIZED/);
    t.false((await client.get('greeting')).found);

    const written = { code: 0, stdout: 'wrote greeting\n' };
    for (const secret of [SECRET, WRITER, `${SECRET},none`]) t.like(await run(secret), written);
    for (const secret of [null, 'none']) t.like(await run(secret, open.endpoint), written);
    t.is((await client.get('greeting')).value, 'hello from C');
  },
);

python('docs/protocol.md derives the socket options and the value of a role', async (t) => {
  const { client, endpoint } = await startNode(t);
  await client.put('a', 'b');
  const { code } = readBlocks('docs/protocol.md').find((it) => it.code.includes('curve_')) ?? {};
  const program = `${code}
import msgpack
socket.connect("${endpoint}")
socket.send(msgpack.packb({"id": 1, "op": "get", "key": "a"}))
print(msgpack.unpackb(socket.recv())["value"], z85.decode(public).hex())`;
  const run = async (secret: string) =>
    (await start(t, secret, PYTHON, '-c', program).finish()).stdout.trim().split(' ');
  const [value, publicKey] = await run(SECRET);
  const key = createHmac('sha256', Buffer.from(SECRET, 'hex')).update('read').digest('hex');
  t.deepEqual([value, (await run(READER))[0], READER], ['b', 'b', `${key}${publicKey}`]);
});

python('the programs in docs/protocol.md send requests and receive events', async (t) => {
  const { client, endpoint, events } = await startNode(t, 'none');
  const run = (documented: string, actual: string) => {
    const block = readBlocks('docs/protocol.md').find(({ code }) => code.includes(documented));
    return start(t, null, PYTHON, '-uc', block?.code.replace(documented, actual) ?? '');
  };
  const { stdout } = await run('tcp://127.0.0.1:7201', endpoint).finish();
  t.regex(stdout, /^\{'id': 1, 'ok': True, 'rev': 1, 'index': \d+\}$/m);
  t.regex(stdout, /^\{'id': 2, 'ok': True, 'found': False, 'at': [01]\}$/m);

  let printed = '';
  run('tcp://127.0.0.1:7301', events).child.stdout.on('data', (text) => (printed += text));
  await eventually(async () => (await client.put('orders/1', 5)) && printed.includes('\n'));
  t.regex(printed, /^kv\.orders\/1 \{.*'value': 5/);
});

python('the Python examples have the role of their secret', async (t) => {
  const { endpoint, events } = await startNode(t);
  const run = (secret: string, name: string, ...argv: string[]) =>
    start(
      t,
      secret,
      `RAFTMQ_ENDPOINTS=${endpoint}`,
      PYTHON,
      `examples/python/${name}.py`,
      ...argv,
    ).finish();
  for (const name of ['hello', 'settings', 'worker', 'lock'])
    t.like(await run(WRITER, name), { code: 0, stderr: '' }, name);
  t.regex((await run(WRITER, 'channel', endpoint, events)).stdout, /goodbye/);
  const read = (...argv: string[]) =>
    run(`none, ${OTHER}, ${READER}`, 'client', '--endpoints', endpoint, '--timeout', '60', ...argv);
  t.regex((await read('get', 'greeting')).stdout, /hello/);
  t.regex((await read('put', 'a', '1')).stderr, /^UNAUTHORIZED .*role/);
});

python(
  'the Python client says whether a secret is missing, wrong, needless or malformed',
  async (t) => {
    const [{ endpoint }, open] = await Promise.all([startNode(t), startNode(t, 'none')]);
    const fail = async (secret: string | null, to = endpoint, timeout = '60') => {
      const argv = [
        'examples/python/client.py',
        '--endpoints',
        to,
        '--timeout',
        timeout,
        'get',
        'a',
      ];
      const { code, stderr } = await start(t, secret, PYTHON, ...argv).finish();
      t.is(code, 1);
      t.notRegex(stderr, /[\da-f]{32}/);
      return stderr;
    };
    t.regex(await fail(null), /^UNAUTHORIZED .* requires a secret; set RAFTMQ_SECRET\n$/);
    for (const secret of [OTHER, `${OTHER},none`, `${OTHER}${READER.slice(64)}`])
      t.regex(await fail(secret), /^UNAUTHORIZED .* rejects this client's secret/);
    t.regex(await fail(SECRET, open.endpoint), /^UNAUTHORIZED .* has no secret/);
    for (const secret of [...MALFORMED, `${SECRET},`])
      t.regex(await fail(secret), /^RAFTMQ_SECRET has a malformed entry/);

    // A proxy whose node is down ends handshakes too, but that must remain a transient error.
    const proxy = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
    t.teardown(() => proxy.close());
    await once(proxy, 'listening');
    t.regex(
      await fail(SECRET, `tcp://127.0.0.1:${(proxy.address() as AddressInfo).port}`, '3'),
      /^UNREACHABLE/,
    );
  },
);

/** Increments a key, and expects each value from a watch, until its input ends. */
const COUNTER = `
import select, sys, client
with client.Client(sys.argv[1:]) as c:
    start = c.request("increment", 60, key="n", by=1)
    changes, count = c.watch("n", start["rev"]), start["value"]
    while not select.select([sys.stdin], [], [], 0.02)[0]:
        count += 1
        assert c.request("increment", 60, key="n", by=1)["value"] == count
        assert next(changes)["value"] == count`;

for (const [name, from, to] of [
  ['gets a secret', 'none', SECRET],
  ['rotates its secret', OTHER, SECRET],
] as const) {
  python(
    `the Python client fails no call and misses no change while a cluster ${name}`,
    async (t) => {
      const cluster = await createInProcessCluster(t, 3);
      const { nodes } = cluster.config;
      await Promise.all(nodes.map(({ id }) => cluster.boot(id, {}, SILENT, from)));
      const client = cluster.client({ secret: `${to},${from}` });
      const endpoints = nodes.map((node) => node.client);
      const counter = start(
        t,
        derive('write', `${to},${from}`),
        PYTHON,
        '-c',
        COUNTER,
        ...endpoints,
      );
      const read = async () => (await client.get<number>('n')).value ?? 0;
      const waitForProgress = async () => {
        const before = await read();
        await eventually(
          async () => counter.child.exitCode !== null || (await read()) > before + 1,
        );
      };
      await waitForProgress();
      for (const secret of [`${from},${to}`, `${to},${from}`, to]) {
        for (const { id } of nodes) {
          await cluster.stop(id);
          await cluster.boot(id, {}, SILENT, secret);
          await waitForProgress();
        }
      }
      const { code, stderr } = await counter.finish('');
      t.is(code, 0, stderr);
    },
  );
}
