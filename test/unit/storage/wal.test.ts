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
import { threeEntries } from './wal-corruption.ts';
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
} from './wal-fixture.ts';

const SMALL = { segmentBytes: 8192 };

/** Stores entries one by one, each a batch of two sectors. */
async function fill(store: LogStore, from: number, to: number): Promise<void> {
  for (let index = from; index <= to; index += 1) {
    await store.commit([write(entries(index, 1, 'x'.repeat(600)), hard(1))]);
  }
}

test('configurations are found again, but for those that were replaced', async (t) => {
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
  await t.throwsAsync(openLog(disk), { code: 'CORRUPT', message: /entry 4 of the log is/ });
});

test('any size of segments will do, and an entry larger than one gets its own', async (t) => {
  // the last has segments that are larger than what is read of one at a time
  for (const segmentBytes of [1, 512, 2049, 5000, 4 << 20]) {
    const unit = segmentBytes > 5000 ? 200_000 : 100;
    const disk = new MemoryDisk();
    const { store } = await openLog(disk, { segmentBytes });
    const wanted: string[] = [];
    for (let index = 1; index <= 9; index += 1) {
      const payload = `${index}`.repeat(index === 5 ? 100_000 : index * unit);
      await store.commit([write(entries(index, 1, payload), hard(1))]);
      wanted.push(`${index}/1 ${payload}`);
    }
    await store.close();
    const found = await readAll(await openLog(disk, { segmentBytes }));
    t.true(found.join() === wanted.join(), `${segmentBytes}`);
  }
});

test('a read returns about as many bytes as asked for, and at least one entry', async (t) => {
  const disk = new MemoryDisk();
  const { store } = await openLog(disk);
  await store.commit([write(entries(1, 1, ...Array(10).fill('p'.repeat(100))), hard(1))]);
  const counts = async (from: number, bytes: number) => (await store.read(from, bytes)).length;
  t.deepEqual(
    await Promise.all([counts(1, 0), counts(3, 1), counts(1, 3 * 124), counts(6, 1_000_000)]),
    [1, 1, 3, 5],
  );
  // of the newest ones that are handed over at a start there are at most as many bytes as allowed
  const { tail } = await openLog(disk, { tailBytes: 350 });
  t.deepEqual(
    tail.map(({ index }) => index),
    [9, 10],
  );
  t.deepEqual((await openLog(disk, { tailBytes: 99 })).tail, []);
});

test('after a quiet time a mark is written, once, and only then', async (t) => {
  const timer = new ManualTimer();
  let writes = 0;
  const fault = ({ kind }: DiskOperation): null => {
    if (kind === 'write') writes += 1;
    return null;
  };
  const { store } = await openLog(new MemoryDisk({ fault }), { timer });
  t.is(timer.waiting, 0, 'a new log has nothing to mark');
  const writtenAfter = async (ms: number): Promise<number> => {
    const before = writes;
    timer.advance(ms);
    await settled();
    return writes - before;
  };
  await store.commit([write(entries(1, 1, 'a'), hard(1))]);
  t.is(await writtenAfter(40), 0);
  await store.commit([write(entries(2, 1, 'b'))]);
  t.deepEqual([await writtenAfter(40), await writtenAfter(50), await writtenAfter(999)], [0, 1, 0]);
  t.is(timer.waiting, 0);
});

test('a lone small write is durable on return, others and those on a slow disk in a promise', async (t) => {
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
  for (const many of [() => commit(3, 'c', 'd', 'e'), () => commit(6, 'x'.repeat(5000))]) {
    const stored = many();
    t.true(stored instanceof Promise);
    await stored;
    syncMs = 20;
  }
  t.true(commit(7, 'y') instanceof Promise);
});

test('what cannot be a Raft log is a bug of the caller', async (t) => {
  const { store } = await openLog(new MemoryDisk());
  await store.commit([write(entries(1, 2, 'a', 'b'), hard(2, 1))]);
  const bugs = {
    'a gap': write(entries(4, 2, 'gap')),
    'a gap within': write([...entries(3, 2, 'a'), ...entries(5, 2, 'b')]),
    'a term that falls': write([...entries(3, 2, 'a'), ...entries(4, 1, 'b')]),
    'a term that is not stored': write(entries(3, 3, 'a')),
    'an older term': write([], hard(1)),
    'another vote': write([], hard(2, 3)),
  };
  for (const [bug, one] of Object.entries(bugs)) {
    t.throws(() => store.commit([one]), { instanceOf: InvariantViolation }, bug);
  }
  await t.throwsAsync(store.read(3, 100), { instanceOf: InvariantViolation });
});

