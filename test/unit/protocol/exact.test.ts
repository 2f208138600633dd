import { inspect } from 'node:util';
import test from 'ava';
import { unpack } from '../../../lib/protocol/msgpack/decode.ts';
import { pack, packExact, packNamed } from '../../../lib/protocol/msgpack/encode.ts';
import { toJson, toText } from '../../../lib/protocol/msgpack/to-text.ts';
import fc from '../../support/fast-check.ts';
import { KEPT, REJECTED } from './samples.ts';
import { anyValue } from './values.ts';

test('packExact keeps plain data, public fields and the result of toJSON', (t) => {
  for (const [value, expected] of KEPT)
    t.deepEqual(unpack(packExact(value)), { value: expected }, inspect(value));
});

test('packExact rejects what would change, with its path and a conversion', (t) => {
  for (const [value, reason] of REJECTED) {
    const error = t.throws(() => packNamed('value', value), { message: /^value/ }, `${reason}`);
    t.regex(error.message.slice('value'.length), reason);
  }
});

test('packExact writes the same bytes as pack', async (t) => {
  await fc.assert(
    fc.property(anyValue, (value) => void t.deepEqual(packExact(value), pack(value))),
  );
});

test('packExact calls no getter of a class, which may load a relation', (t) => {
  class Order {
    id = 1;
    get customer(): never {
      throw new Error('the getter was called');
    }
  }
  t.deepEqual(unpack(packExact(new Order())), { value: { id: 1 } });
});

test('the JSON of the commands keeps the sign of zero, and marks a large float as one', (t) => {
  t.is(toJson([-0, 1.2345678901234568e18]), '[-0.0,1.2345678901234568e+18]');
  t.is(toText([-0, 1.2345678901234568e18]), '[-0,1.2345678901234568e+18]');
});
