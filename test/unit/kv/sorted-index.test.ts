import test from 'ava';
import { SortedIndex } from '../../../lib/kv/engine/sorted-index.ts';
import { seededRandom } from '../storage/wal-fixture.ts';

const COUNT = 6000;

const number = (i: number): string => String(i).padStart(8, '0');

/** Key generators. Each maps distinct numbers to distinct keys. */
const KINDS: Readonly<Record<string, (i: number) => string>> = {
  'with a numeric suffix': (i) => `orders/${number(i)}`,
  'with mixed prefixes': (i) =>
    `${['a', 'users/', 'users/by-name/', 'z'.repeat(300)][i % 4]}${number(i)}`,
  'with long common prefixes': (i) => `${number(i % 10)}${'/'.repeat(20)}${i}`,
  'that differ only in trailing zeros': (i) => `${i % 60}${'\0'.repeat(i / 60)}`,
};

for (const [kind, keyOf] of Object.entries(KINDS)) {
  for (const isShuffled of [false, true]) {
    const insertion = isShuffled ? 'in random order' : 'sequentially';
    test(`the index sorts keys ${kind} when they are inserted ${insertion}`, (t) => {
      const random = seededRandom(7);
      const insertions = Array.from({ length: COUNT }, (_, i) => ({
        i,
        at: isShuffled ? random() : i,
      }));
      const keys = insertions.sort((a, b) => a.at - b.at).map(({ i }) => Buffer.from(keyOf(i)));
      const order = new SortedIndex((row, key) => key.set(keys[row] as Buffer));
      const at = (row: number): Buffer => keys[row] as Buffer;
      const present = new Set<number>();

      for (let count = 0; count < COUNT;) {
        const end = Math.min(COUNT, count + 1 + Math.floor(1500 * random() ** 3));
        for (; count < end; count += 1) {
          order.insert(count);
          present.add(count);
        }
        const expected = [...present].sort((a, b) => Buffer.compare(at(a), at(b)));
        const [from, to] = [Math.floor(present.size / 3), Math.floor(present.size / 2)];
        const bounds = [at(expected[from] as number), at(expected[to] as number)] as const;
        t.is(`${[...order.between(null, null, false)]}`, `${expected}`);
        t.is(`${[...order.between(...bounds, false)]}`, `${expected.slice(from, to)}`);
        t.is(`${[...order.between(...bounds, true)]}`, `${expected.slice(from, to).reverse()}`);
        // Removing a run of rows empties whole chunks, sometimes the first or the last.
        const first = random() < 0.3 ? 0 : Math.floor(random() * present.size);
        for (const row of random() < 0.4 ? expected.slice(first, first + 700) : []) {
          order.remove(row);
          present.delete(row);
        }
      }
    });
  }
}
