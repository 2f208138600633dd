import test from 'ava';
import { xxhash32 } from '../../../lib/util/xxhash.ts';

function hashOf(text: string, seed = 0): number {
  const bytes = new TextEncoder().encode(`..${text}..`);
  return xxhash32(new DataView(bytes.buffer), 2, bytes.length - 2, seed) >>> 0;
}

test('xxhash32 returns the values of the reference implementation', (t) => {
  t.is(hashOf(''), 0x02cc_5d05);
  t.is(hashOf('abc'), 0x32d1_53ff);
  t.is(hashOf('Nobody inspects the spammish repetition'), 0xe229_3b2f);
});

test('xxhash32 changes with any bit of its input, and with its seed', (t) => {
  const view = new DataView(new ArrayBuffer(55));
  const hashes = new Set([xxhash32(view, 0, 55, 0), xxhash32(view, 0, 55, 1)]);
  for (let bit = 0; bit < 55 * 8; bit += 1) {
    view.setUint8(bit >> 3, 1 << (bit & 7));
    hashes.add(xxhash32(view, 0, 55, 0));
    view.setUint8(bit >> 3, 0);
  }
  t.is(hashes.size, 2 + 55 * 8);
});
