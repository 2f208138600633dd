import { join } from 'node:path';
import { inspect, isDeepStrictEqual } from 'node:util';
import test from 'ava';
import fc from 'fast-check';
import { ByteSlice } from '../../../lib/kv/engine/byte-slice.ts';
import type { Table, Tables } from '../../../lib/kv/engine/store.ts';
import { WriteBackStore } from '../../../lib/kv/engine/write-back-store.ts';
import { LmdbStore } from '../../../lib/kv/lmdb/store.ts';
import { KEY_DRAFT_MERGER, KeyTable } from '../../../lib/kv/tables/keys.ts';
import { MemoryTables } from '../../../lib/sim/env/tables-memory.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { testConformance } from './store.conformance.ts';

const undamaged = (): void => {
  throw new Error('no damage was expected');
};

testConformance(test, 'memory', () => new MemoryTables());
testConformance(test, 'LMDB', (t) => new LmdbStore(join(temporaryDirectory(t), 'db'), undamaged));

test('LMDB and its twin in memory hold the same rows after the same writes', async (t) => {
  const lmdb = new LmdbStore(join(temporaryDirectory(t), 'db'), undamaged);
  const memory = new MemoryTables();
  const sides = [lmdb.open('t'), memory.open('t')] as const;
  const key = fc.uint8Array({ minLength: 1, maxLength: 3 });
  const write = fc.record({ key, value: fc.option(fc.uint8Array({ maxLength: 9 })) });
  const run = fc.record({ writes: fc.array(write), fails: fc.boolean(), from: key, to: key });
  fc.assert(
    fc.property(fc.array(run, { maxLength: 5 }), (runs) => {
      for (const { writes, fails, from, to } of runs) {
        for (const [i, tables] of [lmdb, memory].entries()) {
          const table = sides[i === 0 ? 0 : 1];
          attempt(tables, () => {
            for (const { key, value } of writes) {
              if (value) table.put(key, value);
              else table.remove(key);
            }
            if (fails) throw FAILURE;
          });
        }
        for (const order of ['rising', 'falling'] as const) {
          const [one, two] = sides.map((table) => [...table.rows(from, to, order)]);
          same(one, two);
        }
      }
      const [one, two] = sides.map((table) => [...table.rows(null, null)]);
      same(one, two);
    }),
    { numRuns: 200 },
  );
  await lmdb.close();
  t.pass();
});

test('tables that keep writes back show the same, and so does the store below once they are opened anew', async (t) => {
  const key = fc.oneof(
    fc.uint8Array({ minLength: 1, maxLength: 3 }),
    fc.nat(30).map((n) => Buffer.from(`key/${n}`)),
  );
  const large = fc.constantFrom(...[1, 2].map((fill) => Buffer.alloc(9000, fill)));
  const value = fc.oneof({ weight: 3, arbitrary: fc.uint8Array({ maxLength: 9 }) }, large);
  const write = fc.record({ key, value: fc.option(value) });
  const step = fc.record({
    writes: fc.array(write, { maxLength: 30 }),
    next: fc.constantFrom('read', 'write', 'copy', 'open', 'die'),
    bounds: fc.tuple(fc.option(key), fc.option(key)),
  });
  const sizes = fc.constantFrom(150, 1500);
  const run = fc.array(step, { maxLength: 12 });
  await fc.assert(
    fc.asyncProperty(run, fc.boolean(), sizes, async (steps, isSpread, generationBytes) => {
      const limits = { rows: 8, bytes: 1000, generationBytes };
      const [plain, below] = [new MemoryTables(), new MemoryTables()];
      const expected = plain.open('t');
      const drafts = isSpread ? KEY_DRAFT_MERGER : undefined;
      let staged = new WriteBackStore(below, limits);
      let table = staged.open('t', drafts);
      let rev = 0;
      /** What each transaction left, since the tables were opened. */
      let past = [[...expected.rows(null, null)]];
      for (const { writes, next, bounds } of steps) {
        const write = (some: typeof writes): void => {
          const leases = [[plain, expected] as const, [staged, table] as const].map(
            ([tables, side]) => {
              const found: number[] = [];
              tables.transaction(() => {
                for (const [i, { key, value }] of some.entries()) {
                  if (!value) side.remove(key);
                  else if (isSpread) found.push(putValue(side, key, value, rev + i + 1));
                  else side.put(key, value);
                }
              });
              return found;
            },
          );
          same(leases[0], leases[1]);
          rev += some.length;
          past.push([...expected.rows(null, null)]);
        };
        write(writes);
        // what is read is no draft any more, so this is not always done
        for (const order of next === 'read' ? (['rising', 'falling'] as const) : []) {
          same([...table.rows(...bounds, order)], [...expected.rows(...bounds, order)]);
          for (const { key } of writes) same(table.get(key), expected.get(key));
        }
        const all = [...expected.rows(null, null)];
        if (next === 'copy') {
          const meanwhile = writes.map(({ key }, i) => ({
            key,
            value: writes[i + 1]?.value ?? null,
          }));
          const copied = new MemoryTables();
          await staged.checkpoint(
            () => copied.restore(below.image()),
            async () => write(meanwhile.splice(0, 3)),
          );
          same([...copied.open('t').rows(null, null)], all);
          same([...table.rows(null, null)], [...expected.rows(null, null)]);
        }
        if (next === 'open' || next === 'die') {
          if (next === 'open') await staged.close();
          const reader = new WriteBackStore(below, limits);
          const found = [...reader.open('t', drafts).rows(null, null)];
          staged = new WriteBackStore(below, limits);
          table = staged.open('t', drafts);
          // what the store did not get yet is in the log
          const kept =
            next === 'open' ? all : past.findLast((rows) => isDeepStrictEqual(rows, found));
          same(found, kept);
          plain.transaction(() => {
            for (const { key } of all) expected.remove(key);
            for (const { key, value } of found) expected.put(key, value);
          });
          past = [found];
        }
      }
    }),
    { numRuns: 500 },
  );
  t.pass();
});

/** Keys have leases after the first of these. @returns the lease before. */
function putValue(table: Table, key: Uint8Array, value: Uint8Array, rev: number): number {
  const isLeased = rev > 15;
  const lease = isLeased ? rev % 3 : 0;
  return new KeyTable(table).put(new ByteSlice(key), new ByteSlice(value), rev, lease, !isLeased);
}

const FAILURE = new Error('this transaction fails');

function same(one: unknown, two: unknown): void {
  if (!isDeepStrictEqual(one, two)) throw new Error(`${inspect(one)} is not ${inspect(two)}`);
}

function attempt(tables: Tables, work: () => undefined): void {
  try {
    tables.transaction(work);
  } catch (reason) {
    if (reason !== FAILURE) throw reason;
  }
}
