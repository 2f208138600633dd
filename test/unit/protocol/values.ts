import fc from '../../support/fast-check.ts';

/** The boundaries between msgpack integer formats. */
const INTEGER_BOUNDARIES = [
  0,
  127,
  128,
  255,
  256,
  65_535,
  65_536,
  2 ** 32 - 1,
  2 ** 32,
  2 ** 60,
  -1,
  -32,
  -33,
  -128,
  -129,
  -32_768,
  -32_769,
  -(2 ** 31),
  -(2 ** 31) - 1,
  Number.MAX_SAFE_INTEGER,
];

/** A number that is encoded the same way in every language. This excludes -0 and NaN. */
const anyNumber = fc.oneof(
  fc.integer(),
  fc.maxSafeInteger(),
  fc.double({ noNaN: true }).map((number) => number + 0),
  fc.constantFrom(...INTEGER_BOUNDARIES),
);

const anyText = fc.oneof(
  fc.string({ unit: 'grapheme', maxLength: 10 }),
  fc.constantFrom('', 'a'.repeat(31), 'b'.repeat(32), 'ä'.repeat(130), 'c'.repeat(70_000)),
);

const anyBytes = fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes));

/** An integer outside the safe range. */
const anyBigInt = fc.oneof(
  fc.bigInt({ min: 2n ** 53n + 1n, max: 2n ** 64n - 1n }),
  fc.bigInt({ min: -(2n ** 63n), max: -(2n ** 53n) - 1n }),
);

/** Any value that survives a round trip through `pack` and `unpack` unchanged. */
export const anyValue: fc.Arbitrary<unknown> = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 4, withCrossShrink: true },
    fc.constantFrom(null, true, false),
    anyNumber,
    anyText,
    anyBytes,
    anyBigInt,
    fc.array(tie('value'), { maxLength: 5 }),
    fc.dictionary(fc.oneof(anyText, fc.constant('__proto__')), tie('value'), { maxKeys: 5 }),
  ),
})).value;

/** Returns buffers and views that have lost their bytes by a transfer, or by shrinking. */
export function createDetached(): readonly object[] {
  const [moved, shrunk] = [new ArrayBuffer(4), new ArrayBuffer(4, { maxByteLength: 4 })];
  const views = [moved, shrunk].flatMap((it) => [new Uint8Array(it, 0, 4), new DataView(it, 0, 4)]);
  moved.transfer();
  shrunk.resize(2);
  return [moved, ...views];
}
