import * as fs from 'node:fs';
import { join } from 'node:path';
import { readOptions } from '../../../lib/server/embed/options-file.ts';
import { findRunningNodes } from '../../../lib/storage/data-dir/nodes.ts';
import { PATIENT } from '../../integration/machine/embedding.ts';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { createKeys, planService, SMALL_VALUES } from './shared-service.ts';

const test = testIf(process.platform === 'linux', 'Linux', { isSerial: true });
const LARGE_VALUES = { 'client.valueBytes': 8192 };
const NO_KEYS = { 'access.keys': '' };

test('a rolling deployment and its rollback each end with their own options', async (t) => {
  const { start, observe } = await planService(t);
  const service = [
    await start({ settings: LARGE_VALUES }),
    await start({ settings: LARGE_VALUES }),
  ];
  for (const [settings, large] of [
    [SMALL_VALUES, 'TOO_LARGE'],
    [LARGE_VALUES, 'ok'],
  ] as const) {
    for (const old of service.splice(0)) {
      service.push(await start({ settings }));
      await old.stop();
    }
    for (const node of service) t.like(await observe(node), { large });
  }
});

test('a migration that raises clusterVersion does not end the service that held it', async (t) => {
  const { start, observe } = await planService(t);
  const service = await start({ settings: { clusterVersion: 10 } });
  const migration = await start({ settings: { clusterVersion: 11 } });
  await eventually(async () => (await migration.client.status(PATIENT)).clusterVersion === 11);
  await migration.stop();
  t.like(await observe(service), { large: 'ok' });
});

test('a takeover keeps the cluster version, and a start from rest raises it', async (t) => {
  const { data, start } = await planService(t);
  const old = await start({ settings: { clusterVersion: 10 } });
  await old.client.queue('emails').publish('first', PATIENT);
  // The previous release supports that version without a setting.
  fs.rmSync(join(data, '1/options'));
  const deployed = await start();
  await old.stop();
  await deployed.client.queue('emails').publish('second', PATIENT);
  t.like((await deployed.client.members(PATIENT)).members, [{ version: 10 }]);
  t.like(await deployed.client.status(PATIENT), { clusterVersion: 10 });
  await deployed.stop();
  const { client } = await start();
  await eventually(async () => (await client.status(PATIENT)).clusterVersion === 11);
});

test('an old process whose release was deleted takes over with the last keys, and warns', async (t) => {
  const { start, observe, find } = await planService(t);
  const [keys, link] = [createKeys(t), join(temporaryDirectory(t), 'keys')];
  fs.symlinkSync(keys['access.keys'], link);
  const old = await start({ settings: { 'access.keys': link } });
  const deployed = await start({ settings: keys });
  await old.client.put('a', 1, PATIENT);
  fs.unlinkSync(link);
  await deployed.stop();
  t.like(await observe(old), { access: 'given' });
  t.like(find('shared.options'), { why: 'failed', names: ['access.keys'] });
});

test("a script cannot turn off the keys, and the service's values return when it ends", async (t) => {
  const { start, observe, find } = await planService(t);
  const service = await start({ settings: { ...LARGE_VALUES, ...createKeys(t) } });
  const script = await start({ settings: { ...SMALL_VALUES, ...NO_KEYS } });
  t.like(await observe(script), { large: 'TOO_LARGE', access: 'given' });
  t.like(find('shared.keys'), { hasKeys: true });
  await script.stop();
  t.like(await observe(service), { large: 'ok', access: 'given' });
});

for (const [holder, settings] of [
  ['a new process', NO_KEYS],
  ['a script', {}],
] as const) {
  test(`a deployment turns the keys off after the last old process, while ${holder} runs the node`, async (t) => {
    const { data, start, observe } = await planService(t);
    const keys = createKeys(t);
    const [first, last] = [await start({ settings: keys }), await start({ settings: keys })];
    const running = await start({ settings: { ...settings, ...SMALL_VALUES } });
    if (holder === 'a script') await start({ settings: NO_KEYS });
    await first.stop();
    t.like(await observe(running), { access: 'given' });
    await last.stop();
    await eventually(() =>
      findRunningNodes(data).some(({ access }) => access.serverKey !== undefined),
    );
    t.like(await observe(running), { access: 'own key' });
  });
}

test("the service's values return although a third process has inherited the script's", async (t) => {
  const { data, start, observe } = await planService(t);
  const service = await start({ settings: LARGE_VALUES });
  const script = await start({ settings: SMALL_VALUES });
  await start({ settings: { 'client.leases': 500 } });
  await script.stop();
  await eventually(() => readOptions(join(data, '1'))?.['client.valueBytes'] === 8192);
  t.like(await observe(service), { large: 'ok' });
});

test('a process without options logs those that it inherits, except defaults', async (t) => {
  const { start, find } = await planService(t);
  await start();
  await (await start({ http: '', settings: { ...SMALL_VALUES, 'client.leases': 10_000 } })).stop();
  const warning = await eventually(() => find('shared.options') ?? false);
  t.deepEqual(warning['names'], ['client.valueBytes']);
});
