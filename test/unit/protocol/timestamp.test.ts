import { deepStrictEqual } from 'node:assert';
import test from 'ava';
import { unpack } from '../../../lib/protocol/msgpack/decode.ts';
import { pack, packPortable } from '../../../lib/protocol/msgpack/encode.ts';
import { Raw } from '../../../lib/protocol/msgpack/raw.ts';
import { exactTime } from '../../../lib/protocol/msgpack/timestamp.ts';
import fc from '../../support/fast-check.ts';

const bytesOf = (hex: string): Buffer => Buffer.from(hex.replaceAll(' ', ''), 'hex');

function decode(bytes: Uint8Array): unknown {
  const result = unpack(bytes);
  if (typeof result === 'string') throw new Error(result);
  return result.value;
}

const TIMESTAMPS: readonly (readonly [hex: string, seconds: number, nanoseconds: number])[] = [
  ['d6ff 00000001', 1, 0],
  ['d7ff 1d6f2800 6553f100', 1_700_000_000, 123_456_000],
  ['d7ff 00000004 00000000', 0, 1],
  ['d7ff 00000001 00000000', 2 ** 32, 0],
  ['d7ff 00000000 00000001', 1, 0],
  ['c70cff 3b9ac9ff ffffffffffffffff', -1, 999_999_999],
  ['c70cff 000f4240 ffffffffffffffff', -1, 1_000_000],
  ['c70cff 00000000 0000000000000001', 1, 0],
  ['c704ff 00000001', 1, 0],
  ['c708ff 00000001 00000000', 2 ** 32, 0],
  ['c8000cff 00000001 0000000000000001', 1, 1],
  ['c900000004ff 00000001', 1, 0],
  ['c70cff 3b9aca00 0000000000000001', 2, 0],
];

test('a timestamp decodes to a plain Date whose exact time is available', (t) => {
  for (const [hex, seconds, nanoseconds] of TIMESTAMPS) {
    const date = decode(bytesOf(hex)) as Date;
    deepStrictEqual(date, new Date(seconds * 1000 + Math.floor(nanoseconds / 1e6)));
    t.deepEqual(Reflect.ownKeys(date), [], hex);
    t.deepEqual(exactTime(date), { seconds, nanoseconds }, hex);
  }
});

test('a timestamp is written back unchanged when it is alone, nested or a map key', (t) => {
  for (const [hex] of TIMESTAMPS) {
    for (const bytes of [hex, `81 a161 91 ${hex}`, `81 ${hex} 01`].map(bytesOf)) {
      t.deepEqual(pack(decode(bytes)), bytes, hex);
      t.deepEqual(packPortable(decode(bytes)), bytes, hex);
    }
  }
});

test('any payload of the timestamp type is written back unchanged, valid or not', async (t) => {
  const byte = fc.oneof(fc.constantFrom(0, 0, 0xff), fc.nat(255));
  const shapes = { d4ff: 1, d6ff: 4, d7ff: 8, c70cff: 12, c708ff: 8, c700ff: 0 };
  const shape = fc.constantFrom(...Object.entries(shapes));
  const payload = fc.array(byte, { minLength: 12, maxLength: 12 });
  await fc.assert(
    fc.property(shape, payload, ([header, length], data) => {
      const bytes = Buffer.concat([bytesOf(header), Buffer.from(data.slice(0, length))]);
      t.is(pack(decode(bytes)).toString('hex'), bytes.toString('hex'));
    }),
    { numRuns: 2000, seed: 1 },
  );
});

test('a timestamp outside the range of Date decodes to Raw', (t) => {
  const bytes = bytesOf('c70cff 00000000 7fffffffffffffff');
  t.deepEqual(decode(bytes), new Raw(bytes));
});

test('a decoded Date is written with its new time after it is changed', (t) => {
  const date = decode(bytesOf('d7ff 1d6f2800 6553f100')) as Date;
  date.setTime(2000);
  t.deepEqual(pack(date), bytesOf('d6ff 00000002'));
  t.deepEqual(exactTime(date), { seconds: 2, nanoseconds: 0 });
  date.setTime(Number.NaN);
  t.throws(() => pack(date), { message: 'the value is an invalid date; use null' });
});

test('a decoded Date keeps its precision when the received frame is overwritten', (t) => {
  const frame = bytesOf('d7ff 1d6f2800 6553f100');
  const date = decode(frame);
  frame.fill(0);
  t.deepEqual(pack(date), bytesOf('d7ff 1d6f2800 6553f100'));
});
