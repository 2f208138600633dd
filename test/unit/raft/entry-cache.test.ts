import test from 'ava';
import { type Entry, makeEntries, recordBytes } from '../../../lib/raft/log/entry.ts';
import { EntryCache } from '../../../lib/raft/log/entry-cache.ts';
import { fraction, nextRandom } from '../../../lib/util/random.ts';

/** Compares the entry cache with a plain array of the same entries. */
test('the entry cache matches a plain array under random appends, truncations and evictions', (t) => {
  let random = 7;
  const below = (limit: number): number => {
    random = nextRandom(random);
    return Math.floor(fraction(random) * limit);
  };
  for (let round = 0; round < 40; round += 1) {
    const cache = new EntryCache(1, []);
    let [first, next, packed] = [1, 1, 0];
    let list: Entry[] = [];
    for (let i = 0; i < 60; i += 1) {
      const size = below(10) === 0 ? 20_000 : 50;
      const payloads = Array.from({ length: 1 + below(9) }, () => {
        return { payload: Buffer.alloc(below(size), i) };
      });
      const appended = makeEntries(next, 1, 'command', payloads);
      cache.push(appended);
      list.push(...appended);
      next += appended.length;
      if (below(4) === 0) {
        next = packed + 1 + below(next - packed);
        cache.truncate(next);
        list = list.filter(({ index }) => index < next);
      }
      packed += below(next - packed);
      cache.pack(packed);
      if (below(3) === 0) {
        const bytesMax = below(100_000);
        cache.evict(packed, bytesMax);
        if (recordBytes(list) * 4 > bytesMax * 5) {
          while (recordBytes(list) > bytesMax && first <= packed)
            first = list.splice(0, 1).length + first;
        }
      }
      const [from, to] = [below(next + 2), below(next + 2)];
      const wanted = list.filter(({ index }) => index >= from && index <= to);
      const records = (entries: readonly Entry[]): unknown =>
        entries.map(({ index, term, kind, record }) => [index, term, kind, record.toString('hex')]);
      t.deepEqual(records(cache.between(from, to)), records(wanted));
      t.is(cache.bytesBetween(from, to), recordBytes(wanted));
      t.deepEqual([cache.first, cache.bytes], [first, recordBytes(list)]);
    }
  }
});

test('the entry cache never evicts unapplied entries, even right after a snapshot', (t) => {
  const payload = Buffer.alloc(1000);
  const cache = new EntryCache(10, makeEntries(10, 1, 'command', Array(5).fill({ payload })));
  cache.evict(7, 0);
  t.is(cache.first, 10);
});
