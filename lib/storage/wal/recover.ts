import { copyRecords, decodeEntries, type Entry, recordBytes } from '../../raft/log/entry.ts';
import type { EntryId } from '../../raft/types.ts';
import { assert } from '../../util/assert.ts';
import { StorageError } from '../../util/errors.ts';
import type { Disk } from '../fs/disk.ts';
import { withFile } from '../fs/files.ts';
import { findTailBoundary, type RecoveredLog } from '../log-store.ts';
import { decodeHeader } from './batch.ts';
import { FillPattern } from './fill-pattern.ts';
import { type LogScan, type ScanResult, scanLog } from './scan.ts';
import {
  corruptLogError,
  FIRST_BATCH_OFFSET,
  isTemporary,
  type LogOwner,
  ownerChecksum,
  SECTOR_BYTES,
  segmentId,
  segmentName,
} from './segment.ts';
import { readEntries, SegmentFiles, type WalSegment } from './segment-files.ts';
import { findTornTail, type TornTail } from './torn-tail.ts';
import { Wal, type WalOptions } from './wal.ts';

export type RecoverOptions = WalOptions & {
  readonly owner: LogOwner;
  /** Newest entries to hand over in memory: at most so many bytes of the log. */
  readonly tailBytes: number;
  /** Those that are there, newest first. The log may begin after one of them. */
  readonly snapshots?: readonly SnapshotPosition[];
};

/**
 * Opens the log of a node, and repairs what a crash has left behind.
 *
 * Only what provably was never acknowledged is dropped: the remains of one unfinished batch at the
 * end. All else that is not as it was written is refused, and then nothing is changed. That
 * includes a last batch that is complete but damaged and that no mark covers yet: it may have been
 * acknowledged, so it is not dropped, and the node does not start.
 *
 * @throws {StorageError} CORRUPT, FOREIGN, TOO_NEW, FULL, IO.
 * @see docs/durability.md for the table of what is found, what is done and why that is safe.
 */
export async function recoverLog(disk: Disk, options: RecoverOptions): Promise<RecoveredLog> {
  const files = new SegmentFiles(disk, ownerChecksum(options.owner));
  try {
    const inspection = await inspectWal(files, options.snapshots ?? []);
    const { names, scan, torn, snapshot, isReplaced, error } = inspection;
    if (error !== null) throw error;
    assert(scan !== null, 'a log without a fault was read');
    const notes = [...(await repair(scan, torn)), ...(await removeUnusedSegments(files, names))];
    // before the log is there: it would write a mark some time later, whatever became of its files
    const tail = isReplaced ? [] : await readTail(scan, options.tailBytes);
    const store = new Wal(scan, options);
    if (snapshot !== null && isReplaced) notes.push(await resetToSnapshot(store, scan, snapshot));
    const { hard, entryIndex } = scan;
    const { base, last, terms } = entryIndex;
    const configurations = isReplaced ? [] : scan.configurations;
    return { store, hard, base, last, snapshot, terms: [...terms], tail, configurations, notes };
  } catch (error) {
    await files.close();
    throw error;
  }
}

/** A snapshot was received and is durable, but the process ended before the log made way for it. */
async function resetToSnapshot(
  store: Wal,
  { hard, entryIndex }: LogScan,
  snapshot: EntryId,
): Promise<string> {
  const { index, term } = snapshot;
  const { last } = entryIndex;
  // Whoever never heard of the snapshot's term has not voted in it either.
  const newHard = term > hard.term ? { term, vote: null } : hard;
  await store.commit([{ hard: newHard, base: snapshot, entries: [] }]);
  return `the log ended at entry ${last.index} of term ${last.term}, and a snapshot that was received takes its place: it begins anew after entry ${index} of term ${term}`;
}

/**
 * Writes and syncs the last intact batch once more, and makes the space after it blank again. It is the only one
 * whose sync may have failed: the page cache may show it although the disk lost it.
 */
async function repair(scan: LogScan, torn: TornTail | null): Promise<string[]> {
  assert(scan.lastBatch !== null, 'a log without a fault has a batch');
  const { segment, offset, bytes } = scan.lastBatch;
  segment.file.write(offset, [await segment.file.read(offset, bytes)]);
  const { owner, last: active } = scan.files;
  if (torn !== null) {
    active.file.write(scan.end, [new FillPattern(owner, active.id).bytes(scan.end, torn.bytes)]);
  }
  await segment.file.sync();
  if (active !== segment) await active.file.sync();
  if (torn === null) return [];
  return [
    `${active.path} at offset ${scan.end}: dropped ${torn.bytes} bytes of an unfinished batch (${torn.why}); its sync cannot have returned, so nothing in it was acknowledged`,
  ];
}

/** Removes segments that are not in use, or not any more; makes the names of the others durable for certain. */
async function removeUnusedSegments(
  { disk, segments }: SegmentFiles,
  { ids, temporary, unknown }: LogListing,
): Promise<string[]> {
  // left behind when the log began anew, or made in advance
  const unused = ids.filter((id) => segments.every((segment) => segment.id !== id));
  for (const name of [...temporary, ...unused.map(segmentName)]) await disk.remove(name);
  // Also for the names that are there: the process that made them may have ended before its sync.
  await disk.syncDirectory();
  return unknown.map((name) => `${disk.path}/${name}: not a file of this program, left alone`);
}

