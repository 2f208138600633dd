import test from 'ava';
import { VerifiedGaps } from '../../../lib/kv/lmdb/verified-gaps.ts';

test('only the keys strictly inside a verified gap need no further verification', (t) => {
  const gaps = new VerifiedGaps();
  const listIncluded = () =>
    [1, 2, 3, 4, 5, 6, 7, 8, 9].filter((it) => gaps.includes(Buffer.of(it)));
  gaps.add(Buffer.of(9), { below: Buffer.of(8), above: null });
  gaps.add(Buffer.of(5), { below: Buffer.of(4), above: Buffer.of(7) });
  t.deepEqual(listIncluded(), [5, 6, 9]);
  gaps.add(Buffer.of(1), { below: null, above: Buffer.of(2) });
  t.deepEqual(listIncluded(), [1, 5, 6, 9]);
  gaps.clear();
  t.deepEqual(listIncluded(), []);
});
