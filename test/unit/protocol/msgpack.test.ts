import { inspect } from 'node:util';
import vm from 'node:vm';
import test from 'ava';
import { Packr, Unpackr } from 'msgpackr';
import { unpack } from '../../../lib/protocol/msgpack/decode.ts';
import { pack, packPortable } from '../../../lib/protocol/msgpack/encode.ts';
import { COMPARED_BYTES_MAX, sameValue } from '../../../lib/protocol/msgpack/equal.ts';
import { Raw } from '../../../lib/protocol/msgpack/raw.ts';
import fc from '../../support/fast-check.ts';
import { anyValue, createDetached } from './values.ts';

const unpackOrThrow = (bytes: Uint8Array): unknown => {
  const result = unpack(bytes);
  if (typeof result === 'string') throw new Error(result);
  return result.value;
};
const hex = (value: unknown): string => pack(value).toString('hex');

test('any value survives a round trip through pack and unpack', async (t) => {
  await fc.assert(
    fc.property(anyValue, (value) => {
      t.deepEqual(unpackOrThrow(pack(value)), value);
    }),
    { numRuns: 1000 },
  );
});

test('pack and unpack interoperate with msgpackr', async (t) => {
  // The typings of msgpackr lack 'auto', which gives a bigint where a number would be inexact.
  const options: object = { useRecords: false, int64AsType: 'auto' };
  const unpackr = new Unpackr(options);
  const packr = new Packr({ useRecords: false, int64AsType: 'number' });
  await fc.assert(
    fc.property(anyValue, (value) => {
      // msgpackr renames a field called __proto__.
      fc.pre(!JSON.stringify(value, (_, v) => (typeof v === 'bigint' ? 0 : v)).includes('__proto'));
      t.deepEqual(unpackr.unpack(pack(value)), value);
      t.deepEqual(unpackOrThrow(packr.pack(value)), value);
    }),
    { numRuns: 500 },
  );
});

const packsAs = test.macro({
  exec(t, value: unknown, expected: string) {
    t.is(hex(value), expected.replaceAll(' ', ''));
  },
  title: (_, value, expected) =>
    `pack encodes the ${typeof value} ${String(value).slice(0, 20)} as ${expected}`,
});

for (const [value, expected] of [
  [0, '00'],
  [127, '7f'],
  [128, 'cc 80'],
  [256, 'cd 0100'],
  [65_536, 'ce 00010000'],
  [2 ** 32, 'cf 0000000100000000'],
  [Number.MAX_SAFE_INTEGER, 'cf 001fffffffffffff'],
  [-1, 'ff'],
  [-32, 'e0'],
  [-33, 'd0 df'],
  [-129, 'd1 ff7f'],
  [-32_769, 'd2 ffff7fff'],
  [-(2 ** 31) - 1, 'd3 ffffffff7fffffff'],
  [1.5, 'cb 3ff8000000000000'],
  [-0, 'cb 8000000000000000'],
  [2 ** 60, 'cb 43b0000000000000'],
  [5n, '05'],
  [2n ** 63n, 'cf 8000000000000000'],
  [-(2n ** 63n), 'd3 8000000000000000'],
  ['é', 'a2 c3a9'],
  [undefined, 'c0'],
] as const) {
  test(packsAs, value, expected);
}

test('pack embeds Raw values unchanged at any depth', (t) => {
  const wideOneHex = 'cf0000000000000001';
  const raw = new Raw(Buffer.from(wideOneHex, 'hex'));
  t.is(hex(raw), wideOneHex);
  t.is(hex({ a: [raw], b: new Map([[1, raw]]) }), `82a16191${wideOneHex}a1628101${wideOneHex}`);
});

class Money {
  cents = 5;
  toJSON(): unknown {
    return '0.05';
  }
}
const selfSerializing = {
  cents: 5,
  toJSON() {
    return this;
  },
};
const numbers = new Uint16Array([1, 2, 3]).subarray(1);
const map = new Map<unknown, unknown>([
  ['a', 1],
  [2, [3]],
  [null, new Map([[true, 'x']])],
]);

