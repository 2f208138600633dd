import { join } from 'node:path';
import { inspect, isDeepStrictEqual } from 'node:util';
import test from 'ava';
import { ByteSlice } from '../../../lib/kv/engine/byte-slice.ts';
import type { Table, Tables } from '../../../lib/kv/engine/store.ts';
import { WriteBackStore } from '../../../lib/kv/engine/write-back-store.ts';
import { KEY_DRAFT_MERGER, KeyTable } from '../../../lib/kv/keys/key-table.ts';
import { LmdbStore } from '../../../lib/kv/lmdb/store.ts';
import { FileTables } from '../../sim/env/file-tables.ts';
import fc from '../../support/fast-check.ts';
import { runLength } from '../../support/run-length.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { testConformance } from './store.conformance.ts';

const failOnCorruption = (): void => {
  throw new Error('unexpected corruption');
};

testConformance(test, 'memory', () => new FileTables());
testConformance(
  test,
  'LMDB',
  (t) => new LmdbStore(join(temporaryDirectory(t), 'db'), failOnCorruption),
);

test('LMDB and the in-memory store hold the same rows after the same writes', async (t) => {
  const lmdb = new LmdbStore(join(temporaryDirectory(t), 'db'), failOnCorruption);
  const memory = new FileTables();
  const sides = [lmdb.open('t'), memory.open('t')] as const;
  const key = fc.uint8Array({ minLength: 1, maxLength: 3 });
  const write = fc.record({ key, value: fc.option(fc.uint8Array({ maxLength: 9 })) });
  const run = fc.record({ writes: fc.array(write), fails: fc.boolean(), from: key, to: key });
  await fc.assert(
    fc.property(fc.array(run, { maxLength: 5 }), (runs) => {
      for (const { writes, fails, from, to } of runs) {
        for (const [i, tables] of [lmdb, memory].entries()) {
          const table = sides[i === 0 ? 0 : 1];
          attempt(tables, () => {
            for (const { key, value } of writes) {
              if (value) table.put(key, value);
              else table.remove(key);
            }
            for (const { key } of writes) table.get(key);
            if (fails) throw FAILURE;
          });
        }
        for (const key of [from, to, ...runs.flatMap((it) => it.writes.map(({ key }) => key))])
          assertEqual(sides[0].get(key), sides[1].get(key));
        for (const order of ['ascending', 'descending'] as const) {
          const [one, two] = sides.map((table) => [...table.rows(from, to, order)]);
          assertEqual(one, two);
        }
      }
      const [one, two] = sides.map((table) => [...table.rows(null, null)]);
      assertEqual(one, two);
    }),
    { numRuns: runLength(30, 200) },
  );
  await lmdb.close();
  t.pass();
});

