import {
  closeSync,
  existsSync,
  fchmodSync,
  fchownSync,
  fsyncSync,
  openSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  formatTokenFile,
  readTokenFile,
  type TokenRecord,
} from '../../gateway/access/token-file.ts';
import { syncDirectory } from '../../storage/fs/node-disk.ts';
import { throwConfigError } from '../../util/config-errors.ts';

const LOCK_WAIT_MS = 5000;
const LOCK_POLL_MS = 20;

type Edit = (tokens: readonly TokenRecord[]) => readonly TokenRecord[];

/**
 * Replaces the token file atomically. As in git, the new content is written to FILE.lock, which only
 * one command can create. Otherwise an `add` could bring back a token that was removed meanwhile.
 */
export async function editTokens(file: string, edit: Edit): Promise<void> {
  try {
    const path = existsSync(file) ? realpathSync(file) : file;
    const lockPath = `${path}.lock`;
    const fd = await createLock(lockPath);
    try {
      writeEdited(fd, path, edit);
      renameSync(lockPath, path);
    } catch (error) {
      rmSync(lockPath, { force: true });
      throw error;
    }
    await syncDirectory(dirname(path));
  } catch (error) {
    if (error instanceof Error && 'syscall' in error)
      throwConfigError(
        `cannot write ${file}: ${error.message}; check that its directory exists, is writable and has free space`,
      );
    throw error;
  }
}

async function createLock(path: string): Promise<number> {
  for (let waitedMs = 0; waitedMs < LOCK_WAIT_MS; waitedMs += LOCK_POLL_MS) {
    try {
      return openSync(path, 'wx', 0o600);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    }
    await sleep(LOCK_POLL_MS);
  }
  return throwConfigError(
    `${path} exists; if no other raftmq tokens command is running, delete that file`,
  );
}

function writeEdited(fd: number, path: string, edit: Edit): void {
  try {
    const previous = statSync(path, { throwIfNoEntry: false });
    if (previous?.isFile() === false)
      throwConfigError(`${path} is not a regular file; name the token file`);
    writeFileSync(fd, formatTokenFile(edit(previous ? readTokenFile(path) : [])));
    if (previous) {
      // The gateway must still be able to read a file that root has edited.
      fchownSync(fd, previous.uid, previous.gid);
      fchmodSync(fd, previous.mode);
    }
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
}
