import { deepStrictEqual } from 'node:assert';
import { execFileSync } from 'node:child_process';
import test from 'ava';
import { isDecodableByMsgpackr } from '../../../lib/protocol/msgpack/decodable.ts';
import { decodeWithoutMsgpackr, unpack } from '../../../lib/protocol/msgpack/decode.ts';
import { pack, packAfter, packPortable } from '../../../lib/protocol/msgpack/encode.ts';
import { packScalars } from '../../../lib/protocol/msgpack/fast-write.ts';
import { valueEnd } from '../../../lib/protocol/msgpack/walk.ts';
import fc from '../../support/fast-check.ts';
import { anyValue } from '../../unit/protocol/values.ts';

const bytesOf = (hex: string): Buffer => Buffer.from(hex.replaceAll(' ', ''), 'hex');
const undefinedFields = (count: number): object =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`k${i}`, undefined]));

/** Replicas compare digests of encoded replies, so these bytes must be the same in every version. */
const KNOWN_BYTES: readonly (readonly [value: unknown, hex: string, asReply?: string])[] = [
  [{ ok: true, rev: 100 }, '82 a26f6b c3 a3726576 64'],
  [2 ** 40, 'cf 0000010000000000', 'cb 4270000000000000'],
  [-(2n ** 40n), 'd3 ffffff0000000000', 'cb c270000000000000'],
  [2n ** 53n, 'cf 0020000000000000'],
  [[-0, Number.NaN], '92 cb8000000000000000 cb7ff8000000000000'],
  [new Date(1000), 'd6ff 00000001'],
  [new Date(1001), 'd7ff 003d0900 00000001'],
  [new Date(-1), 'c70cff 3b8b87c0 ffffffffffffffff'],
  [new Date(2 ** 32 * 1000), 'c70cff 00000000 0000000100000000'],
  [{ ...undefinedFields(14), a: 1 }, '81 a161 01'],
  [{ ...undefinedFields(15), a: 1 }, 'de0001 a161 01'],
  [{ ...undefinedFields(65_535), a: 1 }, 'df00000001 a161 01'],
  [new Map<unknown, number>().set(1, 2).set(1n, 3), '82 0102 0103'],
  [{ constructor: null, toJSON: 1 }, '82 ab636f6e7374727563746f72 c0 a6746f4a534f4e 01'],
];

test('pack and packPortable write the bytes that nodes of every version write', (t) => {
  for (const [value, hex, asReply = hex] of KNOWN_BYTES) {
    t.deepEqual(pack(value), bytesOf(hex), hex);
    t.deepEqual(packPortable(value), bytesOf(asReply), asReply);
  }
});

test('packScalars writes the same bytes as pack, and declines other values', async (t) => {
  const limits = [7, 8, 16, 31, 32, 48].flatMap((bits) => [2 ** bits - 1, 2 ** bits]);
  const text = fc.string({ unit: 'grapheme', maxLength: 40 });
  const scalar = fc.oneof(
    fc.constantFrom(...limits),
    fc.maxSafeNat(),
    fc.nat(300),
    fc.boolean(),
    text,
  );
  await fc.assert(
    fc.property(fc.array(scalar, { maxLength: 15 }), (items) => {
      deepStrictEqual(packScalars(items, 4)?.subarray(0, -4), pack(items));
    }),
  );
  for (const item of [-1, -0, 0.5, 2 ** 53, null, '\ud800', 'x'.repeat(9000), Buffer.alloc(1)]) {
    t.is(packScalars([item], 4), null);
  }
  t.is(packScalars(Array(16).fill(0), 4), null);
});

test('packAfter writes the same bytes as pack, on the fast path and off it', async (t) => {
  const length = fc.constantFrom(0, 1, 10, 11, 16, 31, 32, 85, 86, 128, 255, 256, 2700, 9000);
  const text = fc.tuple(fc.constantFrom('a', 'é', '€', '😀'), length).map(([c, n]) => c.repeat(n));
  const binary = length.map((n) => Buffer.alloc(n, n));
  const written: (readonly [Buffer, Buffer])[] = [];
  await fc.assert(
    fc.property(text, fc.oneof(text, binary, anyValue), (key, value) => {
      const expected = Buffer.concat([bytesOf('010203'), pack(key), pack(value)]);
      written.push([packAfter(bytesOf('010203'), [key, value]), expected]);
    }),
    { numRuns: 500, seed: 1 },
  );
  // Comparing at the end also shows that no later call overwrote an earlier result.
  t.true(written.every(([actual, expected]) => actual.equals(expected)));
  for (const invalid of ['\ud800', `${'a'.repeat(40)}\ud800`]) {
    t.throws(() => packAfter(bytesOf('01'), [invalid]), { message: /lone surrogate/ });
  }
});

