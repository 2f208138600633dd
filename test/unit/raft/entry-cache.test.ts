import test from 'ava';
import { type Entry, makeEntries, recordBytes } from '../../../lib/raft/log/entry.ts';
import { EntryCache } from '../../../lib/raft/log/entry-cache.ts';
import { fraction, nextRandom } from '../../../lib/util/random.ts';

/** The window of a log beside a plain list of the same entries. */
test('the entries in memory are the same however they came, and whatever was let go', (t) => {
  let random = 7;
  const below = (limit: number): number => {
    random = nextRandom(random);
    return Math.floor(fraction(random) * limit);
  };
  for (let round = 0; round < 40; round += 1) {
    const window = new EntryCache(1, []);
    let [first, next, settled] = [1, 1, 0];
    let list: Entry[] = [];
    for (let i = 0; i < 60; i += 1) {
      const size = below(10) === 0 ? 20_000 : 50;
      const payloads = Array.from({ length: 1 + below(9) }, () => {
        return { payload: Buffer.alloc(below(size), i) };
      });
      const came = makeEntries(next, 1, 'command', payloads);
      window.push(came);
      list.push(...came);
      next += came.length;
      if (below(4) === 0) {
        next = settled + 1 + below(next - settled);
        window.truncate(next);
        list = list.filter(({ index }) => index < next);
      }
      settled += below(next - settled);
      window.pack(settled);
      if (below(3) === 0) {
        const bytesMax = below(100_000);
        window.evict(settled, bytesMax);
        if (recordBytes(list) * 4 > bytesMax * 5) {
          while (recordBytes(list) > bytesMax && first <= settled)
            first = list.splice(0, 1).length + first;
        }
      }
      const [from, to] = [below(next + 2), below(next + 2)];
      const wanted = list.filter(({ index }) => index >= from && index <= to);
      const records = (entries: readonly Entry[]): unknown =>
        entries.map(({ index, term, kind, record }) => [index, term, kind, record.toString('hex')]);
      t.deepEqual(records(window.between(from, to)), records(wanted));
      t.is(window.bytesBetween(from, to), recordBytes(wanted));
      t.deepEqual([window.first, window.bytes], [first, recordBytes(list)]);
    }
  }
});

test('nothing is evicted that is not released yet, also right after a snapshot', (t) => {
  const payload = Buffer.alloc(1000);
  const window = new EntryCache(10, makeEntries(10, 1, 'command', Array(5).fill({ payload })));
  window.evict(7, 0);
  t.is(window.first, 10);
});
