import test, { type ExecutionContext } from 'ava';
import { NEW_QUEUE, type Queue } from '../../../../lib/kv/queues/queue.ts';
import { KEY_ROWS } from '../../../../lib/kv/queues/tables/job-keys.ts';
import { NameIndex } from '../../../../lib/kv/queues/tables/name-index.ts';
import { Prng } from '../../../../lib/sim/prng.ts';
import { FileTables } from '../../../sim/env/file-tables.ts';

function setUp(ready = 0) {
  const tables = new FileTables();
  const [table, catalog] = [
    tables.open('t'),
    { findById: () => ({ ...NEW_QUEUE, ready }) as unknown as Queue },
  ];
  const open = (base?: NameIndex<number>) =>
    new NameIndex(base ? tables.open('fork') : table, KEY_ROWS, catalog, base);
  return { tables, open, index: open() };
}

for (const [size, ready] of Object.entries({ small: 0, large: 1_000_000 })) {
  test(`names of a ${size} queue that come and go between two flushes cost no writes`, (t) => {
    const { tables, index } = setUp(ready);
    tables.transaction(() => {
      for (let id = 1; id <= 100; id += 1) {
        t.is(index.get(1, `k${id}`), null);
        index.set(1, `k${id}`, id);
        index.set(1, `k${id - 1}`, null);
      }
      index.flush();
    });
    t.is(tables.countWrites('t'), 1);
  });
}

test('a dry run sees the cached names and its own changes, and changes nothing', (t) => {
  const { tables, index, open } = setUp();
  const fork = open(index);
  tables.transaction(() => {
    for (const name of ['a', 'b']) index.set(1, name, index.get(1, name) ?? 7);
    fork.set(1, 'a', null);
    fork.set(1, 'c', 8);
  });
  const read = (from: typeof index) => ['a', 'b', 'c'].map((name) => from.get(1, name));
  t.deepEqual(
    [read(fork), read(index)],
    [
      [null, 7, 8],
      [7, 7, null],
    ],
  );
});

function compareWithMap(t: ExecutionContext, ready: number): void {
  const [{ tables, open }, random, model] = [setUp(ready), new Prng(1), new Map<string, number>()];
  let [index, mismatches] = [open(), 0];
  for (let round = 0; round < 30; round += 1) {
    // Long names overflow the cache.
    const padding = 'é'.repeat(round % 3 === 0 ? 500 : 1);
    tables.transaction(() => {
      for (let i = 0; i < 3000; i += 1) {
        const [queueId, name] = [
          random.integer(1, round % 4 === 0 ? 1 : 3),
          `${random.integer(1, 600)}${padding}`,
        ];
        if (index.get(queueId, name) !== (model.get(`${queueId} ${name}`) ?? null)) mismatches += 1;
        const value = random.happens(round % 6 < 3 ? 0.9 : 0.1) ? i + 1 : null;
        index.set(queueId, name, value);
        if (value === null) model.delete(`${queueId} ${name}`);
        else model.set(`${queueId} ${name}`, value);
      }
      const names = [...model.keys()].filter((it) => it >= '1 3' && it < '2').sort();
      t.deepEqual(
        index.list(1, '3', 50),
        names.slice(0, 50).map((it) => it.slice(2)),
      );
      index.flush();
    });
    if (round % 7 === 0) index = open();
    t.is([...tables.open('t').keys(null, null)].length, model.size);
  }
  t.is(mismatches, 0);
}

// A queue of 100 jobs enters the cache after it has had changes, and one of a million never does.
for (const ready of [0, 100, 1_000_000]) {
  test(`the index of queues with ${ready} jobs matches a map, also after a restart`, (t) =>
    compareWithMap(t, ready));
}
