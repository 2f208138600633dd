/** Sessions store encoded replies, so the fast writer must give the bytes that older nodes store. */
import test from 'ava';
import {
  packExact,
  packPortable,
  packReply,
  packRequest,
} from '../../../lib/protocol/msgpack/encode.ts';
import { packFlat } from '../../../lib/protocol/msgpack/fast-write.ts';
import { Raw } from '../../../lib/protocol/msgpack/raw.ts';
import fc from '../../support/fast-check.ts';

const EDGES = [0, 7, 8, 16, 31, 32, 53].flatMap((bits) => [2 ** bits - 1, 2 ** bits]);
const LENGTHS = [0, 31, 32, 255, 256, 600, 700];

const common = fc.oneof(
  fc.constantFrom(null, true, false, ...EDGES),
  fc.maxSafeNat(),
  fc.string({ unit: 'binary' }),
  fc
    .tuple(fc.constantFrom('a', 'é', '😀'), fc.constantFrom(...LENGTHS))
    .map(([unit, count]) => unit.repeat(count)),
  fc.string().map((text) => new Raw(packExact(text))),
);
const rare = fc.oneof(
  fc.constantFrom(
    undefined,
    -0,
    -1,
    0.5,
    2 ** 32 + 0.5,
    Number.NaN,
    '\ud800',
    1n,
    { a: 1 },
    () => 1,
  ),
  fc.constantFrom(new Raw(Buffer.alloc(2)), Object.assign([1], { extra: 2 }), new Array(2)),
);
const scalar = fc.oneof({ arbitrary: common, weight: 12 }, { arbitrary: rare, weight: 1 });
const field = fc.oneof(scalar, scalar, fc.array(scalar, { maxLength: 17, size: 'xsmall' }));
const name = fc.oneof(fc.string(), fc.constantFrom('toJSON', '__proto__', '1'));
const record = fc.oneof(
  fc.dictionary(name, field, { noNullPrototype: true }),
  fc.dictionary(name, fc.constantFrom(1, undefined), { minKeys: 14, maxKeys: 17 }),
);

function attempt(pack: () => Buffer): string {
  try {
    return pack().toString('hex');
  } catch (error) {
    return String(error);
  }
}

for (const [fast, general, isPortable] of [
  [packReply, packPortable, true],
  [packRequest, packExact, false],
] as const) {
  test(`${fast.name} gives the bytes or the error of ${general.name}`, (t) => {
    let fastCount = 0;
    const isSame = (fields: Record<string, unknown>): boolean => {
      if (packFlat(fields, isPortable) !== null) fastCount += 1;
      return attempt(() => fast(fields)) === attempt(() => general(fields));
    };
    void fc.assert(fc.property(record, isSame), { numRuns: 1000 });
    t.true(fastCount > 200 && fastCount < 1000, `${fastCount} records took the fast path`);
  });
}

test('a request with a symbol as a key is rejected', (t) => {
  t.throws(() => packRequest({ [Symbol('hidden')]: 1 }), { message: /the key Symbol\(hidden\)/ });
});
