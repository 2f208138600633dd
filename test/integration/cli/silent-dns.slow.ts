/** A lookup takes minutes here, which is longer than a test waits, so no test measures time. */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { ExecutionContext } from 'ava';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { startProcess } from './process.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));
const RESOLV_CONF = 'nameserver 127.0.0.1\noptions timeout:30 attempts:5\n';
/** The server never reads, and leaves its socket to the command that replaces it. */
const SERVER = `use Socket; $^F = 9; socket S, AF_INET, SOCK_DGRAM, 0;
  bind S, sockaddr_in 53, INADDR_LOOPBACK or die $!; exec @ARGV`;
const SET_UP = 'ip link set lo up';

const test = testIf(
  spawnSync('unshare', ['-rnm', 'sh', '-c', `${SET_UP} && perl -MSocket -e ''`]).status === 0,
  'unshare',
);

function startWithSilentDns(t: ExecutionContext, ...argv: string[]) {
  const file = join(temporaryDirectory(t), 'resolv.conf');
  writeFileSync(file, RESOLV_CONF);
  const script = `${SET_UP}; mount --bind "$0" /etc/resolv.conf; RAFTMQ_SECRET=none exec "$@"`;
  const server = ['perl', '-e', SERVER, process.execPath, MAIN];
  return startProcess(t, 'unshare', ['-rnm', 'sh', '-ec', script, file, ...server, ...argv]);
}

function startNode(t: ExecutionContext, ownHost: string, runtime: string) {
  const directory = temporaryDirectory(t);
  const nodes = [ownHost, 'db2.test', 'db3.test'].map((host, i) => {
    const [peer, client, events] = [7101, 7201, 7301].map((port) => `tcp://${host}:${port}`);
    return { id: i + 1, peer, client, events };
  });
  const file = join(directory, 'config.json');
  writeFileSync(file, JSON.stringify({ nodes, runtime, data: join(directory, 'data') }));
  return startWithSilentDns(t, 'node', '--id', '1', '--config', file);
}

for (const timeout of ['500', '3000']) {
  test(`a command with a timeout of ${timeout} ms names a silent DNS server, and exits`, async (t) => {
    const argv = ['get', 'a', '--timeout', timeout, '--endpoints', 'tcp://db1.test:7201'];
    const { code, stderr } = await startWithSilentDns(t, ...argv).finish();
    t.is(code, 1);
    t.regex(stderr, /the DNS server \(127\.0\.0\.1\) .*db1\.test/);
  });
}

for (const runtime of ['async', 'threaded']) {
  test(`a node with the ${runtime} runtime stops while it looks up its peers`, async (t) => {
    const node = startNode(t, '127.0.0.1', runtime);
    await node.waitForStdout('precandidate');
    node.signal('SIGTERM');
    t.is((await node.finish()).code, 0);
  });
}

test('a node stops while it looks up its own name', async (t) => {
  const node = startNode(t, 'db1.test', 'async');
  await node.waitForStdout(/listen\.waiting.*the DNS server \(127\.0\.0\.1\)/);
  node.signal('SIGTERM');
  t.is((await node.finish()).code, 0);
});
