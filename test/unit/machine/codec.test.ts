import { deepStrictEqual } from 'node:assert';
import { runInNewContext } from 'node:vm';
import test from 'ava';
import { digestNow } from '../../../lib/machine/codec/digest.ts';
import { decodeExact, encodeExact, isPlain } from '../../../lib/machine/codec/values.ts';
import { TimerQueue } from '../../../lib/machine/timers.ts';
import { unpack } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import fc from '../../support/fast-check.ts';
import { createDetached } from '../protocol/values.ts';

const copy = <T>(value: T) => decodeExact(encodeExact(value, 'state')) as T;
const RUNS = { seed: 1, numRuns: 300 };
const anything = fc.anything({
  withBigInt: true,
  withMap: true,
  withSet: true,
  withNullPrototype: true,
  withSparseArray: true,
  withTypedArray: true,
  stringUnit: 'binary',
  maxDepth: 3,
});

test('the exact codec restores any supported value, and msgpack restores plain ones', async (t) => {
  const property = fc.property(anything, (value) => {
    deepStrictEqual(copy(value), value);
    if (isPlain(value)) deepStrictEqual(unpack(pack(value)), { value });
  });
  await t.notThrowsAsync(fc.assert(property, RUNS));
});

test('the exact codec restores the values that other encodings alter', (t) => {
  const values = [
    ...[-0, Number.NaN, -Infinity, 2 ** 53 + 2, 2 ** 64, -(2n ** 100n), '\ud800', undefined],
    ...[new Date(-1), Buffer.from('a'), new Uint8Array(2), new ArrayBuffer(3), new Set([1, '1'])],
    JSON.parse('{"__proto__": 1, "b": 2, "a": 3}'),
  ];
  t.notThrows(() => deepStrictEqual(copy(values), values));
  t.deepEqual(Object.keys(copy(values.at(-1))), ['__proto__', 'b', 'a']);
  t.is(copy(new Date(Number.NaN)).getTime(), Number.NaN);
});

test('shared objects, cycles and long chains survive across chunks', (t) => {
  type Link = { next: Link | null };
  const first: Link = { next: null };
  let last = first;
  for (let i = 0; i < 30_000; i += 1) last = last.next = { next: null };
  last.next = first;
  const restored = copy({ first, byLink: new Map([[last, first]]) });
  const [[key, value]] = [...restored.byLink] as [[Link, Link]];
  t.true(value === restored.first && key.next === value);
});

test('a value that cannot be restored is rejected with its path', (t) => {
  class Job {}
  const cases = [
    [
      { jobs: new Map([['a', { job: new Job() }]]) },
      'state.jobs.get("a").job is an instance of Job',
    ],
    [[1, { 'a b': () => {} }], 'state[1]["a b"] is a function'],
    [new Set([1, Symbol()]), 'state.values()[1] is a symbol'],
    [new Map([[/a/, 1]]), 'state.keys()[0] is an instance of RegExp'],
    [Object.defineProperty({}, 'total', { get: () => 1 }), 'state.total is a getter'],
    [{ match: 'a'.match(/a/) }, 'state.match is an array with the extra property'],
    [Object.assign(new Map(), { x: 1 }), 'state is a built-in object with extra'],
    [{ at: new Temporal.Instant(0n) }, 'state.at is an instance of Instant'],
    [[[1].values().map(String)], 'state[0] is an instance of Iterator'],
    [[new SuppressedError(1, 2)], 'state[0] is an instance of SuppressedError'],
    [[JSON.rawJSON('1')], 'state[0] is a result of JSON.rawJSON'],
    ...createDetached().map((value) => [[value], 'state[0] is binary data whose buffer'] as const),
  ] as const;
  for (const [value, start] of cases) {
    t.throws(() => copy(value), { message: (message) => message.startsWith(start) });
  }
});

test('the state may not hold what a copy would lose, although an input may', (t) => {
  const hidden = { value: 1, enumerable: false };
  const cases = [
    [Object.assign(new Array(300).fill(0), { sold: 1 }), 'an array with the extra property sold'],
    [
      Object.assign(new Array(300), { [Symbol('a')]: 1 }),
      'an array with the extra property Symbol',
    ],
    [Object.defineProperty([], 'x', hidden), 'an array with the extra property x'],
    [Object.assign(new Uint8Array(300), { x: 1 }), 'binary data with extra'],
    [Object.assign(Buffer.alloc(1), { x: 1 }), 'binary data with extra'],
    [Object.assign(new ArrayBuffer(1), { x: 1 }), 'binary data with extra'],
    [new Uint8Array(new SharedArrayBuffer(1)), 'a view of a SharedArrayBuffer'],
    [new ArrayBuffer(1, { maxByteLength: 2 }), 'resizable binary data'],
    [new Proxy({}, {}), 'a Proxy'],
    [Object.defineProperty({}, 'id', { value: 1, enumerable: true }), 'a read-only'],
  ] as const;
  for (const [value, description] of cases) {
    t.throws(() => digestNow({ value }), {
      message: new RegExp(`^state.value(.id)? is ${description}`),
    });
    t.notThrows(() => copy(value));
  }
  t.notThrows(() =>
    digestNow([new Array(300), new Array(1e4).fill('a'), Object.freeze(new Array(300))]),
  );
  t.throws(() => copy(Object.create(Map.prototype)), { message: /only inherits from Map/ });
});

