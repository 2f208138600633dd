import { existsSync, mkdtempSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { FILE_NAME } from '../../kv/lmdb/database-file.ts';
import { readPageCacheId } from '../../kv/lmdb/page-cache.ts';
import { LmdbStore } from '../../kv/lmdb/store.ts';
import { checkAheadOfLog, findRebuildReason, isUnreadable } from '../../kv/open.ts';
import { readMeta } from '../../kv/tables/meta.ts';
import type { Index } from '../../raft/types.ts';
import { isDirectory } from '../../storage/fs/files.ts';
import { storageError } from '../../storage/fs/node-disk.ts';
import { StorageError } from '../../util/errors.ts';
import { type CheckResult, fatal, isSystemError, note, ok, warning } from './finding.ts';

/**
 * Checks whether a starting node would trust the database, and whether it is consistent with the
 * log.
 *
 * @returns the applied index, 0 if the node would rebuild the database, or null if it could not be
 * checked.
 */
export async function* checkDatabase(
  root: string,
  logLast: Index | null,
): AsyncGenerator<CheckResult, Index | null> {
  const directory = join(root, 'db');
  if (!isDirectory(directory)) {
    if (existsSync(directory)) yield fatal(storageError('create', directory, NOT_A_DIRECTORY));
    else {
      const message = `${directory}: there is no database; the node will build it from the newest snapshot and the log`;
      yield note(message);
    }
    return 0;
  }
  const rebuildReason = await findRebuildReason(directory, readPageCacheId(directory));
  if (rebuildReason !== null) {
    yield note(describeRebuild(directory, rebuildReason));
    return 0;
  }
  try {
    const applied = await readAppliedIndex(directory);
    const error = logLast === null ? null : checkAheadOfLog(directory, applied, logLast);
    if (error !== null) yield fatal(error);
    else yield ok(`${directory}/${FILE_NAME}: applied up to entry ${applied}`);
    return applied;
  } catch (thrown) {
    if (isUnreadable(thrown)) {
      yield note(describeRebuild(directory, thrown.message));
      return 0;
    }
    if (thrown instanceof StorageError || isSystemError(thrown)) {
      // The check can fail for reasons that do not affect a starting node, such as a full temporary
      // directory.
      yield warning(`${directory}: not checked: ${thrown.message}`);
      return null;
    }
    throw thrown;
  }
}

function describeRebuild(directory: string, cause: string): string {
  return `${directory}: the node will rebuild the database from the newest snapshot and the log: ${cause}`;
}

const NOT_A_DIRECTORY = { code: 'ENOTDIR', message: 'ENOTDIR: not a directory' };

/**
 * Reads the applied index of a database that is not in use. The file is opened through a symlink in
 * a temporary directory, because LMDB creates its lock file next to the path that it is given. The
 * caller must first check that the database can be trusted, because a torn file can crash LMDB.
 */
async function readAppliedIndex(directory: string): Promise<Index> {
  const file = resolve(directory, FILE_NAME);
  const size = statSync(file, { throwIfNoEntry: false })?.size ?? 0;
  if (size === 0) return 0;
  const scratch = mkdtempSync(join(tmpdir(), 'raftmq-doctor-'));
  try {
    const link = join(scratch, FILE_NAME);
    symlinkSync(file, link);
    const tables = new LmdbStore(link, () => {}, true);
    try {
      return readMeta(tables.open('meta'), tables.open('keys')).applied.index;
    } finally {
      await tables.close();
    }
  } catch (thrown) {
    if (!(thrown instanceof StorageError)) throw thrown;
    throw new StorageError(thrown.code, thrown.message.replaceAll(scratch, directory));
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}
