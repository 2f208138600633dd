import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { DEFAULT_LIMITS, WriteBackStore } from '../../../lib/kv/engine/write-back-store.ts';
import { type DatabaseOptions, openDatabase } from '../../../lib/kv/open.ts';
import { MemoryTables } from '../../../lib/sim/env/tables-memory.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { apply, LIMITS, request, type TestRequest } from './state-machine-fixture.ts';

const MIB = 1 << 20;
const GIB = 1024 * MIB;

const put = (key: string, bytes = 1): TestRequest => ({ op: 'put', key, value: 'x'.repeat(bytes) });
const remove = (key: string): TestRequest => ({ op: 'delete', key });

async function open(t: ExecutionContext, options: Partial<DatabaseOptions> = {}) {
  const directory = options.directory ?? temporaryDirectory(t);
  const defaults = { lastLogIndex: 1e9, limits: LIMITS, countsStoredBytes: true };
  const { machine } = await openDatabase({ ...defaults, ...options, directory });
  t.teardown(() => machine.close());
  return {
    machine,
    directory,
    storage: machine.managedStorage as NonNullable<typeof machine.managedStorage>,
  };
}

test('the database keeps writes in memory while its disk is full', async (t) => {
  const volume = { freeBytes: 0 };
  const { machine, storage, directory } = await open(t, { volume });
  const fileBytes = () => statSync(join(directory, 'data.mdb')).size;
  const before = fileBytes();
  for (const key of ['a', 'b', 'c']) apply(machine, put(key, 900_000));
  await t.throwsAsync(storage.flush(), { code: 'FULL' });
  t.is(fileBytes(), before);
  t.like(machine.read(request({ op: 'get', key: 'c' })), { found: true });
  volume.freeBytes = GIB;
  apply(machine, put('d'));
  t.true(fileBytes() > 2 * MIB);
});

test('applying pauses when the deferred writes reach their limit, until there is space', async (t) => {
  const volume = { freeBytes: GIB };
  const { machine } = await open(t, { volume });
  volume.freeBytes = 0;
  let count = 0;
  for (; count < 100 && !machine.applyPausedUntil; count += 1) apply(machine, put(`${count}`, MIB));
  t.true(count > 16 && count < 100, `paused after ${count} writes`);
  await setImmediate();
  t.truthy(machine.applyPausedUntil);
  volume.freeBytes = GIB;
  await machine.applyPausedUntil;
  apply(machine, put('more'));
  t.like(machine.read(request({ op: 'get', key: '0' })), { found: true });
});

test('deferred writes can be flushed once their keys are deleted', async (t) => {
  const volume = { freeBytes: MIB };
  const { machine, storage } = await open(t, { volume });
  const keys = ['a', 'b', 'c'];
  for (const key of keys) apply(machine, put(key, 900_000));
  storage.limitHistory(0);
  await t.throwsAsync(storage.flush(), { code: 'FULL' });
  apply(machine, ...keys.map(remove));
  await storage.flush();
  t.true((storage.usage?.usedBytes ?? MIB) < MIB / 4);
  t.like(storage.usage, { unflushedBytes: 0 });
});

test('deletes reach the file through its free pages while the disk is full', async (t) => {
  const volume = { freeBytes: GIB };
  const { machine, storage } = await open(t, { volume });
  storage.limitHistory(0);
  apply(machine, put('a', 900_000), put('b', 900_000), put('c', 900_000));
  await storage.flush();
  apply(machine, remove('c'));
  await storage.flush();
  volume.freeBytes = 0;
  const fileBytes = storage.usage?.fileBytes;
  apply(machine, remove('a'), remove('b'));
  await storage.flush();
  t.true((storage.usage?.usedBytes ?? MIB) < MIB / 4);
  t.like(storage.usage, { fileBytes, unflushedBytes: 0 });
});

test('a write-back that runs out of space keeps its writes, and is repeated later', async (t) => {
  const backing = new MemoryTables();
  const commit = backing.transaction.bind(backing);
  let isFull = true;
  backing.transaction = (work) =>
    commit(work, () => {
      if (isFull) throw new StorageError('FULL', 'the disk is full');
    });
  const store = new WriteBackStore(backing, { ...DEFAULT_LIMITS, rows: 1 }, { freeBytes: GIB });
  const [table, key] = [store.open('rows'), Buffer.from('key')];
  store.transaction(() => void table.put(key, Buffer.from('value')));
  await t.throwsAsync(store.flush(setImmediate), { code: 'FULL' });
  t.deepEqual([`${table.get(key)}`, backing.open('rows').get(key)], ['value', null]);
  isFull = false;
  store.transaction(() => void table.put(Buffer.from('other'), Buffer.from('value')));
  t.is(`${backing.open('rows').get(key)}`, 'value');
});

test('a store reports the error that holds up its writes, until a retry succeeds', async (t) => {
  const backing = new MemoryTables();
  const commit = backing.transaction.bind(backing);
  let error: Error | null = new StorageError('FULL', 'the disk quota is exceeded');
  backing.transaction = (work) =>
    commit(work, () => {
      if (error) throw error;
    });
  const limits = { ...DEFAULT_LIMITS, rows: 1, deferredBytes: 1, sleep: () => setImmediate() };
  const store = new WriteBackStore(backing, limits, { freeBytes: GIB });
  const table = store.open('rows');
  store.transaction(() => void table.put(Buffer.from('key'), Buffer.from('value')));
  t.is(store.writeError, error);
  error = null;
  await store.busyUntil;
  t.is(store.writeError, null);
});

for (const [condition, space] of Object.entries({
  'while the disk is full': { volume: { freeBytes: 0 } },
  'if recovery has freed a little of a full disk': {
    volume: { freeBytes: 2 * MIB },
    wasFull: true,
  },
  'if recovery has freed much of a full disk': { volume: { freeBytes: GIB }, wasFull: true },
})) {
  test(`a database is rebuilt in its own files ${condition}`, async (t) => {
    const { machine, storage, directory } = await open(t);
    apply(machine, put('kept', 100_000));
    const snapshot: Buffer[] = [];
    await machine.copy(async (bytes) => void snapshot.push(Buffer.from(bytes)));
    apply(machine, put('later', 900_000));
    await storage.flush();
    await machine.close();
    const [file, marker] = [join(directory, 'data.mdb'), join(directory, 'shutdown-marker')];
    writeFileSync(marker, readFileSync(marker, 'utf8').replace('closed', 'opening'));
    const identify = () => [file, marker].map((path) => [statSync(path).ino, statSync(path).size]);
    const before = identify();

    const rebuilt = await open(t, { directory, ...space });
    const has = (key: string) => rebuilt.machine.read(request({ op: 'get', key }));
    t.is(rebuilt.machine.applied, 0);
    t.like(has('kept'), { found: false });
    await rebuilt.machine.install(Readable.from(snapshot));
    t.like([has('kept'), has('later')], [{ found: true }, { found: false }]);
    t.deepEqual(identify(), before);
    t.is(rebuilt.storage.usage?.fileBytes, statSync(file).size);
  });
}