test('the objects of another realm are encoded like those of this one', (t) => {
  const source = '({ a: [1], b: new Map([[1, new Set([new Date(1)])]]), c: new Int16Array(2) })';
  const [foreign, own] = [runInNewContext(source), new Function(`return ${source}`)()];
  t.deepEqual(encodeExact(foreign, 'input', { isState: true }), encodeExact(own, 'input'));
  t.true(isPlain(runInNewContext('({ a: [1] })')));
  t.throws(() => copy(runInNewContext('new (class Map {})()')), { message: /instance of Map/ });
});

test('a digest depends on every value, and not on which objects are shared', (t) => {
  const shared = { tags: [new Date(1), Buffer.from('a')] };
  t.is(digestNow([shared, shared]).sum, digestNow([shared, copy(shared)]).sum);
  const values = [
    ...[0, -0, 1, 1n, '1', true, false, null, undefined, '', Number.NaN, '\ud800', '\ud801'],
    ...[[], {}, new Map(), new Set(), [[]], [[], []], [[[]]], [1, 2], [2, 1], [[1], 2], [[1, 2]]],
    ...[
      { a: 1 },
      { b: 1 },
      new Date(1),
      Buffer.from([1]),
      new Uint8Array([1]),
      new Array(1),
      [undefined],
    ],
    ...['a'.repeat(200), `${'a'.repeat(199)}b`],
  ];
  t.is(new Set(values.map((value) => digestNow(value).sum)).size, values.length);
  // Nodes store and exchange digests, so this value must not change.
  t.is(digestNow(values).sum, 2_359_446_091);
});

test('damaged chunks give a value or a TypeError', async (t) => {
  const damage = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 3 });
  const property = fc.property(anything, damage, (value, changes) => {
    const [chunk] = encodeExact(value, 'input') as [Buffer];
    for (const [at, byte] of changes) chunk[at % chunk.length] = byte;
    try {
      encodeExact(decodeExact([chunk]), 'input');
    } catch (error) {
      deepStrictEqual((error as Error).message, 'the encoded value is malformed');
    }
  });
  await t.notThrowsAsync(fc.assert(property, RUNS));
});

test('the timer queue returns the earliest timer after any changes', async (t) => {
  const change = fc.tuple(fc.constantFrom(...'abcdefgh'), fc.option(fc.nat(20)));
  const property = fc.property(fc.array(change, { size: 'large' }), (changes) => {
    const dueTimes = new Map<string, number>();
    const queue = new TimerQueue(dueTimes);
    for (const [key, at] of changes) {
      if (at === null) queue.cancel(key);
      else queue.set(key, at);
      const [first] = [...dueTimes].sort((a, b) => a[1] - b[1] || a[0].localeCompare(b[0]));
      deepStrictEqual(queue.first, first && { key: first[0], at: first[1] });
    }
  });
  await t.notThrowsAsync(fc.assert(property, { ...RUNS, numRuns: 30 }));
});

test('a digest does not depend on the bits that each tier of V8 gives a NaN in a float array', (t) => {
  const cases = [
    [Float64Array, '7ff8000000000000', 'fff6fffffff6ffff', 'fffefffffff6ffff', 'fffffffffff7ffff'],
    [Float64Array, 'fff8000000000000', 'ffffffffffffffff'],
    [Float32Array, '7fc00000', 'fff7ffff'],
    [Float32Array, 'ffc00000', 'ffffffff'],
    [Float16Array, '7e00', 'ffbf', 'fe00', 'ffff'],
  ] as const;
  for (const [FloatArray, standard, ...others] of cases) {
    const fromBits = (bits: string) => new FloatArray(Uint8Array.fromHex(bits).reverse().buffer);
    const { sum } = digestNow(fromBits(standard));
    for (const bits of others) t.is(digestNow(fromBits(bits)).sum, sum, bits);
    if (standard[0] === '7') t.is(digestNow(FloatArray.of(undefined as never)).sum, sum);
    t.not(digestNow(fromBits(standard.replace(/^./, '3'))).sum, sum);
  }
});
