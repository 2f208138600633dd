import { once } from 'node:events';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import test from 'ava';
import { ConfigError, connect } from '../../../lib/client/client.ts';
import { describeNoNode, findRunningNodes } from '../../../lib/storage/data-dir/nodes.ts';
import { replicate } from '../../../streams/index.ts';
import { copyRunningDirectory } from '../../support/running-directory.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { bank } from '../../unit/machine/bank.ts';
import { PATIENT, planCluster } from '../machine/embedding.ts';

const findPort = (data: string): number => Number(findRunningNodes(data)[0]?.client.split(':')[2]);

test('a client waits for the node of its directory, and follows it to other ports', async (t) => {
  const { common } = await planCluster(t);
  await using client = connect({ data: common.data, ...PATIENT });
  const { commands, queries } = client.machine<typeof bank>(bank.name);
  const booking = commands.book({ name: 'ada', amount: 1 });
  const first = await replicate(bank, common);
  await booking;
  const port = findPort(common.data);
  await first.stop();
  const other = createServer((socket) => socket.destroy()).listen(port, '127.0.0.1');
  t.teardown(() => other.close());
  await once(other, 'listening');
  await using _ = await replicate(bank, common);
  t.not(findPort(common.data), port);
  t.is(await queries.balance('ada'), 1);
});

test('a client never uses another cluster, or the original of a copied directory', async (t) => {
  const [own, other] = [(await planCluster(t)).common, (await planCluster(t)).common];
  await using otherNode = await replicate(bank, other);
  const node = await replicate(bank, own);
  await Promise.all([node.ready, otherNode.ready]);
  const copy = temporaryDirectory(t);
  copyRunningDirectory(own.data, copy);
  t.deepEqual(findRunningNodes(copy), []);
  t.is(findRunningNodes(join(own.data, '1')).length, 1);

  // A crash leaves these files, and another cluster may then take the ports.
  await node.stop();
  const file = join(own.data, '1/endpoints');
  const endpoint = findRunningNodes(other.data)[0]?.client;
  writeFileSync(
    file,
    JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), client: endpoint }),
  );
  writeFileSync(join(own.data, '1/lock'), '1\n');
  await using client = connect({ data: own.data, timeoutMs: 700 });
  await t.throwsAsync(client.status(), { code: 'UNREACHABLE', message: /does not answer at tcp/ });
});

test('a node without a usable endpoints file is found through its identity', async (t) => {
  const { common } = await planCluster(t);
  await using node = await replicate(bank, common);
  await node.ready;
  await using client = connect({ data: common.data, ...PATIENT });
  await client.status();
  const port = findPort(common.data);
  const file = join(common.data, '1/endpoints');
  for (const damage of [() => writeFileSync(file, '{"form'), () => rmSync(file)]) {
    damage();
    t.is(findPort(common.data), port);
  }
});

test('a directory in which no node runs is explained', async (t) => {
  const { common } = await planCluster(t);
  t.regex(describeNoNode(join(common.data, 'missing')), /missing does not exist; correct the path/);
  t.regex(describeNoNode(common.data), /holds no node/);
  await (await replicate(bank, common)).stop();
  await using client = connect({ data: common.data, awaitStart: false });
  await t.throwsAsync(client.get('a'), { code: 'UNREACHABLE', message: /no node is running in / });
  for (const options of [{ data: '' }, { data: 'a', endpoints: ['tcp://127.0.0.1:1'] }]) {
    t.throws(() => connect(options as never), { instanceOf: ConfigError, message: /^data/ });
  }
});
