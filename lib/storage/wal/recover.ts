import { copyRecords, decodeEntries, type Entry, recordBytes } from '../../raft/log/entry.ts';
import type { EntryId } from '../../raft/types.ts';
import { assert } from '../../util/assert.ts';
import { StorageError } from '../../util/errors.ts';
import type { Disk } from '../fs/disk.ts';
import { withFile } from '../fs/files.ts';
import { findTailBoundary, type RecoveredLog } from '../log-store.ts';
import type { FreeSpace } from '../space/volume.ts';
import { decodeHeader } from './batch.ts';
import { FillPattern } from './fill-pattern.ts';
import { Reserve } from './reserve.ts';
import { type LogScan, type ScanResult, scanLog } from './scan.ts';
import {
  corruptLogError,
  FIRST_BATCH_OFFSET,
  isLogFile,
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
  /**
   * The disk of the log. If it is given, the log keeps a reserve, and segments shrink as the disk fills
   * up. A commit that fits neither on the disk nor in the reserve waits for space instead of failing.
   */
  readonly volume?: FreeSpace | null;
  /**
   * The maximum total size of `RecoveredLog.tail`, the newest entries that recovery loads into
   * memory.
   */
  readonly tailBytes: number;
  /** The node's snapshots, newest first. The log may start after one of them. */
  readonly snapshots?: readonly SnapshotPosition[];
};

/**
 * Opens a node's log and repairs the effects of a crash.
 * Recovery drops only data that provably was never acknowledged: one unfinished batch at the end.
 * On any other damage it fails without changing anything. That includes a last batch that is
 * complete but corrupt, because it may have been acknowledged even if no later batch shows that it
 * was durable.
 * @throws {StorageError} CORRUPT, FOREIGN, TOO_NEW, FULL or IO.
 * @see docs/internals/storage-format.md for each case, the action taken and why it is safe.
 */
