import test from 'ava';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { COMPARED_BYTES_MAX, sameValue } from '../../../lib/protocol/msgpack/equal.ts';
import { Raw } from '../../../lib/protocol/msgpack/raw.ts';
import fc from '../../support/fast-check.ts';
import { ValueInterner } from './value-interner.ts';

const raw = (hex: string): Raw => new Raw(Buffer.from(hex.replaceAll(' ', ''), 'hex'));

/** Pairs that are equal from cluster version 4 on, and were different before. */
const EQUAL_SINCE_4 = {
  'integer keys': ['82 01a161 02a162', '82 02a162 01a161'],
  'keys in other widths': ['82 01c2 02c3', 'de0002 cb4000000000000000c3 cd0001c2'],
  'byte keys': ['82 c4010101 c4010202', '82 c500010202 c4010101'],
  'array keys': ['82 910101 910202', '82 910202 dc00010101'],
  'map keys that are reordered too': ['82 820102030405 c006', '82 c006 820304010205'],
  'timestamp keys': ['82 d6ff0000000501 c302', '82 c302 d7ff000000000000000501'],
  'mixed keys': ['83 a16101 0102 c003', '83 c003 a16101 0102'],
  'nested maps': ['81 a161 91 82 0101 0202', '81 a161 91 82 0202 0101'],
  'a repeated byte key': ['82 c4010101 c4010102', '81 c4010102'],
  'a timestamp with a long header': ['c704ff00000005', 'd6ff00000005'],
  'invalid UTF-8 with a long header': ['a1ff', 'd901ff'],
} as const;

const DIFFERENT = {
  'swapped values': ['82 0101 0202', '82 0102 0201'],
  'a missing entry': ['82 0101 0202', '81 0101'],
  'a string key and an integer key': ['81 a13101', '81 0101'],
  'a string key and a byte key': ['81 a16101', '81 c4016101'],
  'a true key and the key 1': ['81 c301', '81 0101'],
  'a repeated key with another last value': ['82 0101 0102', '82 0102 0101'],
  'reordered array keys': ['81 92010200', '81 92020100'],
  'a map and an array': ['81 0102', '92 0102'],
  'an empty map and an empty array': ['80', '90'],
  'one nanosecond': ['d7ff0000000400000001', 'c70cff000000020000000000000001'],
  'a large float and its rounded digits': ['cb43e0000000000000', 'cf80000000000000c0'],
  'extensions with different headers': ['d40501', 'c7010501'],
  'malformed values': ['92 01', '93 01'],
} as const;

test('sameValue ignores map order for keys of any type only under the canonical rules', (t) => {
  for (const [name, [a, b]] of Object.entries(EQUAL_SINCE_4)) {
    t.true(sameValue(raw(a), raw(b), 'canonical'), name);
    t.true(sameValue(raw(b), raw(a), 'canonical'), name);
    t.false(sameValue(raw(a), raw(b), 'timestamps'), name);
    t.false(sameValue(raw(a), raw(b), 'basic'), name);
  }
});

test('sameValue distinguishes different values under the canonical rules', (t) => {
  for (const [name, [a, b]] of Object.entries(DIFFERENT)) {
    t.false(sameValue(raw(a), raw(b), 'canonical'), name);
  }
});

test('sameValue compares numbers by exact value under the canonical rules', (t) => {
  for (const [a, b] of [
    ['cb43e0000000000000', 'cf8000000000000000'],
    ['cb8000000000000000', '00'],
    ['ca7fc00000', 'cb7ff8000000000001'],
    ['ca3fc00000', 'cb3ff8000000000000'],
  ] as const) {
    t.true(sameValue(raw(a), raw(b), 'canonical'), a);
  }
});

test('sameValue handles 5,000 reversed array keys and 500 levels of map keys', (t) => {
  const entries = Array.from({ length: 5000 }, (_, i) => [[i], i] as const);
  const encode = (list: typeof entries): Raw => new Raw(pack(new Map(list)));
  t.true(sameValue(encode(entries), encode(entries.toReversed()), 'canonical'));
  const first = raw(`${'82 0101'.repeat(500)} c0 ${'02'.repeat(500)}`);
  const second = raw(`${'82'.repeat(500)} c0 ${'02 0101'.repeat(500)}`);
  t.true(sameValue(first, second, 'canonical'));
});

