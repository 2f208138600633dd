import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Index } from '../raft/types.ts';
import { readOnlyDisk, removeFile, withStorageError } from '../storage/fs/node-disk.ts';
import { StorageError } from '../util/errors.ts';
import { FILE_NAME, LmdbDatabaseFile } from './lmdb/database-file.ts';
import { type PageCacheId, readPageCacheId } from './lmdb/page-cache.ts';
import { FORMAT, isOlderFormat, MARKER_NAME, readMarker } from './lmdb/shutdown-marker.ts';
import { SnapshottableKvStateMachine } from './snapshot-support.ts';
import type { KvLimits, KvStateMachine } from './state-machine.ts';

/** Where the database is kept, and what it is measured against. */
export type DatabaseOptions = {
  /** Made if it is missing. Held by this process alone; files in it with our names are ours. */
  readonly directory: string;
  /** Last entry of the log. */
  readonly lastLogIndex: Index;
  readonly limits: KvLimits;
  /** Where its files are written to; asked of the system if left out. */
  readonly cache?: PageCacheId;
};

export type OpenedDatabase = {
  readonly machine: SnapshottableKvStateMachine;
  /** Sentences for the operator: what was thrown away, and why. */
  readonly notes: readonly string[];
};

/**
 * Opens the key-value database on disk, which is an image of the log and nothing more. LMDB is not
 * synced (a sync a transaction costs a tenth of the throughput and blocks the loop), so the image
 * survives the death of this process, but not that of the machine, nor that of its volume. It is trusted if
 *
 * - it was written last in this run of the operating system and to this mount of the volume: the
 *   page cache has all of it, or
 * - it was closed cleanly: then it was synced, and a stamp beside it says so.
 *
 * Otherwise, and if it cannot be read, it is thrown away and starts empty, with `applied` 0: the
 * caller applies the log again. LMDB is not asked, because it has no checksums, and a file that was
 * torn by a power cut can give wrong values or end the process.
 *
 * @throws {StorageError} CORRUPT if more was applied than the log holds: then the log has lost
 *   entries that were acknowledged, and must not be appended to. TOO_NEW, IO or FULL.
 */
export async function openDatabase(options: DatabaseOptions): Promise<OpenedDatabase> {
  const { directory, limits } = options;
  const notes: string[] = [];
  await withStorageError('make', directory, mkdir(directory, { recursive: true }));
  const cache = options.cache ?? readPageCacheId(directory);
  const reason = await findRebuildReason(directory, cache);
  if (reason !== null) await discard(directory, reason, notes);
  const file = new LmdbDatabaseFile(directory, cache, limits);
  let opened: KvStateMachine;
  try {
    opened = await file.open();
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    await discard(directory, error.message, notes);
    opened = await file.open();
  }
  const machine = new SnapshottableKvStateMachine(opened, file);
  await throwIfAheadOfLog(machine, options);
  return { machine, notes };
}

/**
 * Why the image must not be used, or null if it may be. Changes nothing.
 *
 * @throws {StorageError} TOO_NEW, IO.
 */
export async function findRebuildReason(
  directory: string,
  cache: PageCacheId,
): Promise<string | null> {
  const marker = await readMarker(readOnlyDisk(directory)).catch(unreadableMarkerReason);
  const exists = existsSync(join(directory, FILE_NAME));
  if (marker === null) return exists ? `${MARKER_NAME} is missing` : null;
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
  if (cache.boot === null || cache.mount === null)
    return `it was not closed cleanly, and this system cannot detect a reboot or remount`;
  if (marker.boot !== cache.boot) return 'it was not closed cleanly, and the host has rebooted';
  if (marker.mount === null)
    return `it was not closed cleanly, and the version that wrote it did not record the mount`;
  if (marker.mount !== cache.mount)
    return 'it was not closed cleanly, and its volume has been remounted';
  return null;
}

/**
 * Whether a database cannot be read, now and later, so that a start rebuilds it; not if it was for want of
 * room, rights or open files. LMDB calls a file that was cut an invalid argument.
 */
export function isUnreadable(error: unknown): error is StorageError {
  if (!(error instanceof StorageError)) return false;
  return error.code === 'CORRUPT' || ['EIO', 'EINVAL'].includes(systemCode(error) ?? '');
}

/** Why a stamp that cannot be read vouches for nothing; what may pass is thrown. */
function unreadableMarkerReason(error: unknown): string {
  const isDirectory = error instanceof StorageError && systemCode(error) === 'EISDIR';
  if (isDirectory || isUnreadable(error)) return error.message;
  throw error;
}

function systemCode({ cause }: StorageError): string | undefined {
  return (cause as NodeJS.ErrnoException | undefined)?.code;
}

async function discard(directory: string, reason: string, notes: string[]): Promise<void> {
  for (const name of [FILE_NAME, MARKER_NAME]) {
    await removeFile(join(directory, name));
  }
  notes.push(`discarded the database ${directory} and will rebuild it from the log: ${reason}`);
}

async function throwIfAheadOfLog(
  stateMachine: SnapshottableKvStateMachine,
  options: DatabaseOptions,
): Promise<void> {
  const error = checkAheadOfLog(options.directory, stateMachine.applied, options.lastLogIndex);
  if (error === null) return;
  await stateMachine.close();
  throw error;
}

/** Why an image that has applied so much does not go with the log, or null. */
export function checkAheadOfLog(
  directory: string,
  applied: Index,
  lastLogIndex: Index,
): StorageError | null {
  if (applied <= lastLogIndex) return null;
  return new StorageError(
    'CORRUPT',
    `the database ${directory} has applied entry ${applied}, but the log ends at ` +
      `${lastLogIndex}: the log has lost acknowledged entries. Restore the whole data ` +
      'directory, or remove this node from the cluster and add it again with a new ID',
  );
}
