import { ok } from 'node:assert/strict';
import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { ByteSlice } from '../../../lib/kv/engine/byte-slice.ts';
import { Memtable } from '../../../lib/kv/engine/memtable.ts';
import type { Table, Tables } from '../../../lib/kv/engine/store.ts';
import { WriteBackStore } from '../../../lib/kv/engine/write-back-store.ts';
import { KEY_DRAFT_MERGER, KeyTable } from '../../../lib/kv/keys/key-table.ts';
import { openKvStateMachine } from '../../../lib/kv/state-machine.ts';
import { MemoryTables } from '../../../lib/sim/env/tables-memory.ts';
import {
  apply,
  createMemoryStateMachine,
  decodeAsClient,
  enableVersion,
  enableVersion4,
  entriesAfter,
  LIMITS,
  put,
  read,
  request,
  txn,
} from '../../unit/kv/state-machine-fixture.ts';

/** Tests that the work of one task depends on neither history nor size. They count operations. */

const ROWS = 64;
const STORE_LIMITS = { rows: ROWS, bytes: 1 << 20, generationBytes: 1 << 20 };

/** In-memory tables that count what is done to them. */
class CountingTables implements Tables {
  readonly tables = new MemoryTables();
  bytesRead = 0;
  keysScanned = 0;
  mostWritesPerTransaction = 0;
  #writes = 0;

  open(name: string): Table {
    const table = this.tables.open(name);
    const counts = this;
    const written = (): undefined => {
      this.#writes += 1;
    };
    return {
      get: (key) => {
        this.bytesRead += table.get(key)?.length ?? 0;
        return table.get(key);
      },
      peek: (key) => table.peek(key),
      put: (key, value) => written() ?? table.put(key, value),
      remove: (key) => written() ?? table.remove(key),
      updateInPlace: (...args) => written() ?? table.updateInPlace(...args),
      rows: (...bounds) => table.rows(...bounds),
      *keys(...bounds) {
        for (const key of table.keys(...bounds)) {
          counts.keysScanned += 1;
          yield key;
        }
      },
    };
  }

