import { execFile, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { ExecutionContext } from 'ava';
import { addClient, createClusterKeys } from '../../../lib/auth/edit-keys.ts';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { startProcess } from '../../integration/cli/process.ts';
import { type FakeNode, fakeCluster, fakeErrorReply } from '../../integration/client/fake-node.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { ProxyNetwork } from '../conditions/proxy-network.ts';

/** The system interpreter, which is the one that Debian's Python packages are installed for. */
const PYTHON = '/usr/bin/python3';
const hasPython = spawnSync(PYTHON, ['-c', 'import zmq, msgpack']).status === 0;

async function start(t: ExecutionContext, count: number) {
  const nodes = await fakeCluster(count);
  t.teardown(() => {
    for (const node of nodes) node.close();
  });
  const run = async (known: number, ...argv: string[]) => {
    const endpoints = nodes.slice(0, known).map(({ endpoint }) => endpoint);
    const script = ['examples/python/client.py', '--endpoints', endpoints.join(',')];
    return await startProcess(t, PYTHON, [...script, ...argv]).finish();
  };
  return { nodes, run };
}

const python = testIf(hasPython, 'python3-zmq and python3-msgpack');

python('the Python client follows a redirect to the leader', async (t) => {
  const { nodes, run } = await start(t, 2);
  const [one, two] = nodes as [FakeNode, FakeNode];
  one.behaviour = () => fakeErrorReply('NOT_LEADER', 'no', { id: 2, client: two.endpoint });
  t.is((await run(1, 'put', 'a', '1')).code, 0);
  t.is(two.requests.length, 1);
});

python(
  'the Python client resends a write under the same sequence number until it has a result',
  async (t) => {
    const { nodes, run } = await start(t, 2);
    const [one, two] = nodes as [FakeNode, FakeNode];
    const replies = [
      fakeErrorReply('NO_LEADER'),
      fakeErrorReply('LEADERSHIP_LOST'),
      'silent' as const,
    ];
    for (const node of nodes)
      node.behaviour = ({ op }) => (op === 'put' ? replies.shift() : undefined);
    t.is((await run(2, '--timeout', '60', 'put', 'a', '1')).code, 0);
    const attempts = [...one.requests, ...two.requests].map(
      ({ session, seq }) => `${session}/${seq}`,
    );
    t.true(attempts.length >= 4);
    t.deepEqual([...new Set(attempts)], ['1000/1']);
    t.is(one.store.rev, 1);
  },
);

python(
  'the Python client reports an unknown outcome even if the last attempt was rejected',
  async (t) => {
    const { nodes, run } = await start(t, 1);
    const [one] = nodes as [FakeNode];
    const replies = [fakeErrorReply('LEADERSHIP_LOST'), fakeErrorReply('SESSION_EXPIRED', 'gone')];
    one.behaviour = ({ op }) => (op === 'put' ? replies.shift() : undefined);
    const { code, stderr } = await run(1, '--timeout', '60', 'put', 'a', '1');
    t.regex(stderr, /the request may have taken effect.*\nSESSION_EXPIRED \(unknown\): gone/);
    t.is(code, 1);
    t.is(one.store.rev, 0);
  },
);

python('the Python client does not resend a write if the cluster has no sessions', async (t) => {
  const { nodes, run } = await start(t, 2);
  for (const node of nodes) {
    node.behaviour = ({ op }) => {
      if (op === 'session.open') return fakeErrorReply('UNKNOWN_OP');
      return op === 'put' ? 'silent' : undefined;
    };
  }
  const { code, stderr } = await run(2, '--timeout', '3', 'put', 'a', '1');
  t.regex(stderr, /TIMEOUT \(unknown\)/);
  t.is(code, 1);
  t.is(nodes.flatMap(({ requests }) => requests).length, 1);
});

python(
  'the Python client sends the cluster ID and fails over when a node reports a mismatch',
  async (t) => {
    const { nodes, run } = await start(t, 2);
    const [one, two] = nodes as [FakeNode, FakeNode];
    one.store.history = 5;
    one.behaviour = ({ op }) => (op === 'put' ? fakeErrorReply('OTHER_HISTORY') : undefined);
    t.is((await run(2, 'put', 'a', '1')).code, 0);
    t.is(two.requests.at(-1)?.['history'], 5);
  },
);

python('the Python client receives each watched change once and in order', async (t) => {
  const cluster = await startInProcessCluster(t, 3);
  const client = cluster.client();
  const ports = (port: 'client' | 'events'): string =>
    cluster.config.nodes.map((node) => node[port]).join(',');
  const flags = ['--endpoints', ports('client'), '--events', ports('events')];
  await client.put('a', 0);
  const watch = ['examples/python/client.py', ...flags, 'watch', 'ä'];
  const { child, waitForStdout, finish } = startProcess(t, PYTHON, watch);
  await waitForStdout('watching from rev 1');
  for (let i = 1; i <= 50; i += 1) await client.put(i % 2 === 0 ? 'other' : `ä${i}`, i);
  await client.delete('ä1');
  await waitForStdout('ä1 deleted');
  child.kill();
  const { stdout } = await finish();
  const revs = [...stdout.matchAll(/^rev (\d+): ä(\d+) \d+$/gm)].map(([, rev]) => Number(rev));
  t.deepEqual(
    revs,
    Array.from({ length: 25 }, (_, i) => 2 * i + 2),
  );
});

python('a watch of the Python client catches up over a slow link', async (t) => {
  const cluster = await startInProcessCluster(t, 1);
  const client = cluster.client();
  await Promise.all(['a', 'b', 'c'].map((key) => client.put(key, 'x'.repeat(300_000))));
  const network = new ProxyNetwork();
  t.teardown(() => network.close());
  const { client: endpoint } = await freeAddress(1);
  await network.forward(endpoint, cluster.config.nodes[0]?.client ?? '');
  await network.impair({ bitsPerSecond: 3_500_000 });
  const program = `
import sys, time, client
c = client.Client([sys.argv[1]])
c.next_status_at = time.monotonic() + 1000  # It must not learn the node's direct address.
print(next(c.watch("", 0))["rev"])`;
  const env = { ...process.env, PYTHONPATH: 'examples/python' };
  const argv = ['-B', '-c', program, endpoint];
  const { stdout } = await promisify(execFile)(PYTHON, argv, { env, timeout: 90_000 });
  t.is(stdout, '1\n');
});

/** Key files have the certificate format of pyzmq. */
const CURVE_CLIENT = `
import sys, msgpack, zmq, zmq.auth
endpoint, own, cluster = sys.argv[1:]
for kind in zmq.REQ, zmq.DEALER:
    socket = zmq.Context.instance().socket(kind)
    socket.linger = 0
    socket.curve_publickey, socket.curve_secretkey = zmq.auth.load_certificate(own)
    socket.curve_serverkey, _ = zmq.auth.load_certificate(cluster)
    socket.connect(endpoint)
    socket.send(msgpack.packb({"id": 1, "op": "get", "key": "a"}))
    print(msgpack.unpackb(socket.recv_multipart()[-1])["value"])`;

python(
  'the Python client authenticates with a key file, as does a plain pyzmq client',
  async (t) => {
    const outputDirectory = temporaryDirectory(t);
    const keys = join(outputDirectory, 'keys');
    createClusterKeys(keys);
    addClient(keys, 'alice', 'write', { publicFile: null, outputDirectory });
    const cluster = await startInProcessCluster(t, 1);
    await cluster.stop(1);
    await cluster.boot(1, { access: { keys } });
    const endpoint = cluster.config.nodes[0]?.client ?? '';
    const own = join(outputDirectory, 'alice.key_secret');
    const run = promisify(execFile);
    const client = ['examples/python/client.py', '--endpoints', endpoint, '--keys', own];
    await run(PYTHON, [...client, 'put', 'a', '"b"']);
    const others = await run(PYTHON, [
      '-c',
      CURVE_CLIENT,
      endpoint,
      own,
      join(keys, 'cluster.key'),
    ]);
    t.is(others.stdout, 'b\nb\n');
  },
);

python(
  'the Python client runs its examples, and its lock interoperates with the TypeScript lock',
  async (t) => {
    const cluster = await startInProcessCluster(t, 1);
    const client = cluster.client();
    const env = { ...process.env, RAFTMQ_ENDPOINTS: cluster.config.nodes[0]?.client };
    const run = async (name: string): Promise<string> =>
      (await promisify(execFile)(PYTHON, [`examples/python/${name}.py`], { env })).stdout;
    t.regex(await run('hello'), /^hello, at rev 1$/m);
    t.regex(await run('settings'), /^at rev 2 .* is green\nat rev 3 .* is blue$/m);

    t.is(await run('worker'), 'hello, ada\nhello, grace\nhello, edsger\n');
    t.like(await client.queue('greetings').info(), { acknowledged: 3, bytes: 0 });

    const lock = await client.lock('reports');
    const waiting = run('lock');
    const countWaiters = async (): Promise<number> =>
      (await client.prefix('locks/')).entries.length;
    await eventually(async () => (await countWaiters()) >= 2);
    await client.put('settings/last', 'written while it waits');
    await lock.release();
    const [, fence = ''] = /^writing page 3 with fence (\d+)$/m.exec(await waiting) ?? [];
    t.true(Number(fence) > lock.fence);
    t.is(await countWaiters(), 0);
  },
);

python(
  'the Python client is thread-safe, and its lock notices a loss, rejoins and closes',
  async (t) => {
    const cluster = await startInProcessCluster(t, 1);
    const client = cluster.client();
    // The checks use reverse ranges and a queue.
    await eventually(async () => ((await client.status()).clusterVersion ?? 0) >= 5);
    const endpoints = cluster.config.nodes[0]?.client;
    const env = { ...process.env, RAFTMQ_ENDPOINTS: endpoints, PYTHONPATH: 'examples/python' };
    const argv = ['-B', 'test/e2e/examples/python-checks.py'];
    const { stdout } = await promisify(execFile)(PYTHON, argv, { env, timeout: 90_000 });
    t.is(stdout, 'ok\n');
  },
);

python('a plain socket runs a repeating job, and the Python worker sends its name', async (t) => {
  const cluster = await startInProcessCluster(t, 1);
  const client = cluster.client();
  await eventually(async () => ((await client.status()).clusterVersion ?? 0) >= 7);
  const endpoints = cluster.config.nodes[0]?.client;
  const env = { ...process.env, RAFTMQ_ENDPOINTS: endpoints, PYTHONPATH: 'examples/python' };
  const argv = ['-B', 'test/e2e/examples/python-repeating-job.py'];
  const { stdout } = await promisify(execFile)(PYTHON, argv, { env, timeout: 90_000 });
  t.is(stdout, 'ok\n');
  t.like(await client.queue('reports').info(), { acknowledged: 5, bytes: 0 });
});
