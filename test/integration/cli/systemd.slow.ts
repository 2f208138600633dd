/** Tests when a node notifies systemd. A script stands in for systemd-notify, and records its calls. */
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { startProcess } from './process.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));
const LIBRARY = new URL('../../../streams/index.js', import.meta.url).href;

async function createHost(t: ExecutionContext, { size = 1, notifier = 'exit 0' } = {}) {
  const root = temporaryDirectory(t);
  const [calls, config] = [join(root, 'calls'), join(root, 'raftmq.json')];
  const script = `#!/bin/sh\necho "$NOTIFY_SOCKET $*" >> ${calls}\n${notifier}\n`;
  writeFileSync(join(root, 'systemd-notify'), script, { mode: 0o755 });
  const nodes = await Promise.all(Array.from({ length: size }, (_, i) => freeAddress(i + 1)));
  const data = join(root, 'data');
  writeFileSync(config, JSON.stringify({ bootstrap: 'all', nodes, data }));
  const socket = join(root, 'socket');
  const run = (...argv: string[]) =>
    startProcess(t, 'env', [`PATH=${root}`, `NOTIFY_SOCKET=${socket}`, process.execPath, ...argv]);
  const readCalls = (): string => (existsSync(calls) ? readFileSync(calls, 'utf8') : '');
  return {
    nodes,
    data,
    config,
    run,
    readCalls,
    ready: `${socket} --ready\n`,
    runNode: (id: number) => run(MAIN, 'node', '--id', `${id}`, '--auto-join', '--config', config),
    waitForCall: () => eventually(() => readCalls() !== '', 'the node did not notify systemd'),
  };
}

test('raftmq node notifies systemd without a majority', async (t) => {
  const host = await createHost(t, { size: 3 });
  const node = host.runNode(1);
  await host.waitForCall();
  node.signal('SIGTERM');
  t.like(await node.finish(), { code: 0, stderr: '' });
  t.is(host.readCalls(), host.ready);
});

test('raftmq node notifies systemd while an unlisted node waits for its cluster', async (t) => {
  const host = await createHost(t);
  const node = host.runNode(4);
  await host.waitForCall();
  await node.waitForStdout('join.waiting');
  t.is(host.readCalls(), host.ready);
});

test('raftmq node does not notify systemd if a port is taken', async (t) => {
  const host = await createHost(t, { size: 3 });
  const server = createServer().listen(Number(host.nodes[0]?.events.split(':')[2]), '127.0.0.1');
  t.teardown(() => server.close());
  const { code, stderr } = await host.runNode(1).finish();
  t.is(code, 1);
  t.regex(stderr, /cannot listen/);
  t.is(host.readCalls(), '');
});

test('raftmq node names an unusable data directory, and does not notify systemd', async (t) => {
  const host = await createHost(t);
  // Unlike a missing permission, a link to itself also stops root.
  const path = join(host.data, '1');
  mkdirSync(host.data);
  symlinkSync(path, path);
  const { code, stderr } = await host.runNode(1).finish();
  t.is(code, 1);
  t.true(stderr.includes(`cannot list ${path}`), stderr);
  t.notRegex(stderr, /a bug in raftmq/);
  t.is(host.readCalls(), '');
});

test('raftmq node keeps running and prints a remedy if systemd-notify fails', async (t) => {
  const host = await createHost(t, { notifier: 'exit 3' });
  const node = host.runNode(1);
  t.regex(await node.waitForStderr('systemd-notify'), /exit code 3.*Type=exec/);
  node.signal('SIGTERM');
  t.is((await node.finish()).code, 0);
});

test('a node that raftmq start has forked does not notify systemd', async (t) => {
  const host = await createHost(t);
  const start = host.run(MAIN, 'start', '--config', host.config);
  await start.waitForStdout('the cluster is ready');
  start.signal('SIGTERM');
  await start.finish();
  t.is(host.readCalls(), '');
});

test('an embedded node does not notify systemd', async (t) => {
  const host = await createHost(t);
  const program = `const { startNode } = await import(${JSON.stringify(LIBRARY)});
    const node = await startNode({ data: ${JSON.stringify(host.data)} });
    await node.stop();
    console.log(process.env.NOTIFY_SOCKET, '--ready');`;
  writeFileSync(`${host.data}.mjs`, program);
  t.like(await host.run(`${host.data}.mjs`).finish(), { code: 0, stdout: host.ready });
  t.is(host.readCalls(), '');
});
