import {
  type DiskOperation,
  MemoryDisk,
  type MemoryDiskOptions,
} from '../../../lib/sim/env/disk-memory.ts';
import type { RandomSource } from '../../../lib/sim/env/memory-file.ts';
import { FillPattern } from '../../../lib/storage/wal/fill-pattern.ts';
import { ownerChecksum, SECTOR_BYTES, segmentId } from '../../../lib/storage/wal/segment.ts';
import { OWNER } from '../../unit/storage/wal-fixture.ts';
import { type CrashState, enumerateCrashStates, stateKey } from './disk-states.ts';

/** One way in which a process may end, and the disk that the next one finds. */
export type Crash = {
  /** Equal if the next process finds the same. */
  readonly key: string;
  readonly describe: () => string;
  readonly start: (options: MemoryDiskOptions) => MemoryDisk;
};

/** Which sectors a sync that fails has written: none, or every other one. */
const FAILED_SYNC_PATTERNS: readonly (() => RandomSource)[] = [
  () => () => 1,
  () => everyOther(0),
  () => everyOther(1),
];

/** Everything that a power cut may leave of the disk as it is now. */
export function* powerCuts(disk: MemoryDisk): Generator<Crash> {
  for (const { key, files, describe } of enumerateCrashStates(disk)) {
    yield {
      key,
      describe: () => `power cut, ${describe()}`,
      start: (options) => MemoryDisk.fromFiles(files, options),
    };
  }
}

/**
 * The process is killed: the next one finds all that it wrote, synced or not. If a sync is due, also:
 * it fails, which ends the process, and what the next one sees of the file may not be on the disk.
 */
export function* kills(disk: MemoryDisk, operation: DiskOperation | null): Generator<Crash> {
  const state = stateKey(disk);
  const copy = disk.fork();
  const start: Crash['start'] = (options) => copy.fork(options);
  yield { key: `killed ${state}`, describe: () => 'killed', start };
  if (operation?.kind !== 'sync') return;
  for (const [number, lie] of FAILED_SYNC_PATTERNS.entries()) {
    yield {
      key: `lie ${number} of ${operation.name} ${state}`,
      describe: () => `it fails and lies (${number})`,
      start: (options) => {
        const dying = copy.fork();
        dying.failSync(operation.name, lie());
        return dying.restart(options);
      },
    };
  }
}

/** Chance that comes out low and high by turns. */
function everyOther(first: number): RandomSource {
  let turns = first;
  return () => {
    turns += 1;
    return turns % 2;
  };
}

/** Bytes of a sector in which a bit rots: in a header, in the middle, in the end of a batch. */
const FLIPPED_BYTES = [20, 300, 498];

type Files = CrashState['files'];
/** The files of a log, of which one thing is not what it was. */
export type CorruptedLog = { readonly describe: string; readonly files: Files };

/** One bit that turned over, anywhere: even in a batch that no mark covers yet. */
export function* bitFlips(files: Files): Generator<CorruptedLog> {
  yield* corruptSectors(files, (sector) =>
    FLIPPED_BYTES.map((byte) => [`bit ${byte * 8} turned over`, flipped(sector, byte)]),
  );
}

/** One sector that was lost or went astray, or one file that is gone, where a mark covers all. */
export function* sectorFaults(files: Files): Generator<CorruptedLog> {
  // An empty directory becomes a new log; that there was one is known from the identity.
  if (files.length > 1) {
    for (const [at, [name]] of files.entries()) {
      yield { describe: `${name} is gone`, files: files.toSpliced(at, 1) };
    }
  }
  yield* corruptSectors(files, (_, start, at) => {
    const [name, bytes] = files[at] as Files[number];
    const [, others] = files[(at + 1) % files.length] as Files[number];
    const pattern = new FillPattern(ownerChecksum(OWNER), segmentId(name) ?? 0);
    return [
      ['is full of zeros', Buffer.alloc(SECTOR_BYTES)],
      ['is blank as it was', pattern.bytes(start, SECTOR_BYTES)],
      ['got the next one', bytes.subarray(start + SECTOR_BYTES, start + 2 * SECTOR_BYTES)],
      ['got that of another file', others.subarray(start, start + SECTOR_BYTES)],
    ];
  });
}

type Contents = readonly (readonly [how: string, content: Buffer])[];

function* corruptSectors(
  files: Files,
  contentsOf: (sector: Buffer, start: number, at: number) => Contents,
): Generator<CorruptedLog> {
  for (const [at, [name, bytes]] of files.entries()) {
    for (let start = 0; start < bytes.length; start += SECTOR_BYTES) {
      const sector = bytes.subarray(start, start + SECTOR_BYTES);
      for (const [how, content] of contentsOf(sector, start, at)) {
        if (content.length === 0 || content.equals(sector)) continue;
        const corrupted = Buffer.from(bytes);
        corrupted.set(content, start);
        const describe = `${name}: sector ${start / SECTOR_BYTES}: ${how}`;
        yield { describe, files: files.toSpliced(at, 1, [name, corrupted]) };
      }
    }
  }
}

function flipped(sector: Buffer, byte: number): Buffer {
  const corrupted = Buffer.from(sector);
  corrupted[byte] = (corrupted[byte] as number) ^ 4;
  return corrupted;
}
