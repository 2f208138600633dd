import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { Index } from '../raft/types.ts';
import { readOnlyDisk, removeFile, withStorageError } from '../storage/fs/node-disk.ts';
import { StorageError } from '../util/errors.ts';
import { FILE_NAME, LmdbImage } from './lmdb/database-file.ts';
import { type PageCache, readPageCache } from './lmdb/page-cache.ts';
import { FORMAT, isOlder, readStamp, STAMP_NAME } from './lmdb/shutdown-marker.ts';
import { ReplaceableMachine } from './snapshot-support.ts';
import type { KeyValueMachine, MachineLimits } from './state-machine.ts';

/** Where the database is kept, and what it is measured against. */
export type DatabaseOptions = {
  /** Made if it is missing. Held by this process alone; files in it with our names are ours. */
  readonly directory: string;
  /** Last entry of the log. */
  readonly logLast: Index;
  readonly limits: MachineLimits;
  /** Where its files are written to; asked of the system if left out. */
  readonly cache?: PageCache;
};

export type OpenedDatabase = {
  readonly machine: ReplaceableMachine;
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
  const cache = options.cache ?? readPageCache(directory);
  const doubt = await doubtIn(directory, cache);
  if (doubt !== null) await discard(directory, doubt, notes);
  const image = new LmdbImage(directory, cache, limits);
  let opened: KeyValueMachine;
  try {
    opened = await image.open();
  } catch (fault) {
    if (!isLost(fault)) throw fault;
    await discard(directory, fault.message, notes);
    opened = await image.open();
  }
  const machine = new ReplaceableMachine(opened, image);
  await refuseIfAhead(machine, options);
  return { machine, notes };
}

/**
 * Why the image must not be used, or null if it may be. Changes nothing.
 *
 * @throws {StorageError} TOO_NEW, IO.
 */
export async function doubtIn(directory: string, cache: PageCache): Promise<string | null> {
  const stamp = await readStamp(readOnlyDisk(directory)).catch(doubtOver);
  const exists = existsSync(join(directory, FILE_NAME));
  if (stamp === null) return exists ? 'nothing says how it was left' : null;
  if (typeof stamp === 'string') return stamp;
  if (stamp.format > FORMAT) {
    throw new StorageError(
      'TOO_NEW',
      `the database ${directory} has format ${stamp.format}, and this version knows ${FORMAT}: run the version that wrote it, or remove the directory to rebuild it from the log`,
    );
  }
  if (stamp.format !== FORMAT && !isOlder(stamp.format))
    return `it has format ${stamp.format}, and this version writes ${FORMAT}`;
  if (!exists) return `${FILE_NAME} is missing`;
  if (stamp.state === 'opening') return 'the process died while it opened it';
  if (stamp.state === 'closed') return null;
  if (cache.boot === null || cache.mount === null)
    return 'it was not closed cleanly, and nothing here tells whether machine and volume stayed up since';
  if (stamp.boot !== cache.boot) return 'the machine was restarted before it was closed';
  if (stamp.mount === null)
    return 'it was not closed cleanly, and a version wrote it that did not note the mount of its volume';
  if (stamp.mount !== cache.mount) return 'its volume was mounted anew before it was closed';
  return null;
}

/**
 * Whether a database cannot be read, now and later, so that a start rebuilds it; not if it was for want of
 * room, rights or open files. LMDB calls a file that was cut an invalid argument.
 */
export function isLost(fault: unknown): fault is StorageError {
  if (!(fault instanceof StorageError)) return false;
  return fault.code === 'CORRUPT' || ['EIO', 'EINVAL'].includes(systemCode(fault) ?? '');
}

/** Why a stamp that cannot be read vouches for nothing; what may pass is thrown. */
function doubtOver(fault: unknown): string {
  const isDirectory = fault instanceof StorageError && systemCode(fault) === 'EISDIR';
  if (isDirectory || isLost(fault)) return fault.message;
  throw fault;
}

function systemCode({ cause }: StorageError): string | undefined {
  return (cause as NodeJS.ErrnoException | undefined)?.code;
}

async function discard(directory: string, why: string, notes: string[]): Promise<void> {
  for (const name of [FILE_NAME, STAMP_NAME]) {
    await removeFile(join(directory, name));
  }
  notes.push(`discarded the database ${directory}, to be rebuilt from the log: ${why}`);
}

async function refuseIfAhead(machine: ReplaceableMachine, options: DatabaseOptions): Promise<void> {
  const fault = aheadFault(options.directory, machine.applied, options.logLast);
  if (fault === null) return;
  await machine.close();
  throw fault;
}

/** Why an image that has applied so much does not go with the log, or null. */
export function aheadFault(directory: string, applied: Index, logLast: Index): StorageError | null {
  if (applied <= logLast) return null;
  return new StorageError(
    'CORRUPT',
    `the database ${directory} has applied entry ${applied}, but the log ends at ${logLast}: the log has lost entries that were acknowledged. Bring the whole data directory back as it was, or remove this node and add it again under a new id`,
  );
}
