import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { identifyNode } from '../../../lib/server/embed/identify.ts';
import { createLogger } from '../../../lib/util/logger.ts';
import { ConfigError, replicate, SILENT, startNode } from '../../../streams/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { bank } from '../../unit/machine/bank.ts';
import { freeAddress, PATIENT, planCluster } from '../machine/embedding.ts';

const HOSTS: Record<string, string[]> = { self: ['127.0.1.1'], peer: ['198.51.100.2'] };
const lookUp = async (name: string) => HOSTS[name] ?? Promise.reject(new Error('ENOTFOUND'));

function createVolume(t: Parameters<typeof temporaryDirectory>[0], nodes: Record<number, object>) {
  const data = temporaryDirectory(t);
  for (const [id, fields] of Object.entries(nodes)) {
    mkdirSync(join(data, id));
    const identity = { node: Number(id), cluster: 'a', history: 7, members: [], ...fields };
    writeFileSync(join(data, id, 'identity.json'), JSON.stringify(identity));
  }
  return data;
}

test('the directory decides which node starts, and then the address of the host', async (t) => {
  const single = { members: [{ id: 1 }] };
  const cases: [Record<number, object>, object, number | RegExp][] = [
    [{}, {}, 1],
    [{ 2: {} }, {}, 2],
    [{ 1: { removed: 9 }, 4: {} }, {}, 4],
    [{ 1: single, 2: {} }, {}, 1],
    [{ 1: { ...single, history: 8 }, 2: {} }, {}, /holds the nodes 1, 2; pass id/],
    [{ 1: {}, 2: {} }, {}, /holds the nodes 1, 2; pass id/],
    [{ 1: {}, 2: {} }, { id: 2 }, 2],
    [{ 2: {} }, { id: 1 }, /holds no node 1/],
    [{}, { members: { 1: '198.51.100.1:70', 2: 'self:70', 3: 'later:70', 4: 'peer:70' } }, 2],
    [{}, { members: { 1: '[2001:db8::1]:70', 7: '[::1]:70' } }, 7],
    [
      {},
      { members: { 1: 'peer:70' } },
      /no address in members belongs to this host \(1 at peer:70/,
    ],
    [{}, { members: { 1: 'self:70', 2: 'self:80' } }, /several members belong .* pass id/],
    [{ 2: {} }, { members: { 1: 'self:70', 2: 'self:80' } }, 2],
    [{ 2: {} }, { members: { 1: 'peer:70', 2: 'later:70' } }, 2],
    [
      { 2: {} },
      { members: { 1: 'self:70', 2: 'peer:70' } },
      /member 2 at peer:70, but this host is member 1/,
    ],
  ];
  for (const [nodes, options, expected] of cases) {
    const found = await identifyNode({ data: createVolume(t, nodes), ...options }, SILENT, lookUp);
    if (typeof expected === 'number') t.is(found, expected);
    else t.regex(`${found}`, expected);
  }
});

test('a new node waits for a name that does not resolve, and says so', async (t) => {
  const warnings: object[] = [];
  const logger = createLogger((_, event, fields) => warnings.push({ event, ...fields }));
  const options = { data: temporaryDirectory(t), members: { 1: 'peer:70', 2: 'later:70' } };
  const afterWarning = (name: string) => lookUp(name === 'later' && warnings[0] ? 'self' : name);
  t.is(await identifyNode(options, logger, afterWarning), 2);
  t.deepEqual(warnings, [{ event: 'start.waiting', why: 'dns', hosts: ['later'] }]);
  const signal = AbortSignal.timeout(10);
  const waiting = identifyNode({ ...options, signal }, SILENT, lookUp);
  await t.throwsAsync(waiting, { any: true, name: 'TimeoutError' });
});

test('a member that starts without members keeps its ID, its cluster and its address', async (t) => {
  const { common, members } = await planCluster(t, 2);
  const volumes = [common.data, temporaryDirectory(t)];
  // Node 1 begins alone, so only its log shows that the cluster has grown.
  const alone = await replicate(bank, common);
  await alone.commands.book({ name: 'ada', amount: 1 }, PATIENT);
  await alone.stop();
  const grown = await Promise.all(
    volumes.map((data, i) =>
      replicate(bank, { ...common, data, id: i + 1, members, autoJoin: true }),
    ),
  );
  await Promise.all(grown.map(({ ready }) => ready));
  const listMembers = async ({ client }: (typeof grown)[number]) =>
    (await client.members(PATIENT)).members.map(({ role, peer }) => `${role} ${peer}`);
  const expected = Object.values(members).map((address) => `voter tcp://${address}`);
  for (const node of grown)
    await eventually(async () => `${await listMembers(node)}` === `${expected}`);
  await Promise.all(grown.map((node) => node.stop()));

  const nodes = await Promise.all(volumes.map((data) => replicate(bank, { ...common, data })));
  t.teardown(() => Promise.all(nodes.map((node) => node.stop())).then(() => {}));
  for (const [i, node] of nodes.entries()) {
    t.is(node.id, i + 1);
    t.is(await node.queries.balance('ada', PATIENT), 1);
    t.deepEqual(await listMembers(node), expected);
  }
});

test('no options create a cluster beside the data of another node', async (t) => {
  const { common, members, find } = await planCluster(t, 3);
  const volumes = [1, 2, 3].map(() => temporaryDirectory(t));
  const start = (id: number, data = volumes[id - 1] as string, options = {}) =>
    replicate(bank, { ...common, data, id, members, ...options });
  const nodes = await Promise.all([1, 2, 3].map((id) => start(id)));
  t.teardown(() => Promise.all(nodes.map((node) => node.stop())).then(() => {}));
  await Promise.all(nodes.map(({ ready }) => ready));
  await eventually(
    async () =>
      (await nodes[0]?.client.members(PATIENT))?.members.every((it) => it.incarnation) === true,
  );
  const refusal = {
    code: 'FOREIGN',
    message: /holds the data of node 2 but none of node \d.* pass the ID 2/,
  };
  await t.throwsAsync(start(1, volumes[1], { members: { 1: await freeAddress() } }), refusal);
  await Promise.all([nodes[1]?.stop(), nodes[2]?.stop()]);
  await t.throwsAsync(start(3, volumes[1]), refusal);
  await nodes[0]?.stop();
  const cancel = new AbortController();
  const waiting = start(1, volumes[1], { autoJoin: true, signal: cancel.signal });
  t.like(await eventually(() => find('start.waiting') ?? false), { why: 'beside' });
  cancel.abort();
  await t.throwsAsync(waiting, { any: true, name: 'AbortError' });
  t.deepEqual(readdirSync(volumes[1] as string).sort(), ['2']);
});

test('a log counts as data even without a cluster ID, unless it is empty', async (t) => {
  const { common, options } = await planCluster(t, 3);
  for (const id of [1, 2]) await (await replicate(bank, options(id))).stop();
  const data = temporaryDirectory(t);
  const oldest = await startNode({ ...common, data, settings: { clusterVersion: 1 } });
  await oldest.client.put('a', 1, PATIENT);
  await oldest.stop();
  const beside = { ...common, data, id: 2, members: { 2: await freeAddress() } };
  await t.throwsAsync(startNode(beside), { code: 'FOREIGN', message: /holds the data of node 1/ });
});

test('an initial member may start late in a directory that holds the others', async (t) => {
  const plan = await planCluster(t, 3);
  const settings = { ...plan.common.settings, bootstrap: 'majority' };
  const options = (id: number) => ({ ...plan.options(id), settings });
  const first = await Promise.all([1, 2].map((id) => replicate(bank, options(id))));
  await first[0]?.commands.book({ name: 'ada', amount: 1 }, PATIENT);
  await first[1]?.ready;
  await Promise.all(first.map((node) => node.stop()));
  await using late = await replicate(bank, options(3));
  await using _ = await replicate(bank, options(1));
  t.is(await late.queries.balance('ada', PATIENT), 1);
});

test('the remedy of an error names the option of an application', async (t) => {
  const { common } = await planCluster(t);
  await (await replicate(bank, { ...common, settings: { cluster: 'mine' } })).stop();
  const error = await t.throwsAsync(replicate(bank, common), { code: 'FOREIGN' });
  t.regex(error.message, /of cluster "mine".*its "cluster" setting$/);
  t.true(error.stack?.includes(error.message));
  const sharing = replicate(bank, { ...common, shared: true });
  await t.throwsAsync(sharing, { instanceOf: ConfigError, message: /connect\(\{ data \}\)/ });
});
