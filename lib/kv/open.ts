import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { EntryId, Index } from '../raft/types.ts';
import { readOnlyDisk, removeFile, withStorageError } from '../storage/fs/node-disk.ts';
import { LOST_ENTRIES_ADVICE } from '../storage/recover-node.ts';
import { StorageError } from '../util/errors.ts';
import { FILE_NAME, LmdbDatabaseFile, type SpaceOptions } from './lmdb/database-file.ts';
import { readAppliedEntry } from './lmdb/file-contents.ts';
import { type PageCacheId, readPageCacheId } from './lmdb/page-cache.ts';
import {
  DAMAGE_NAME,
  describeDamage,
  FORMAT,
  isOlderFormat,
  readMarker,
} from './lmdb/shutdown-marker.ts';
import { SnapshottableKvStateMachine } from './snapshot-support.ts';
import type { KvLimits, KvStateMachine } from './state-machine.ts';

export type DatabaseOptions = SpaceOptions & {
  /** Created if it is missing. The caller must have exclusive use of it. */
  readonly directory: string;
  readonly lastLogIndex: Index;
  readonly limits: KvLimits;
  /** Identifies the page cache for the directory. By default, it is read from the system. */
  readonly cache?: PageCacheId;
};

export type OpenedDatabase = {
  readonly machine: SnapshottableKvStateMachine;
  /** Messages for the operator that explain why the database was discarded. */
  readonly notes: readonly string[];
  /** True if it was discarded because of damage, as opposed to a crash or a change of release. */
  readonly isDamaged: boolean;
};

/**
 * Opens the key-value database on disk. The database is derived from a snapshot and the log, so it
 * can be rebuilt.
 *
 * LMDB does not sync its transactions, because that costs a tenth of the throughput and blocks the
 * event loop. The file therefore survives a process crash, but not a host crash or a remount. It is
 * trusted in two cases:
 *
 * - It was last written during this boot and on this mount, so the page cache has all of it.
 * - It was closed cleanly, which syncs it and records that in the shutdown marker.
 *
 * Otherwise, or if it fails verification, it is discarded. The database then starts empty, with
 * `applied` 0, and the caller replays the log. Verification alone would not be enough, because a
 * power failure can leave intact pages from different transactions.
 *
 * @throws {StorageError} CORRUPT if the database is ahead of the log, which has then lost acknowledged
 * entries, or if it needs a rebuild and no snapshot is intact. The file may then be the last copy of
 * some writes, and is kept. Also TOO_NEW, IO or FULL.
 */
export async function openDatabase(options: DatabaseOptions): Promise<OpenedDatabase> {
  const { directory, limits } = options;
  const notes: string[] = [];
  await withStorageError('create', directory, mkdir(directory, { recursive: true, mode: 0o700 }));
  const cache = options.cache ?? readPageCacheId(directory);
  const reason = await findRebuildReason(directory, cache);
  let isDamaged = reason !== null && (await hasLostMarker(directory));
  const file = new LmdbDatabaseFile(directory, cache, limits, options);
  const discard = async (why: string): Promise<void> => {
    const error = await findDiscardError(options);
    if (error !== null) throw error;
    await file.discard();
    await removeFile(join(directory, DAMAGE_NAME));
    notes.push(`discarded the database ${directory} and will rebuild it from the log: ${why}`);
  };
  if (reason !== null) await discard(reason);
  let stateMachine: KvStateMachine;
  try {
    stateMachine = await file.open();
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    isDamaged = true;
    await discard(error.message);
    stateMachine = await file.open();
  }
  const machine = new SnapshottableKvStateMachine(stateMachine, file);
  const error = checkAheadOfLog(directory, machine.applied, options.lastLogIndex);
  if (error === null) return { machine, notes, isDamaged };
  await machine.close();
  throw error;
}

/** Returns an error unless the snapshots and the log, which recovery has verified, can replace the file. */
async function findDiscardError(options: DatabaseOptions): Promise<StorageError | null> {
  const { directory, lastLogIndex, findSnapshotError } = options;
  if (!existsSync(join(directory, FILE_NAME))) return null;
  const error = await findSnapshotError?.();
  if (error) return addSalvageAdvice(error, directory);
  return checkAheadOfLog(directory, (await peekApplied(directory))?.index ?? 0, lastLogIndex);
}

