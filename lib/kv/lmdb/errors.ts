import { constants } from 'node:os';
import { dirname } from 'node:path';
import { storageError } from '../../storage/fs/node-disk.ts';
import { isFull, Volume } from '../../storage/space/volume.ts';
import { StorageError } from '../../util/errors.ts';
import { PageError } from './page-format.ts';

/** Converts LMDB and system errors to StorageErrors. Returns other errors unchanged. */
export function translateLmdbError(
  error: unknown,
  path: string,
  onCorruption: (reason: string) => void,
): unknown {
  if (error instanceof PageError) return corruptionError(path, error.message, onCorruption);
  if (error instanceof StorageError || !(error instanceof Error) || !('code' in error))
    return error;
  if (typeof error.code === 'string') return storageError('use', path, error);
  if (isCorruption(error.code as number)) return corruptionError(path, error.message, onCorruption);
  const [name] = Object.entries(constants.errno).find(([, errno]) => errno === error.code) ?? [];
  // LMDB reports a partial write to a full disk as EIO.
  const code = name === 'EIO' && isFull(new Volume(dirname(path))) ? 'ENOSPC' : name;
  const hint = code === 'EIO' ? ' (a disk quota or a file size limit can also cause this)' : '';
  return storageError('use', path, Object.assign(new Error(error.message + hint), { code }));
}

/**
 * @param onCorruption Makes the next start rebuild the database. It is omitted if the caller
 * rebuilds the database itself.
 */
export function corruptionError(
  path: string,
  reason: string,
  onCorruption?: (reason: string) => void,
): StorageError {
  onCorruption?.(reason);
  const advice = onCorruption ? '; restart the node to rebuild it from the log' : '';
  return new StorageError('CORRUPT', `the database ${path} is corrupt: ${reason}${advice}`);
}

/**
 * Detects a bug in lmdb 3.5.12. When a commit saves the free list, `mdb_freelist_save` reads the
 * size of a record before checking that the record exists. If it does not, the size is
 * uninitialized memory, and a zero there aborts a valid transaction.
 */
export function isSpuriousBadTxn(error: unknown): boolean {
  if (!(error instanceof Error) || !('code' in error)) return false;
  return error.code === BAD_TXN && error.message.includes('reserved freelist had a data entry');
}

const BAD_TXN = -30_782;

/**
 * Whether an LMDB error code indicates corruption. An intact file never causes errors such as a
 * missing key or an invalid size, so every code counts as corruption except those for resource
 * limits, locks and threads.
 */
function isCorruption(code: number): boolean {
  return code >= LMDB_CODES.first && code <= LMDB_CODES.last && !RESOURCE_CODES.has(code);
}

/** MDB_KEYEXIST to MDB_EMPTY_TXN in lmdb.h. */
const LMDB_CODES = { first: -30_799, last: -30_774 };

/**
 * MDB_MAP_FULL, DBS_FULL, READERS_FULL, TLS_FULL, TXN_FULL, MAP_RESIZED, BAD_RSLOT, LOCK_FAILURE.
 */
const RESOURCE_CODES: ReadonlySet<number> = new Set([
  -30_792, -30_791, -30_790, -30_789, -30_788, -30_785, -30_783, -30_775,
]);
