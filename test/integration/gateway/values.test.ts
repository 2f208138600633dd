// biome-ignore-all lint/suspicious/noThenProperty: `then` is a branch of a transaction.
import test from 'ava';
import { Raw } from '../../../lib/protocol/msgpack/raw.ts';
import { fromTypedJson } from '../../../lib/protocol/typed-json/parse.ts';
import fc from '../../support/fast-check.ts';
import { anyValue } from '../../unit/protocol/values.ts';
import { startGateway } from './fixture.ts';

const FLOAT_20 = new Raw(Buffer.from('cb4034000000000000', 'hex'));
const EXACT = [
  1.2345678901234567e20,
  1.2345678901234568e18,
  -(2 ** 63),
  2 ** 64,
  1e20,
  1e21,
  FLOAT_20,
  new Date(0).toJSON(),
  '\ufeffa',
];
const INEXACT = [
  { at: new Date(0), data: Buffer.of(1) },
  [Number.NaN],
  new Map([[1, 2]]),
  new Raw(Buffer.from('a1ff', 'hex')),
  new Array(8000).fill(FLOAT_20),
  new Raw(
    fromTypedJson({
      $map: [
        ['b', 'x'.repeat(70_000)],
        ['1', ''],
      ],
    }),
  ),
  new Date(0),
];

async function start(t: Parameters<typeof startGateway>[0]) {
  const { root, client } = await startGateway(t, { rawValues: true });
  const read = async (key: string, query = '') => {
    const { text } = await root.call(`cas${query}`, { key, expect: { absent: true }, value: 0 });
    return /"current":(.*),"rev"/s.exec(text)?.[1] as string;
  };
  const cas = (key: string, json: string, query = '') =>
    root.call(`cas${query}`, `{"key":"${key}","expect":{"value":${json}},"value":${json}}`);
  return { root, client, read, cas };
}

test('put and cas accept a value that was read, or name ?typed', async (t) => {
  const { root, client, read, cas } = await start(t);
  const values = [...EXACT, ...INEXACT, ...(await fc.sample(anyValue, { seed: 1, numRuns: 60 }))];
  await Promise.all(
    values.map(async (value, i) => {
      const key = `${i}`;
      await client.put(key, value);
      const json = await read(key);
      const copied = await root.call('put', `{"key":"copy/${key}","value":${json}}`);
      t.is(copied.status, /\{"\$(bytes|map|msgpack|float64)":/.test(json) ? 400 : 200, json);
      if (copied.status === 200) t.is(await read(`copy/${key}`), json);
      else t.regex(copied.json.message, /^value.* stands for .*add \?typed/s);
      const reply = await cas(key, json);
      if (i < EXACT.length + INEXACT.length) t.is(reply.status, i < EXACT.length ? 200 : 400, key);
      if (reply.status === 200) return t.true(reply.json.swapped, json);
      t.regex(reply.json.message, /add \?typed/);
      return t.true((await cas(key, await read(key, '?typed'), '?typed')).json.swapped);
    }),
  );
});

test('a large float survives a caller that prints it without an exponent', async (t) => {
  const { root, client, cas } = await start(t);
  await root.ok('put', { key: 'a', value: 1.2345678901234567e20 });
  t.is((await client.get('a')).value, 1.2345678901234567e20);
  t.true((await cas('a', JSON.stringify(1.2345678901234567e20))).json.swapped);
  t.regex((await cas('a', '123456789012345678901')).json.message, /does not fit in 64 bits/);
  await client.put('a', 1.2345678901234568e18);
  t.regex((await cas('a', JSON.stringify(1.2345678901234568e18))).json.message, /\?typed/);
  await client.put('a', 9007199254740993n);
  t.false((await cas('a', '9007199254740992')).json.swapped);
});

test('a txn names ?typed only if an inexact value kept it from having any effect', async (t) => {
  const { root, client } = await start(t);
  await client.put('date', new Date(0));
  await client.put('text', new Date(0).toJSON());
  const inexact = { key: 'date', expect: { value: new Date(0) } };
  const put = { op: 'put', key: 'b', value: 1 };
  for (const txn of [
    { if: [inexact], then: [put], else: [{ op: 'get', key: 'date' }] },
    { then: [{ op: 'cas', ...inexact, value: 1 }] },
  ]) {
    t.regex((await root.call('txn', txn)).json.message, /"date".*\?typed/);
  }
  for (const txn of [
    { if: [inexact], else: [put] },
    {
      if: [
        { ...inexact, key: 'text' },
        { ...inexact, key: 'missing' },
      ],
      then: [put],
    },
    { if: [{ key: 'date', expect: { value: new Date(1) } }], then: [put] },
  ]) {
    t.like(await root.ok('txn', txn), { succeeded: false });
  }
});

test('a put or get without options is judged like one with options', async (t) => {
  const caller = (await startGateway(t)).addToken('some', 'write:w', 'read:r');
  const keys = ['w', 'r', 'x', '', 1, 'w\ud800', `w${'€'.repeat(340)}`, `w${'€'.repeat(342)}`];
  const judge = async (op: string, body: object) => {
    const { status, json } = await caller.call(op, body);
    return [status, json.message];
  };
  const bodies = keys.flatMap((key) =>
    [undefined, null, '\ud800'].map((value) => ({ key, value })),
  );
  for (const op of ['put', 'get']) {
    await Promise.all(
      bodies.map(async (body) =>
        t.deepEqual(await judge(op, body), await judge(op, { ...body, timeout: null })),
      ),
    );
  }
});

test('a put of bytes as plain JSON names ?typed, which accepts them', async (t) => {
  const { root, client } = await startGateway(t);
  await client.put('a', Buffer.alloc(900_000));
  const { value } = await root.ok('get', { key: 'a' });
  const { status, json } = await root.call('put', { key: 'b', value });
  t.is(status, 400);
  t.regex(json.message, /add \?typed/);
  await root.ok('put?typed', { key: 'b', value });
});

test('plain JSON keeps the digits of numbers and times, and tags a NaN', async (t) => {
  const { client, read } = await start(t);
  const time = '2030-01-31T12:00:00.123456789Z';
  const nanos = new Raw(fromTypedJson({ $timestamp: time }));
  await client.put('a', [nanos, Number.NaN, 'NaN', -0, 2n ** 63n]);
  t.is(await read('a'), `["${time}",{"$float64":"NaN"},"NaN",-0.0,9223372036854775808]`);
});
