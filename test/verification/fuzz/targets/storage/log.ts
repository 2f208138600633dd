import { deepEqual, ok } from 'node:assert/strict';
import { formatCommand } from '../../../../../lib/cli/commands/log.ts';
import { encodeRequest } from '../../../../../lib/protocol/client/request.ts';
import {
  concatRecords,
  makeEntry,
  readRecords,
  recordBytes,
} from '../../../../../lib/raft/log/entry.ts';
import {
  decodeConfiguration,
  encodeConfiguration,
} from '../../../../../lib/raft/membership/codec.ts';
import { MemoryDisk } from '../../../../../lib/sim/env/disk-memory.ts';
import type { Prng } from '../../../../../lib/sim/prng.ts';
import { FOOTER_BYTES, HEADER_BYTES } from '../../../../../lib/storage/wal/batch.ts';
import { inspectWal } from '../../../../../lib/storage/wal/recover.ts';
import { scanLog } from '../../../../../lib/storage/wal/scan.ts';
import { ownerChecksum, SECTOR_BYTES } from '../../../../../lib/storage/wal/segment.ts';
import { readEntries, SegmentFiles } from '../../../../../lib/storage/wal/segment-files.ts';
import { countLiveEntries } from '../../../../../lib/tools/doctor/read-log.ts';
import { checksum } from '../../../../../lib/util/checksum.ts';
import { StorageError } from '../../../../../lib/util/errors.ts';
import { createDiskWith } from '../../../../sim/env/disk-images.ts';
import {
  hard,
  OWNER,
  openLog,
  readAll,
  readFiles,
  write,
} from '../../../../unit/storage/wal-fixture.ts';
import type { FuzzTarget } from '../../target.ts';
import { allowError, CONFIGURATION, jsonBytes, mutateValue } from './support.ts';

const SEGMENT_BYTES = 4096;
/** The offsets of the numeric fields in a batch header, and of those in its first record. */
const FIELDS = [12, 28, 34, 44, 50, 56, 62, 68, 74, 80, 86, 92, 96, 104, 108, 114];

function sampleEntries(first: number, term: number) {
  return [
    makeEntry(first, term, 'noop'),
    makeEntry(first + 1, term, 'config', encodeConfiguration(CONFIGURATION)),
    makeEntry(first + 2, term, 'command', encodeRequest(1, 'put', { key: 'a', value: [1, 'b'] })),
    makeEntry(first + 3, term, 'clock', Buffer.alloc(6, 1)),
  ];
}

/** Builds a log of several segments in which later batches replace earlier entries. */
async function sampleLog(): Promise<readonly (readonly [string, Buffer])[]> {
  const disk = new MemoryDisk();
  const { store } = await openLog(disk, { segmentBytes: SEGMENT_BYTES });
  for (const [i, first] of [1, 5, 7, 3, 7].entries()) {
    await store.commit([write(sampleEntries(first, i + 1), hard(i + 1, 1))]);
  }
  await store.close();
  return Object.entries(await readFiles(disk));
}

function batchOffsets(log: Buffer): readonly number[] {
  const sectors = Array.from({ length: log.length / SECTOR_BYTES }, (_, i) => i * SECTOR_BYTES);
  return sectors.filter((at) => log.toString('latin1', at, at + 4) === 'RMQB');
}

/** Recomputes the checksums of all batches and their chain, so that damage reaches the later checks. */
function resealBatches(log: Buffer): void {
  let chain = 0;
  for (const at of batchOffsets(log)) {
    if (at + HEADER_BYTES > log.length) return;
    log.writeUInt32LE(chain, at + 40);
    log.writeUInt32LE(checksum(log.subarray(at + 8, at + HEADER_BYTES)), at + 4);
    const end = at + log.readUIntLE(at + 28, 6) - FOOTER_BYTES;
    if (end < at + HEADER_BYTES || end + FOOTER_BYTES > log.length) continue;
    chain = checksum(log.subarray(at, end));
    log.writeUInt32LE(chain, end);
  }
}

function withChangedFields(log: Buffer, random: Prng): Buffer {
  const copy = Buffer.from(log);
  const batch = random.pick(batchOffsets(log));
  for (let left = random.integer(1, 3); left > 0; left -= 1) {
    copy.writeUInt32LE(
      random.pick([0, 0, 1, 2, 3, 7, 512, 2 ** 32 - 1]),
      batch + random.pick(FIELDS),
    );
  }
  return copy;
}

/** Reads a log as `raftmq log --batches` and `raftmq log --entries` do. */
async function inspectLog(disk: MemoryDisk): Promise<void> {
  const files = new SegmentFiles(disk, ownerChecksum(OWNER));
  const { scan } = await inspectWal(files, []);
  const [first] = files.segments;
  if (scan === null || first === undefined) return;
  await scanLog(new SegmentFiles(disk, files.owner), first.id, async (batch) => {
    return batch.header.sequence <= scan.sequence && countLiveEntries(batch, scan) >= 0;
  });
  const { base, last } = scan.entryIndex;
  for await (const entries of readEntries(scan, base.index + 1, last.index))
    entries.map(formatCommand);
}

const wal: FuzzTarget = {
  name: 'wal-segments',
  quickInputs: 100,
  async start() {
    const files = await sampleLog();
    const log = Buffer.concat(files.map(([, bytes]) => bytes));
    return {
      samples: [log],
      generate: (random) => withChangedFields(log, random),
      async check(input, random) {
        if (random.happens(0.8)) resealBatches(input);
        let at = 0;
        const damaged = files.map(([name, { length }], i) => {
          at += length;
          return [
            name,
            input.subarray(at - length, i === files.length - 1 ? undefined : at),
          ] as const;
        });
        const disk = createDiskWith(damaged.slice(random.happens(0.2) ? 1 : 0));
        await allowError(StorageError, '.wal', () => inspectLog(disk));
        await allowError(StorageError, '.wal', async () => {
          const recovered = await openLog(disk, { segmentBytes: SEGMENT_BYTES });
          await readAll(recovered).finally(() => recovered.store.close());
        });
      },
    };
  },
};

function resealRecords(run: Buffer): void {
  for (let at = 0; at + 8 <= run.length; at += Math.max(8, run.readUInt32LE(at))) {
    run.writeUInt32LE(checksum(run.subarray(at + 8, at + run.readUInt32LE(at))), at + 4);
  }
}

const records: FuzzTarget = {
  name: 'log-records',
  start: () => ({
    samples: [
      concatRecords(sampleEntries(1, 1)),
      ...sampleEntries(9, 2).map(({ record }) => record),
    ],
    check(input, random) {
      if (random.happens(0.8)) resealRecords(input);
      const entries = readRecords(input, 1 << 20);
      if (typeof entries === 'string') return;
      ok(recordBytes(entries) === input.length, 'the records cover the input exactly');
      for (const entry of entries)
        ok(!/\p{Cc}/u.test(formatCommand(entry)), 'the line is printable');
    },
  }),
};

const configuration: FuzzTarget = {
  name: 'configuration-entries',
  start: () => ({
    samples: [encodeConfiguration(CONFIGURATION)],
    generate: (random) => jsonBytes(mutateValue(CONFIGURATION, random)),
    check(input) {
      const read = decodeConfiguration(input);
      if (typeof read !== 'string') deepEqual(decodeConfiguration(encodeConfiguration(read)), read);
    },
  }),
};

export const LOG_TARGETS: readonly FuzzTarget[] = [wal, records, configuration];
