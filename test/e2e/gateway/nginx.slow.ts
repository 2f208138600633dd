/** Runs two gateways behind nginx, with the shipped configuration and the manual's EventSource. */
import { ok } from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { ExecutionContext } from 'ava';
import { createToken, formatTokenFile } from '../../../lib/gateway/access/token-file.ts';
import { BODY_BYTES_MAX } from '../../../lib/gateway/limits.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { raftmq, startProcess } from '../../integration/cli/process.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { adaptBlock, isInstalled, NGINX, runNginx } from '../../support/nginx.ts';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';

const test = testIf(NGINX !== '' && isInstalled('openssl'), 'nginx and openssl');
const CERTIFICATE_REQUEST =
  'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=gateway ' +
  '-addext subjectAltName=IP:127.0.0.1 -out gateway.crt -keyout gateway.key';

/** Only the addresses and the directory of the certificate differ from the shipped file. */
function startNginx(
  t: ExecutionContext,
  directory: string,
  [port, first, second]: readonly number[],
  connections: number,
) {
  execFileSync('openssl', CERTIFICATE_REQUEST.split(' '), { cwd: directory, stdio: 'ignore' });
  let site = readFileSync('deploy/nginx/raftmq.conf', 'utf8');
  for (const [shipped, own] of Object.entries({
    '127.0.0.1:7500': `127.0.0.1:${first}`,
    '127.0.0.1:7501': `127.0.0.1:${second}`,
    'listen 443': `listen 127.0.0.1:${port}`,
    '/etc/nginx': directory,
  })) {
    ok(site.includes(shipped), `the configuration lacks ${shipped}`);
    site = site.replaceAll(shipped, own);
  }
  runNginx(t, directory, site, connections);
}

async function setUp(t: ExecutionContext, connections = 512) {
  const cluster = await startInProcessCluster(t, 1);
  const directory = temporaryDirectory(t);
  const [file, certificate] = [join(directory, 'tokens.json'), join(directory, 'gateway.crt')];
  const { secret, record } = createToken('screen', ['write:config/', 'subscribe:news', 'manage:q']);
  writeFileSync(file, formatTokenFile([record]));
  const ports = await freePorts(3);
  const url = `https://127.0.0.1:${ports[0]}`;
  const startGateway = async (i: number) => {
    const flags = [`--tokens=${file}`, `--endpoints=${cluster.config.nodes[0]?.client}`];
    const gateway = raftmq(t, 'gateway', `--listen=127.0.0.1:${ports[i]}`, ...flags);
    await gateway.waitForStdout('connected to the cluster');
    return gateway;
  };
  const post = async (route: string, body: unknown, bytes = 0) => {
    const headers = { Authorization: `Bearer ${secret}` };
    const options = { method: 'POST', headers, ca: readFileSync(certificate) };
    const outgoing = request(`${url}/v1/${route}`, options).end(JSON.stringify(body).padEnd(bytes));
    return JSON.parse(await text((await once(outgoing, 'response'))[0]));
  };
  /** Resolves to the start of the stream, which stays open. */
  const openWatch = async () => {
    const headers = { Authorization: `Bearer ${secret}` };
    const outgoing = request(`${url}/v1/watch?prefix=config/`, {
      headers,
      ca: readFileSync(certificate),
    }).end();
    outgoing.on('error', () => {});
    t.teardown(() => void outgoing.destroy());
    const [response] = await once(outgoing, 'response');
    return `${response.statusCode} ${await once(response, 'data')}`;
  };
  const startReader = (route: string) => {
    const code = adaptBlock('docs/http-gateway.md', {
      'https://mq.example.com/v1/watch?prefix=config/': `${url}/v1/${route}`,
    });
    const program = `${code}source.onopen = () => console.error('opened');
      source.addEventListener('progress', () => console.error('progress'));`;
    const variables = [`TOKEN=${secret}`, `NODE_EXTRA_CA_CERTS=${certificate}`];
    const argv = [...variables, process.execPath, '--input-type=module', '-e', program];
    const printed = { stdout: '', stderr: '' };
    const { child } = startProcess(t, 'env', argv);
    for (const name of ['stdout', 'stderr'] as const)
      child[name].on('data', (it) => (printed[name] += it));
    return printed;
  };
  startNginx(t, directory, ports, connections);
  const gateways = await Promise.all([startGateway(1), startGateway(2)]);
  await eventually(async () => (await post('queue.info', { queue: 'q' })).ok);
  return { cluster, file, gateways, startGateway, post, openWatch, startReader };
}

