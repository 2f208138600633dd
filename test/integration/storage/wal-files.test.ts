import { createHash } from 'node:crypto';
import test from 'ava';
import { MemoryDisk } from '../../../lib/sim/env/disk-memory.ts';
import { FOOTER_BYTES, HEADER_BYTES } from '../../../lib/storage/wal/batch.ts';
import {
  FIRST_BATCH_OFFSET,
  ownerChecksum,
  SECTOR_BYTES,
} from '../../../lib/storage/wal/segment.ts';
import { checksum } from '../../../lib/util/checksum.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import { flipDiskBit, forkDisk } from '../../sim/env/disk-images.ts';
import { runLength } from '../../support/run-length.ts';
import {
  editFile,
  expectRecoveryError,
  FIRST,
  flipBit,
  OPTIONS,
  threeEntries,
  tryRecover,
} from '../../unit/storage/wal-corruption.ts';
import {
  diskWith,
  entries,
  fileBytes,
  hard,
  OWNER,
  openLog,
  readAll,
  seededRandom,
  showEntry,
  write,
} from '../../unit/storage/wal-fixture.ts';

/**
 * Tests for the files of the WAL: exhaustive corruption, compaction and the byte format. Individual
 * corruption cases and their messages are in test/integration/tools/corruption-cases.ts.
 */

const ACKNOWLEDGED = ['1/1 one', '2/1 two'];

/** Returns a segment with two acknowledged entries, before and after one more batch is written. */
async function withLastBatch(...payloads: string[]) {
  const disk = new MemoryDisk();
  const { store } = await openLog(disk, OPTIONS);
  await store.commit([write(entries(1, 1, 'one', 'two'), hard(1))]);
  const before = await fileBytes(disk, FIRST);
  await store.commit([write(entries(3, 2, ...payloads), hard(2, 3))]);
  const after = await fileBytes(disk, FIRST);
  const start = before.findIndex((byte, i) => byte !== after[i]);
  const sectors = Math.ceil((96 + payloads.join('').length + payloads.length * 24 + 16) / 512);
  return { before, after, start, end: start + sectors * SECTOR_BYTES };
}

/**
 * Recovers the segment and returns its contents, after checking that it accepts and keeps one more
 * entry.
 */
async function recoverAndAppend(segment: Buffer): Promise<{ found: string[]; term: number }> {
  const disk = await diskWith({ [FIRST]: segment });
  const recovered = await openLog(disk, OPTIONS);
  const found = await readAll(recovered);
  const next = found.length + 1;
  await recovered.store.commit([write(entries(next, 9, 'later'), hard(9))]);
  const reopened = await readAll(await openLog(disk.restart(), OPTIONS));
  if (reopened.join() !== [...found, `${next}/9 later`].join()) throw new Error(reopened.join());
  return { found, term: recovered.hard.term };
}

/** What the unwritten part of a batch may contain: the previous bytes, zeros or garbage. */
const FILLS: readonly ((before: Buffer) => Buffer)[] = [
  (before) => before,
  ({ length }) => Buffer.alloc(length),
  ({ length }) => {
    const random = seededRandom(5);
    return Buffer.from(Array.from({ length }, () => Math.floor(random() * 256)));
  },
];

test('a last batch that is cut at any byte is either kept or dropped as a whole', async (t) => {
  const payloads = ['three', 'x'.repeat(700), 'five'];
  const { before, after, start, end } = await withLastBatch(...payloads);
  const allEntries = [...ACKNOWLEDGED, ...payloads.map((payload, i) => `${3 + i}/2 ${payload}`)];
  let keptCount = 0;
  // Every run tries each cut near the end, where the batch becomes complete.
  for (let cut = start; cut <= end; cut += cut < end - 48 ? runLength(13, 1) : 1) {
    const fill = FILLS[cut % FILLS.length] as (before: Buffer) => Buffer;
    const rest = fill(before.subarray(cut, end));
    const segment = Buffer.concat([after.subarray(0, cut), rest, after.subarray(end)]);
    const { found, term } = await recoverAndAppend(segment);
    const isWhole = found.length > ACKNOWLEDGED.length;
    t.deepEqual(found, isWhole ? allEntries : ACKNOWLEDGED, `cut at byte ${cut - start}`);
    t.is(term, isWhole ? 2 : 1);
    if (isWhole) keptCount += 1;
    if (cut < end - 12) t.false(isWhole);
  }
  t.true(keptCount > 0);
});