/** JavaScript values, and what they become after a round trip. */
const CONVERSIONS: readonly (readonly [label: string, value: unknown, expected: unknown])[] = [
  ['an undefined field', { a: undefined, b: 1 }, { b: 1 }],
  ['an undefined item', [undefined, 1], [null, 1]],
  ['a sparse array', Object.assign([], { 0: 1, 2: 2 }), [1, null, 2]],
  ['a typed array', numbers, Buffer.from(numbers.buffer, 2, 4)],
  ['a DataView', new DataView(numbers.buffer, 4, 2), Buffer.from(numbers.buffer, 4, 2)],
  ['an ArrayBuffer', new Uint16Array([1]).buffer, Buffer.from([1, 0])],
  ['a map with keys that are not strings', map, map],
  ['a Float16Array', Float16Array.of(0.5), Buffer.of(0, 0x38)],
  ['a Temporal object', new Temporal.Instant(1n), '1970-01-01T00:00:00.000000001Z'],
  ['a set', new Set([1, 'a']), [1, 'a']],
  ['a regular expression', /a+/g, ['a+', 'g']],
  ['an error', new RangeError('far', { cause: 5 }), ['RangeError', 'far', 5]],
  [
    'objects with toJSON',
    { a: new Money(), b: [new URL('http://a/')] },
    { a: '0.05', b: ['http://a/'] },
  ],
  ['a toJSON that returns its own object', selfSerializing, { cents: 5 }],
  ['a toJSON that returns a date', { toJSON: () => new Date(5) }, new Date(5)],
];

test('pack converts a type that msgpack lacks to the closest one', (t) => {
  for (const [label, value, expected] of CONVERSIONS)
    t.deepEqual(unpackOrThrow(pack(value)), expected, label);
});

test('a field named __proto__ does not modify any prototype', (t) => {
  const value = unpackOrThrow(
    pack(JSON.parse('{"__proto__":{"polluted":1},"constructor":2,"toString":3}')),
  );
  t.is(Object.getPrototypeOf(value), Object.prototype);
  t.deepEqual(Object.keys(value as object), ['__proto__', 'constructor', 'toString']);
  t.false('polluted' in {});
});

test('timestamps decode to Date, and other extensions to Raw', (t) => {
  for (const date of [new Date(0), new Date(1234), new Date(-1234), new Date(1e15)]) {
    t.deepEqual(unpackOrThrow(pack(date)), date);
  }
  // msgpackr would decode these as a record definition, a huge integer and a regular expression.
  for (const bytes of ['d40500', 'd47240', 'c70342ffffff', 'd47800', 'd80500'.padEnd(36, '0')]) {
    const raw = new Raw(Buffer.from(bytes, 'hex'));
    t.deepEqual(unpackOrThrow(raw.bytes), raw);
  }
  const nanos = Buffer.from('d7ff0000000400000001', 'hex');
  t.deepEqual(unpack(nanos, false), { value: new Raw(nanos) });
});

test('later calls to pack do not overwrite an earlier result', (t) => {
  const first = pack(['first', 'x'.repeat(200)]);
  const copy = Buffer.from(first);
  for (let i = 0; i < 1000; i += 1) pack(['later', 'y'.repeat(i)]);
  pack('z'.repeat(1 << 20));
  t.deepEqual(first, copy);
});

class Document {
  text = 'a';
  note = undefined;
  vector = new Float32Array([0.5, 1.5]);
  get length() {
    return 1;
  }
}

test('a class instance is encoded like a plain object with its fields, at any depth', (t) => {
  pack('x'.repeat(1000)); // Stale bytes in the buffer must not leak into the result.
  t.is(hex(new Document()), hex({ ...new Document() }));
  t.is(hex([{ a: new Document() }]), hex([{ a: { ...new Document() } }]));
  t.is(hex(new Document()), '82a474657874a161a6766563746f72c4080000003f0000c03f');
});

test('an object from another realm is encoded like a local one', (t) => {
  for (const source of [
    '({ a: 1, b: undefined, c: [1, { d: 2 }] })',
    'new Map([[1, 2]])',
    'new Set([1])',
    'new Date(5)',
    'new Uint8Array([1, 2])',
    'new Uint8Array([1, 2]).buffer',
    '/a+/g',
    "new TypeError('no')",
  ]) {
    t.is(hex(vm.runInNewContext(source)), hex(vm.runInThisContext(source)), source);
  }
});

