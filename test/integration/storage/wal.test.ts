import fs, { existsSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import test from 'ava';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import {
  type DiskFault,
  type DiskOperation,
  MemoryDisk,
} from '../../../lib/sim/env/disk-memory.ts';
import { realDisk, storageError } from '../../../lib/storage/fs/node-disk.ts';
import type { LogStore } from '../../../lib/storage/log-store.ts';
import { isTemporary } from '../../../lib/storage/wal/segment.ts';
import { InvariantViolation, StorageError } from '../../../lib/util/errors.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { threeEntries } from '../../unit/storage/wal-corruption.ts';
import {
  diskWith,
  entries,
  fileBytes,
  hard,
  ManualTimer,
  openLog,
  readAll,
  settled,
  write,
} from '../../unit/storage/wal-fixture.ts';

const SMALL = { segmentBytes: 8192 };

/** Stores entries one at a time, each in a batch of two sectors. */
async function fill(store: LogStore, from: number, to: number): Promise<void> {
  for (let index = from; index <= to; index += 1) {
    await store.commit([write(entries(index, 1, 'x'.repeat(600)), hard(1))]);
  }
}

test('recovery returns the configuration entries that were not replaced', async (t) => {
  const config = (index: number, term: number, ...voters: number[]) =>
    makeEntry(index, term, 'config', encodeConfiguration(votersOnly(voters)));
  const disk = new MemoryDisk();
  const { store } = await openLog(disk);
  await store.commit([write([config(1, 1, 1, 2, 3), config(2, 1, 1, 2)], hard(1))]);
  await store.commit([write([...entries(2, 2, 'a'), config(3, 2, 1)], hard(2))]);
  t.deepEqual((await openLog(disk, { tailBytes: 0 })).configurations, [
    { index: 1, configuration: votersOnly([1, 2, 3]) },
    { index: 3, configuration: votersOnly([1]) },
  ]);
  await store.commit([write([makeEntry(4, 2, 'config', Buffer.from('{}'))])]);
  await t.throwsAsync(openLog(disk), {
    code: 'CORRUPT',
    message: /entry 4 is invalid: .*configuration/,
  });
});

test('the log works with any segment size, including entries that are larger than a segment', async (t) => {
  // The last size is larger than the read buffer of the scan.
  for (const segmentBytes of [1, 512, 2049, 5000, 4 << 20]) {
    const unit = segmentBytes > 5000 ? 200_000 : 100;
    const disk = new MemoryDisk();
    const { store } = await openLog(disk, { segmentBytes });
    const expected: string[] = [];
    for (let index = 1; index <= 9; index += 1) {
      const payload = `${index}`.repeat(index === 5 ? 100_000 : index * unit);
      await store.commit([write(entries(index, 1, payload), hard(1))]);
      expected.push(`${index}/1 ${payload}`);
    }
    await store.close();
    const found = await readAll(await openLog(disk, { segmentBytes }));
    t.true(found.join() === expected.join(), `${segmentBytes}`);
  }
});

test('a read returns about the requested number of bytes, and at least one entry', async (t) => {
  const disk = new MemoryDisk();
  const { store } = await openLog(disk);
  await store.commit([write(entries(1, 1, ...Array(10).fill('p'.repeat(100))), hard(1))]);
  const countRead = async (from: number, bytes: number) => (await store.read(from, bytes)).length;
  t.deepEqual(
    await Promise.all([
      countRead(1, 0),
      countRead(3, 1),
      countRead(1, 3 * 124),
      countRead(6, 1_000_000),
    ]),
    [1, 1, 3, 5],
  );
  // The tail that recovery returns is limited to `tailBytes`.
  const { tail } = await openLog(disk, { tailBytes: 350 });
  t.deepEqual(
    tail.map(({ index }) => index),
    [9, 10],
  );
  t.deepEqual((await openLog(disk, { tailBytes: 99 })).tail, []);
});

test('the log writes exactly one seal after it becomes idle', async (t) => {
  const timer = new ManualTimer();
  let writes = 0;
  const fault = ({ kind }: DiskOperation): null => {
    if (kind === 'write') writes += 1;
    return null;
  };
  const { store } = await openLog(new MemoryDisk({ fault }), { timer });
  t.is(timer.waiting, 0, 'a new log has nothing to seal');
  const countWritesDuring = async (ms: number): Promise<number> => {
    const before = writes;
    timer.advance(ms);
    await settled();
    return writes - before;
  };
  await store.commit([write(entries(1, 1, 'a'), hard(1))]);
  t.is(await countWritesDuring(40), 0);
  await store.commit([write(entries(2, 1, 'b'))]);
  t.deepEqual(
    [await countWritesDuring(40), await countWritesDuring(50), await countWritesDuring(999)],
    [0, 1, 0],
  );
  t.is(timer.waiting, 0);
});

test('a single small write is synced in the calling thread, unless the disk is slow', async (t) => {
  const timer = new ManualTimer();
  let syncMs = 0;
  const scheduleSync = (end: () => void): void => {
    timer.advance(syncMs);
    end();
  };
  const { store } = await openLog(new MemoryDisk({ scheduleSync }), { timer, inThreadBytes: 4096 });
  const commit = (first: number, ...payloads: string[]) =>
    store.commit([write(entries(first, 1, ...payloads), first === 1 ? hard(1) : null)]);
  t.is(commit(1, 'a', 'b'), undefined);
  t.is(store.commit([write([])]), undefined);
  for (const commitLarge of [() => commit(3, 'c', 'd', 'e'), () => commit(6, 'x'.repeat(5000))]) {
    const stored = commitLarge();
    t.true(stored instanceof Promise);
    await stored;
    syncMs = 20;
  }
  t.true(commit(7, 'y') instanceof Promise);
});

test('a write that would violate the Raft log invariants throws an InvariantViolation', async (t) => {
  const { store } = await openLog(new MemoryDisk());
  await store.commit([write(entries(1, 2, 'a', 'b'), hard(2, 1))]);
  const bugs = {
    'a gap': write(entries(4, 2, 'gap')),
    'a gap within the write': write([...entries(3, 2, 'a'), ...entries(5, 2, 'b')]),
    'a decreasing term': write([...entries(3, 2, 'a'), ...entries(4, 1, 'b')]),
    'a term above the stored one': write(entries(3, 3, 'a')),
    'an older term': write([], hard(1)),
    'a changed vote': write([], hard(2, 3)),
  };
  for (const [bug, invalid] of Object.entries(bugs)) {
    t.throws(() => store.commit([invalid]), { instanceOf: InvariantViolation }, bug);
  }
  await t.throwsAsync(store.read(3, 100), { instanceOf: InvariantViolation });
});

test('closing the log writes a final seal and rejects further commits and reads', async (t) => {
  const disk = new MemoryDisk();
  const { store } = await openLog(disk);
  const inFlight = store.commit([write(entries(1, 1, 'a'), hard(1))]);
  const closed = store.close();
  await inFlight;
  t.throws(() => store.commit([write(entries(2, 1, 'b'))]), { message: /being closed/ });
  await closed;
  t.throws(() => store.commit([write(entries(2, 1, 'b'))]), { message: /closed/ });
  await t.throwsAsync(store.read(1, 100), { message: /closed/ });

  const timer = new ManualTimer();
  t.is((await openLog(disk, { timer })).last.index, 1);
  t.is(timer.waiting, 0);
});

/**
 * Returns a disk that injects `fault` once, at the first operation of that kind after it is armed.
 */
function createFailingDisk(kind: DiskOperation['kind'], fault: DiskFault) {
  let isArmed = false;
  const disk = new MemoryDisk({
    fault: (operation) => {
      if (!isArmed || operation.kind !== kind) return null;
      isArmed = false;
      return fault;
    },
  });
  const arm = (): void => {
    isArmed = true;
  };
  return { disk, arm };
}

for (const [kind, fault, code] of [
  ['sync', 'lie', 'IO'],
  ['write', 'io', 'IO'],
  ['write', 'full', 'FULL'],
] as const) {
  test(`a failed ${kind} (${fault}) closes the log permanently`, async (t) => {
    for (const inThreadBytes of [0, 4096]) {
      const { disk, arm } = createFailingDisk(kind, fault);
      const { store } = await openLog(disk, { inThreadBytes });
      await store.commit([write(entries(1, 1, 'a'), hard(1))]);
      arm();
      const commit = async () => store.commit([write(entries(2, 1, 'b'))]);
      const error = await t.throwsAsync(commit, { instanceOf: StorageError, code });
      // The disk works again, but the log stays closed because data may be missing.
      t.is(await t.throwsAsync(commit), error);
      t.is(await t.throwsAsync(store.read(1, 100)), error);
      await store.close();
    }
  });

  test(`a failed ${kind} (${fault}) of a seal closes the log and rejects store.failed`, async (t) => {
    const timer = new ManualTimer();
    const { disk, arm } = createFailingDisk(kind, fault);
    const { store } = await openLog(disk, { timer });
    await store.commit([write(entries(1, 1, 'a'), hard(1))]);
    arm();
    timer.advance(50);
    await t.throwsAsync(store.failed ?? Promise.resolve(), { instanceOf: StorageError, code });
    t.throws(() => store.commit([write(entries(2, 1, 'b'))]), { code });
  });
}

test('the next segment is preallocated in small steps with pauses between them', async (t) => {
  const timer = new ManualTimer();
  let steps = 0;
  const fault = ({ kind, name }: DiskOperation): null => {
    if (kind === 'write' && isTemporary(name)) steps += 1;
    return null;
  };
  const disk = new MemoryDisk({ fault });
  const { store } = await openLog(disk, { timer, segmentBytes: 4 << 20 });
  steps = 0;
  await store.commit([write(entries(1, 1, 'x'.repeat(700_000)), hard(1))]);
  const stepCounts: number[] = [];
  for (let i = 0; i < 5; i += 1) {
    await settled();
    stepCounts.push(steps);
    timer.advance(20);
  }
  t.deepEqual(stepCounts, [1, 2, 3, 4, 5]);
  // A commit that needs the segment skips the remaining pauses.
  await store.commit([write(entries(2, 1, 'x'.repeat(700_000)))]);
  t.is((await openLog(disk)).last.index, 2);
});

for (const kind of ['create', 'write', 'sync', 'rename', 'syncDirectory'] as const) {
  test(`a failed ${kind} during preallocation is retried when the segment is needed`, async (t) => {
    for (const recoversInTime of [true, false]) {
      let isFailing = false;
      const disk = new MemoryDisk({
        fault: ({ kind: operation, name }) =>
          isFailing && operation === kind && (operation === 'syncDirectory' || isTemporary(name))
            ? 'full'
            : null,
      });
      const { store } = await openLog(disk, SMALL);
      isFailing = true;
      await fill(store, 1, 6);
      isFailing = !recoversInTime;
      if (recoversInTime) await fill(store, 7, 20);
      else await t.throwsAsync(fill(store, 7, 20), { instanceOf: StorageError, code: 'FULL' });
      isFailing = false;
      await store.close();
      t.is((await openLog(disk, SMALL)).last.index, recoversInTime ? 20 : 6);
    }
  });
}

test('a recovery that fails at any read leaves no timer that would write later', async (t) => {
  let failingRead = 1;
  for (let didFail = true; didFail; failingRead += 1) {
    const timer = new ManualTimer();
    const disk = await diskWith(await threeEntries(false));
    const open = disk.open.bind(disk);
    let reads = 0;
    disk.open = async (name) => {
      const file = await open(name);
      const read = file.read.bind(file);
      file.read = async (position, length) => {
        reads += 1;
        if (reads === failingRead) throw new StorageError('IO', `read ${reads} failed`);
        return read(position, length);
      };
      return file;
    };
    didFail = await openLog(disk, { timer }).then(
      () => false,
      ({ message }: Error) => t.is(message, `read ${failingRead} failed`),
    );
    if (didFail) t.is(timer.waiting, 0, `read ${failingRead}`);
  }
  t.true(failingRead > 4);
});

test('no seal is written while recovery resets the log to a snapshot on a slow disk', async (t) => {
  const disk = new MemoryDisk();
  const { store } = await openLog(disk);
  await store.commit([write(entries(1, 1, 'a'), hard(1))]);
  // The process is killed here, after receiving a snapshot at entry 9.
  const snapshots = [{ index: 9, term: 1, isReceived: true, isDamaged: false }];
  const timer = new ManualTimer();
  const scheduleSync = (done: () => void): void => {
    timer.advance(50);
    queueMicrotask(done);
  };
  const found = await openLog(disk.restart({ scheduleSync }), { timer, snapshots });
  await found.store.commit([write(entries(10, 1, 'b'))]);
  await found.store.close();
  t.deepEqual(await readAll(await openLog(disk.restart({}), { snapshots })), ['10/1 b']);
});

test('a system error becomes a StorageError with the action, the path and a remedy', async (t) => {
  const disk = realDisk(temporaryDirectory(t));
  const error = await t.throwsAsync(disk.open('missing'), { instanceOf: StorageError });
  t.is((error as StorageError).code, 'IO');
  t.regex(error?.message ?? '', /^cannot open .*missing: ENOENT.*; correct the path/);
});

// /dev/full exists only on Linux.
(existsSync('/dev/full') ? test : test.skip)(
  'a write to a full disk fails with code FULL',
  async (t) => {
    const file = await realDisk('/dev').open('full');
    const error = t.throws(() => file.write(0, [Buffer.from('x')]), { instanceOf: StorageError });
    t.is((error as StorageError).code, 'FULL');
    t.regex(error?.message ?? '', /free up space on this disk/);
    await file.close();
  },
);

test('the error for a read-only file system advises a writable volume first', (t) => {
  const error = Object.assign(new Error('EROFS: read-only file system'), { code: 'EROFS' });
  const { code, message } = storageError('write', '/data/1/wal/000000000001.wal', error);
  t.is(code, 'IO');
  t.regex(
    message,
    /cannot write .*000000000001\.wal.*mounted read-only, so use .* a writable volume\. If it/,
  );
});

// This test patches `fs.writeSync`, so it must run alone.
test.serial('a partial write is continued until all bytes are written', async (t) => {
  const disk = realDisk(temporaryDirectory(t));
  const file = await disk.create('a');
  const { writeSync } = fs;
  const shortWrite = (fd: number, bytes: Uint8Array, offset: number, length: number, at: number) =>
    writeSync(fd, bytes, offset, Math.min(length, 7), at);
  try {
    fs.writeSync = shortWrite as typeof fs.writeSync;
    syncBuiltinESMExports();
    file.write(3, [Buffer.from('a rather long text'), Buffer.from(', and another one')]);
  } finally {
    fs.writeSync = writeSync;
    syncBuiltinESMExports();
  }
  t.is((await fileBytes(disk, 'a')).toString().slice(3), 'a rather long text, and another one');
  await file.close();
});

/**
 * The remaining tests cover the in-memory disk. These options make a crash lose every unsynced
 * write.
 */
const LOSE_UNSYNCED = { kept: 0, torn: 0 };
const highRandom = (): number => 0.999;

test('a MemoryDisk sync covers only the writes that were made before it started', async (t) => {
  const pendingSyncs: (() => void)[] = [];
  const disk = new MemoryDisk({ scheduleSync: (end) => pendingSyncs.push(end) });
  const file = await disk.create('a');
  const directorySynced = disk.syncDirectory();
  pendingSyncs.shift()?.();
  await directorySynced;
  file.write(0, [Buffer.from('old')]);
  const synced = file.sync();
  file.write(0, [Buffer.from('new')]);
  pendingSyncs.shift()?.();
  await synced;

  t.is((await fileBytes(disk, 'a')).toString(), 'new');
  t.is((await fileBytes(disk.crash(highRandom, LOSE_UNSYNCED), 'a')).toString(), 'old');
});

test('data lost in a failed MemoryDisk sync stays readable, and is durable only after a rewrite', async (t) => {
  let shouldFail = true;
  const createAfterFailedSync = async () => {
    const disk = new MemoryDisk({
      fault: ({ kind }) => (kind === 'sync' && shouldFail ? 'lie' : null),
    });
    const file = await disk.create('a');
    await disk.syncDirectory();
    shouldFail = true;
    file.write(0, [Buffer.from('data')]);
    await t.throwsAsync(file.sync());
    shouldFail = false;
    return { disk, file };
  };

  const lost = await createAfterFailedSync();
  await lost.file.sync();
  t.is((await fileBytes(lost.disk, 'a')).toString(), 'data');
  t.not((await fileBytes(lost.disk.crash(highRandom, LOSE_UNSYNCED), 'a')).toString(), 'data');

  const kept = await createAfterFailedSync();
  kept.file.write(0, [await kept.file.read(0, 4)]);
  await kept.file.sync();
  t.is((await fileBytes(kept.disk.crash(highRandom, LOSE_UNSYNCED), 'a')).toString(), 'data');
});
