/** Runs `raftmq gateway` as a process, and calls it with curl and Python. */
import { execFileSync, spawnSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { readTokenFile } from '../../../lib/gateway/access/token-file.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { raftmq, startProcess } from '../../integration/cli/process.ts';
import { sendRaw } from '../../integration/gateway/fixture.ts';
import { HttpCaller } from '../../support/http-caller.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';

const testWith = (...programs: string[]) =>
  testIf(
    programs.every((program) => !spawnSync(program, ['--version']).error),
    programs.join(' and '),
  );

async function setUp(t: ExecutionContext, ...flags: string[]) {
  const cluster = await startInProcessCluster(t, 1);
  const file = join(temporaryDirectory(t), 'tokens.json');
  const { stdout } = await raftmq(
    t,
    'tokens',
    'add',
    'shop',
    '--tokens',
    file,
    '--allow',
    'manage:q',
    'write:a',
  ).finish();
  const [port = 0] = await freePorts(1);
  const argv = [
    'gateway',
    `--listen=127.0.0.1:${port}`,
    `--tokens=${file}`,
    `--endpoints=${cluster.config.nodes[0]?.client}`,
    ...flags,
  ];
  const gateway = raftmq(t, ...argv);
  await gateway.waitForStdout('connected to the cluster');
  return {
    cluster,
    gateway,
    argv,
    port,
    url: `http://127.0.0.1:${port}`,
    caller: new HttpCaller(port, stdout.trim()),
  };
}

const curl = (t: ExecutionContext, ...args: string[]) =>
  startProcess(t, 'curl', ['-sS', '--noproxy', '*', ...args]);

testWith('curl')('curl is asked for a large body only if the gateway will read it', async (t) => {
  const { url, caller } = await setUp(t);
  const upload = async (token: string, bytes: number) => {
    const flags = [
      '-i',
      '--expect100-timeout',
      '60',
      '-H',
      'Expect: 100-continue',
      '--oauth2-bearer',
      token,
      '--data-binary',
      '@-',
    ];
    const { stdout } = await curl(t, ...flags, `${url}/v1/queues/q/jobs`).finish(
      '1'.padStart(bytes),
    );
    return stdout.match(/(?<=^HTTP\/1.1 )\d+/gm);
  };
  t.deepEqual(await upload(caller.token, 1_500_000), ['100', '200']);
  t.deepEqual(await upload(caller.token, 3_000_000), ['413']);
  t.deepEqual(await upload('wrong', 1_500_000), ['401']);
});

testWith('python3')('the Python worker outlasts a restart of the gateway', async (t) => {
  const { url, caller, gateway, argv } = await setUp(t);
  const worker = startProcess(t, 'env', [
    `TOKEN=${caller.token}`,
    'no_proxy=*',
    'python3',
    'examples/python/http_worker.py',
    url,
    'q',
  ]);
  await caller.ok('queues/q/jobs', { to: 'ada' });
  await worker.waitForStdout('sending to ada');
  const stream = await caller.stream('watch?prefix=a');
  gateway.signal('SIGTERM');
  t.like(await gateway.finish(), { code: 0, stderr: '' });
  await stream.ended;
  t.regex(stream.events[0]?.data ?? '', /SHUTTING_DOWN/);
  await raftmq(t, ...argv).waitForStdout('connected to the cluster');
  await caller.ok('queues/q/jobs?maxAttempts=1', {});
  await caller.ok('queues/q/jobs', '{"to":18446744073709551615}');
  await worker.waitForStdout('sending to 18446744073709551615');
  worker.signal('SIGTERM');
  t.is((await worker.finish()).code, 0);
  t.like(await caller.ok('queue.info', { queue: 'q' }), { acknowledged: 2, dead: 1, running: 0 });
});

testWith('curl', 'openssl')(
  'a renewed certificate is served, and a damaged one is not',
  async (t) => {
    const directory = temporaryDirectory(t);
    const [cert, key] = [join(directory, 'cert.pem'), join(directory, 'key.pem')];
    const request =
      'req -x509 -newkey rsa:2048 -nodes -subj /CN=gateway -addext subjectAltName=IP:127.0.0.1';
    const renew = () =>
      execFileSync('openssl', [...request.split(' '), '-out', cert, '-keyout', key], {
        stdio: 'ignore',
      });
    renew();
    const { port, gateway, argv } = await setUp(t, '--tls-cert', cert, '--tls-key', key);
    const probe = async () =>
      (await curl(t, '--cacert', cert, `https://127.0.0.1:${port}/livez`).finish()).stdout;
    writeFileSync(key, 'damaged');
    await gateway.waitForStdout('keeps its previous certificate');
    const ready = await curl(t, '--cacert', cert, `https://127.0.0.1:${port}/readyz`).finish();
    t.regex(ready.stdout, /^warning: .* certificate/m);
    t.is(await probe(), 'ok');
    t.regex((await raftmq(t, ...argv).finish()).stderr, /cannot use --tls-cert/);
    renew();
    await gateway.waitForStdout('has reloaded');
    t.is(await probe(), 'ok');
  },
);

test('the probes follow the cluster, and connections without a request are closed', async (t) => {
  const { url, port, cluster, gateway, argv } = await setUp(t);
  const slow = ['', 'POST /v1/put HTTP/1.1\r\n'].map((text) => sendRaw(t, port, text).closed);
  const probe = () =>
    Promise.all(['livez', 'readyz'].map(async (path) => (await fetch(`${url}/${path}`)).status));
  t.regex((await raftmq(t, ...argv).finish()).stderr, /EADDRINUSE.*--listen/);
  await cluster.stop(1);
  await gateway.waitForStdout('cannot reach a leader');
  t.deepEqual(await probe(), [200, 503]);
  await cluster.boot(1);
  await eventually(async () => (await probe())[1] === 200);
  await Promise.all(slow);
});

test('a gateway without callers logs that its cluster was replaced during an outage', async (t) => {
  const { url, cluster, gateway } = await setUp(t);
  await cluster.stop(1);
  await gateway.waitForStdout('cannot reach a leader');
  rmSync(join(cluster.config.data, '1'), { recursive: true });
  await cluster.boot(1);
  await gateway.waitForStdout('the gateway must be restarted');
  t.regex(await (await fetch(`${url}/readyz`)).text(), /its log says why/);
});

test.serial('concurrent edits of the token file all take effect', async (t) => {
  const file = join(temporaryDirectory(t), 'tokens.json');
  const add = (name: string) =>
    raftmq(t, 'tokens', 'add', name, '--tokens', file, '--allow', 'read:a').finish();
  await Promise.all([...'abcdef'].map(add));
  t.is(readTokenFile(file).length, 6);
  writeFileSync(`${file}.lock`, '');
  t.regex((await add('g')).stderr, /delete that file/);
});