/** Starts a watch and a subscription, whose output the returned functions examine. */
async function startReaders(
  t: ExecutionContext,
  { cluster, startReader }: Awaited<ReturnType<typeof setUp>>,
) {
  const [watch, channel] = [startReader('watch?prefix=config/'), startReader('channels/news')];
  await eventually(() => watch.stderr.includes('progress') && channel.stderr.includes('opened'));
  const client = cluster.client();
  const keys: string[] = [];
  return {
    async put(name: string) {
      keys.push(`config/${name}`);
      await client.put(`config/${name}`, 1, { timeoutMs: 60_000 });
    },
    /** Waits until a new connection of each reader has failed with the error `code`. */
    async expectRefusal(code: string) {
      for (const reader of [watch, channel]) reader.stderr = '';
      const pattern = new RegExp(`opened\n.*"code":"(${code})"`);
      const check = () => [watch, channel].every(({ stderr }) => pattern.test(stderr));
      await eventually(check, `no reconnection got ${code}`, 150_000);
    },
    async expectRecovery() {
      const last = keys.at(-1) as string;
      await eventually(() => watch.stdout.includes(last));
      t.deepEqual([...(watch.stdout.match(/config\/\w+/g) ?? [])], keys);
      await eventually(async () => {
        await client.channel('news').send(last);
        return channel.stdout.includes(last);
      });
    },
  };
}

test('an EventSource outlasts a restart of both gateways and a rewrite of the tokens', async (t) => {
  const setup = await setUp(t);
  const readers = await startReaders(t, setup);
  setup.gateways[0].signal('SIGTERM');
  setup.gateways[1].signal('SIGKILL');
  await readers.expectRefusal('UNREACHABLE');
  t.like(await setup.post('queues/q/jobs', 1), { code: 'UNREACHABLE', outcome: 'unknown' });
  await readers.put('restart');
  await setup.startGateway(2);
  await readers.expectRecovery();
  for (const _ of setup.gateways) t.true((await setup.post('queue.info', { queue: 'q' })).ok);

  const tokens = readFileSync(setup.file);
  writeFileSync(setup.file, '');
  await readers.expectRefusal('NOT_READY');
  await readers.put('rewrite');
  writeFileSync(setup.file, tokens);
  await readers.expectRecovery();
});

test('a stream gets an error event when nginx has no connection left', async (t) => {
  // The listener uses one connection and each stream two, so the last caller gets none to a gateway.
  const { openWatch } = await setUp(t, 20);
  let start = '';
  for (let i = 0; i < 10; i++) start = await openWatch();
  t.regex(start, /^200 event: error\n.*nginx cannot reach a gateway/);
});

test('nginx passes waiting takes and large bodies, and an EventSource outlasts an outage', async (t) => {
  const setup = await setUp(t);
  const { cluster, post } = setup;
  const { lease } = await post('lease.grant', { ttl: 600_000 });
  const take = (wait: number) => post('queue.take', { queue: 'q', lease, serial: 1, wait });
  const [readers, empty] = await Promise.all([startReaders(t, setup), take(2500)]);
  t.is(empty.claim, null);
  const [taken] = await Promise.all([take(25_000), post('queues/q/jobs', 'job', BODY_BYTES_MAX)]);
  t.is(taken.jobs[0].value, 'job');
  t.like(await post('queues/q/jobs', 'job', BODY_BYTES_MAX + 1), { code: 'TOO_LARGE' });

  await readers.put('before');
  await cluster.stop(1);
  await readers.expectRefusal('UNREACHABLE|TIMEOUT');
  await cluster.boot(1);
  await readers.put('after');
  await readers.expectRecovery();
});
