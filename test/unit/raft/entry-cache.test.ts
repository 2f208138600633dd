import test from 'ava';
import {
  concatRecords,
  type Entry,
  makeEntries,
  recordBytes,
} from '../../../lib/raft/log/entry.ts';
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

test('the entry cache releases the buffer of a large append when it packs the entries', (t) => {
  const payloads = Array.from({ length: 25 }, (_, i) => ({ payload: Buffer.alloc(100_000, i) }));
  const entries = makeEntries(1, 1, 'command', payloads);
  const cache = new EntryCache(1, entries);
  cache.pack(25);
  t.false([...cache].some(({ run }) => run === entries[0]?.run));
  t.true(concatRecords(cache.between(1, 25)).equals(concatRecords(entries)));
  t.is(cache.lastIndexWithin(3, 1_000_000), 11);
});

test('entries that the cache has returned stay intact when their block is reused', (t) => {
  const append = (index: number): readonly Entry[] =>
    makeEntries(index, 1, 'command', [{ payload: Buffer.alloc(600_000, index) }]);
  const cache = new EntryCache(1, [...append(1), ...append(2)]);
  cache.pack(2);
  const returned = cache.between(2, 2);
  cache.dropBefore(3);
  for (const index of [3, 4]) cache.push(append(index));
  cache.pack(4);
  t.true(concatRecords(returned).equals(concatRecords(append(2))));
});

test('the entry cache releases the same entries, however they were appended', (t) => {
  const append = (first: number, count: number): readonly Entry[] =>
    makeEntries(first, 1, 'command', Array(count).fill({ payload: Buffer.alloc(1000) }));
  for (const entries of [append(1, 8), [1, 3, 5, 7].flatMap((first) => append(first, 2))]) {
    const cache = new EntryCache(1, entries);
    const releaseUpTo = (upTo: number, keptBytes: number): number => {
      cache.release(upTo, keptBytes);
      return cache.first;
    };
    t.is(releaseUpTo(8, 5000), 1);
    t.is(releaseUpTo(3, 0), 4);
    t.is(releaseUpTo(8, 2500), 7);
    t.is(releaseUpTo(8, 0), 9);
    t.is(cache.bytes, 0);
  }
});

test('the entry cache rejects entries whose indexes do not follow its own', (t) => {
  const entries = makeEntries(5, 1, 'command', [{ payload: Buffer.alloc(1) }]);
  for (const first of [4, 6])
    t.throws(() => new EntryCache(first, entries), { message: /consecutive indexes/ });
});