async function readTail(scan: LogScan, bytesMax: number): Promise<Entry[]> {
  const { entryIndex } = scan;
  const { index } = entryIndex.last;
  const before = findTailBoundary(entryIndex, bytesMax, entryIndex.base.index, index);
  const tail: Entry[] = [];
  for await (const entries of readEntries(scan, before + 1, index)) {
    for (const entry of copyCompactly(entries)) tail.push(entry);
  }
  return tail;
}

/** The same entries without the bytes that lay between them: they stay in memory for long. */
function copyCompactly(entries: readonly Entry[]): readonly Entry[] {
  const run = Buffer.allocUnsafeSlow(recordBytes(entries));
  copyRecords(entries, run, 0);
  return decodeEntries(run, 0, entries.length);
}

/** What lies in the directory of a log. */
export type LogListing = Awaited<ReturnType<typeof listLogFiles>>;

/** What a log must know of a snapshot. */
export type SnapshotPosition = EntryId & {
  /** It came from another server, so the log may never have held what it stands for. */
  readonly isReceived: boolean;
  /** Its content is known not to be what was written. */
  readonly isDamaged: boolean;
};

type SnapshotMatch = {
  /** The snapshot that the log goes on from; null if it begins with the first entry. */
  readonly snapshot: EntryId | null;
  /** That snapshot takes the place of the whole log, which then begins anew after it. */
  readonly isReplaced: boolean;
};

export async function listLogFiles(disk: Disk) {
  const names = [...(await disk.list())].sort();
  const ids = names.map(segmentId).filter((id) => id !== null);
  const temporary = names.filter(isTemporary);
  const unknown = names.filter((name) => segmentId(name) === null && !isTemporary(name));
  return { ids, temporary, unknown };
}

/**
 * The verdict of recovery. Changes nothing. @param snapshots newest first.
 * @returns also what can be read, and what follows the end and would be dropped.
 */
export async function inspectWal(files: SegmentFiles, snapshots: readonly SnapshotPosition[]) {
  const names = await listLogFiles(files.disk);
  assert(names.ids.length > 0, 'who looks at a log has seen that there is one');
  let { scan, error }: ScanResult = { scan: null, error: null };
  let torn: TornTail | null = null;
  let match: SnapshotMatch = { snapshot: null, isReplaced: false };
  try {
    ({ scan, error } = await scanLog(files, await findFirstSegment(files, names.ids)));
    if (scan !== null && error === null) {
      const later = names.ids.filter((id) => id > files.last.id);
      const tail = await findTornTail(scan, later);
      match = matchSnapshot(scan, snapshots);
      torn = tail;
    }
  } catch (cause) {
    if (!(cause instanceof StorageError)) throw cause;
    error = cause;
  }
  return { names, scan, torn, error, ...match };
}

/**
 * Finds the newest snapshot that the log goes on from, or that takes its place. Refuses a log that has lost
 * something: its beginning without a snapshot that stands for it, or what a snapshot was taken of.
 */
function matchSnapshot(
  { entryIndex, files }: LogScan,
  snapshots: readonly SnapshotPosition[],
): SnapshotMatch {
  const { base, last } = entryIndex;
  for (const { index, term, isReceived, isDamaged } of snapshots) {
    if (index < base.index) break;
    const snapshot = { index, term };
    if (entryIndex.contains(snapshot)) return { snapshot, isReplaced: false };
    // It is of what this log held, so a log that does not has lost it.
    if (!isReceived) throw lostEntriesError(files.last.path, last, snapshot);
    // One that was received may be of entries that never came here. A damaged one never came itself.
    if (!isDamaged) return { snapshot, isReplaced: true };
  }
  if (base.index === 0) return { snapshot: null, isReplaced: false };
  throw corruptLogError(
    (files.segments[0] as WalSegment).path,
    0,
    `the log begins after entry ${base.index}, and no snapshot stands for what came before`,
  );
}

function lostEntriesError(path: string, last: EntryId, { index, term }: EntryId): StorageError {
  const detail =
    index > last.index
      ? `the log ends at entry ${last.index}, although this node took a snapshot at ${index}`
      : `entry ${index} is not of term ${term}, although this node took a snapshot of it`;
  return corruptLogError(path, 0, detail);
}

/** The segment that a log begins with: the last one that says so, or the oldest that there is. */
async function findFirstSegment(files: SegmentFiles, ids: readonly number[]): Promise<number> {
  for (const id of [...ids].reverse()) {
    const begins = await withFile(files.disk, segmentName(id), async (file) => {
      const sector = await file.read(FIRST_BATCH_OFFSET, SECTOR_BYTES);
      const place = { segment: id, offset: FIRST_BATCH_OFFSET };
      return decodeHeader(sector, 0, files.owner, place)?.startsLog;
    });
    if (begins) return id;
  }
  return ids[0] as number;
}
