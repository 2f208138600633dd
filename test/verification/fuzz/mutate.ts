import type { Prng } from '../../../lib/sim/prng.ts';

type Mutation = (input: Buffer, random: Prng, samples: readonly Uint8Array[]) => Buffer;

/** Integer limits, and the msgpack tags that are followed by a length or a number. */
const SPECIAL_BYTES = [
  0x00, 0x01, 0x7f, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbf, 0xc0, 0xc1, 0xc4, 0xc5, 0xc6, 0xc7, 0xc9,
  0xca, 0xcb, 0xcc, 0xcd, 0xce, 0xcf, 0xd0, 0xd3, 0xd4, 0xd9, 0xda, 0xdb, 0xdc, 0xdd, 0xde, 0xdf,
  0xe0, 0xff,
];
/** Sequences that open one level of nesting in msgpack or JSON. */
const OPENERS = ['\x91', '\x81\xa1a', '\x81', '\xdc\x00\x01', '[', '{"a":'];
/** Depths around the nesting limits of the parsers, and one that overflows a recursive parser. */
const DEPTHS = [2, 33, 65, 511, 512, 513, 520, 521, 20_000];

export function randomBytes(random: Prng, length: number): Buffer {
  const bytes = Buffer.alloc(length);
  for (let i = 0; i < length; i += 1) bytes[i] = random.integer(0, 255);
  return bytes;
}

function offsetIn(input: Uint8Array, random: Prng): number {
  return random.integer(0, Math.max(0, input.length - 1));
}

function replace(input: Buffer, offset: number, removed: number, added: Uint8Array): Buffer {
  return Buffer.concat([input.subarray(0, offset), added, input.subarray(offset + removed)]);
}

function overwrite(input: Buffer, offset: number, bytes: Uint8Array): Buffer {
  const copy = Buffer.from(input);
  copy.set(bytes.subarray(0, copy.length - offset), offset);
  return copy;
}

const truncate: Mutation = (input, random) => input.subarray(0, offsetIn(input, random));

const flipBit: Mutation = (input, random) => {
  const offset = offsetIn(input, random);
  return overwrite(input, offset, Buffer.of((input[offset] ?? 0) ^ (1 << random.integer(0, 7))));
};

const setSpecialByte: Mutation = (input, random) =>
  overwrite(input, offsetIn(input, random), Buffer.of(random.pick(SPECIAL_BYTES)));

const setRandomBytes: Mutation = (input, random) =>
  overwrite(input, offsetIn(input, random), randomBytes(random, random.integer(1, 4)));

const insertOrRemove: Mutation = (input, random) => {
  const added = randomBytes(random, random.integer(0, 3));
  return replace(input, random.integer(0, input.length), random.integer(0, 3), added);
};

/** Overwrites a possible length field with an extreme value, in either byte order. */
const setExtremeLength: Mutation = (input, random) => {
  const offset = offsetIn(input, random);
  const width = random.pick([1, 2, 4, 6, 8]);
  const limit = 1n << BigInt(8 * width);
  const remaining = BigInt(input.length - offset - width + random.integer(-1, 1));
  const value = random.pick([0n, 1n, limit - 1n, limit / 2n, limit / 2n - 1n, remaining]);
  const field = Buffer.alloc(8);
  field.writeBigUInt64LE(BigInt.asUintN(64, value));
  const bytes = field.subarray(0, width);
  return overwrite(input, offset, random.happens(0.5) ? bytes.reverse() : bytes);
};

const splice: Mutation = (input, random, samples) => {
  const other = random.pick(samples);
  const start = offsetIn(other, random);
  const part = other.subarray(start, random.integer(start, other.length));
  const removed = random.pick([0, part.length, input.length]);
  return replace(input, offsetIn(input, random), removed, part);
};

const append: Mutation = (input, random, samples) => Buffer.concat([input, random.pick(samples)]);

const nest: Mutation = (input, random) => {
  const levels = Buffer.from(random.pick(OPENERS).repeat(random.pick(DEPTHS)), 'latin1');
  return replace(input, offsetIn(input, random), 0, levels);
};

const replaceWithNoise: Mutation = (_input, random) => randomBytes(random, random.integer(0, 64));

/** Small mutations are listed twice, because they get past the first checks of a parser more often. */
const MUTATIONS: readonly Mutation[] = [
  ...[truncate, flipBit, setSpecialByte, setExtremeLength].flatMap((one) => [one, one]),
  ...[setRandomBytes, insertOrRemove, splice, append, nest, replaceWithNoise],
];

/** Returns a copy of `input` with one to four mutations. Splices take their bytes from `samples`. */
export function mutate(
  input: Uint8Array,
  random: Prng,
  samples: readonly Uint8Array[] = [input],
): Buffer {
  let result: Buffer = Buffer.from(input);
  for (let left = random.pick([1, 1, 1, 2, 2, 4]); left > 0; left -= 1) {
    result = random.pick(MUTATIONS)(result, random, samples);
  }
  return result;
}
