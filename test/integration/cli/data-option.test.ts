import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { addClient, createClusterKeys } from '../../../lib/auth/edit-keys.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { type EmbeddedNode, startNode } from '../../../streams/index.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { copyRunningDirectory } from '../../support/running-directory.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { command } from './command.ts';
import { CLIENT_COMMANDS, listUsages, type Usage, withOptions } from './data-option-fixture.ts';
import { raftmq } from './process.ts';

const cleanups: (() => unknown)[] = [];
const context = { teardown: (cleanup: () => unknown) => void cleanups.unshift(cleanup) };
const root = temporaryDirectory(context);
const [data, keys] = [join(root, 'data'), join(root, 'keys')];
const usages = listUsages(root);
let node: EmbeddedNode;

test.before(async () => {
  createClusterKeys(keys);
  addClient(keys, 'reader', 'read', { publicFile: null, outputDirectory: root });
  const http = `127.0.0.1:${(await freePorts(1))[0]}`;
  node = await startNode({ data, http, settings: { cluster: 'mailer', 'access.keys': keys } });
  context.teardown(() => node.stop());
  await node.ready;
});

test.after.always(async () => {
  for (const cleanup of cleanups) await cleanup();
});

async function run(t: ExecutionContext, usage: Usage, ...options: readonly string[]) {
  // This command takes over the signals of its process.
  if (usage.argv[0] === 'lock') return await raftmq(t, ...withOptions(usage, ...options)).finish();
  // The gateway writes its log to the descriptor, so it needs a process too.
  const argv = withOptions(usage, ...options);
  const running = argv[0] === 'gateway' ? raftmq(t, ...argv) : command(...argv);
  if (usage.isEndless) {
    const isOnStderr = usage.argv[0] === 'work' || usage.argv[0] === 'subscribe';
    await (isOnStderr ? running.waitForStderr : running.waitForStdout)(usage.prints);
    running.signal('SIGTERM');
  }
  return await running.finish(usage.input);
}

test.serial('the table has every command that takes --endpoints', (t) => {
  t.deepEqual(Object.keys(usages).sort(), CLIENT_COMMANDS.toSorted());
});

for (const [name, usage] of Object.entries(usages)) {
  test.serial(`${name} reaches the node in --data, with its key`, async (t) => {
    const { code, stdout, stderr } = await run(t, usage, '--data', data);
    t.true(`${stdout}${stderr}`.includes(usage.prints), `${stdout}${stderr}`);
    if (code !== 0) t.regex(stderr, /^error (?!UNREACHABLE|UNAUTHORIZED)\w+ \(rejected\)/);
    if (name.startsWith('{')) return;
    t.regex((await command('help', name).finish()).stdout, /--data <DIR> +connect to the nodes/);
  });
}

test.serial('every command names the problem of a directory without a node', async (t) => {
  const empty = temporaryDirectory(t);
  for (const [directory, message] of [
    [join(empty, 'missing'), /missing does not exist; correct the path/],
    [empty, /holds no node; give the directory/],
  ] as const) {
    for (const usage of Object.values(listUsages(root))) {
      const { code, stderr } = await command(...withOptions(usage, '--data', directory)).finish();
      t.is(code, 1, usage.argv[0]);
      t.regex(stderr, message, usage.argv[0]);
    }
  }
});

test.serial('a copy of the directory does not lead to the original node', async (t) => {
  const copy = temporaryDirectory(t);
  copyRunningDirectory(data, copy);
  const { code, stderr } = await command('put', 'copy', '1', '--data', copy).finish();
  t.is(code, 1);
  t.regex(stderr, /no node is running in .*; start the application/);
});

test.serial('an unreadable directory is reported with the remedy', async (t) => {
  const closed = join(temporaryDirectory(t), 'closed');
  mkdirSync(closed, 0);
  // Permissions do not bind root.
  const isRoot = process.geteuid?.() === 0;
  if (isRoot) process.seteuid?.('nobody');
  const { code, stderr } = await command('queues', '--data', closed).finish();
  if (isRoot) process.seteuid?.(0);
  chmodSync(closed, 0o700);
  t.is(code, 1);
  t.regex(stderr, /permission denied; run this as the user of its node/);
});

test.serial("--keys replaces the node's key, and DIR/N works like DIR", async (t) => {
  const options = ['--data', join(data, '1'), '--keys', join(root, 'reader.key_secret')];
  t.is((await command('get', 'raw', ...options).finish()).stdout, '1\n');
  t.regex((await command('put', 'raw', '2', ...options).finish()).stderr, /UNAUTHORIZED/);
});

test.serial(
  'a command prefers --endpoints to --data, and any flag to RAFTMQ_ENDPOINTS',
  async (t) => {
    const { config } = await startInProcessCluster(t, 1);
    const endpoint = `${config.nodes[0]?.client}`;
    const nodes = JSON.stringify(config.nodes);
    const status = async (...options: string[]) => {
      const { stdout, stderr } = await command('status', '--json', ...options).finish();
      return [JSON.parse(stdout).cluster, stderr];
    };
    t.deepEqual(await status('--data', data, '--endpoints', endpoint), ['local', '']);
    t.deepEqual(await status('--data', join(root, 'missing'), '--nodes', nodes), ['local', '']);
    t.deepEqual(await status('--data', data, '--nodes', nodes), ['mailer', '']);

    process.env['RAFTMQ_ENDPOINTS'] = endpoint;
    t.teardown(() => delete process.env['RAFTMQ_ENDPOINTS']);
    t.deepEqual(await status(), ['local', '']);
    t.deepEqual(await status('--data', data), ['mailer', '']);

    const [withNodes, without] = [join(root, 'nodes.json'), join(root, 'other.json')];
    writeFileSync(withNodes, JSON.stringify({ nodes: config.nodes }));
    writeFileSync(without, '{}');
    t.deepEqual(await status('--config', without), ['local', '']);
    process.env['RAFTMQ_ENDPOINTS'] = 'tcp://127.0.0.1:1';
    t.deepEqual(await status('--config', withNodes), ['local', '']);
    t.deepEqual(await status('--nodes', nodes), ['local', '']);
  },
);
