import { existsSync, mkdtempSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { FILE_NAME } from '../../kv/lmdb/database-file.ts';
import { readPageCache } from '../../kv/lmdb/page-cache.ts';
import { LmdbTables } from '../../kv/lmdb/store.ts';
import { aheadFault, doubtIn, isLost } from '../../kv/open.ts';
import { readMeta } from '../../kv/tables/meta.ts';
import type { Index } from '../../raft/types.ts';
import { isDirectory } from '../../storage/fs/files.ts';
import { storageError } from '../../storage/fs/node-disk.ts';
import { StorageError } from '../../util/errors.ts';
import { isFromSystem, note, ok, refusal, type Said, warning } from './finding.ts';

/** Whether the image of the log would be trusted, and goes with the log. @returns what it has applied, if known. */
export async function* checkDatabase(
  root: string,
  logLast: Index | null,
): AsyncGenerator<Said, Index | null> {
  const directory = join(root, 'db');
  if (!isDirectory(directory)) {
    if (existsSync(directory)) yield refusal(storageError('make', directory, NO_DIRECTORY));
    else {
      const says = `${directory}: there is none; a start makes it from the newest snapshot and the log`;
      yield note(says);
    }
    return 0;
  }
  const doubt = await doubtIn(directory, readPageCache(directory));
  if (doubt !== null) {
    yield note(rebuilt(directory, doubt));
    return 0;
  }
  try {
    const applied = await appliedIn(directory);
    const fault = logLast === null ? null : aheadFault(directory, applied, logLast);
    if (fault !== null) yield refusal(fault);
    else yield ok(`${directory}/${FILE_NAME}: applied up to entry ${applied}`);
    return applied;
  } catch (reason) {
    if (isLost(reason)) {
      yield note(rebuilt(directory, reason.message));
      return 0;
    }
    if (reason instanceof StorageError || isFromSystem(reason)) {
      // such as no room for temporary files, which a start does not need
      yield warning(`${directory}: not looked into: ${reason.message}`);
      return null;
    }
    throw reason;
  }
}

function rebuilt(directory: string, why: string): string {
  return `${directory}: a start rebuilds it from the newest snapshot and the log: ${why}`;
}

const NO_DIRECTORY = { code: 'ENOTDIR', message: 'ENOTDIR: it is no directory' };

/**
 * What an image of the database that nobody uses has applied. The file is opened through a link elsewhere, because
 * LMDB puts its lock file beside the name that it is given. The image must be trusted (`doubtIn`): LMDB ends the
 * process over some that are torn.
 */
async function appliedIn(directory: string): Promise<Index> {
  const file = resolve(directory, FILE_NAME);
  const size = statSync(file, { throwIfNoEntry: false })?.size ?? 0;
  if (size === 0) return 0;
  const elsewhere = mkdtempSync(join(tmpdir(), 'raftmq-doctor-'));
  try {
    const link = join(elsewhere, FILE_NAME);
    symlinkSync(file, link);
    const tables = new LmdbTables(link, () => {}, true);
    try {
      return readMeta(tables.open('meta'), tables.open('keys')).applied.index;
    } finally {
      await tables.close();
    }
  } catch (reason) {
    if (!(reason instanceof StorageError)) throw reason;
    throw new StorageError(reason.code, reason.message.replaceAll(elsewhere, directory));
  } finally {
    rmSync(elsewhere, { recursive: true, force: true });
  }
}
