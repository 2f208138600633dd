import test from 'ava';
import { Raw } from '../../../lib/client/client.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { fileContext } from '../../support/file-context.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';

const cluster = startInProcessCluster(fileContext(), 1);
const raw = (hex: string): Raw => new Raw(Buffer.from(hex.replaceAll(' ', ''), 'hex'));
const MICROSECONDS = 'd7ff 1d6f2800 6553f100';
const LARGE = 'x'.repeat(70_000);

/** Values that other encoders write and that JavaScript cannot hold in the same form. */
const FOREIGN: Readonly<Record<string, string>> = {
  'a timestamp with microseconds': MICROSECONDS,
  'a timestamp before 1970': 'c70cff 00000001 ffffffffffffffff',
  'a timestamp as a key': `81 ${MICROSECONDS} 01`,
  'a timestamp beyond the range of Date': 'c70cff 00000000 7fffffffffffffff',
  'a timestamp with too many nanoseconds': 'd7ff fffffffc 00000000',
  'a float32': 'ca 3dcccccd',
  'an integral float': 'cb 3ff0000000000000',
  'a NaN with a payload': 'ca 7fc00001',
  'a wide integer': 'd3 7fffffffffffffff',
  'duplicate keys': '82 a161 01 a161 02',
  'integer-like keys': '82 a132 01 a131 02',
  'mixed keys': '84 a162 01 a131 02 05 03 cc05 04',
  'a __proto__ key': '81 a95f5f70726f746f5f5f 01',
  'invalid UTF-8': '81 a1ff a1fe',
  'an unknown extension': 'd4 05 01',
};

test('cas succeeds with the value just read, whichever encoder wrote it', async (t) => {
  const client = (await cluster).client();
  const checks = Object.entries(FOREIGN).flatMap(([name, hex]) =>
    [raw(hex), [raw(hex), LARGE]].map(async (stored, size) => {
      const key = `cas/${name}/${size}`;
      await client.put(key, stored);
      const { value } = await client.get(key);
      t.like(await client.cas(key, { value }, 'next'), { swapped: true }, key);
      t.like(await client.cas(key, { value }, 'again'), { swapped: false, current: 'next' }, key);
    }),
  );
  await Promise.all(checks);
});

test('only one of several concurrent swaps of a large foreign value succeeds', async (t) => {
  const client = (await cluster).client();
  await client.put('race', [raw('ca 3f000000'), LARGE]);
  t.false((await client.cas('race', { value: [0.25, LARGE] }, 0)).swapped);
  const swaps = [1, 2, 3].map((next) => client.cas('race', { value: [0.5, LARGE] }, next));
  t.is((await Promise.all(swaps)).filter(({ swapped }) => swapped).length, 1);
});

test('update keeps the meaning of the fields that it does not change', async (t) => {
  const client = (await cluster).client();
  const checks = Object.entries(FOREIGN).map(async ([name, hex]) => {
    const key = `update/${name}`;
    await client.put(key, { kept: raw(hex), count: 1 });
    await client.update<object>(key, (value) => ({ ...value, count: 2 }));
    const expect = { value: { kept: raw(hex), count: 2 } };
    t.true((await client.txn({ if: [{ key, expect }] })).succeeded, name);
  });
  await Promise.all(checks);
});

test('a timestamp from a watch or a mirror keeps its precision', async (t) => {
  const client = (await cluster).client();
  const watch = client.watch({ key: 'time/a' });
  await watch.ready;
  await client.put('time/a', raw(MICROSECONDS));
  const change = (await watch.next()).value as { readonly value: unknown };
  const mirror = await client.mirror('time/');
  t.deepEqual(pack(change.value), raw(MICROSECONDS).bytes);
  t.deepEqual(pack(mirror.get('time/a')), raw(MICROSECONDS).bytes);
  await mirror.close();
});
