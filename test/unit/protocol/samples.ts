/** Users' values, each with what must be read back or with the reason for its rejection. */
import { EventEmitter } from 'node:events';
import { inspect } from 'node:util';
import vm from 'node:vm';
import fc from '../../support/fast-check.ts';

/** Evaluates source that the compiler or the formatter would rewrite. */
const evaluate = (source: string): unknown =>
  vm.runInThisContext(`((_b, secrets) => (${source}))`)(new WeakMap(), new Map());

class Entity {
  id = 1;
  static #count = 0;
  get label(): string {
    return this.#format(`${this.id}#page=${Entity.#count}`);
  }
  #format(text: string): string {
    return text;
  }
}

class Money {
  currency = 'EUR';
  readonly #cents = 500;
  get cents(): number {
    return this.#cents;
  }
}

class Price extends Money {
  toJSON(): unknown {
    return { cents: this.cents };
  }
}

class Rows extends Array<number> {}

const hide = (object: object, key: PropertyKey): object =>
  Object.defineProperty(object, key, { value: () => 1 });

const SAME: readonly unknown[] = [
  -0,
  Number.NaN,
  Number.NEGATIVE_INFINITY,
  2 ** 60,
  2n ** 64n - 1n,
  '1.10',
  'NaN',
  new Date(1234),
  Buffer.of(1, 2),
  new Map<unknown, unknown>([
    ['a', 1],
    [2, [3]],
  ]),
  JSON.parse('{"__proto__":{"a":1},"$ref":"b"}'),
];

export const KEPT: readonly (readonly [value: unknown, expected: unknown])[] = [
  ...SAME.map((value) => [value, value] as const),
  [5n, 5],
  [Uint8Array.of(1), Buffer.of(1)],
  [{ a: undefined, b: 1 }, { b: 1 }],
  [Object.assign(Object.create(null), { a: 1 }), { a: 1 }],
  [new Proxy({ a: new Proxy([1], {}) }, {}), { a: [1] }],
  [new Entity(), { id: 1 }],
  [new (class Empty {})(), {}],
  [new Price(), { cents: 500 }],
  [new URL('http://a/'), 'http://a/'],
  [new Temporal.Instant(1n), '1970-01-01T00:00:00.000000001Z'],
  [Object.assign(new Map([['a', 1]]), { toJSON: () => [['a', 1]] }), [['a', 1]]],
  [Object.assign(new Error('no'), { toJSON: () => 'no' }), 'no'],
  [hide(Rows.of(1), 'count'), [1]],
  [hide(hide({ a: 1 }, 'response'), Symbol('observer')), { a: 1 }],
  [{ a: 1, [inspect.custom]: () => 'a row' }, { a: 1 }],
  [
    evaluate(
      'new (class { a = 1; b() { return [/[";]#c;/, "; #d;", `\n#e\n`, \'"\'] } /* ; #f; */ })',
    ),
    { a: 1 },
  ],
  [
    vm.runInNewContext('({ a: [new Date(5), Uint8Array.of(1)], b: new (class { c = 1 }) })'),
    { a: [new Date(5), Buffer.of(1)], b: { c: 1 } },
  ],
];

const circular: Record<string, unknown> = {};
circular['self'] = circular;

const TYPED_ARRAYS = [
  ...[Int8Array, Uint8ClampedArray, Int16Array, Uint16Array, Int32Array, Uint32Array],
  ...[Float16Array, Float32Array, Float64Array, BigInt64Array, BigUint64Array],
];

