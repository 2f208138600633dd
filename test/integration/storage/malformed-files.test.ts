import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { RecordingError, readSegment } from '../../../lib/diagnostics/recorder/read-recording.ts';
import { encodeBlock, MAGIC_BYTES, readBlock } from '../../../lib/diagnostics/recorder/segment.ts';
import { u48 } from '../../../lib/kv/engine/u48.ts';
import { copyFile } from '../../../lib/kv/lmdb/compacting-copy.ts';
import { LmdbStore } from '../../../lib/kv/lmdb/store.ts';
import { unpackMap } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { parseIdentity } from '../../../lib/storage/data-dir/identity.ts';
import { withFile } from '../../../lib/storage/fs/files.ts';
import { readMetadata } from '../../../lib/storage/snapshot/format.ts';
import { encodeBatch } from '../../../lib/storage/wal/batch.ts';
import { ownerChecksum } from '../../../lib/storage/wal/segment.ts';
import { countLiveEntries, readLog } from '../../../lib/tools/doctor/read-log.ts';
import { StorageError } from '../../../lib/util/errors.ts';
import { createDiskWith } from '../../sim/env/disk-images.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { createNode } from '../../unit/raft/builders.ts';
import {
  editFile,
  expectRecoveryError,
  FIRST,
  fixBatchChecksum,
  type LogFiles,
  setHeaderField,
  threeEntries,
} from '../../unit/storage/wal-corruption.ts';
import { diskWith, hard, OWNER } from '../../unit/storage/wal-fixture.ts';
import { createLmdbFile, readJournal } from '../../verification/fuzz/targets/storage/database.ts';
import { DESCRIPTION, snapshotWith } from '../../verification/fuzz/targets/storage/snapshot.ts';
import { jsonBytes } from '../../verification/fuzz/targets/storage/support.ts';
import { MemoryRecording } from '../diagnostics/tape.ts';

// These tests use files that are malformed in ways that no checksum detects.

const CORRUPT = { instanceOf: StorageError, code: 'CORRUPT' };

/** Returns a log whose first batch has one entry, at `index`, and follows entry 5. */
async function logStartingWith(index: number): Promise<LogFiles> {
  return editFile(await threeEntries(true), FIRST, (bytes) => {
    const position = { segment: 1, offset: 512 };
    const fields = {
      position,
      sequence: 1,
      previousChecksum: 0,
      nextSegment: 0,
      previous: { index: 5, term: 1 },
    };
    const header = { ...fields, owner: ownerChecksum(OWNER), hard: hard(1), startsLog: true };
    encodeBatch(header, [makeEntry(index, 1, 'noop')], bytes.subarray(512, 1024));
  });
}

test('log recovery rejects a batch that starts at entry 0', async (t) => {
  t.regex(
    (await expectRecoveryError(await logStartingWith(0))).message,
    /\.wal at offset 512: .* entry 0/,
  );
});

test('log recovery rejects a batch header whose fields contradict each other', async (t) => {
  const cases = [
    { field: 34, value: 0, message: /sequence number 0/ },
    { field: 44, value: 7, message: /is empty, but starts at entry 7/ },
    { field: 62, value: 1, message: /continues in segment 1/ },
  ];
  for (const { field, value, message } of cases) {
    const files = editFile(await threeEntries(true), FIRST, (bytes) => {
      setHeaderField(bytes, 512, field, value);
      fixBatchChecksum(bytes, 512, 512);
    });
    t.regex((await expectRecoveryError(files)).message, message);
  }
});

test('countLiveEntries returns 0 for a batch that lies before the start of the log', async (t) => {
  const disk = await diskWith(await logStartingWith(3));
  const log = await readLog(join(temporaryDirectory(t), 'wal'), disk);
  const liveCounts: number[] = [];
  await log?.batches(
    async (batch) => log.scan !== null && liveCounts.push(countLiveEntries(batch, log.scan)) > 0,
  );
  t.deepEqual(liveCounts, [0]);
});

test('readMetadata reports a malformed snapshot description', async (t) => {
  const read = (description: Buffer) =>
    withFile(createDiskWith([['file', snapshotWith(description)]]), 'file', readMetadata);
  t.like(await read(jsonBytes(DESCRIPTION)), { snapshot: { index: 9, configurationIndex: 3 } });
  const changes = [
    ...[{ cluster: 1 }, { index: null }, { term: -1 }, { rev: '5' }, { bytes: 2 ** 40 }],
    ...[{ configuration: undefined }, { configurationIndex: {} }],
  ];
  const descriptions = [null, ...changes.map((change) => ({ ...DESCRIPTION, ...change }))];
  for (const bytes of [Buffer.from('{'), ...descriptions.map(jsonBytes)]) {
    t.is(typeof (await read(bytes)), 'string', `${bytes}`);
  }
});