test('pack rejects an unsupported value and reports its path', (t) => {
  const assertRejectedAt = (unsupportedValue: unknown, path: string, value: unknown) =>
    t.throws(
      () => pack(value),
      { instanceOf: RangeError, message: new RegExp(`^${path} is `) },
      inspect(unsupportedValue?.constructor),
    );
  const unsupported: readonly unknown[] = [
    () => 1,
    Symbol('a'),
    Promise.resolve(1),
    new (class Query {
      // biome-ignore lint/suspicious/noThenProperty: models a query that runs when it is awaited
      then(): void {}
    })(),
    Object(5),
    Object('a'),
    Object(true),
    vm.runInNewContext('new Number(5)'),
    new WeakMap(),
    [1].values().map(String),
    new DisposableStack(),
    JSON.rawJSON('1'),
    ...createDetached(),
    new URLSearchParams('a=1'),
    new Date(Number.NaN),
    'half \ud83d',
    '\udc00'.repeat(50),
    2n ** 64n,
    -(2n ** 63n) - 1n,
    new Raw(Buffer.from('0101', 'hex')),
    new Raw(Buffer.from('92', 'hex')),
  ];
  for (const unsupportedValue of unsupported) {
    assertRejectedAt(unsupportedValue, 'the value', unsupportedValue);
    assertRejectedAt(unsupportedValue, 'value\\.items\\[1\\]\\["a b"\\]', {
      value: { items: [1, { 'a b': unsupportedValue }] },
    });
    assertRejectedAt(unsupportedValue, 'value\\[7\\]', { value: new Map([[7, unsupportedValue]]) });
  }
  t.throws(() => pack({ value: { 'a\ud800': 1 } }), {
    message: /^value\["a\\ud800"\] is a string with a lone surrogate/,
  });
});

test('packPortable replaces unsupported values instead of throwing', (t) => {
  const value = { a: () => 1, b: Promise.resolve(1), c: 'half \ud83d', d: 2 ** 40, e: 2n ** 64n };
  const expected = { a: null, b: null, c: 'half \ufffd', d: 2 ** 40, e: null };
  t.deepEqual(unpackOrThrow(packPortable(value)), expected);
});

test('pack reads a getter once, and the getter may call pack itself', (t) => {
  let reads = 0;
  const value = {
    get first() {
      reads += 1;
      return reads > 1 ? 'again' : undefined;
    },
    get second() {
      return pack({ inner: 'x'.repeat(40_000) }).length;
    },
    third: 3,
  };
  t.deepEqual(unpackOrThrow(pack(value)), { second: 40_010, third: 3 });
  t.is(reads, 1);
});

test('pack rejects a circular value', (t) => {
  const circular: unknown[] = [];
  circular.push(circular);
  t.throws(() => pack(circular), { instanceOf: RangeError, message: /nested deeper than 512/ });
  t.is(hex([1]), '9101', 'the failure does not affect the next call');
});

const packr = new Packr({ useRecords: false, int64AsType: 'number' });
const raw = (hex: string): Raw => new Raw(Buffer.from(hex.replaceAll(' ', ''), 'hex'));

/** Pairs of different encodings of the same value. */
const SAME: Readonly<Record<string, readonly [a: string, b: string]>> = {
  'width of an integer': ['01', 'cf 0000000000000001'],
  'signed and unsigned formats': ['d3 0000000000000001', 'cc 01'],
  'width of a negative integer': ['ff', 'd2 ffffffff'],
  'a float with an integer value': ['01', 'cb 3ff0000000000000'],
  'width of a float': ['ca 3f800000', 'cb 3ff0000000000000'],
  'zero has no sign': ['00', 'cb 8000000000000000'],
  NaN: ['ca 7fc00000', 'cb 7ff8000000000001'],
  'beyond 2^53, exactly': ['cf 1000000000000000', 'cb 43b0000000000000'],
  'width of a string header': ['a1 61', 'db 00000001 61'],
  'width of a bin header': ['c4 01 61', 'c6 00000001 61'],
  'width of an array header': ['92 01 02', 'dc 0002 01 02'],
  'order of a map': ['82 a161 01 a162 02', 'de 0002 a162 02 a161 01'],
  'keys that are numbers': ['81 01 02', '81 cc01 02'],
};

