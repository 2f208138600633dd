import type {
  DiskOperation,
  MemoryDisk,
  MemoryDiskOptions,
} from '../../../lib/sim/env/disk-memory.ts';
import type { RandomSource } from '../../../lib/sim/env/memory-file.ts';
import { FillPattern } from '../../../lib/storage/wal/fill-pattern.ts';
import { ownerChecksum, SECTOR_BYTES, segmentId } from '../../../lib/storage/wal/segment.ts';
import { createDiskWith, forkDisk, getFile } from '../../sim/env/disk-images.ts';
import { OWNER } from '../../unit/storage/wal-fixture.ts';
import { type CrashState, enumerateCrashStates, stateKey } from './disk-states.ts';

/** One way in which a process may crash, and the disk that the next process finds. */
export type Crash = {
  /** Equal for crashes that leave the same disk state. */
  readonly key: string;
  readonly describe: () => string;
  readonly start: (options: MemoryDiskOptions) => MemoryDisk;
};

/** The sectors that a failed sync has written: none, or every other one. */
const FAILED_SYNC_PATTERNS: readonly (() => RandomSource)[] = [
  () => () => 1,
  () => everyOther(0),
  () => everyOther(1),
];

/** Yields every state that a power failure could leave the disk in. */
export function* powerCuts(disk: MemoryDisk): Generator<Crash> {
  for (const { key, files, describe } of enumerateCrashStates(disk)) {
    yield {
      key,
      describe: () => `power failure, ${describe()}`,
      start: (options) => createDiskWith(files, options),
    };
  }
}

/**
 * Yields the crash in which the process is killed, so the next process sees all writes, synced or
 * not. If `operation` is a sync, also yields the crashes in which that sync fails, so the next
 * process may see data that is not on disk.
 */
export function* kills(disk: MemoryDisk, operation: DiskOperation | null): Generator<Crash> {
  const state = stateKey(disk);
  const copy = forkDisk(disk);
  const start: Crash['start'] = (options) => forkDisk(copy, options);
  yield { key: `killed ${state}`, describe: () => 'killed', start };
  if (operation?.kind !== 'sync') return;
  for (const [number, createRandom] of FAILED_SYNC_PATTERNS.entries()) {
    yield {
      key: `lie ${number} of ${operation.name} ${state}`,
      describe: () => `the sync fails and loses data (pattern ${number})`,
      start: (options) => {
        const failingDisk = forkDisk(copy);
        getFile(failingDisk, operation.name).failSync(createRandom());
        return failingDisk.restart(options);
      },
    };
  }
}

/** Returns a fake random source that alternates between 0 and 1. */
function everyOther(first: number): RandomSource {
  let calls = first;
  return () => {
    calls += 1;
    return calls % 2;
  };
}

/**
 * The offsets in a sector at which a bit is flipped: in a batch's header, in its middle and in its
 * footer.
 */
const FLIPPED_BYTES = [20, 300, 498];

type Files = CrashState['files'];
/** The files of a log with one injected fault. */
export type CorruptedLog = { readonly describe: string; readonly files: Files };

/** Yields logs with one flipped bit, which may be in a batch that no seal covers yet. */
export function* bitFlips(files: Files): Generator<CorruptedLog> {
  yield* corruptSectors(files, (sector) =>
    FLIPPED_BYTES.map((byte) => [`bit ${byte * 8} flipped`, flipped(sector, byte)]),
  );
}

/**
 * Yields logs with one lost or misdirected sector, or one missing file. A seal must cover the whole
 * log.
 */
export function* sectorFaults(files: Files): Generator<CorruptedLog> {
  // Never remove the only file: an empty directory is detected by the identity file, not by the
  // WAL.
  if (files.length > 1) {
    for (const [fileIndex, [name]] of files.entries()) {
      yield { describe: `${name} is gone`, files: files.toSpliced(fileIndex, 1) };
    }
  }
  yield* corruptSectors(files, (_, start, fileIndex) => {
    const [name, bytes] = files[fileIndex] as Files[number];
    const [, otherFileBytes] = files[(fileIndex + 1) % files.length] as Files[number];
    const pattern = new FillPattern(ownerChecksum(OWNER), segmentId(name) ?? 0);
    return [
      ['is full of zeros', Buffer.alloc(SECTOR_BYTES)],
      ['reverted to the fill pattern', pattern.bytes(start, SECTOR_BYTES)],
      [
        'overwritten by the next sector',
        bytes.subarray(start + SECTOR_BYTES, start + 2 * SECTOR_BYTES),
      ],
      [
        'overwritten by a sector of another file',
        otherFileBytes.subarray(start, start + SECTOR_BYTES),
      ],
    ];
  });
}

type Contents = readonly (readonly [description: string, content: Buffer])[];

function* corruptSectors(
  files: Files,
  listCorruptions: (sector: Buffer, start: number, fileIndex: number) => Contents,
): Generator<CorruptedLog> {
  for (const [fileIndex, [name, bytes]] of files.entries()) {
    for (let start = 0; start < bytes.length; start += SECTOR_BYTES) {
      const sector = bytes.subarray(start, start + SECTOR_BYTES);
      for (const [description, content] of listCorruptions(sector, start, fileIndex)) {
        if (content.length === 0 || content.equals(sector)) continue;
        const corrupted = Buffer.from(bytes);
        corrupted.set(content, start);
        const describe = `${name}: sector ${start / SECTOR_BYTES}: ${description}`;
        yield { describe, files: files.toSpliced(fileIndex, 1, [name, corrupted]) };
      }
    }
  }
}

function flipped(sector: Buffer, byte: number): Buffer {
  const corrupted = Buffer.from(sector);
  corrupted[byte] = (corrupted[byte] as number) ^ 4;
  return corrupted;
}
