import test from 'ava';
import { StoredValue } from '../../../lib/protocol/client/stored-value.ts';
import { toJson, toText } from '../../../lib/protocol/msgpack/to-text.ts';
import { fromTypedJson } from '../../../lib/protocol/typed-json/parse.ts';
import { ConfigError } from '../../../lib/util/errors.ts';
import { readJson } from '../../../lib/util/json.ts';
import fc from '../../support/fast-check.ts';

const print = (hex: string): string => toText(new StoredValue(Buffer.from(hex, 'hex')));

function parse(text: string): string {
  const parsed = readJson(text);
  if ('problem' in parsed) throw new Error(parsed.problem);
  return fromTypedJson(parsed.value).toString('hex');
}

const FORMS = {
  '82a16101a16292c0c3': '{"a":1,"b":[null,true]}',
  a3313233: '"123"',
  d0df: '-33',
  cb4004000000000000: '2.5',
  cb3ff0000000000000: '{"$float64":1}',
  cb8000000000000000: '{"$float64":"-0"}',
  cb7ff8000000000000: '{"$float64":"NaN"}',
  cb43e0000000000000: '{"$float64":"9.223372036854776e+18"}',
  caff800000: '{"$float32":"-Infinity"}',
  cb7ff8000000000001: '{"$msgpack":"y3/4AAAAAAAB"}',
  cfffffffffffffffff: '{"$uint64":"18446744073709551615"}',
  d38000000000000000: '{"$int64":"-9223372036854775808"}',
  d200000005: '{"$int32":5}',
  c4020102: '{"$bytes":"AQI="}',
  a1ff: '{"$str":"/w=="}',
  d5050102: '{"$ext":[5,"AQI="]}',
  d6ff00000005: '{"$timestamp":"1970-01-01T00:00:05Z"}',
  d7ff0000000400000001: '{"$timestamp":"1970-01-01T00:00:01.000000001Z"}',
  c70cff1dcd6500ffffffffffffffff: '{"$timestamp":"1969-12-31T23:59:59.500Z"}',
  d7ff0000000000000005: '{"$timestamp64":"1970-01-01T00:00:05Z"}',
  '8101a161': '{"$map":[[1,"a"]]}',
  '81a6246279746573a0': '{"$map":[["$bytes",""]]}',
  '82a16101a16102': '{"$map":[["a",1],["a",2]]}',
  '82a16101a13102': '{"$map":[["a",1],["1",2]]}',
  '81a95f5f70726f746f5f5f01': '{"__proto__":1}',
  de0001a16101: '{"$map16":{"a":1}}',
};

test('typed JSON prints and parses each documented form', (t) => {
  for (const [hex, text] of Object.entries(FORMS))
    t.deepEqual([print(hex), parse(text)], [text, hex]);
});

test('typed JSON accepts handwritten forms that it does not print', (t) => {
  t.is(parse('18446744073709551615'), 'cfffffffffffffffff');
  t.is(parse('-0'), 'cb8000000000000000');
  t.is(parse('{"$float32": 0.1}'), 'ca3dcccccd');
  t.is(parse('{"$bytes": "AQI"}'), 'c4020102');
  t.is(parse('{"$timestamp": "1970-01-01T02:00:05+02:00"}'), 'd6ff00000005');
});