test('a last batch is dropped unless all of its sectors were written', async (t) => {
  const payloads = ['a'.repeat(900), 'b'.repeat(1800), '\0'.repeat(900)];
  const { before, after, start, end } = await withLastBatch(...payloads);
  const sectors = (end - start) / SECTOR_BYTES;
  t.is(sectors, 8);
  for (let subset = 0; subset < 2 ** sectors; subset += 1) {
    const segment = Buffer.from(before);
    for (let sector = 0; sector < sectors; sector += 1) {
      const at = start + sector * SECTOR_BYTES;
      if (subset & (1 << sector)) after.copy(segment, at, at, at + SECTOR_BYTES);
    }
    const { found } = await recoverAndAppend(segment);
    t.is(found.length, subset === 2 ** sectors - 1 ? 5 : 2, `subset ${subset.toString(2)}`);
  }
});

test('recovery reports the position of a torn tail and erases it durably', async (t) => {
  const { before, after, start } = await withLastBatch('x'.repeat(1000));
  const torn = Buffer.concat([after.subarray(0, start + 512), before.subarray(start + 512)]);
  const disk = await diskWith({ [FIRST]: torn });
  const { notes } = await openLog(disk);
  t.is(notes.length, 1);
  t.regex(notes[0] ?? '', RegExp(`^memory/${FIRST} at offset ${start}: dropped 512 bytes`));
  const afterCrash = disk.crash(() => 1, { kept: 0, torn: 0 });
  t.true((await fileBytes(afterCrash, FIRST)).equals(before));
});

test('a flipped bit in a last batch that no seal follows either fails recovery or is harmless', async (t) => {
  const files = await threeEntries(false);
  const allEntries = await tryRecover(files);
  let rejected = 0;
  const start = 6 * SECTOR_BYTES * 8;
  for (let bit = start; bit < start + SECTOR_BYTES * 8; bit += 1) {
    const found = await tryRecover(flipBit(files, FIRST, bit));
    if (found instanceof StorageError) rejected += 1;
    else t.deepEqual(found, allEntries, `bit ${bit - start}`);
  }
  // The checksum does not cover the last 12 bytes, which only identify the footer.
  t.is(rejected, (SECTOR_BYTES - 12) * 8);
});

test('a corrupt length fails recovery at its offset without allocating that much memory', async (t) => {
  const files = await threeEntries(true);
  // The batch size is 6 bytes at offset 28, and the size of its first record is 4 bytes at offset
  // 96.
  for (const [field, bytes] of [
    [28, 6],
    [96, 4],
  ] as const) {
    for (let bit = 0; bit < bytes * 8; bit += 1) {
      const before = process.memoryUsage().arrayBuffers;
      const error = await expectRecoveryError(
        flipBit(files, FIRST, (2 * SECTOR_BYTES + field) * 8 + bit),
      );
      t.is(error.code, 'CORRUPT');
      t.regex(error.message, /000000000001\.wal at offset 1024/);
      t.true(process.memoryUsage().arrayBuffers - before < 64 * 1024 * 1024);
    }
  }
});

test('a damaged last batch is not treated as torn if part of its footer or any later data exists', async (t) => {
  const files = await threeEntries(false);
  const end = 7 * SECTOR_BYTES - FOOTER_BYTES;
  for (const damage of [
    (bytes: Buffer) => bytes.fill(7, end, end + 5),
    (bytes: Buffer) => bytes.fill(7, end, end + 1).fill(7, end + 12, end + 13),
    (bytes: Buffer) => bytes.fill(0, 5 * SECTOR_BYTES, 6 * SECTOR_BYTES).fill(7, end - 99, end),
  ]) {
    t.is((await expectRecoveryError(editFile(files, FIRST, damage))).code, 'CORRUPT');
  }
});

test('reading an entry that was corrupted after the log was opened fails with CORRUPT', async (t) => {
  const disk = new MemoryDisk();
  const { store } = await openLog(disk, OPTIONS);
  await store.commit([write(entries(1, 1, 'x'.repeat(600), 'y'), hard(1))]);
  flipDiskBit(disk, FIRST, FIRST_BATCH_OFFSET + SECTOR_BYTES + HEADER_BYTES + 30, 3);
  await t.throwsAsync(store.read(1, 1000), {
    code: 'CORRUPT',
    message: /000000000001\.wal at offset 1120: entry 1 is damaged \(checksum\)/,
  });
});

const SMALL = { segmentBytes: 2048 };

/** Creates a log of many segments with entries 1 to `last`, each in a batch of one sector. */
async function longLog(disk: MemoryDisk, last: number) {
  const log = await openLog(disk, SMALL);
  await log.store.commit([write([], hard(1))]);
  for (let index = 1; index <= last; index += 1) {
    await log.store.commit([write(entries(index, 1, `${index}`))]);
  }
  return log.store;
}

