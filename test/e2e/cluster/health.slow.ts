import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { connect } from '../../../lib/client/client.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import {
  type Config,
  createConfig,
  type RunningNode,
  runNode,
  SILENT,
} from '../../../streams/index.ts';
import { command } from '../../integration/cli/command.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';

const COUNTER = new URL('../../support/counting-machine.js', import.meta.url);
const PATIENT = ['--timeout', '30000'];
const WAIT = { timeoutMs: 30_000 };

/** Prepares three nodes that run in this process. */
async function setUp(t: ExecutionContext, settings: Record<string, unknown> = {}) {
  const ports = await freePorts(12);
  const at = (i: number, scheme = 'tcp'): string => `${scheme}://127.0.0.1:${ports[i]}`;
  const nodes = [1, 2, 3].map((id) => {
    const i = 4 * id - 4;
    return { id, peer: at(i), client: at(i + 1), events: at(i + 2), http: at(i + 3, 'http') };
  });
  const data = temporaryDirectory(t);
  const config = createConfig({ data, nodes, 'raft.election': [500, 900], ...settings });
  const running: RunningNode[] = [];
  t.teardown(() => Promise.allSettled(running.map((node) => node.stop())));
  const start = async (id: number, more: Partial<Config> = {}, machine: URL | null = null) => {
    const node = await runNode({ ...config, ...more }, id, SILENT, machine);
    node.closed.catch(() => {});
    running.push(node);
    return node;
  };
  const endpoint = (id: number): string => at(4 * id - 3);
  const http = (id: number, path: string) => fetch(`${at(4 * id - 1, 'http')}${path}`);
  return { config, data, start, endpoint, http };
}

async function health(endpoint: string, ...options: readonly string[]) {
  const { code, stdout } = await command(
    'health',
    '--json',
    '--endpoints',
    endpoint,
    ...options,
  ).finish();
  return { code, ...JSON.parse(stdout) };
}

test.serial('health follows the quorum, and changes no data', async (t) => {
  const { start, endpoint } = await setUp(t);
  t.regex((await health(endpoint(1), '--timeout', '300')).reason, /^no node replies/);
  const [, second] = [await start(1), await start(2)];
  const waiting = await health(endpoint(1));
  t.like(waiting, { code: 1, reason: 'there is no leader' });
  t.regex(waiting.members[0].problems.join(), /waiting for node .*3 before creating the cluster/);
  const status = await command('status', '--endpoints', endpoint(1)).finish();
  t.regex(status.stdout, /knows no leader.*waiting for node .*3 before creating the cluster/s);
  const put = await command('put', 'key', '1', '--endpoints', endpoint(1)).finish();
  t.regex(put.stderr, /NO_LEADER.*waiting for node 3 before creating the cluster/);
  const third = await start(3);
  const alias = endpoint(1).replace('127.0.0.1', 'localhost');
  const formed = await health(alias, ...PATIENT);
  t.like(formed, { code: 0, healthy: true, probe: 'write' });
  t.is(formed.members[0].endpoint, alias);
  await third.stop();
  const { code, lines } = await command(
    'health',
    '--endpoints',
    endpoint(1),
    '--timeout',
    '8000',
  ).finish();
  t.is(code, 0);
  t.deepEqual(lines.map((line) => line.split(/\s+/)[2]).slice(2), ['unreachable']);
  await using client = connect({ endpoints: [endpoint(1)] });
  t.is((await client.status(WAIT)).rev, 0);
  await second.stop();
  t.like(await health(endpoint(1), '--timeout', '1500'), { code: 1, healthy: false });
});

test.serial('health --without passes only if the other voters can commit', async (t) => {
  const { start, endpoint } = await setUp(t);
  const [, , third] = await Promise.all([1, 2, 3].map((id) => start(id)));
  for (const id of ['1', '2', '3'])
    t.is((await health(endpoint(1), '--without', id, ...PATIENT)).code, 0);
  await third?.stop();
  const without = (id: string) => health(endpoint(1), '--without', id, '--timeout', '8000');
  t.is((await without('3')).code, 0);
  const { code, reason } = await without('2');
  t.is(code, 1);
  t.regex(reason, /^2 of the 3 voters are needed, and 1 would be ready; node 3: no reply/);
  t.like(await without('7'), { code: 1, reason: 'node 7 is not a member' });
  t.is((await command('health', '--without', 'two').finish()).code, 2);
});