/** `reason` matches the message after the path of the value. */
export const REJECTED: readonly (readonly [value: unknown, reason: RegExp])[] = [
  [new Map([['tea', 2]]), /^ is a Map .* use Object\.fromEntries\(map\)/],
  [new Map(), /^ is a Map /],
  [
    new Map<unknown, number>([
      ['b', 1],
      ['1', 2],
      [3, 4],
    ]),
    /^ is a Map whose order/,
  ],
  [new Map([[1, undefined]]), /^\[1\] is undefined/],
  [new Map([[1n, 1]]), /^\[1n\] is under a key/],
  [new Set([1]), /^ is an instance of Set, .* use \[\.\.\.set\]/],
  [vm.runInNewContext('new Set([1])'), /^ is an instance of Set/],
  [new Proxy(new Set([1]), {}), /^ is an instance of Set/],
  [Object.assign(new WeakMap(), { a: 1 }), /^ is an instance of WeakMap/],
  [Object.assign(new TypeError('no'), { code: 1 }), /^ is an instance of TypeError, .*message/],
  [new DOMException('no'), /^ is an instance of DOMException/],
  [vm.runInNewContext('new Error()'), /^ is an instance of Error/],
  [/a/g, /^ is an instance of RegExp/],
  ...TYPED_ARRAYS.map(
    (Type) => [new Type(1), /^ is an instance of \w+Array, .*Array\.from/] as const,
  ),
  [new ArrayBuffer(1), /use Buffer\.from\(buffer\)/],
  [new SharedArrayBuffer(1), /use Buffer\.from\(buffer\)/],
  [new DataView(new ArrayBuffer(1)), /^ is an instance of DataView/],
  [new Blob(['a']), /use await blob\.bytes\(\)/],
  [new URLSearchParams('a=1'), /use String\(params\)/],
  [new Headers({ a: '1' }), /use \[\.\.\.headers\]/],
  [new Response('a'), /^ is an instance of Response/],
  [[1].values(), /use \[\.\.\.iterator\]/],
  [new Intl.Collator(), /^ is an instance of Collator/],
  [Object(5), /^ is a boxed number/],
  [Object('a'), /^ is a boxed string/],
  [Promise.resolve(1), /^ is a promise/],
  [new Date(Number.NaN), /^ is an invalid date/],
  [
    Object.assign(new Date(0), { zone: 'CET' }),
    /^ is an instance of Date with the extra property zone/,
  ],
  [evaluate('new (class extends Date { #zone = 1 })(0)'), /with the private field #zone/],
  [evaluate('new (class extends Array { #total = 1 })'), /with the private field #total/],
  ['a'.match(/a/), /^ is an instance of Array with the extra property index/],
  [Object.assign(new Array(300).fill(0), { total: 1 }), /with the extra property total/],
  [[1, undefined], /^\[1\] is undefined/],
  [Object.assign([], { 1: 1, a: 1 }), /^\[0\] is undefined/],
  [new Money(), /^ is an instance of Money with the private field #cents; .*toJSON/],
  [new (class Fee extends Money {})(), /^ is an instance of Fee with the private field #cents/],
  [evaluate('new class{a="//";#b}'), /with the private field #b/],
  [evaluate('new class {\n a = /"/\n #b // c\n}'), /with the private field #b/],
  [
    evaluate(
      'new (class { constructor() { this.a = 1; _b.set(this, 2) } get b() { return __classPrivateFieldGet(this, _b) } })',
    ),
    /private fields/,
  ],
  [
    evaluate('new (class { a = secrets.set(this, 2).size; get b() { return secrets.get(this) } })'),
    /private fields/,
  ],
  [hide(new (class Handle {})(), 'id'), /^ is an instance of Handle without public fields/],
  [Object.create({ retries: 3 }), /^ is an object with the inherited field retries/],
  [{ [Symbol('gt')]: 5 }, /^ is an object with the key Symbol\(gt\)/],
  [new EventEmitter(), /^ is an instance of EventEmitter with the key Symbol/],
  [{ toJSON: () => new Set([1]) }, /^ is an instance of Set/],
  [{ run() {} }, /^\.run is a function/],
  [[Symbol('a')], /^\[0\] is a symbol/],
  [2n ** 64n, /^ is an integer of more than 64 bits/],
  ['\ud83d', /^ is a string with a lone surrogate/],
  [circular, /^\.self\.self.* is circular/],
];

export type Sample = {
  readonly value: unknown;
  /** The path from `value` to the part that was chosen from the lists above. */
  readonly path: string;
  readonly expected?: unknown;
  readonly reason?: RegExp;
};

export const LEAVES: readonly Sample[] = [
  ...KEPT.map(([value, expected]) => ({ value, expected, path: '' })),
  ...REJECTED.map(([value, reason]) => ({ value, reason, path: '' })),
];

const sibling = fc.oneof(
  fc.double(),
  fc.maxSafeInteger(),
  fc.string({ unit: 'grapheme' }),
  fc.boolean(),
);

/** Puts a sample into up to three arrays and objects, beside valid data. */
export function nest(leaf: Sample): fc.Arbitrary<Sample> {
  const level = fc.tuple(fc.constantFrom('[1]', '.item'), sibling);
  return fc.array(level, { maxLength: 3 }).map((levels) => {
    let sample = leaf;
    for (const [step, other] of levels) {
      const wrap = (item: unknown): unknown => (step === '[1]' ? [other, item] : { other, item });
      const [value, expected] = [sample.value, sample.expected].map(wrap);
      sample = { ...sample, value, expected, path: step + sample.path };
    }
    return sample;
  });
}
