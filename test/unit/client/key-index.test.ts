import test from 'ava';
import { KeyIndex } from '../../../lib/client/requests/order/key-index.ts';
import { findNamedKeys, type NamedKeys } from '../../../lib/client/requests/order/named-keys.ts';
import { Prng } from '../../../lib/sim/prng.ts';

const key = (name: string) => findNamedKeys('put', { key: name }) as NamedKeys;
const range = (bounds: Record<string, string>) =>
  findNamedKeys('delete.range', bounds) as NamedKeys;

/** Returns an index whose calls are numbers. */
function createIndex() {
  const index = new KeyIndex<{ id: number; hasEnded: boolean; named: NamedKeys }>();
  const calls = new Map<number, Parameters<typeof index.add>[0]>();
  return {
    add(id: number, named: NamedKeys): number[] {
      const call = { id, hasEnded: false, named };
      calls.set(id, call);
      return index
        .add(call, named)
        .map((it) => it.id)
        .sort((a, b) => a - b);
    },
    end(id: number): void {
      const call = calls.get(id) as Parameters<typeof index.add>[0];
      call.hasEnded = true;
      index.remove(call, call.named);
    },
  };
}

test('the key index finds the newest calls that overlap a new one, in the byte order of keys', (t) => {
  const index = createIndex();
  const calls: [NamedKeys, number[]][] = [
    [key('a/1'), []],
    [key('a/1'), [0]],
    [key('b'), []],
    [range({ prefix: 'a/' }), [1]],
    [key('a/1'), [3]],
    [range({ from: 'a/5', to: 'b' }), [3]],
    [key('a/7'), [5]],
    [range({ from: '\ufffd' }), []],
    [key('😀'), [7]],
    [key('é'), []],
    [range({ from: 'b', to: 'a' }), []],
  ];
  for (const [i, [named, earlier]] of calls.entries()) t.deepEqual(index.add(i, named), earlier);
  for (const i of calls.keys()) index.end(i);
  t.deepEqual(index.add(-1, range({})), []);
});

test('a call follows only the calls for its own keys, however many ranges and keys are pending', (t) => {
  const index = createIndex();
  for (let i = 0; i < 2000; i += 1) {
    t.deepEqual(index.add(2 * i, key(`${i}`)), []);
    t.deepEqual(index.add(2 * i + 1, range({ prefix: `${i}/` })), []);
  }
  t.deepEqual(index.add(-1, key('other')), []);
  t.deepEqual(index.add(-2, key('7/x')), [15]);
  t.deepEqual(index.add(-3, key('7')), [14]);
});

test('the key index agrees with a table of every key while random calls start and end', (t) => {
  const random = new Prng(1);
  const names = [...'abcdefghijklmnopqrstuvwxyz'];
  // The place 2i is the key `names[i]`, and 2i + 1 stands for all keys between it and the next.
  const newest = new Map<number, number>();
  const index = createIndex();
  let endedCount = 0;
  for (let id = 0; id < 3000; id += 1) {
    const from = random.integer(0, 20);
    const to = random.happens(0.3) ? from + random.integer(1, 4) : null;
    const places = Array.from({ length: to ? 2 * (to - from) : 1 }, (_, i) => 2 * from + i);
    const expected = new Set(places.map((place) => newest.get(place) ?? -1));
    const [first = '', end = ''] = [names[from], names[to ?? 0]];
    t.deepEqual(
      index.add(id, to ? range({ from: first, to: end }) : key(first)),
      [...expected].filter((it) => it >= endedCount).sort((a, b) => a - b),
    );
    for (const place of places) newest.set(place, id);
    while (endedCount <= id && random.happens(id % 200 < 100 ? 0.2 : 0.7)) index.end(endedCount++);
  }
});
