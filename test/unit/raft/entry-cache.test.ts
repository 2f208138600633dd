import test from 'ava';
import { type Entry, makeEntries, recordBytes } from '../../../lib/raft/log/entry.ts';
import { EntryCache } from '../../../lib/raft/log/entry-cache.ts';
import { fraction, nextRandom } from '../../../lib/util/random.ts';

test('the entry cache matches a plain array under random appends, truncations and evictions', (t) => {
  let random = 7;
  const randomBelow = (limit: number): number => {
    random = nextRandom(random);
    return Math.floor(fraction(random) * limit);
  };
  for (let round = 0; round < 40; round += 1) {
    const cache = new EntryCache(1, []);
    let [first, next, packedUpTo] = [1, 1, 0];
    let model: Entry[] = [];
    for (let i = 0; i < 60; i += 1) {
      const size = randomBelow(10) === 0 ? 20_000 : 50;
      const payloads = Array.from({ length: 1 + randomBelow(9) }, () => {
        return { payload: Buffer.alloc(randomBelow(size), i) };
      });
      const appended = makeEntries(next, 1, 'command', payloads);
      cache.push(appended);
      model.push(...appended);
      next += appended.length;
      if (randomBelow(4) === 0) {
        next = packedUpTo + 1 + randomBelow(next - packedUpTo);
        cache.truncate(next);
        model = model.filter(({ index }) => index < next);
      }
      packedUpTo += randomBelow(next - packedUpTo);
      cache.pack(packedUpTo);
      if (randomBelow(3) === 0) {
        const bytesMax = randomBelow(100_000);
        cache.evict(packedUpTo, bytesMax);
        if (recordBytes(model) * 4 > bytesMax * 5) {
          while (recordBytes(model) > bytesMax && first <= packedUpTo)
            first = model.splice(0, 1).length + first;
        }
      }
      const [from, to] = [randomBelow(next + 2), randomBelow(next + 2)];
      const expected = model.filter(({ index }) => index >= from && index <= to);
      const records = (entries: readonly Entry[]): unknown =>
        entries.map(({ index, term, kind, record }) => [index, term, kind, record.toString('hex')]);
      t.deepEqual(records(cache.between(from, to)), records(expected));
      t.is(cache.bytesBetween(from, to), recordBytes(expected));
      t.deepEqual([cache.first, cache.bytes], [first, recordBytes(model)]);
    }
  }
});

test('the entry cache never evicts unapplied entries, even right after a snapshot', (t) => {
  const payload = Buffer.alloc(1000);
  const cache = new EntryCache(10, makeEntries(10, 1, 'command', Array(5).fill({ payload })));
  cache.evict(7, 0);
  t.is(cache.first, 10);
});