test('compaction removes whole segments and never goes past the requested index', async (t) => {
  const disk = new MemoryDisk();
  const store = await longLog(disk, 12);
  const segments = disk.names.length;
  for (const upTo of [0, 1, 4, 5, 9, 12]) {
    const base = await store.compact(upTo);
    t.true(base.index <= upTo, `asked for ${upTo}, got ${base.index}`);
    t.true(upTo - base.index <= 4, 'a segment holds three entries at most');
    t.deepEqual(await store.read(base.index, 1), [], 'reading a compacted entry returns nothing');
    t.deepEqual((await store.read(base.index + 1, 1)).map(showEntry), [
      `${base.index + 1}/1 ${base.index + 1}`,
    ]);
  }
  t.true(disk.names.length < segments);
  await store.close();
});

test('a compacted log is recovered only if a snapshot covers the removed entries', async (t) => {
  const disk = new MemoryDisk();
  const store = await longLog(disk, 12);
  const base = await store.compact(8);
  t.true(base.index > 0);
  await store.close();

  const error = await t.throwsAsync(openLog(disk.restart(), SMALL), {
    instanceOf: StorageError,
  });
  t.regex(error.message, /the log starts after entry \d+, but no snapshot covers/);

  const recovered = await openLog(disk.restart(), {
    ...SMALL,
    snapshots: [{ index: 8, term: 1, isReceived: false, isDamaged: false }],
  });
  t.deepEqual(recovered.base, base);
  t.deepEqual(recovered.last, { index: 12, term: 1 });
  t.deepEqual(
    await readAll(recovered),
    [...Array(12).keys()].map((i) => `${i + 1}/1 ${i + 1}`).slice(base.index),
  );
  t.deepEqual(recovered.terms, [{ term: 1, first: base.index + 1 }]);
  await recovered.store.commit([write(entries(13, 1, 'next'))]);
  t.deepEqual((await recovered.store.read(13, 1)).map(showEntry), ['13/1 next']);
  await recovered.store.close();
});

test('compaction keeps a segment whose entries are replaced by a batch in a retained segment', async (t) => {
  const disk = new MemoryDisk();
  const log = await openLog(disk, SMALL);
  await log.store.commit([write(entries(1, 1, 'a', 'b', 'c', 'd'), hard(1))]);
  await log.store.commit([write(entries(5, 1, 'e'))]);
  await log.store.commit([write(entries(6, 1, 'f'))]);
  // A new leader replaces entries 3 to 6, in a segment that was started after entry 6.
  await log.store.commit([write(entries(3, 2, 'C', 'D', 'E', 'F'), hard(2))]);
  for (let index = 7; index <= 12; index += 1) {
    await log.store.commit([write(entries(index, 2, `${index}`))]);
    const base = await log.store.compact(6);
    const reopened = await openLog(forkDisk(disk), {
      ...SMALL,
      snapshots: [{ index: 6, term: 2, isReceived: false, isDamaged: false }],
    });
    t.deepEqual(reopened.base, base);
    t.deepEqual(reopened.last, { index, term: 2 });
    await reopened.store.close();
  }
  await log.store.close();
});

test('the log is recovered after a crash between any two segment removals', async (t) => {
  const disk = new MemoryDisk();
  const log = await openLog(disk, SMALL);
  await log.store.commit([write(entries(1, 1, 'a', 'b', 'c', 'd'), hard(1))]);
  for (let index = 5; index <= 8; index += 1) {
    await log.store.commit([write(entries(index, 3, `${index}`), hard(3))]);
  }
  // The leader of term 4, which has no entries of term 3, replaces them with its own from term 2.
  await log.store.commit([write(entries(5, 2, 'E', 'F', 'G', 'H'), hard(4))]);
  for (let index = 9; index <= 16; index += 1) {
    await log.store.commit([write(entries(index, 4, `${index}`))]);
  }
  const last = { index: 16, term: 4 };
  const allEntries = await readAll({ ...log, last });
  await log.store.close();

  const snapshots = [{ ...last, isReceived: false, isDamaged: false }];
  const bases: string[] = [];
  // Keep the active segment and the preallocated one.
  for (const name of [...disk.names].sort().slice(0, -2)) {
    await disk.remove(name);
    const recovered = await openLog(forkDisk(disk), { ...SMALL, snapshots });
    const { base } = recovered;
    bases.push(`${base.index}/${base.term}`);
    t.deepEqual([recovered.last, recovered.hard], [last, hard(4)]);
    t.deepEqual(await readAll(recovered), allEntries.slice(base.index));
    t.deepEqual(
      recovered.tail.map(({ index }) => index),
      [...Array(16 - base.index).keys()].map((i) => base.index + 1 + i),
    );
    await recovered.store.commit([write(entries(17, 4, 'next'))]);
    t.true((await recovered.store.compact(16)).index >= base.index);
    t.deepEqual((await recovered.store.read(17, 1)).map(showEntry), ['17/4 next']);
    await recovered.store.close();
  }
  t.true(bases.includes('8/2'), `expected a log that starts after the replaced entries: ${bases}`);
});