/** Returns the last entry that a database has applied, or null if that is unreadable. It needs no trust in the file. */
export function peekApplied(directory: string): Promise<EntryId | null> {
  return readAppliedEntry(join(directory, FILE_NAME)).catch((error: unknown) => {
    if (isUnreadable(error)) return null;
    throw error;
  });
}

/** Completes the remedy of an error after which the database may be the last copy of the data. */
export function addSalvageAdvice({ code, message }: StorageError, directory: string): StorageError {
  const command = `raftmq recover ${dirname(directory)} --cluster NEW_NAME --data NEW_DIR`;
  return new StorageError(
    code,
    `${message}, or salvage the database, which was kept, with ${command}`,
  );
}

/**
 * Returns the reason why the database must be rebuilt, or null if it can be used. Modifies nothing.
 *
 * @throws {StorageError} TOO_NEW or IO.
 */
export async function findRebuildReason(
  directory: string,
  cache: PageCacheId,
): Promise<string | null> {
  const marker = await readMarker(readOnlyDisk(directory)).catch(unreadableMarkerReason);
  const exists = existsSync(join(directory, FILE_NAME));
  if (marker === null) return exists ? describeDamage(directory) : null;
  if (typeof marker === 'string') return marker;
  if (marker.format > FORMAT) {
    throw new StorageError(
      'TOO_NEW',
      `the database ${directory} has format ${marker.format}, but this version supports ` +
        `formats up to ${FORMAT}; run the version that wrote it, or remove the directory to ` +
        'rebuild it from the log',
    );
  }
  if (marker.format !== FORMAT && !isOlderFormat(marker.format))
    return `its format ${marker.format} is not supported (the current format is ${FORMAT})`;
  if (!exists) return `${FILE_NAME} is missing`;
  if (marker.state === 'opening') return 'the previous process died while opening it';
  if (marker.state === 'closed') return null;
  if (cache.boot === null || cache.mount === null) {
    const because = cache.problem === undefined ? '' : `, because ${cache.problem}`;
    return `it was not closed cleanly, and this system cannot detect a reboot or remount${because}`;
  }
  if (marker.boot === null)
    return 'it was not closed cleanly, and the process that wrote it did not record the boot';
  if (marker.boot !== cache.boot) return 'it was not closed cleanly, and the host has rebooted';
  if (marker.mount === null)
    return 'it was not closed cleanly, and the process that wrote it did not record the mount';
  if (marker.mount !== cache.mount)
    return 'it was not closed cleanly, and its volume has been remounted';
  return null;
}

/**
 * Whether an error means that the database is permanently unreadable and must be rebuilt. That
 * excludes a lack of disk space, permissions or file descriptors. LMDB reports a truncated file as
 * EINVAL.
 */
export function isUnreadable(error: unknown): error is StorageError {
  if (!(error instanceof StorageError)) return false;
  return error.code === 'CORRUPT' || ['EIO', 'EINVAL'].includes(systemCode(error) ?? '');
}

/** Returns whether the marker is missing or unreadable. It fits in one sector, so only damage causes that. */
async function hasLostMarker(directory: string): Promise<boolean> {
  const marker = await readMarker(readOnlyDisk(directory)).catch(unreadableMarkerReason);
  return marker === null || typeof marker === 'string';
}

/** Returns the rebuild reason for a permanently unreadable marker. Rethrows transient errors. */
function unreadableMarkerReason(error: unknown): string {
  const isDirectory = error instanceof StorageError && systemCode(error) === 'EISDIR';
  if (isDirectory || isUnreadable(error)) return error.message;
  throw error;
}

function systemCode({ cause }: StorageError): string | undefined {
  return (cause as NodeJS.ErrnoException | undefined)?.code;
}

/**
 * Returns an error if the database has applied more entries than the log holds, and null otherwise.
 */
export function checkAheadOfLog(
  directory: string,
  applied: Index,
  lastLogIndex: Index,
): StorageError | null {
  if (applied <= lastLogIndex) return null;
  const message =
    `the database ${directory} has applied entry ${applied}, but the log ends at ` +
    `${lastLogIndex}: the log has lost acknowledged entries. ${LOST_ENTRIES_ADVICE}`;
  return addSalvageAdvice(new StorageError('CORRUPT', message), directory);
}
