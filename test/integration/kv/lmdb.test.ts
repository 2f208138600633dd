import { createHash } from 'node:crypto';
import { EventEmitter } from 'node:events';
import fs, { writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { ByteSlice } from '../../../lib/kv/engine/byte-slice.ts';
import type { Table } from '../../../lib/kv/engine/store.ts';
import { WriteBackStore } from '../../../lib/kv/engine/write-back-store.ts';
import { KEY_DRAFT_MERGER, KeyTable } from '../../../lib/kv/keys/key-table.ts';
import { LmdbStore } from '../../../lib/kv/lmdb/store.ts';
import { openDatabase } from '../../../lib/kv/open.ts';
import { readOnlyDisk } from '../../../lib/storage/fs/node-disk.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import fc from '../../support/fast-check.ts';
import { generatedEntries } from '../../support/generated-log.ts';
import { runLength } from '../../support/run-length.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { LIMITS } from '../../unit/kv/state-machine-fixture.ts';

const SPURIOUS_BAD_TXN =
  'MDB_BAD_TXN: Transaction must abort, has a child, or is invalid: reserved freelist had a data entry with zero-size, last id 1\n';

type Env = { abortTxn(): void };

/** Makes the next `count` LMDB commits fail and roll back, as a real failure does. */
function failCommits(
  t: { teardown(undo: () => void): void },
  count: number,
  message: string,
  code = -30_782,
): void {
  const { emit } = EventEmitter.prototype;
  t.teardown(() => {
    EventEmitter.prototype.emit = emit;
  });
  let left = count;
  EventEmitter.prototype.emit = function (this: EventEmitter & { env?: Env }, name, ...values) {
    const { env } = this;
    if (name === 'begin-transaction' && env && left > 0) {
      left--;
      const fail = (): never => {
        Reflect.deleteProperty(env, 'commitTxn'); // Restores the native method.
        env.abortTxn();
        throw Object.assign(new Error(message), { code });
      };
      Object.defineProperty(env, 'commitTxn', { value: fail, configurable: true });
    }
    return emit.call(this, name, ...values);
  };
}

test.serial(
  'a transaction is retried when LMDB aborts it with a spurious MDB_BAD_TXN',
  async (t) => {
    let corruptions = 0;
    const tables = new LmdbStore(join(temporaryDirectory(t), 'db'), () => corruptions++);
    const [one, two] = [tables.open('one'), tables.open('two')];
    const reused = Buffer.from('1');
    const large = Buffer.alloc(600_000, 'x');
    failCommits(t, 1, SPURIOUS_BAD_TXN);
    tables.transaction(() => {
      one.put(Buffer.from('a'), reused);
      reused[0] = 0x32;
      one.put(Buffer.from('b'), reused);
      two.put(Buffer.from('c'), large);
      one.remove(Buffer.from('a'));
      two.put(Buffer.from('d'), reused);
    });
    t.deepEqual(
      [...one.rows(null, null)].map(({ key, value }) => `${key}=${value}`),
      ['b=2'],
    );
    t.deepEqual(
      [...two.rows(null, null)].map(({ key }) => String(key)),
      ['c', 'd'],
    );
    t.true(two.get(Buffer.from('c'))?.equals(large));
    t.is(corruptions, 0);
    await tables.close();
  },
);

const BAD_TXN = 'MDB_BAD_TXN: Transaction must abort, has a child, or is invalid';
const LMDB_ERRORS: readonly (readonly [
  count: number,
  message: string,
  code: number,
  isCorruption: boolean,
])[] = [
  [2, SPURIOUS_BAD_TXN, -30_782, true],
  [1, BAD_TXN, -30_782, true],
  [1, 'MDB_NOTFOUND', -30_798, true],
  [1, 'MDB_PAGE_FULL', -30_786, true],
  [1, 'MDB_BAD_VALSIZE', -30_781, true],
  [1, 'MDB_BAD_CHECKSUM', -30_778, true],
  [1, 'MDB_MAP_FULL', -30_792, false],
  [1, 'MDB_READERS_FULL', -30_790, false],
];

test.serial(
  'LMDB errors are reported as corruption unless they indicate a resource limit',
  async (t) => {
    for (const [count, message, code, isCorruption] of LMDB_ERRORS) {
      let corruptions = 0;
      const tables = new LmdbStore(join(temporaryDirectory(t), 'db'), () => corruptions++);
      tables.open('t');
      failCommits(t, count, message, code);
      const error = t.throws(() => putOne(tables), { instanceOf: StorageError });
      t.deepEqual([error?.code, corruptions], isCorruption ? ['CORRUPT', 1] : ['IO', 0], message);
      t.is(tables.open('t').get(Buffer.from('a')), null);
      await tables.close();
    }
  },
);

function putOne(tables: LmdbStore): void {
  const table = tables.open('t');
  tables.transaction(() => {
    table.put(Buffer.from('a'), Buffer.from('1'));
  });
}

test.serial('an error thrown by the transaction body is passed on without a retry', async (t) => {
  const tables = new LmdbStore(join(temporaryDirectory(t), 'db'), () => t.fail());
  const table = tables.open('t');
  const error = Object.assign(new Error('no space left'), { cause: SPURIOUS_BAD_TXN });
  t.is(
    t.throws(() =>
      tables.transaction(() => {
        table.put(Buffer.from('a'), Buffer.from('1'));
        throw error;
      }),
    ),
    error,
  );
  t.is(table.get(Buffer.from('a')), null);
  await tables.close();
});

/** Makes reads return fewer bytes than requested, as a network file system or a signal can. */
function shorten(bytesMax: number): () => void {
  const { read, readSync } = fs;
  const short = { read, readSync } as unknown as Record<string, (...args: never[]) => unknown>;
  fs.read = ((fd: number, into: Buffer, offset: number, length: number, ...rest: never[]) =>
    short['read']?.(
      ...([fd, into, offset, Math.min(length, bytesMax), ...rest] as never[]),
    )) as never;
  fs.readSync = ((fd: number, into: Buffer, offset: number, length: number, at: number) =>
    readSync(fd, into, offset, Math.min(length, bytesMax), at)) as never;
  syncBuiltinESMExports();
  return () => {
    Object.assign(fs, { read, readSync });
    syncBuiltinESMExports();
  };
}

test.serial('a copy is complete when reads return fewer bytes than requested', async (t) => {
  const path = join(temporaryDirectory(t), 'db');
  const tables = new LmdbStore(path, () => t.fail());
  const table = tables.open('t');
  tables.transaction(() => {
    for (let key = 0; key < 500; key += 1)
      table.put(Buffer.from(`${key}`), Buffer.alloc(5000, key));
  });
  const copied = async (): Promise<string> => {
    const hash = createHash('sha256');
    await tables.copy(async (bytes) => void hash.update(bytes));
    return hash.digest('hex');
  };
  const whole = await copied();
  const restore = shorten(3000);
  t.teardown(restore);
  t.is(await copied(), whole);
  const file = await readOnlyDisk(join(path, '..')).open('db');
  t.is((await file.read(100, 20_000)).length, 20_000);
  await file.close();
  restore();
  await tables.close();
});

test.serial('a database is discarded if the sync failed when it was closed', async (t) => {
  const directory = temporaryDirectory(t);
  const open = () =>
    openDatabase({
      directory,
      lastLogIndex: 100,
      limits: LIMITS,
      cache: { boot: 'one', mount: 'one' },
    });
  const { machine } = await open();
  machine.apply(generatedEntries(1, 100));
  const { fdatasync } = fs;
  const fail = (_: number, done: (error: Error) => void): void =>
    done(Object.assign(new Error('EIO: i/o error, fdatasync'), { code: 'EIO' }));
  Object.assign(fs, { fdatasync: fail });
  syncBuiltinESMExports();
  await t.throwsAsync(machine.close(), { message: /EIO/ });
  Object.assign(fs, { fdatasync });
  syncBuiltinESMExports();

  const again = await open();
  t.deepEqual([again.machine.applied, again.notes.length], [0, 1]);
  await again.machine.close();
});

const PAGE_BYTES = 4096;
const NAMES = ['short', 'long', 'empty'];

function open(t: ExecutionContext, content?: Uint8Array): LmdbStore {
  const path = join(temporaryDirectory(t), 'db');
  if (content) writeFileSync(path, content);
  return new LmdbStore(path, () => t.fail('unexpected corruption'));
}

/** @param onChunk Called after each chunk is received. */
async function copyOf(tables: LmdbStore, onChunk = (): void => {}): Promise<Buffer> {
  const chunks: Buffer[] = [];
  await tables.copy(async (bytes) => {
    chunks.push(Buffer.from(bytes));
    onChunk();
  });
  return Buffer.concat(chunks);
}

function rowsOf(tables: LmdbStore): string {
  const rows = NAMES.map((name) =>
    [...tables.open(name).rows(null, null)].map(({ key, value }) => [key, value]),
  );
  return JSON.stringify(
    rows.map((all) => all.map((pair) => pair.map((part) => String(part?.toString('latin1'))))),
  );
}

function write(
  tables: LmdbStore,
  table: Table,
  from: number,
  to: number,
  bytes: number | null,
): void {
  tables.transaction(() => {
    for (let i = from; i < to; i += 1) {
      const key = Buffer.from(`key ${String(i).padStart(6, '0')}`);
      if (bytes === null) table.remove(key);
      else table.put(key, Buffer.alloc(bytes, `${i} `));
    }
  });
}

test('a copy holds the state at its start, despite concurrent writes', async (t) => {
  const change = fc.record({
    name: fc.constantFrom('short', 'long'),
    from: fc.nat(100),
    count: fc.nat(100),
    // These sizes cover inline values, and overflow values of one and of several pages.
    bytes: fc.option(fc.constantFrom(0, 9, 900, 2100, 5000, 30_000)),
  });
  const changes = fc.array(change, { minLength: 1, maxLength: 6 });
  await fc.assert(
    fc.property(changes, changes, async (before, during) => {
      let tables = open(t);
      // The second round copies the first copy, which checks that a copy is a usable database.
      for (const { name, from, count, bytes } of before)
        write(tables, tables.open(name), from, from + count, bytes);
      for (const round of [1, 2]) {
        const rows = rowsOf(tables);
        let isChanged = false;
        const copy = await copyOf(tables, () => {
          if (isChanged) return;
          isChanged = true;
          for (const { name, from, count, bytes } of during)
            write(tables, tables.open(name), from, from + count, bytes);
        });
        await tables.close();
        tables = open(t, copy);
        if (rowsOf(tables) !== rows) throw new Error(`copy ${round} differs from its source`);
        for (const { name, from, count, bytes } of during)
          write(tables, tables.open(name), from, from + count, bytes);
      }
      await tables.close();
    }),
    { numRuns: runLength(2, 8) },
  );
  t.pass();
});

test('a copy omits the pages of deleted rows', async (t) => {
  const tables = open(t);
  const table = tables.open('short');
  for (let at = 0; at < 4000; at += 1000) write(tables, table, at, at + 1000, 500);
  const full = (await copyOf(tables)).length;
  for (let at = 0; at < 4000; at += 1000) write(tables, table, at, at + 1000, null);
  const empty = (await copyOf(tables)).length;
  await tables.close();
  t.true(full > 4000 * 500);
  t.true(empty <= 4 * PAGE_BYTES, `${empty} bytes`);
});

test('keys that are written again during their first flush do not split its pages', async (t) => {
  const file = open(t);
  const tables = new WriteBackStore(file);
  const values = new KeyTable(tables.open('short', KEY_DRAFT_MERGER));
  const value = new ByteSlice(Buffer.alloc(100, 'v'));
  let rev = 0;
  const putEvery = (step: number): void =>
    tables.transaction(() => {
      for (let i = 0; i < 10_000; i += step) {
        values.put(new ByteSlice(Buffer.from(`${10_000 + i}`)), value, ++rev, 0, true);
      }
    });
  putEvery(1);
  await tables.checkpoint(
    () => {},
    async () => (rev === 10_000 ? putEvery(20) : undefined),
  );
  const { length } = await copyOf(file);
  await tables.close();
  t.true(length < 1.4 * 10_000 * 129, `${length} bytes`);
});

for (const following of [0, 1, 3000]) {
  test(`sequential keys fill their pages when ${following} other keys follow them`, async (t) => {
    const file = open(t);
    const tables = new WriteBackStore(file);
    const table = tables.open('short', KEY_DRAFT_MERGER);
    const values = new KeyTable(table);
    const value = new ByteSlice(Buffer.alloc(100, 'v'));
    let rev = 0;
    const put = async (prefix: string, from: number, to: number): Promise<void> => {
      tables.transaction(() => {
        for (let i = from; i < to; i += 1) {
          const key = new ByteSlice(Buffer.from(`${prefix}/${String(i).padStart(6, '0')}`));
          values.put(key, value, ++rev, 0, true);
        }
      });
      await tables.checkpoint(() => {}, setImmediate);
    };
    await put('z', 0, following);
    const before = [...table.rows(null, null)];
    await put('a', 0, 5000);
    await put('a', 5000, 10_000);
    const rows = [...file.open('short').rows(null, null)];
    t.true(isDeepStrictEqual(rows.slice(10_000), before));
    t.like(values.get(Buffer.from('a/009999')), { created: following + 10_000, version: 1 });
    const used = rows.reduce((sum, row) => sum + row.key.length + row.value.length, 0);
    const { length } = await copyOf(file);
    await tables.close();
    t.true(length < 1.4 * used, `${length} bytes for ${used}`);
  });
}