export async function recoverLog(disk: Disk, options: RecoverOptions): Promise<RecoveredLog> {
  const reserve = options.volume
    ? new Reserve(disk, options.volume, options.timer, options.onAllocation)
    : null;
  const files = new SegmentFiles(disk, ownerChecksum(options.owner), reserve);
  try {
    const inspection = await inspectWal(files, options.snapshots ?? []);
    const { names, scan, torn, snapshot, isReplaced, error } = inspection;
    if (error !== null) throw error;
    assert(scan !== null, 'the inspection returned neither a scan nor an error');
    const notes = [...(await repair(scan, torn)), ...(await removeUnusedSegments(files, names))];
    // Read the tail before creating the Wal. Its constructor starts the idle timer, which would
    // write to the log even if this read failed.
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

/** Resets the log to a received snapshot that became durable just before the process exited. */
async function resetToSnapshot(
  store: Wal,
  { hard, entryIndex }: LogScan,
  snapshot: EntryId,
): Promise<string> {
  const { index, term } = snapshot;
  const { last } = entryIndex;
  // If the node never saw the snapshot's term, it has not voted in that term.
  const newHard = term > hard.term ? { term, vote: null } : hard;
  await store.commit([{ hard: newHard, base: snapshot, entries: [] }]);
  return `replaced the log, which ended at entry ${last.index} of term ${last.term}, with a received snapshot; it now starts after entry ${index} of term ${term}`;
}

/**
 * Rewrites and syncs the last intact batch, and overwrites a torn tail with the fill pattern. The
 * last batch is the only one whose sync may have failed, in which case the page cache may still
 * show data that the disk lost.
 */
async function repair(scan: LogScan, torn: TornTail | null): Promise<string[]> {
  assert(scan.lastBatch !== null, 'an intact log must have at least one batch');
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
    `${active.path} at offset ${scan.end}: dropped ${torn.bytes} bytes of an unfinished batch ` +
      `(${torn.why}); its sync never completed, so nothing in it was acknowledged`,
  ];
}

/** Removes unused and obsolete segments, and syncs the directory. */
async function removeUnusedSegments(
  files: SegmentFiles,
  { ids, temporary, unknown }: LogListing,
): Promise<string[]> {
  const { disk, segments } = files;
  // A segment that the scan did not open was either preallocated or made obsolete by a log reset.
  const unused = ids.filter((id) => segments.every((segment) => segment.id !== id));
  for (const name of [...temporary, ...unused.map(segmentName)]) await files.removeFile(name);
  // Sync even if nothing was removed, because the previous process may have exited before it synced
  // the directory.
  await disk.syncDirectory();
  return unknown.map((name) => `${disk.path}/${name}: ignored because it is not a raftmq file`);
}

async function readTail(scan: LogScan, bytesMax: number): Promise<Entry[]> {
  const { entryIndex } = scan;
  const { index } = entryIndex.last;
  const boundary = findTailBoundary(entryIndex, bytesMax, entryIndex.base.index, index);
  const tail: Entry[] = [];
  for await (const entries of readEntries(scan, boundary + 1, index)) {
    // Copy into a tight buffer, so that the cache does not retain the padding between batches.
    const buffer = Buffer.allocUnsafeSlow(recordBytes(entries));
    copyRecords(entries, buffer, 0);
    for (const entry of decodeEntries(buffer, 0, entries.length)) tail.push(entry);
  }
  return tail;
}

/** Returns false only if the log is intact and has never had an entry. It changes nothing. */
export async function hasEntries(disk: Disk, owner: LogOwner): Promise<boolean> {
  const files = new SegmentFiles(disk, ownerChecksum(owner));
  try {
    const { scan, error } = await inspectWal(files, []);
    return error !== null || scan === null || scan.entryIndex.last.index > 0;
  } finally {
    await files.close();
  }
}

/** The files in a WAL directory, by kind. */
export type LogListing = Awaited<ReturnType<typeof listLogFiles>>;

/** The facts about a snapshot that log recovery needs. */
export type SnapshotPosition = EntryId & {
  /** True if the snapshot came from another node, so this log may never have held its entries. */
  readonly isReceived: boolean;
  /** True if the content is known to be corrupt. */
  readonly isDamaged: boolean;
};

type SnapshotMatch = {
  /** The snapshot that the log continues from, or null if there is none. */
  readonly snapshot: EntryId | null;
  /** True if the snapshot replaces the whole log, which must restart after it. */
  readonly isReplaced: boolean;
};

export async function listLogFiles(disk: Disk) {
  const names = [...(await disk.list())].sort();
  const ids = names.map(segmentId).filter((id) => id !== null);
  const temporary = names.filter(isTemporary);
  const unknown = names.filter((name) => !isLogFile(name));
  return { ids, temporary, unknown };
}

/**
 * Decides how the log would be recovered, without changing anything.
 *
 * @param snapshots the node's snapshots, newest first.
 * @returns the readable part of the log, the torn tail to drop, and any error that prevents
 * recovery.
 */
export async function inspectWal(files: SegmentFiles, snapshots: readonly SnapshotPosition[]) {
  const names = await listLogFiles(files.disk);
  assert(names.ids.length > 0, 'cannot inspect a log that has no segments');
  let { scan, error }: ScanResult = { scan: null, error: null };
  let torn: TornTail | null = null;
  let match: SnapshotMatch = { snapshot: null, isReplaced: false };
  try {
    ({ scan, error } = await scanLog(files, await findFirstSegment(files, names.ids)));
    if (scan !== null && error === null) {
      const laterIds = names.ids.filter((id) => id > files.last.id);
      const tail = await findTornTail(scan, laterIds);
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
 * Finds the newest snapshot that the log continues from or that replaces the log. Throws if the log
 * has lost entries: it starts after entries that no snapshot covers, or it lacks the last entry of
 * a locally created snapshot.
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
    // This node created the snapshot, so the log once held its last entry and has since lost it.
    if (!isReceived) {
      const detail =
        index > last.index
          ? `the log ends at entry ${last.index}, although this node took a snapshot at ${index}`
          : `entry ${index} does not have term ${term}, although this node took a snapshot at that entry`;
      throw corruptLogError(files.last.path, 0, detail);
    }
    // A received snapshot may cover entries that this log never had. Ignore it if it is damaged.
    if (!isDamaged) return { snapshot, isReplaced: true };
  }
  if (base.index === 0) return { snapshot: null, isReplaced: false };
  throw corruptLogError(
    (files.segments[0] as WalSegment).path,
    0,
    `the log starts after entry ${base.index}, but no snapshot covers the earlier entries`,
  );
}

/**
 * Returns the ID of the segment at which the log begins: the newest one whose first batch has the
 * `startsLog` flag, or the oldest one if none has it.
 */
async function findFirstSegment(files: SegmentFiles, ids: readonly number[]): Promise<number> {
  for (const id of [...ids].reverse()) {
    const startsLog = await withFile(files.disk, segmentName(id), async (file) => {
      const sector = await file.read(FIRST_BATCH_OFFSET, SECTOR_BYTES);
      const position = { segment: id, offset: FIRST_BATCH_OFFSET };
      return decodeHeader(sector, 0, files.owner, position)?.startsLog;
    });
    if (startsLog) return id;
  }
  return ids[0] as number;
}
