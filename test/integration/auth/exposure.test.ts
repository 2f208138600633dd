/** Which nodes start without a secret. No test here binds an address of another host. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { generateSecret } from '../../../lib/auth/secret.ts';
import { checkAccess } from '../../../lib/server/access/check-access.ts';
import { ConfigError } from '../../../lib/util/errors.ts';
import {
  createConfig,
  replicate,
  runMember,
  runNode,
  SILENT,
  startNode,
} from '../../../streams/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { bank } from '../../unit/machine/bank.ts';
import { planCluster } from '../machine/embedding.ts';

const REFUSAL = { instanceOf: ConfigError, message: /has no secret.*raftmq secret.*RAFTMQ_SECRET/ };
const at = (host: string) => ({
  peer: `tcp://${host}:7101`,
  client: `tcp://${host}:7201`,
  events: `tcp://${host}:7301`,
});

for (const [description, endpoints, host, isExposed] of [
  ['127.0.0.1', at('127.0.0.1'), '', false],
  ['localhost', at('localhost'), '', false],
  ['::1', at('[::1]'), '::1', false],
  ['a public HTTP port alone', { ...at('127.0.0.1'), http: 'http://0.0.0.0:7401' }, '', false],
  ['an address of the network', at('192.0.2.1'), '', true],
  ['an IPv6 address of the network', at('[2001:db8::1]'), '', true],
  ['a name', at('127.0.0.1.invalid'), '', true],
  ['one public port', { ...at('127.0.0.1'), events: 'tcp://192.0.2.1:7301' }, '', true],
  ['listen.host 0.0.0.0', at('127.0.0.1'), '0.0.0.0', true],
  ['listen.host *', at('127.0.0.1'), '*', true],
  ['listen.host ::', at('127.0.0.1'), '::', true],
  ['a public address that is forwarded to loopback', at('192.0.2.1'), '127.0.0.1', true],
] as const) {
  test(`a node with ${description} ${isExposed ? 'needs a' : 'needs no'} secret`, (t) => {
    const settings = { nodes: [{ id: 1, ...endpoints }], 'listen.host': host };
    const config = createConfig({ data: temporaryDirectory(t), ...settings });
    if (isExposed) t.throws(() => checkAccess({ config, id: 1 }), REFUSAL);
    else t.notThrows(() => checkAccess({ config, id: 1 }));
    for (const secret of ['none', generateSecret()])
      t.notThrows(() => checkAccess({ config, id: 1, secret }));
  });
}

test('every way to start an exposed node fails before it creates its data', async (t) => {
  const data = join(temporaryDirectory(t), 'data');
  const config = createConfig({ data, nodes: [{ id: 1, ...at('192.0.2.1') }] });
  const embedded = { data, id: 1, members: { 1: '192.0.2.1:7610' } };
  const joining = { id: 2, logger: SILENT, listens: at('192.0.2.2'), join: ['tcp://127.0.0.1:1'] };
  await t.throwsAsync(runNode(config, 1, SILENT), REFUSAL);
  await t.throwsAsync(runMember({ config, id: 1, logger: SILENT }), REFUSAL);
  await t.throwsAsync(runMember({ config, ...joining }), REFUSAL);
  await t.throwsAsync(startNode(embedded), REFUSAL);
  await t.throwsAsync(startNode({ ...embedded, shared: true }), REFUSAL);
  await t.throwsAsync(
    startNode({ data, id: 2, listen: '192.0.2.2:1', join: ['127.0.0.1:1'] }),
    REFUSAL,
  );
  await t.throwsAsync(replicate(bank, embedded), REFUSAL);
  t.false(existsSync(data));
});

test('a member that takes its address from its data needs a secret too', async (t) => {
  const { common, options } = await planCluster(t, 3);
  await (await startNode(options(1))).stop();
  const exposed = { ...common, settings: { 'listen.host': '0.0.0.0' } };
  const path = join(common.data, '1');
  const readFiles = () => [readdirSync(path), readFileSync(join(path, 'endpoints'), 'utf8')];
  const before = readFiles();
  await t.throwsAsync(startNode(exposed), REFUSAL);
  t.deepEqual(readFiles(), before);
});

test('a node whose cluster has grown is checked once its log is read', async (t) => {
  const { common, members, options } = await planCluster(t, 2);
  const first = await startNode({ ...options(1), members: { 1: members[1] as string } });
  await first.ready;
  const join1 = { listen: members[2] as string, join: [members[1] as string] };
  const second = await startNode({ ...common, data: temporaryDirectory(t), id: 2, ...join1 });
  await second.ready;
  await Promise.all([first.stop(), second.stop()]);
  await t.throwsAsync(startNode({ ...common, settings: { 'listen.host': '0.0.0.0' } }), REFUSAL);
  t.false(existsSync(join(common.data, '1/cluster.key_secret')));
});

test('a node on loopback that has required a secret is opened only by none', async (t) => {
  const { options } = await planCluster(t);
  const restart = async (secret?: string) => (await startNode({ ...options(), secret })).stop();
  await restart(generateSecret());
  await t.throwsAsync(restart(), { instanceOf: ConfigError, message: /the secret is missing/ });
  await restart(generateSecret());
  await restart('none');
  await t.notThrowsAsync(restart());
});