test('sameValue finds one changed entry in a reversed map of the largest compared size', (t) => {
  const toEntry = (i: number): string => `cd${i.toString(16).padStart(4, '0')}00`;
  const entries = Array.from({ length: (COMPARED_BYTES_MAX - 4) / 4 }, (_, i) => toEntry(i));
  const toMap = (list: readonly string[]): Raw =>
    raw(`de${list.length.toString(16)}${list.join('')}`);
  t.true(sameValue(toMap(entries), toMap(entries.toReversed()), 'canonical'));
  t.false(sameValue(toMap(entries), toMap(entries.with(0, 'cd000001').reverse()), 'canonical'));
});

/** A small alphabet makes equal values and repeated keys frequent. */
type Tree = number | string | Tree[] | { readonly entries: [Tree, Tree][] };

const { tree } = fc.letrec<{ tree: Tree }>((tie) => ({
  tree: fc.oneof(
    { maxDepth: 3 },
    fc.constantFrom<Tree>(0, 1, '1'),
    fc.array(tie('tree'), { maxLength: 2 }),
    fc.record({ entries: fc.array(fc.tuple(tie('tree'), tie('tree')), { maxLength: 4 }) }),
  ),
}));

function toHex(value: Tree): string {
  if (typeof value !== 'object') return Buffer.from(pack(value)).toString('hex');
  if (Array.isArray(value)) return `9${value.length}${value.map(toHex).join('')}`;
  return `8${value.entries.length}${value.entries.flat().map(toHex).join('')}`;
}

function reverseMaps(value: Tree): Tree {
  if (typeof value !== 'object') return value;
  if (Array.isArray(value)) return value.map(reverseMaps);
  return { entries: value.entries.map<[Tree, Tree]>(([k, v]) => [reverseMaps(k), v]).reverse() };
}

/** The documented rules, implemented by quadratic matching. */
function isEqual(a: Tree, b: Tree | undefined): boolean {
  if (typeof a !== 'object' || typeof b !== 'object') return a === b;
  if (Array.isArray(a) || Array.isArray(b)) {
    if (!Array.isArray(a) || !Array.isArray(b)) return false;
    return a.length === b.length && a.every((item, i) => isEqual(item, b[i]));
  }
  return [...a.entries, ...b.entries].every(([key]) => {
    const [left, right] = [a, b].map((map) => map.entries.findLast(([k]) => isEqual(k, key)));
    return left !== undefined && isEqual(left[1], right?.[1]);
  });
}

test('sameValue agrees with a reference implementation on random nested maps', async (t) => {
  const property = fc.property(tree, tree, (a, other) => {
    return [other, reverseMaps(a)].every((b) => {
      return sameValue(raw(toHex(a)), raw(toHex(b)), 'canonical') === isEqual(a, b);
    });
  });
  await t.notThrowsAsync(fc.assert(property, { seed: 4, numRuns: 1000 }));
});

test('sameValue agrees with earlier releases on maps with keys of every type and encoding', async (t) => {
  const scalars = [
    ...['00', 'cb8000000000000000', 'ff', 'd0ff', 'ca7fc00000', 'cb7ff8000000000001', 'ca7f800000'],
    ...['cf8000000000000000', 'c0', 'c2', 'c3', 'a0', 'c400', 'a161', 'c40161', 'd4ff00'],
    ...['61', '62'].flatMap((byte) => ['d950', 'da0050'].map((head) => head + byte.repeat(80))),
  ];
  const pairs = [...Object.values(EQUAL_SINCE_4), ...Object.values(DIFFERENT).slice(0, -1)];
  const values = [...scalars, ...pairs.flat()];
  const agrees = (a: string, b: string): boolean => {
    const interner = new ValueInterner();
    const expected = interner.intern(raw(a).bytes) === interner.intern(raw(b).bytes);
    return sameValue(raw(a), raw(b), 'canonical') === expected;
  };
  t.deepEqual(
    values.filter((a) => !values.every((b) => agrees(a, b))),
    [],
  );
  const entry = fc.tuple(fc.constantFrom(...values), fc.constantFrom('00', 'cc00', '01'));
  const toMap = (entries: string[][]) =>
    `8${entries.length.toString(16)}${entries.flat().join('')}`;
  const property = fc.property(fc.array(entry, { minLength: 4, maxLength: 15 }), (entries) =>
    agrees(toMap(entries), toMap(entries.toSorted())),
  );
  await t.notThrowsAsync(fc.assert(property, { seed: 4, numRuns: 1000 }));
});