test('compaction waits for reads in progress before removing their segments', async (t) => {
  const disk = new MemoryDisk();
  const store = await longLog(disk, 12);
  const reading = store.read(1, 1);
  await store.compact(12);
  t.deepEqual((await reading).map(showEntry), ['1/1 1']);
  await store.close();
});

test('recovery fails if the log lacks the last entry of a local snapshot', async (t) => {
  const disk = new MemoryDisk();
  await (await longLog(disk, 5)).close();
  for (const [index, term, message] of [
    [6, 1, /ends at entry 5, although this node took a snapshot at 6/],
    [4, 2, /entry 4 does not have term 2, although this node took a snapshot at that entry/],
  ] as const) {
    const snapshots = [{ index, term, isReceived: false, isDamaged: false }];
    const opening = openLog(forkDisk(disk), { ...SMALL, snapshots });
    await t.throwsAsync(opening, { instanceOf: StorageError, message });
  }
});

test('bytesAfter decreases as the index grows and is 0 at the end of the log', async (t) => {
  const store = await longLog(new MemoryDisk(), 12);
  const bytes = [0, 3, 6, 9, 12, 20].map((index) => store.bytesAfter(index));
  t.deepEqual(
    bytes,
    [...bytes].sort((a, b) => b - a),
  );
  t.true((bytes[0] as number) > 512 * 4);
  t.is(bytes.at(-1), 0);
  await store.close();
});

const U32 = 4;
const U48 = 6;

/**
 * Older versions must be able to read new logs, so none of these bytes may change
 * (docs/internals/storage-format.md).
 */
test('the log is written byte for byte in format 1', async (t) => {
  const disk = new MemoryDisk();
  const { store } = await openLog(disk, { segmentBytes: 4096 });
  await store.commit([write(entries(1, 3, 'one'), hard(3, 2))]);
  await store.commit([write(entries(2, 3, 'two'))]);
  const bytes = await fileBytes(disk, '000000000001.wal');
  const owner = ownerChecksum(OWNER);
  const batchOffset = 1536; // After the segment header, the first batch, and the batch of entry 1.
  const fields: readonly (readonly [offset: number, size: number, value: number, name: string])[] =
    [
      [8, U32, 1, 'format of the segment'],
      [12, U32, owner, 'owner'],
      [16, U48, 1, 'id of the segment'],
      [22, U48, 4096, 'size of the segment'],
      [batchOffset + 8, U32, owner, 'owner of the batch'],
      [batchOffset + 12, U32, 1, 'records'],
      [batchOffset + 16, U48, 1, 'segment of the batch'],
      [batchOffset + 22, U48, batchOffset, 'offset of the batch'],
      [batchOffset + 28, U48, 512, 'size of the batch'],
      [batchOffset + 34, U48, 3, 'sequence'],
      [
        batchOffset + 40,
        U32,
        checksum(bytes.subarray(1024, batchOffset - 16)),
        'checksum of the previous batch',
      ],
      [batchOffset + 44, U48, 2, 'first index'],
      [batchOffset + 50, U48, 3, 'term'],
      [batchOffset + 56, U48, 2, 'vote'],
      [batchOffset + 62, U48, 0, 'next segment'],
      [batchOffset + 68, U48, 1, 'durable: segment'],
      [batchOffset + 74, U48, batchOffset, 'durable: offset'],
      [batchOffset + 80, U48, 1, 'durable: last index'],
      [batchOffset + 86, U48, 3, 'durable: last term'],
      [
        batchOffset + 512 - 16,
        U32,
        checksum(bytes.subarray(batchOffset, batchOffset + 512 - 16)),
        'checksum of the batch',
      ],
      [batchOffset + 512 - 12, U48, 3, 'sequence in the footer'],
    ];
  for (const [offset, size, value, name] of fields)
    t.is(bytes.readUIntLE(offset, size), value, name);
  const magic = [0, batchOffset, batchOffset + 512 - 4].map((offset) =>
    bytes.toString('latin1', offset, offset + 4),
  );
  t.deepEqual(magic, ['RMQS', 'RMQB', 'RMQE']);
  // The hash also covers the records and the fill pattern.
  t.is(
    createHash('sha256').update(bytes).digest('hex'),
    'f9a6732aa5c62d0865f6e7a8aa1c644e7a951825d8501a8fcd702e540b0fcd45',
  );
});