/** Pairs of different values. */
const DIFFERENT: Readonly<Record<string, readonly [a: string, b: string]>> = {
  '0.1 in two widths is two numbers': ['ca 3dcccccd', 'cb 3fb999999999999a'],
  'beyond 2^53, off by one': ['cf 1000000000000001', 'cb 43b0000000000000'],
  'a string is not bytes': ['a1 61', 'c4 01 61'],
  'true is not 1': ['c3', '01'],
  'nil is not false': ['c0', 'c2'],
  'nil is not an empty map': ['c0', '80'],
  'an array is not a map': ['90', '80'],
  'order of an array': ['92 01 02', '92 02 01'],
  'a map with an extra entry': ['81 a161 01', '82 a161 01 a162 02'],
  'different keys': ['82 a161 01 a162 02', '82 a161 01 a163 02'],
  'a name from Object.prototype': ['81 a161 01', '81 a8 746f537472696e67 01'],
  'a number key is not a string key': ['81 01 02', '81 a131 02'],
  'extensions with different payloads': ['d4 05 01', 'd4 05 02'],
  'timestamps that differ in nanoseconds': ['d7ff 0000000400000001', 'd7ff 0000000800000001'],
  'different invalid UTF-8': ['a1 ff', 'a1 fe'],
  'empty input': ['', '01'],
  'malformed input': ['c1', 'c101'],
};

test('sameValue compares values regardless of their encoding', (t) => {
  for (const [rows, isSame] of [
    [SAME, true],
    [DIFFERENT, false],
  ] as const) {
    for (const [label, [a, b]] of Object.entries(rows)) {
      t.is(sameValue(raw(a), raw(b)), isSame, label);
      t.is(sameValue(raw(b), raw(a)), isSame, label);
    }
  }
});

test('sameValue ignores the format of a timestamp only under the timestamps rules', (t) => {
  const oneSecond = ['d6ff 00000001', 'd7ff 0000000000000001', 'c70cff 00000000 0000000000000001'];
  const others = [
    'd6ff 00000002',
    'd7ff 0000000400000001',
    'c70cff 00000001 0000000000000001',
    'd601 00000001',
  ];
  for (const [i, a] of oneSecond.entries()) {
    for (const [j, b] of oneSecond.entries()) {
      t.true(sameValue(raw(a), raw(b), 'timestamps'));
      t.true(sameValue(raw(`91 ${a}`), raw(`91 ${b}`), 'timestamps'));
      t.is(sameValue(raw(a), raw(b)), i === j);
    }
    for (const b of others) t.false(sameValue(raw(a), raw(b), 'timestamps'), b);
  }
  t.true(
    sameValue(raw('d7ff 0000000400000001'), raw('c70cff 00000001 0000000000000001'), 'timestamps'),
  );
});

test('sameValue treats the encodings of pack and msgpackr as equal', async (t) => {
  await fc.assert(
    fc.property(anyValue, anyValue, (value, other) => {
      const [a, b] = [new Raw(pack(value)), new Raw(packr.pack(value))];
      fc.pre(Math.max(a.bytes.length, b.bytes.length) <= COMPARED_BYTES_MAX);
      // msgpackr writes integers above 32 bits as floats, and some headers wider than necessary.
      t.true(sameValue(a, b));
      const c = new Raw(pack(other));
      t.is(sameValue(a, c), sameValue(c, a));
    }),
    { numRuns: 500 },
  );
});

test('sameValue compares large values byte by byte', (t) => {
  const [long, short] = ['x'.repeat(COMPARED_BYTES_MAX), 'x'.repeat(100)];
  for (const [text, same] of [
    [long, false],
    [short, true],
  ] as const) {
    const [a, b] = [
      { a: 1, text },
      { text, a: 1 },
    ];
    t.true(sameValue(new Raw(pack(a)), new Raw(pack(a))));
    t.is(sameValue(new Raw(pack(a)), new Raw(pack(b))), same);
  }
});