test.serial('a reached quota fails health, but allows the restart that raises it', async (t) => {
  const { start, endpoint, http } = await setUp(t, {
    runtime: 'threaded',
    'db.quotaBytes': 100_000,
  });
  await Promise.all([1, 2, 3].map((id) => start(id)));
  await using client = connect({ endpoints: [endpoint(1)] });
  let count = 0;
  const isRejected = () =>
    client.put(`key/${count++}`, 'x'.repeat(20_000), WAIT).then(
      () => false,
      ({ code }) => code === 'NO_SPACE',
    );
  await eventually(isRejected);
  const writer = setInterval(isRejected, 500);
  t.teardown(() => clearInterval(writer));
  t.regex(
    (await health(endpoint(1), '--timeout', '3000')).reason,
    /db\.quotaBytes, or the 90% that publishes may use$/,
  );
  for (const id of [1, 2, 3]) {
    t.is((await health(endpoint(1), '--without', `${id}`, ...PATIENT)).code, 0);
    t.is((await http(id, '/readyz')).status, 200);
  }
  const { stdout } = await command('members', '--endpoints', endpoint(1)).finish();
  t.regex(stdout, /leads, unhealthy.*node \d: no space: the data has reached db\.quotaBytes/s);
});

test.serial('health falls back to a read with a read-only key', async (t) => {
  const { config, data, start, endpoint } = await setUp(t);
  const keys = join(data, 'keys');
  const directory = process.cwd();
  process.chdir(data);
  await command('keys', 'new', '--access.keys', keys).finish();
  await command('keys', 'add', 'monitor', '--role', 'read', '--access.keys', keys).finish();
  process.chdir(directory);
  await start(1, { nodes: config.nodes.slice(0, 1), access: { ...config.access, keys } });
  const result = await health(endpoint(1), '--keys', join(data, 'monitor.key_secret'), ...PATIENT);
  t.like(result, { code: 0, probe: 'read' });
});

test.serial('two clusters that meet are reported by health, /readyz and a metric', async (t) => {
  const { config, start, endpoint, http } = await setUp(t, {
    runtime: 'threaded',
    bootstrap: 'majority',
  });
  // Nodes 2 and 3 would refuse to create their cluster beside this node's data.
  const data = temporaryDirectory(t);
  const first = await start(1, { data, nodes: config.nodes.slice(0, 1) });
  t.is((await health(endpoint(1), ...PATIENT)).code, 0);
  await first.stop();
  await Promise.all([start(2), start(3)]);
  await using client = connect({ endpoints: [endpoint(2)], follow: false });
  await client.put('a', 1, WAIT);
  await start(1, { data });
  for (const id of [1, 2, 3]) {
    await eventually(async () => {
      await client.get('a', WAIT);
      return (await (await http(id, '/readyz')).text()).includes('[-]cluster failed');
    });
    t.is((await http(id, '/health')).status, 503);
    t.regex(
      await (await http(id, '/metrics')).text(),
      /raftmq_conflicting_nodes\{reason="cluster"\} [12]/,
    );
  }
  t.regex((await health(endpoint(1), '--timeout', '2000')).reason, /^two clusters named "local"/);
});

test.serial(
  'a node with the database exits among custom machines, and cannot open their data',
  async (t) => {
    const { start, endpoint } = await setUp(t, { runtime: 'threaded', bootstrap: 'majority' });
    const [first, , databaseNode] = await Promise.all([
      start(1, {}, COUNTER),
      start(2, {}, COUNTER),
      start(3),
    ]);
    await t.throwsAsync(databaseNode.closed, {
      message: /node 3 runs the built-in key-value database/,
    });
    t.like(await health(endpoint(1), '--timeout', '8000'), { code: 0, probe: 'status' });
    await first.stop();
    await t.throwsAsync(start(1), { message: /holds the data of a custom state machine/ });
  },
);