  transaction(work: () => undefined): void {
    this.#writes = 0;
    this.tables.transaction(work);
    this.mostWritesPerTransaction = Math.max(this.mostWritesPerTransaction, this.#writes);
  }

  async close(): Promise<void> {}
}

const keyOf = (number: number): Buffer => Buffer.from(`k${String(number).padStart(7, '0')}`);

function openKeys(backing: Tables, limits = STORE_LIMITS) {
  const store = new WriteBackStore(backing, limits, null, setImmediate);
  const keys = new KeyTable(store.open('keys', KEY_DRAFT_MERGER));
  let rev = 0;
  /** Writes keys, or removes them, in transactions of `step` keys that respect backpressure. */
  const write = async (from: number, to: number, bytes: number | null, step = ROWS) => {
    const value = new ByteSlice(Buffer.alloc(bytes ?? 0));
    for (let first = from; first < to; first += step) {
      store.transaction(() => {
        for (let i = first; i < Math.min(to, first + step); i += 1) {
          if (bytes === null) keys.remove(keyOf(i));
          else keys.put(new ByteSlice(keyOf(i)), value, ++rev, 0, true);
        }
      });
      await store.busyUntil;
    }
  };
  return { store, keys, write };
}

/**
 * Returns the number of memtable rows that `scan` visits. Zero is the best result, so this then
 * scans a new row, to prove that the count sees the scans of `store` at all.
 */
function countVisitedRows(store: WriteBackStore, scan: () => unknown): number {
  const rows = countMemtableRows(scan);
  const table = store.open('keys');
  const value = new ByteSlice(Buffer.alloc(0));
  store.transaction(() => void new KeyTable(table).put(new ByteSlice(keyOf(0)), value, 1, 0, true));
  for (const order of ['ascending', 'descending'] as const) {
    const visited = countMemtableRows(() => [...table.keys(null, null, order)]);
    ok(visited > 0, `the count missed the ${order} scan of a memtable`);
  }
  return rows;
}

function countMemtableRows(work: () => unknown): number {
  const { between } = Memtable.prototype;
  let rows = 0;
  Memtable.prototype.between = function* (...bounds) {
    for (const row of between.apply(this, bounds)) {
      rows += 1;
      yield row;
    }
  };
  try {
    work();
  } finally {
    Memtable.prototype.between = between;
  }
  return rows;
}

test('keys that are deleted before a flush leave nothing behind', async (t) => {
  const backing = new CountingTables();
  const { store, keys, write } = openKeys(backing);
  for (let first = 0; first < 30_000; first += 100) {
    await write(first, first + 100, 10);
    await write(first, first + 100, null);
  }
  t.true(countVisitedRows(store, () => t.deepEqual([...keys.keys(null, null)], [])) <= ROWS);
  t.true(store.journalBytes < STORE_LIMITS.generationBytes / 16, `${store.journalBytes} bytes`);
});

for (const order of ['ascending', 'descending'] as const) {
  test(`a scan in ${order} order passes few tombstones after stored keys were deleted in bulk`, async (t) => {
    const backing = new CountingTables();
    const { store, keys, write } = openKeys(backing);
    await write(0, 3000, 10);
    await store.flush(setImmediate);
    backing.mostWritesPerTransaction = 0;
    await write(0, 3000, null, 1000);
    backing.keysScanned = 0;
    const visited = countVisitedRows(store, () => {
      t.deepEqual([...keys.keys(null, null, order)], []);
      t.true(backing.keysScanned <= ROWS, `${backing.keysScanned} stored keys`);
    });
    t.true(visited <= ROWS, `${visited} memtable rows`);
    t.true(backing.mostWritesPerTransaction <= 2 * ROWS, `${backing.mostWritesPerTransaction}`);
  });
}

test('a restart replays the journal in steps, and revives no tombstones', async (t) => {
  const backing = new CountingTables();
  const limits = { ...STORE_LIMITS, generationBytes: 1 << 30 };
  const first = openKeys(backing, limits);
  await first.write(0, 3000, 10);
  await first.store.flush(setImmediate);
  await first.write(0, 6000, 10);
  await first.write(0, 5999, null);
  await first.store.close();
  const store = new WriteBackStore(backing, limits);
  let pauses = 0;
  await store.prepare('keys', KEY_DRAFT_MERGER, async () => {
    pauses += 1;
  });
  t.true(pauses >= 11_999 / 1024 - 1);
  const scan = () => t.deepEqual([...store.open('keys').keys(null, null)], [keyOf(5999)]);
  t.true(countVisitedRows(store, scan) <= 1);
});

test('large rows cannot outrun the flush of a memtable full of small ones', async (t) => {
  const limits = { ...STORE_LIMITS, bytes: 64 << 10 };
  const { store, write } = openKeys(new CountingTables(), limits);
  await write(0, 8300, 1);
  let mostBytes = 0;
  for (let first = 10_000; first < 11_000; first += 8) {
    await write(first, first + 8, 8000);
    mostBytes = Math.max(mostBytes, store.journalBytes);
  }
  t.true(mostBytes < 2.5 * limits.generationBytes, `${mostBytes} bytes`);
});

test('writes do not pile up during a checkpoint, which leaves them in the journal', async (t) => {
  const backing = new CountingTables();
  const { store, write } = openKeys(backing);
  await write(0, 4000, 10);
  let isDone = false;
  let mostBytes = 0;
  const writing = (async () => {
    for (let first = 0; !isDone && first < 100_000; first += ROWS) {
      await write(first, first + ROWS, 10);
      mostBytes = Math.max(mostBytes, store.bufferedBytes);
      await setImmediate();
      await store.busyUntil;
    }
  })();
  const countBatches = () => [...backing.tables.open('keys journal').keys(null, null)].length;
  const batches = await store.checkpoint(countBatches, setImmediate);
  isDone = true;
  await writing;
  t.true(batches > 0);
  t.true(mostBytes <= ROWS * 50, `${mostBytes} bytes`);
});

test('listing, counting and deleting keys does not read their values', (t) => {
  const backing = new CountingTables();
  const machine = enableVersion4(openKvStateMachine(new WriteBackStore(backing), LIMITS));
  for (let i = 0; i < 20; i += 1) apply(machine, put(`large/${i}`, 'v'.repeat(600_000)));
  backing.bytesRead = 0;
  t.like(read(machine, { op: 'range', keysOnly: true }), { entries: { length: 20 } });
  t.like(read(machine, { op: 'range', countOnly: true }), { count: 20 });
  t.like(apply(machine, { op: 'delete.range', prefix: 'large/' }), [{ deleted: 20 }]);
  t.true(backing.bytesRead < 1000, `${backing.bytesRead} bytes`);
});

test('conditions on revisions and the dry run of a txn do not read values', (t) => {
  const backing = new CountingTables();
  const machine = enableVersion(openKvStateMachine(new WriteBackStore(backing), LIMITS), 7);
  apply(machine, ...['a', 'b'].map((key) => put(key, 'v'.repeat(600_000))));
  backing.bytesRead = 0;
  const conditions = [{ rev: 1 }, { created: 1 }].map((expect) => ({ key: 'a', expect }));
  const steps = [
    { op: 'cas', key: 'a', expect: { rev: 1 }, value: 0 },
    { op: 'delete', key: 'b' },
    { op: 'increment', key: 'c' },
    { op: 'get', key: 'c' },
  ];
  t.like(apply(machine, txn(conditions, steps)), [{ succeeded: true, rev: 5 }]);
  t.true(backing.bytesRead < 1000, `${backing.bytesRead} bytes`);
});

test('a txn scans each range once, and skips the keys that it has deleted', async (t) => {
  const backing = new CountingTables();
  const store = new WriteBackStore(backing);
  const machine = enableVersion4(openKvStateMachine(store, LIMITS));
  apply(machine, ...Array.from({ length: 200 }, (_, i) => put(`${keyOf(i)}`, i)));
  await store.flush(setImmediate);
  const ranges = Array.from({ length: 10 }, () => ({ op: 'range', limit: 4 }));
  backing.keysScanned = 0;
  apply(machine, txn([], ranges));
  t.is(backing.keysScanned, 10 * 5);
  backing.keysScanned = 0;
  t.like(apply(machine, txn([], [{ op: 'delete.range', prefix: 'k' }, ...ranges])), [{ rev: 400 }]);
  t.true(backing.keysScanned <= 2 * 200 + 10 * 5, `${backing.keysScanned} keys`);
});

test('a txn scans a range again only after a write within its bounds', async (t) => {
  const backing = new CountingTables();
  const store = new WriteBackStore(backing);
  const machine = enableVersion4(openKvStateMachine(store, LIMITS));
  apply(machine, put('k1', 1));
  await store.flush(setImmediate);
  const range = { op: 'range', from: 'k', to: 'l' };
  backing.keysScanned = 0;
  const [reply] = apply(machine, txn([], [put('l', 2), range, put('k', 3), range]));
  const unchanged = { entries: [{ key: 'k1' }], at: 2 };
  const changed = { entries: [{ key: 'k' }, { key: 'k1' }], at: 3 };
  t.like(reply, { results: [{ rev: 2 }, unchanged, { rev: 3 }, changed] });
  t.is(backing.keysScanned, 3);
});

test('a range waits until the tombstones of a large delete are flushed', async (t) => {
  const backing = new CountingTables();
  const store = new WriteBackStore(backing, STORE_LIMITS, null, setImmediate);
  const machine = enableVersion4(openKvStateMachine(store, LIMITS));
  apply(machine, ...Array.from({ length: 2000 }, (_, i) => put(`${keyOf(i)}`, i)));
  await store.flush(setImmediate);
  await machine.applyPausedUntil;
  apply(machine, { op: 'delete.range', to: `${keyOf(1999)}` });
  const steps = machine.readInSteps(request({ op: 'range', limit: 1 }));
  backing.keysScanned = 0;
  let step = steps?.next();
  for (; step?.done === false; step = steps?.next()) await setImmediate();
  t.like(decodeAsClient(step?.value ?? null), { entries: [{ key: `${keyOf(1999)}` }] });
  t.true(backing.keysScanned <= 2 * ROWS, `${backing.keysScanned} keys`);
  t.truthy(machine.applyPausedUntil, 'the read comes before the next write');
});

function createLongHistory() {
  const machine = createMemoryStateMachine({ ...LIMITS, history: { revs: 1000, bytes: 9 << 20 } });
  const addNoise = (count: number): void => {
    for (let i = 0; i < count; i += 1) apply(machine, put('noise', 'v'.repeat(500_000)));
  };
  apply(machine, put('rare/1', 1));
  addNoise(16);
  const steps = machine.readInSteps(request({ op: 'changes', since: 0, prefix: 'rare/' }));
  return { machine, addNoise, steps: steps as NonNullable<typeof steps> };
}

test('a changes read with a rare prefix scans the history in steps', (t) => {
  const { machine, steps } = createLongHistory();
  t.deepEqual([steps.next().done, steps.next().done], [false, false]);
  apply(machine, put('rare/2', 2));
  let step = steps.next();
  while (!step.done) step = steps.next();
  const expected = read(machine, { op: 'changes', since: 0, prefix: 'rare/' });
  t.like(expected, { changes: [{ key: 'rare/1' }, { key: 'rare/2' }], at: 18, more: false });
  t.deepEqual(decodeAsClient(step.value ?? null), expected);
  t.is(machine.readInSteps(request({ op: 'changes', since: 17, prefix: 'rare/' })), null);
});

test('a changes read can start at every revision among values that exceed a step', (t) => {
  // This store leaves the newest changes in a block that has not been written.
  const store = new WriteBackStore(
    new MemoryTables(),
    { ...STORE_LIMITS, bytes: 9 << 20 },
    null,
    setImmediate,
  );
  const history = { revs: 1000, bytes: 9 << 20 };
  const machine = openKvStateMachine(store, { ...LIMITS, valueBytes: 4 << 20, history });
  for (const [i, bytes] of [1, 300_000, 1, 1, 2_200_000, 1].entries()) {
    apply(machine, put(bytes === 1 ? 'small' : 'large', 'v'.repeat(bytes)));
    for (let since = 0; since <= i; since += 1) {
      const expected = [1, 3, 4, 6].filter((rev) => rev > since && rev <= i + 1);
      for (const filter of [{ keys: ['small'] }, { prefix: 's' }]) {
        const changes = read(machine, { op: 'changes', since, ...filter })['changes'];
        const revs = (changes as { rev: number }[]).map(({ rev }) => rev);
        t.deepEqual(revs, expected);
      }
    }
  }
});

test('a changes read fails if the history is compacted between its steps', (t) => {
  const { addNoise, steps } = createLongHistory();
  steps.next();
  addNoise(16);
  t.like(steps.next().value, { ok: false, code: 'COMPACTED' });
});

test('a batch of entries that change nothing ends when its time is up', (t) => {
  const machine = createMemoryStateMachine();
  const entries = entriesAfter(0, Array(10).fill({ op: 'delete', key: 'missing' }));
  let checks = 0;
  machine.apply(entries, { maxChanges: 100, isTimeUp: () => ++checks === 3 });
  t.is(machine.applied, 3);
});
