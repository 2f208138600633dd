import test from 'ava';
import { pack, packAfter } from '../../../lib/protocol/msgpack/encode.ts';
import { writeInteger } from '../../../lib/protocol/typed-json/formats.ts';

const EDGES = [0, 127, 128, 255, 256, 65_535, 65_536, 2 ** 32 - 1, -1, -33, -129];

test('the fast writers of integers give the bytes of the general encoder at each change of format', (t) => {
  for (const value of EDGES) t.deepEqual(writeInteger(BigInt(value)), pack(value), `${value}`);
  t.is(writeInteger(2n ** 32n).toString('hex'), 'cf0000000100000000');
  for (const value of [...EDGES, 2 ** 32, 0.5, -0, Number.NaN])
    t.deepEqual(packAfter(Buffer.of(0x91), [value]), pack([value]), `${value}`);
});