const MALFORMED: readonly (readonly [string, RegExp])[] = [
  ['{"$byte": ""}', /unknown tag "\$byte"; did you mean \$bytes\?/],
  ['{"$ref": 1}', /unknown tag "\$ref".*\{"\$map"/],
  ['{"$bytes": "", "a": 1}', /must be the only key/],
  [
    '{"a": [0, {"$bytes": "a b!"}]}',
    /value\.a\[1\]: \$bytes must be a base64 string, found "a b!"/,
  ],
  ['{"$map": [[1]]}', /\$map must be an array of \[KEY, VALUE\] pairs/],
  ['{"$ext": [128, ""]}', /type from -128 to 127/],
  ['{"$uint8": 256}', /from 0 to 255/],
  ['{"$uint64": "-1"}', /from 0 to 18446744073709551615/],
  ['{"$int64": 1.5}', /must be an integer/],
  ['{"$float32": 1e39}', /range of 32-bit floats/],
  ['{"$float64": ""}', /must be a number/],
  ['{"$timestamp": "2030-02-30T00:00:00Z"}', /must be a time/],
  ['{"$timestamp": "2030-01-01T00:00:00.1234567891Z"}', /must be a time/],
  ['{"$timestamp64": "1969-01-01T00:00:00Z"}', /from 1970/],
  ['{"$map16": []}', /of type map/],
  [`{"$str8": "${'a'.repeat(256)}"}`, /at most 255/],
  ['{"$msgpack": "kQ=="}', /exactly one msgpack value/],
  ['{"$msgpack": "AQE="}', /unexpected bytes after the end/],
  ['"\\ud800"', /unpaired surrogate/],
  [`${'['.repeat(513)}1${']'.repeat(513)}`, /nested deeper than 512/],
];

test('typed JSON rejects a malformed tag with its location and the expected form', (t) => {
  for (const [text, message] of MALFORMED)
    t.throws(() => parse(text), { instanceOf: ConfigError, message }, text);
});

test('typed JSON round-trips the deepest and the largest values', (t) => {
  for (const hex of [
    `${'de000101'.repeat(512)}cf${'ff'.repeat(8)}`,
    `c600100000${'ab'.repeat(1 << 20)}`,
  ]) {
    t.true(parse(print(hex)) === hex);
  }
});

const toHex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
const toHexDigits = (number: number, bytes: number): string =>
  number.toString(16).padStart(2 * bytes, '0');
/** A byte, biased toward those in boundary values, infinities, NaNs and small numbers. */
const byte = fc.oneof(fc.constantFrom(0, 0, 0x7f, 0x80, 0xf0, 0xff), fc.nat(255));
const payload = (minLength: number, maxLength = minLength) =>
  fc.array(byte, { minLength, maxLength }).map((bytes) => toHex(Uint8Array.from(bytes)));

/**
 * Generates a function that writes a header in one of `formats`. A format is a tag and the width of
 * its length field, which is 0 if the tag itself holds the length.
 */
function header(...formats: readonly (readonly [tag: number, width: number])[]) {
  return fc.constantFrom(...formats).map(([tag, width]) => (length: number) => {
    return width === 0
      ? toHexDigits(tag + length, 1)
      : toHexDigits(tag, 1) + toHexDigits(length, width);
  });
}

// biome-ignore format: a table
const FIXED_SIZES = {
  '00': 0, '7f': 0, e0: 0, c0: 0, c2: 0, c3: 0, ca: 4, cb: 8, cc: 1, cd: 2, ce: 4, cf: 8, d0: 1, d1: 2, d2: 4, d3: 8,
  d4: 2, d5: 3, d6: 5, d7: 9, d8: 17, d6ff: 4, d7ff: 8, c704ff: 4, c70cff: 12, c70cff00000000000000: 5, c70cff0000000fffffff: 5,
};
const SPECIAL_STRINGS = [
  'a',
  '1',
  '0',
  '$map',
  '$bytes',
  '__proto__',
  'toJSON',
  '{"a":1}',
  '\ufeff',
  '\u202e',
  '😀',
];
const text = fc.oneof(
  fc.constantFrom(...SPECIAL_STRINGS).map((name) => toHex(Buffer.from(name))),
  payload(0, 6),
);
const string = fc
  .tuple(header([0xa0, 0], [0xa0, 0], [0xd9, 1], [0xda, 2], [0xdb, 4]), text)
  .map(([head, hex]) => head(hex.length / 2) + hex);
const scalar = fc.oneof(
  ...Object.entries(FIXED_SIZES).map(([head, size]) => payload(size).map((hex) => head + hex)),
  { arbitrary: string, weight: 4 },
  fc
    .tuple(header([0xc4, 1], [0xc5, 2], [0xc6, 4]), text)
    .map(([head, hex]) => head(hex.length / 2) + hex),
  fc
    .tuple(header([0xc7, 1], [0xc8, 2], [0xc9, 4]), payload(1, 13))
    .map(([head, hex]) => head(hex.length / 2 - 1) + hex),
);
const { value } = fc.letrec<{ value: string }>((tie) => {
  const entry = fc.tuple(fc.oneof(string, tie('value')), tie('value')).map((pair) => pair.join(''));
  const container = (head: ReturnType<typeof header>, item: fc.Arbitrary<string>) =>
    fc
      .tuple(head, fc.array(item, { maxLength: 4 }))
      .map(([write, items]) => write(items.length) + items.join(''));
  return {
    value: fc.oneof(
      { maxDepth: 3 },
      scalar,
      container(header([0x90, 0], [0xdc, 2], [0xdd, 4]), tie('value')),
      container(header([0x80, 0], [0xde, 2], [0xdf, 4]), entry),
    ),
  };
});

test('typed JSON reproduces random msgpack byte for byte, even after JSON.parse and JSON.stringify', async (t) => {
  const property = fc.property(value, (hex) => {
    const reformatted = JSON.stringify(
      JSON.parse(toJson(new StoredValue(Buffer.from(hex, 'hex')))),
      null,
      2,
    );
    return parse(print(hex)) === hex && parse(reformatted) === hex;
  });
  await t.notThrowsAsync(fc.assert(property, { seed: 1, numRuns: 500 }));
});