test('a small message does not keep the memory of a large one alive', (t) => {
  const large = pack('x'.repeat(1 << 20));
  t.true(large.buffer.byteLength < 4 << 20);
  t.true(pack(1).buffer.byteLength <= 32 * 1024);
});

const DECODABLE = [
  ...['c0', 'c3', '40', '7f', 'e0', '80', '90', 'a0', 'c400', 'c50001ff', 'c60000000100', 'd0ff'],
  ...['ca3dcccccd', 'cb8000000000000000', 'cf001fffffffffffff', 'd3ffe0000000000001', 'cdffff'],
  ...['db00000002c3a9', 'a461efbbbf', 'dd0000000101', '82a16101a16102', '82a16201a13102'],
  ...['a95f5f70726f746f5f5f', 'df00000001d9016101'],
];
const NOT_DECODABLE = [
  ...['d47240', 'd40000', 'd6ff00000001', 'd66200000005', 'd67000000001', 'c70342ffffff'],
  ...['a1ff', 'a3eda080', 'a3efbbbf', '81a1ff01', '810102', '82a16190c001', '819001'],
  ...['81a95f5f70726f746f5f5f80', '81d9095f5f70726f746f5f5f80'],
  ...['cf0020000000000000', 'd3ffe0000000000000'],
];

test('isDecodableByMsgpackr returns false for every value that msgpackr would alter', (t) => {
  for (const hex of [...DECODABLE, ...NOT_DECODABLE]) {
    for (const nested of [hex, `92 80 ${hex}`, `82 a161 90 a162 ${hex}`]) {
      t.is(isDecodableByMsgpackr(bytesOf(nested), 0), DECODABLE.includes(hex), nested);
    }
  }
});

/** Makes a value large enough for `unpack` to consider msgpackr. */
const PADDING = pack(Buffer.alloc(4096));

test('unpack gives the same result with and without msgpackr for valid and damaged values', async (t) => {
  const known = fc.constantFrom(...DECODABLE, ...DECODABLE, ...NOT_DECODABLE).map(bytesOf);
  const text = fc.string({ unit: 'binary', maxLength: 80 });
  const item = fc.oneof(known, fc.oneof(anyValue, text, fc.dictionary(text, text)).map(pack));
  const damage = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 2 });
  let msgpackrDecodeCount = 0;
  await fc.assert(
    fc.property(item, item, damage, (first, second, changes) => {
      const items = Buffer.concat([first, second]);
      for (const [at, byte] of changes) items[at % items.length] = byte;
      const bytes = Buffer.concat([bytesOf('93'), items, PADDING]);
      if (valueEnd(bytes, 0) !== bytes.length) return;
      if (isDecodableByMsgpackr(bytes, 0)) msgpackrDecodeCount++;
      const expected = { value: decodeWithoutMsgpackr(bytes, 0, true) };
      const actual = unpack(bytes);
      bytes.fill(0); // The result must not share memory with the input.
      deepStrictEqual(actual, expected);
      deepStrictEqual(pack(actual), pack(expected), 'the order of keys');
    }),
    { numRuns: 1000, seed: 1 },
  );
  t.true(msgpackrDecodeCount > 200, `msgpackr decoded ${msgpackrDecodeCount} values`);
});

const APPLICATION = `
  import { createRequire } from 'node:module';
  const [moduleUrl, order] = process.argv.slice(1);
  const require = createRequire(moduleUrl);
  if (order === 'raftmq first') await import(moduleUrl + 'encode.js');
  const instances = [require('msgpackr'), await import('msgpackr')];
  const shared = Buffer.alloc(1 << 16);
  for (const { addExtension, Packr } of instances) {
    addExtension({ Class: Date, type: 255, pack: () => Buffer.of(1), unpack: () => 'theirs' });
    addExtension({ Class: Uint8Array, write: () => 'theirs' });
    new Packr().useBuffer(shared);
  }
  const [{ pack }, { unpack }, { Raw }] = await Promise.all(
    ['encode.js', 'decode.js', 'raw.js'].map((file) => import(moduleUrl + file)),
  );
  const ours = pack([new Date(1000), Buffer.of(7)]);
  shared.fill(0);
  console.log(JSON.stringify([
    ours.toString('hex'),
    unpack(ours).value[0],
    ...instances.map((theirs) => theirs.unpack(theirs.pack(new Raw(Buffer.of(1))))),
    require('msgpackr') === instances[0],
  ]));`;

test("raftmq and an application's own msgpackr do not affect each other", (t) => {
  const moduleUrl = new URL('../../../lib/protocol/msgpack/', import.meta.url).href;
  for (const order of ['raftmq first', 'application first']) {
    const args = ['--input-type=module', '--eval', APPLICATION, moduleUrl, order];
    const theirs = { bytes: 'theirs' };
    t.deepEqual(
      JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8' })),
      ['92d6ff00000001c40107', '1970-01-01T00:00:01.000Z', theirs, theirs, true],
      order,
    );
  }
});