test('parseIdentity rejects a format that is an object', (t) => {
  t.throws(() => parseIdentity(jsonBytes({ format: { toString: 1 } }), 'data/1'), CORRUPT);
});

const RECORDING = new MemoryRecording(createNode(1)).bytes;
const START = readBlock(RECORDING, MAGIC_BYTES)?.body as Buffer;
const [ENTRIES_LOADED_TAG, RECONFIGURE_REQUESTED_TAG] = [5, 8];

function readTurns(values: readonly unknown[], start = START) {
  const turns = Buffer.concat(values.map((value) => Buffer.from(pack(value))));
  const blocks = [encodeBlock('S', start), encodeBlock('T', turns)];
  return readSegment(Buffer.concat([RECORDING.subarray(0, MAGIC_BYTES), ...blocks]), 'file').turns;
}

test('readSegment rejects malformed turns', (t) => {
  const cases: readonly (readonly [unknown[], RegExp])[] = [
    [[7], /digest after turn 0/],
    [[[1], 7, 7], /digest after turn 1/],
    [['text'], /does not begin with its time/],
    [[[1, null]], /not a list/],
    [[[1, [RECONFIGURE_REQUESTED_TAG, 1, jsonBytes([null])]]], /membership change/],
    [
      [[1, [ENTRIES_LOADED_TAG, 2, 1, Buffer.of(1, 1, 30 * 4 + 2)]]],
      /configuration entry 1 is truncated/,
    ],
  ];
  for (const [values, message] of cases) {
    t.throws(() => readTurns(values), { instanceOf: RecordingError, message });
  }
});

test('readSegment rejects a start block whose time is not a number', (t) => {
  const start = pack({ ...(unpackMap(START) as object), wall: 'noon' });
  t.throws(() => readTurns([], start), { instanceOf: RecordingError, message: /wall is not/ });
});

test('readSegment does not retain the entries that a short run expands to', (t) => {
  const [recorded] = readTurns([
    [1, [ENTRIES_LOADED_TAG, 2, 1, Buffer.of(0x80, 0x40, 1, 24 * 4)]],
    7,
  ]);
  t.like(recorded, { digest: 7, turn: { inputs: [{ entries: { length: 8192 } }] } });
  t.not(recorded?.turn, recorded?.turn);
});

test('the database journal rejects malformed and missing runs', (t) => {
  const row = Buffer.from('0001000000016162', 'hex');
  const run = (key: Buffer, value = row) => [key, value] as const;
  const decoded = { key: Buffer.from('a'), value: Buffer.from('b') };
  t.deepEqual(readJournal([run(u48(1)), run(u48(2))]), [decoded, decoded]);
  const journals = [
    [run(u48(1), row.subarray(0, 3))],
    [run(u48(1), row.subarray(0, 7))],
    [run(u48(1), Buffer.alloc(6))],
    [run(Buffer.of(1))],
    [run(u48(1)), run(u48(3))],
  ];
  for (const runs of journals) t.throws(() => readJournal(runs), CORRUPT);
});

test('copyFile reports a B-tree node outside its page and an invalid page count', async (t) => {
  const path = join(temporaryDirectory(t), 'data.mdb');
  const file = await createLmdbFile(path);
  const pageBytes = file.readUInt32LE(48);
  const damaged = (detail: string) => new StorageError('CORRUPT', detail);
  const source = { path, damaged };
  const cases = [
    { kind: 2, offset: 24, value: 0xfff0, message: /a node ends at offset/ },
    { kind: 4, offset: 20, value: 0, message: /invalid length of 0 pages/ },
  ];
  for (const { kind, offset, value, message } of cases) {
    const copy = Buffer.from(file);
    for (let at = 2 * pageBytes; at < file.length; at += pageBytes) {
      if (file.readUInt16LE(at + 18) === kind) copy.writeUInt16LE(value, at + offset);
    }
    writeFileSync(path, copy);
    await t.throwsAsync(
      copyFile(source, async () => {}),
      { ...CORRUPT, message },
    );
  }
});

test('LmdbStore rejects a header that claims far more pages than the file has', async (t) => {
  const path = join(temporaryDirectory(t), 'data.mdb');
  const file = await createLmdbFile(path);
  for (const meta of [0, file.readUInt32LE(48)]) file.writeUIntLE(2 ** 40, meta + 144, 6);
  writeFileSync(path, file);
  t.throws(() => new LmdbStore(path, () => {}), { ...CORRUPT, message: /header claims/ });
});
