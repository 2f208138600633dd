import assert from 'node:assert/strict';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { KEY_BYTES_MAX } from '../../../lib/kv/engine/store.ts';
import { Defragmentation } from '../../../lib/kv/lmdb/defragment.ts';
import { readMetaPage } from '../../../lib/kv/lmdb/file-checks.ts';
import type { FillPlan } from '../../../lib/kv/lmdb/page-fill.ts';
import { LmdbStore } from '../../../lib/kv/lmdb/store.ts';
import { verifyAndMeasure } from '../../../lib/kv/lmdb/verify-file.ts';
import { runLength } from '../../support/run-length.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { seededRandom } from '../../unit/storage/wal-fixture.ts';

/** A key, and the size of its value or null for a removal. */
type Write = readonly [key: string, bytes: number | null];

const damaged = (reason: string): Error => new Error(reason);

/** A table in a real LMDB file, and the rows that it must hold. */
class CheckedTable {
  readonly path: string;
  readonly rows = new Map<string, Buffer>();
  store: LmdbStore;

  constructor(t: ExecutionContext) {
    this.path = join(temporaryDirectory(t), 'db');
    this.store = new LmdbStore(this.path, assert.fail, { rowBytesOf: () => 0 });
    for (const name of ['empty', 'rows']) this.store.open(name);
    t.teardown(() => this.store.close());
  }

  get plan(): FillPlan {
    return this.store.measure().plans.get('rows') as FillPlan;
  }

  write(writes: readonly Write[]): void {
    const table = this.store.open('rows');
    this.store.transaction(() => {
      for (const [key, bytes] of new Map(writes)) {
        if (bytes === null) this.rows.delete(key);
        else this.rows.set(key, Buffer.alloc(bytes, `${bytes} ${key}`));
        const value = this.rows.get(key);
        if (value) table.put(Buffer.from(key), value);
        else table.remove(Buffer.from(key));
      }
    });
    this.store.measure();
  }

  remove(isChosen: (key: string) => boolean): void {
    this.write([...this.rows.keys()].filter(isChosen).map((key) => [key, null]));
  }

  /** @param onStep Called between the steps of the copy. */
  defragment(onStep = (): void => {}): Promise<void> {
    const isInterrupted = (): boolean => {
      onStep();
      return false;
    };
    return new Defragmentation(this.store, this.path, undefined, isInterrupted).run();
  }

  /** Verifies the pages, the checksums and the counted bytes, and reads every row through LMDB. */
  async reopen(): Promise<void> {
    const counted = this.plan.rowBytes;
    await this.store.close();
    const rowBytes = await verifyAndMeasure({ path: this.path, damaged });
    const rowBytesOf = (name: string): number => rowBytes.get(name) ?? 0;
    this.store = new LmdbStore(this.path, assert.fail, { rowBytesOf });
    assert.equal(counted, rowBytes.get('rows'));
    this.checkRows(this.store);
  }

  checkRows(store: LmdbStore): void {
    const table = store.open('rows');
    assert.deepEqual([...table.keys(null, null)].map(String), [...this.rows.keys()].sort());
    for (const [key, value] of this.rows) assert.ok(table.get(Buffer.from(key))?.equals(value));
  }
}

/** Returns writes whose sizes include the limits of keys, of inline values and of overflow pages. */
function generateWrites(random: () => number, table: CheckedTable, count: number): Write[] {
  const below = (end: number): number => Math.floor(random() * end);
  const pick = <T>(...choices: readonly T[]): T => choices[below(choices.length)] as T;
  const keyBytes = pick(0, 40, 600, KEY_BYTES_MAX, 100 * KEY_BYTES_MAX);
  const sizes = [
    (): number => below(4),
    (): number => below(300),
    (): number => below(2100),
    (key: string): number => 2019 - key.length + below(8),
    (): number => pick(4066, 4094, 8162) + below(5),
    (): number => below(random() < 0.005 ? 2_000_000 : 10_000),
  ];
  const chosen = [pick(...sizes), pick(...sizes)];
  const existing = [...table.rows.keys()];
  const writes = Array.from({ length: count }, (): Write => {
    const fresh = `${below(36 ** pick(1, 6, 6)).toString(36)}`;
    const old = random() < 0.2 ? existing[below(existing.length)] : undefined;
    const key = old ?? fresh.padEnd(Math.min(KEY_BYTES_MAX, below(keyBytes)), '.');
    return [key, random() < 0.05 ? null : pick(...chosen)(key)];
  });
  return random() < 0.5 ? writes : writes.sort(([a], [b]) => (a < b ? -1 : 1));
}

