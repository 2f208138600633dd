/** Runs the gateway and a node with key and token files that are mounted as in a container. */
import { spawnSync } from 'node:child_process';
import { copyFileSync, cpSync, renameSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { addClient, createClusterKeys, removeKey } from '../../../lib/auth/edit-keys.ts';
import { editTokens } from '../../../lib/cli/gateway/edit-tokens.ts';
import { createToken } from '../../../lib/gateway/access/token-file.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { raftmq, startProcess } from '../../integration/cli/process.ts';
import { HttpCaller } from '../../support/http-caller.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';

const UNSHARE = ['--map-root-user', '--mount'];
const testWithMounts = testIf(
  spawnSync('unshare', [...UNSHARE, 'mount', '--bind', tmpdir(), tmpdir()]).status === 0,
  'mount namespaces',
);

function startWithMount(t: ExecutionContext, source: string, target: string, argv: string[]) {
  const script = 'mount --bind "$1" "$2" && shift 2 && exec "$@"';
  const command = [process.execPath, 'dist/lib/cli/main.js', ...argv];
  return startProcess(t, 'unshare', [
    ...UNSHARE,
    'sh',
    '-c',
    script,
    'sh',
    source,
    target,
    ...command,
  ]);
}

async function createFiles(t: ExecutionContext) {
  const directory = temporaryDirectory(t);
  const [keys, file] = [join(directory, 'keys'), join(directory, 'tokens.json')];
  createClusterKeys(keys);
  addClient(keys, 'reader', 'read', { publicFile: null, outputDirectory: directory });
  const [port = 0] = await freePorts(1);
  const addToken = async (name: string, grant: string) => {
    const { secret, record } = createToken(name, [grant]);
    await editTokens(file, (tokens) => [...tokens, record]);
    return async () => (await new HttpCaller(port, secret).call('get', { key: 'a' })).status;
  };
  const startCluster = async () => {
    const { config } = await startInProcessCluster(t, 1, undefined, { 'access.keys': keys });
    return [
      'gateway',
      `--listen=127.0.0.1:${port}`,
      `--endpoints=${config.nodes[0]?.client}`,
      `--keys=${directory}/reader.key_secret`,
    ];
  };
  return { directory, keys, file, port, addToken, startCluster };
}

testWithMounts('a gateway stops using a mounted token file that has become a backup', async (t) => {
  const { directory, file, addToken, startCluster } = await createFiles(t);
  const get = await addToken('old', 'read:');
  const target = join(directory, 'mounted');
  writeFileSync(target, '');
  const argv = [...(await startCluster()), `--tokens=${target}`];
  const gateway = startWithMount(t, file, target, argv);
  await gateway.waitForStdout('connected to the cluster');
  t.is(await get(), 200);
  renameSync(file, `${file}.bak`);
  copyFileSync(`${file}.bak`, file);
  await gateway.waitForStdout('the host has replaced');
  t.is(await get(), 503);
});

testWithMounts('a removed token stops working although its file is bind-mounted', async (t) => {
  const { directory, file, addToken, startCluster } = await createFiles(t);
  const getAsOld = await addToken('old', 'read:');
  const target = join(directory, 'mounted tokens');
  writeFileSync(target, '');
  const gateway = startWithMount(t, file, target, [
    ...(await startCluster()),
    `--tokens=${target}`,
  ]);
  await gateway.waitForStdout('is bind-mounted');
  await gateway.waitForStdout('connected to the cluster');
  const getAsNew = await addToken('new', 'read:');
  t.deepEqual([await getAsNew(), await getAsOld()], [200, 200]);
  await editTokens(file, (tokens) => tokens.slice(1));
  await eventually(async () => (await getAsOld()) === 401);
  copyFileSync(file, `${file}.new`);
  renameSync(`${file}.new`, file);
  await gateway.waitForStdout('the host has replaced');
  t.is(await getAsNew(), 503);
});

testWithMounts('a node drops a removed key although its file is bind-mounted', async (t) => {
  const { directory, keys } = await createFiles(t);
  const [copy, config] = [join(directory, 'copy'), join(directory, 'config.json')];
  cpSync(keys, copy, { recursive: true });
  const [peer, client, events] = (await freePorts(3)).map((port) => `tcp://127.0.0.1:${port}`);
  writeFileSync(
    config,
    JSON.stringify({
      data: join(directory, 'data'),
      nodes: [{ id: 1, peer, client, events }],
      access: { keys: copy },
    }),
  );
  const name = 'clients/reader.key';
  const node = startWithMount(t, join(keys, name), join(copy, name), [
    'node',
    '--id=1',
    `--config=${config}`,
  ]);
  await node.waitForStdout('is bind-mounted');
  removeKey(keys, 'reader');
  await t.notThrowsAsync(node.waitForStdout('removed: reader'));
});

test('a gateway whose key may only read is ready only while no token may write', async (t) => {
  const { file, port, addToken, startCluster } = await createFiles(t);
  await addToken('screen', 'read:');
  await raftmq(t, ...(await startCluster()), `--tokens=${file}`).waitForStdout(
    'connected to the cluster',
  );
  const probe = async () => await (await fetch(`http://127.0.0.1:${port}/readyz`)).text();
  t.is(await probe(), 'ok');
  await addToken('shop', 'publish:q');
  await eventually(async () => (await probe()).includes('has the role read'));
});