test('the write-back store matches a plain store across checkpoints, restarts and crashes', async (t) => {
  const key = fc.oneof(
    fc.uint8Array({ minLength: 1, maxLength: 3 }),
    fc.nat(30).map((n) => Buffer.from(`key/${n}`)),
  );
  const large = fc.constantFrom(...[1, 2].map((fill) => Buffer.alloc(9000, fill)));
  const value = fc.oneof({ weight: 3, arbitrary: fc.uint8Array({ maxLength: 9 }) }, large);
  const write = fc.record({ key, value: fc.option(value) });
  const step = fc.record({
    writes: fc.array(write, { maxLength: 30 }),
    next: fc.constantFrom('read', 'write', 'flush', 'copy', 'open', 'die'),
    bounds: fc.tuple(fc.option(key), fc.option(key)),
  });
  const sizes = fc.constantFrom(150, 1500);
  const run = fc.array(step, { maxLength: 12 });
  await fc.assert(
    fc.property(run, fc.boolean(), sizes, async (steps, isJournaled, generationBytes) => {
      const limits = { rows: 8, bytes: 1000, generationBytes };
      const [plain, backing] = [new FileTables(), new FileTables()];
      const expected = plain.open('t');
      const drafts = isJournaled ? KEY_DRAFT_MERGER : undefined;
      let store = new WriteBackStore(backing, limits);
      let table = store.open('t', drafts);
      let rev = 0;
      /** The rows after each transaction since the tables were opened. */
      let states = [[...expected.rows(null, null)]];
      for (const { writes, next, bounds } of steps) {
        const write = (some: typeof writes): void => {
          const leases = [[plain, expected] as const, [store, table] as const].map(
            ([tables, side]) => {
              const found: number[] = [];
              tables.transaction(() => {
                for (const [i, { key, value }] of some.entries()) {
                  if (!value) side.remove(key);
                  else if (isJournaled) found.push(putValue(side, key, value, rev + i + 1));
                  else side.put(key, value);
                }
              });
              return found;
            },
          );
          assertEqual(leases[0], leases[1]);
          rev += some.length;
          states.push([...expected.rows(null, null)]);
        };
        write(writes);
        // Reading resolves drafts, so only some steps read.
        for (const order of next === 'read' ? (['ascending', 'descending'] as const) : []) {
          assertEqual([...table.rows(...bounds, order)], [...expected.rows(...bounds, order)]);
          for (const { key } of writes) assertEqual(table.get(key), expected.get(key));
        }
        const all = [...expected.rows(null, null)];
        const concurrentWrites = writes.map(({ key }, i) => ({
          key,
          value: writes[i + 1]?.value ?? null,
        }));
        if (next === 'flush') await store.flush(async () => write(concurrentWrites.splice(0, 9)));
        if (next === 'copy') {
          const copied = new FileTables();
          const atCheckpoint = await store.checkpoint(
            () => copied.restore(backing.image()) && [...expected.rows(null, null)],
            async () => write(concurrentWrites.splice(0, 3)),
          );
          const reader = new WriteBackStore(copied, limits);
          assertEqual([...reader.open('t', drafts).rows(null, null)], atCheckpoint);
          assertEqual([...table.rows(null, null)], [...expected.rows(null, null)]);
        }
        if (next === 'open' || next === 'die') {
          if (next === 'open') await store.close();
          const reader = new WriteBackStore(backing, limits);
          const found = [...reader.open('t', drafts).rows(null, null)];
          store = new WriteBackStore(backing, limits);
          table = store.open('t', drafts);
          // A crash may lose recent transactions, which a node would replay from the log.
          const kept =
            next === 'open' ? all : states.findLast((rows) => isDeepStrictEqual(rows, found));
          assertEqual(found, kept);
          plain.transaction(() => {
            for (const { key } of all) expected.remove(key);
            for (const { key, value } of found) expected.put(key, value);
          });
          states = [found];
        }
      }
    }),
    { numRuns: runLength(60, 500) },
  );
  t.pass();
});

test('rows that are removed before a write-back never reach the backing store', async (t) => {
  const backing = new FileTables();
  const store = new WriteBackStore(backing, { rows: 8, bytes: 1000, generationBytes: 99 });
  const table = store.open('t');
  const addAndRemove = (i: number): void => {
    store.transaction(() => void table.put(Buffer.of(i), Buffer.alloc(8)));
    store.transaction(() => void table.remove(Buffer.of(i)));
  };
  for (let i = 0; i < 50; i += 1) addAndRemove(i);
  t.is(store.bufferedBytes, 500, 'their memory still counts');
  await store.close();
  t.is(backing.countWrites('t'), 0);
});

test('a flush ends although writes arrive faster than it flushes', async (t) => {
  const store = new WriteBackStore(new FileTables(), { rows: 8, bytes: 99, generationBytes: 99 });
  const table = store.open('t', KEY_DRAFT_MERGER);
  let transactions = 0;
  const write = async (): Promise<void> => {
    transactions += 1;
    if (transactions > 200) throw new Error('the flush does not end');
    store.transaction(() => {
      for (let i = 0; i < 40; i += 1)
        putValue(table, Buffer.from(`${transactions}/${i}`), Buffer.of(1), 1);
    });
  };
  await write();
  await t.notThrowsAsync(store.flush(write));
});

/** Writes a key and returns its previous lease. Writes after revision 15 use leases. */
function putValue(table: Table, key: Uint8Array, value: Uint8Array, rev: number): number {
  const isLeased = rev > 15;
  const lease = isLeased ? rev % 3 : 0;
  return new KeyTable(table).put(new ByteSlice(key), new ByteSlice(value), rev, lease, !isLeased);
}

const FAILURE = new Error('this transaction fails');

function assertEqual(one: unknown, two: unknown): void {
  if (!isDeepStrictEqual(one, two)) throw new Error(`${inspect(one)} is not ${inspect(two)}`);
}

function attempt(tables: Tables, work: () => undefined): void {
  try {
    tables.transaction(work);
  } catch (reason) {
    if (reason !== FAILURE) throw reason;
  }
}