for (let seed = 1; seed <= Number(process.env['REPACK_SEEDS'] ?? runLength(1, 8)); seed += 1) {
  test.serial(
    `a repacked file keeps its rows and takes further writes, seed ${seed}`,
    async (t) => {
      const [random, table] = [seededRandom(seed), new CheckedTable(t)];
      for (let round = 0; round < runLength(1, 3); round += 1) {
        table.write(generateWrites(random, table, random() * runLength(400, 1000)));
        const share = random();
        table.remove(() => random() < share);
        const { leaves } = table.plan;
        await table.defragment();
        t.true(table.plan.leaves <= leaves);
        // The headers of the trees account for all but the meta pages and the list of tables.
        const otherBytes = 3 * readMetaPage(table.path).length;
        t.is(statSync(table.path).size, table.store.measure().usedBytes + otherBytes);
        table.write(generateWrites(random, table, 50));
        let steps = 0;
        await table.defragment(() => {
          if (++steps < 40 && steps % 4 === 0) table.write(generateWrites(random, table, 4));
        });
        await table.reopen();
      }
      await table.defragment();
      // LMDB now merges every page that the copy has built.
      table.remove(() => true);
      t.is(table.store.measure().usedBytes, 0);
      await table.defragment();
      await table.reopen();
    },
  );
}

const ORDERS = {
  ascending: (i: number): number => 2e9 + i,
  descending: (i: number): number => 2e9 - i,
  // These keys also fall between those of the other orders.
  random: (_: number, random: () => number): number => 2e9 + (2 * random() - 1) * 3000,
};
type Order = keyof typeof ORDERS;

const NAMES = Object.keys(ORDERS) as Order[];
const REFILLS = [100, 700, 1500].flatMap((bytes) =>
  NAMES.flatMap((first) => NAMES.toReversed().map((then) => ({ bytes, first, refill: then }))),
);

for (const { bytes, first, refill } of REFILLS.slice(0, runLength(1, REFILLS.length))) {
  const title = `deleting ${first} keys with ${bytes} bytes makes room for ${refill} ones`;
  test.serial(title, async (t) => {
    const [random, table] = [seededRandom(bytes), new CheckedTable(t)];
    let [next, copies] = [0, 0];
    const insert = (order: Order, length: number): void =>
      table.write(Array.from({ length }, () => [ORDERS[order](next++, random).toFixed(6), bytes]));
    insert(first, 3000);
    const limit = table.plan.leaves;
    t.is(table.plan.gain, 0);
    table.remove(() => random() < 0.4);
    const left = table.rows.size;
    for (; copies < 20; copies += 1) {
      while (table.plan.leaves < limit) insert(refill, 40);
      if (table.plan.gain < limit / 32) break;
      await table.defragment();
    }
    const share = (table.rows.size - left) / (3000 - left);
    t.true(share >= 0.85, `only ${share} of the deleted keys fit again`);
    t.true(copies <= 12, `that took ${copies} copies`);
  });
}

test('a defragmentation keeps the leaves of a table that has only grown', async (t) => {
  const table = new CheckedTable(t);
  table.write(Array.from({ length: 300 }, (_, i) => [`${2000 - i}`, 300]));
  const { leaves } = table.plan;
  await table.defragment();
  t.is(table.plan.leaves, leaves);
});

test('a repack wins back the full pages that a few inserts have split', async (t) => {
  const table = new CheckedTable(t);
  table.write(Array.from({ length: 1000 }, (_, i) => [`${1000 + i}`, 100]));
  const { leaves } = table.plan;
  table.write(Array.from({ length: 70 }, (_, i) => [`${1000 + 14 * i}+`, 100]));
  t.true(table.plan.leaves > 1.8 * leaves);
  for (let i = 0; i < 3; i += 1) await table.defragment();
  t.true(table.plan.leaves < 1.4 * leaves);
});

test('a repack is not proposed again if the remaining rows cannot share fewer pages', async (t) => {
  const table = new CheckedTable(t);
  // Two large rows fit in a page, with or without the small ones between them.
  const large = Math.ceil(readMetaPage(table.path).length / 3);
  const sizeOf = (i: number): number => (i % 10 === 0 ? large : Math.floor(large / 30));
  table.write(Array.from({ length: 600 }, (_, i) => [`${1000 + i}`, sizeOf(i)]));
  table.remove((key) => !key.endsWith('0'));
  t.true(table.plan.gain > 0);
  await table.defragment();
  t.is(table.plan.gain, 0);
});

test('a failed transaction does not change the counted size of the rows', async (t) => {
  const table = new CheckedTable(t);
  table.write([['kept', 100]]);
  const rows = table.store.open('rows');
  const fail = (): never => {
    rows.remove(Buffer.from('kept'));
    throw new Error('failed');
  };
  t.throws(() => table.store.transaction(fail), { message: 'failed' });
  await table.reopen();
});
