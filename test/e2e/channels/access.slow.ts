import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import test from 'ava';
import { addClient, createClusterKeys } from '../../../lib/auth/edit-keys.ts';
import { defineMachine, replicate, SILENT } from '../../../streams/index.ts';
import { startProcess } from '../../integration/cli/process.ts';
import { record } from '../../support/channels.ts';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { processCluster, retryUntilDone } from '../support/cluster.ts';

const PYTHON = '/usr/bin/python3';
const hasPython = spawnSync(PYTHON, ['-c', 'import zmq, msgpack']).status === 0;

for (const [run, command, script] of [
  [test, process.execPath, 'dist/examples/plain-channel.js'],
  [testIf(hasPython, 'python3-zmq and python3-msgpack'), PYTHON, 'examples/python/channel.py'],
] as const) {
  run(`${script} sends with a DEALER and receives with a SUB`, async (t) => {
    const cluster = await processCluster(t, { nodes: 2 });
    const client = cluster.client();
    await retryUntilDone(() => client.put('started', true));
    const { until } = await record(client.channel('example/news'));
    const argv = [script, cluster.address(2).client, ...cluster.addresses.map((it) => it.events)];
    const { code, lines } = await startProcess(t, command, argv).finish();
    t.deepEqual(lines, ['received hello through node 2', 'received goodbye through node 2']);
    t.is(code, 0);
    t.deepEqual(await until('goodbye'), ['hello', 'goodbye']);
  });
}

test('sending needs the role write, and subscribing the role read', async (t) => {
  const keys = join(temporaryDirectory(t), 'keys');
  createClusterKeys(keys);
  for (const role of ['read', 'write'] as const)
    addClient(keys, role, role, { publicFile: null, outputDirectory: keys });
  const cluster = await processCluster(t, { nodes: 1, settings: { access: { keys } } });
  const endpoints = [cluster.address(1).client];
  const as = (name?: string) => {
    const file = name && join(keys, `${name}.key_secret`);
    return cluster.connect({ endpoints, keys: file, timeoutMs: 60_000 }).channel('a');
  };
  const reader = as('read');
  const { until } = await record(reader);

  await t.throwsAsync(reader.send(1), { code: 'UNAUTHORIZED', message: /requires the write role/ });
  await t.throwsAsync(as().send(2), { code: 'UNAUTHORIZED' });
  await t.throwsAsync(as().subscribe().ready, { code: 'UNAUTHORIZED' });
  await as('write').send(3);
  t.deepEqual(await until(3), [3]);
});

test('the node of an embedded machine carries channels too', async (t) => {
  const machine = defineMachine({ name: 'empty', initial: () => ({}), commands: { run: () => 1 } });
  const replica = await replicate(machine, { data: temporaryDirectory(t), logger: SILENT });
  t.teardown(() => replica.stop());
  const channel = replica.client.channel('a');
  const { until } = await record(channel);
  await channel.send(1);
  t.deepEqual(await until(1), [1]);
});