test('a log that is closed, or being closed, takes and gives nothing; there is nothing left to mark', async (t) => {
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

/** A disk that fails once, with `fault`, at the next operation of that kind after it was armed. */
function failing(kind: DiskOperation['kind'], fault: DiskFault) {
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
  test(`D13 D15: one ${kind} that fails (${fault}) closes the log for good`, async (t) => {
    for (const inThreadBytes of [0, 4096]) {
      const { disk, arm } = failing(kind, fault);
      const { store } = await openLog(disk, { inThreadBytes });
      await store.commit([write(entries(1, 1, 'a'), hard(1))]);
      arm();
      const commit = async () => store.commit([write(entries(2, 1, 'b'))]);
      const failed = await t.throwsAsync(commit, { instanceOf: StorageError, code });
      // the disk works again, and still nothing may be stored: who knows what is missing
      t.is(await t.throwsAsync(commit), failed);
      t.is(await t.throwsAsync(store.read(1, 100)), failed);
      await store.close();
    }
  });

  test(`a mark whose ${kind} fails (${fault}) does so, too, and tells it though nobody waits`, async (t) => {
    const timer = new ManualTimer();
    const { disk, arm } = failing(kind, fault);
    const { store } = await openLog(disk, { timer });
    await store.commit([write(entries(1, 1, 'a'), hard(1))]);
    arm();
    timer.advance(50);
    await t.throwsAsync(store.failed ?? Promise.resolve(), { instanceOf: StorageError, code });
    t.throws(() => store.commit([write(entries(2, 1, 'b'))]), { code });
  });
}

test('the next segment is made in small steps, which leave the disk to the commits', async (t) => {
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
  const seen: number[] = [];
  for (let i = 0; i < 5; i += 1) {
    await settled();
    seen.push(steps);
    timer.advance(20);
  }
  t.deepEqual(seen, [1, 2, 3, 4, 5]);
  // who needs it now does not wait for pauses
  await store.commit([write(entries(2, 1, 'x'.repeat(700_000)))]);
  t.is((await openLog(disk)).last.index, 2);
});

for (const kind of ['create', 'write', 'sync', 'rename', 'syncDirectory'] as const) {
  test(`a segment whose ${kind} fails in advance is made when it is needed; only then it matters`, async (t) => {
    for (const isOverInTime of [true, false]) {
      let isWrong = false;
      const disk = new MemoryDisk({
        fault: ({ kind: asked, name }) =>
          isWrong && asked === kind && (asked === 'syncDirectory' || isTemporary(name))
            ? 'full'
            : null,
      });
      const { store } = await openLog(disk, SMALL);
      isWrong = true;
      await fill(store, 1, 6);
      isWrong = !isOverInTime;
      if (isOverInTime) await fill(store, 7, 20);
      else await t.throwsAsync(fill(store, 7, 20), { instanceOf: StorageError, code: 'FULL' });
      isWrong = false;
      await store.close();
      t.is((await openLog(disk, SMALL)).last.index, isOverInTime ? 20 : 6);
    }
  });
}

test('a recovery that a read ends, whichever it is, leaves nothing that would write later', async (t) => {
  let last = 1;
  for (let ends = true; ends; last += 1) {
    const timer = new ManualTimer();
    const disk = await diskWith(await threeEntries(false));
    const open = disk.open.bind(disk);
    let reads = 0;
    disk.open = async (name) => {
      const file = await open(name);
      const read = file.read.bind(file);
      file.read = async (position, length) => {
        reads += 1;
        if (reads === last) throw new StorageError('IO', `read ${reads} failed`);
        return read(position, length);
      };
      return file;
    };
    ends = await openLog(disk, { timer }).then(
      () => false,
      ({ message }: Error) => t.is(message, `read ${last} failed`),
    );
    if (ends) t.is(timer.waiting, 0, `read ${last}`);
  }
  t.true(last > 4);
});

test('a log that makes way while it is recovered is not marked meanwhile, however slow the disk', async (t) => {
  const disk = new MemoryDisk();
  const { store } = await openLog(disk);
  await store.commit([write(entries(1, 1, 'a'), hard(1))]);
  // killed here, with a snapshot of entry 9 that was received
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

test('what the system refuses is an error that says what, where and what to do', async (t) => {
  const disk = realDisk(temporaryDirectory(t));
  const failed = await t.throwsAsync(disk.open('missing'), { instanceOf: StorageError });
  t.is((failed as StorageError).code, 'IO');
  t.regex(failed?.message ?? '', /^cannot open .*missing: ENOENT.*; correct the path/);
});

// The one device that is always full exists on Linux only.
(existsSync('/dev/full') ? test : test.skip)('a full disk is told apart', async (t) => {
  const file = await realDisk('/dev').open('full');
  const failed = t.throws(() => file.write(0, [Buffer.from('x')]), { instanceOf: StorageError });
  t.is((failed as StorageError).code, 'FULL');
  t.regex(failed?.message ?? '', /make room on this disk/);
  await file.close();
});

test('D17: a file system that went read-only is an error that says so', (t) => {
  const reason = Object.assign(new Error('EROFS: read-only file system'), { code: 'EROFS' });
  const { code, message } = storageError('write', '/data/1/wal/000000000001.wal', reason);
  t.is(code, 'IO');
  t.regex(message, /cannot write .*000000000001\.wal.*read-only: often a sign of a failing disk/);
});

// Replaces a function of the process for as long as it takes, so nothing else may run.
test.serial('D15: a write of which the system takes only a part is gone on with', async (t) => {
  const disk = realDisk(temporaryDirectory(t));
  const file = await disk.create('a');
  const { writeSync } = fs;
  const sparing = (fd: number, bytes: Uint8Array, offset: number, length: number, at: number) =>
    writeSync(fd, bytes, offset, Math.min(length, 7), at);
  try {
    fs.writeSync = sparing as typeof fs.writeSync;
    syncBuiltinESMExports();
    file.write(3, [Buffer.from('a rather long text'), Buffer.from(', and another one')]);
  } finally {
    fs.writeSync = writeSync;
    syncBuiltinESMExports();
  }
  t.is((await fileBytes(disk, 'a')).toString().slice(3), 'a rather long text, and another one');
  await file.close();
});

/** The disk in memory, which loses and tears as it is told. */
const LOST = { kept: 0, torn: 0 };
const never = (): number => 0.999;

test('a sync covers what was written before it began, and nothing after', async (t) => {
  const ends: (() => void)[] = [];
  const disk = new MemoryDisk({ scheduleSync: (end) => ends.push(end) });
  const file = await disk.create('a');
  const named = disk.syncDirectory();
  ends.shift()?.();
  await named;
  file.write(0, [Buffer.from('old')]);
  const synced = file.sync();
  file.write(0, [Buffer.from('new')]);
  ends.shift()?.();
  await synced;

  t.is((await fileBytes(disk, 'a')).toString(), 'new');
  t.is((await fileBytes(disk.crash(never, LOST), 'a')).toString(), 'old');
});

test('a sync that fails may lie: what it lost stays visible, and only a new write brings it back', async (t) => {
  let fails = true;
  const make = async () => {
    const disk = new MemoryDisk({ fault: ({ kind }) => (kind === 'sync' && fails ? 'lie' : null) });
    const file = await disk.create('a');
    await disk.syncDirectory();
    fails = true;
    file.write(0, [Buffer.from('data')]);
    await t.throwsAsync(file.sync());
    fails = false;
    return { disk, file };
  };

  const lost = await make();
  await lost.file.sync();
  t.is((await fileBytes(lost.disk, 'a')).toString(), 'data');
  t.not((await fileBytes(lost.disk.crash(never, LOST), 'a')).toString(), 'data');

  const kept = await make();
  kept.file.write(0, [await kept.file.read(0, 4)]);
  await kept.file.sync();
  t.is((await fileBytes(kept.disk.crash(never, LOST), 'a')).toString(), 'data');
});
