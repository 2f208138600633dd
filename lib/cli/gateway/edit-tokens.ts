import {
  closeSync,
  existsSync,
  fchmodSync,
  fchownSync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  openSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  formatTokenFile,
  readUnlessEmpty,
  type TokenEntry,
} from '../../gateway/access/token-file.ts';
import { syncDirectory } from '../../storage/fs/node-disk.ts';
import { attempt } from '../../util/attempt.ts';
import { throwConfigError } from '../../util/config-errors.ts';

const LOCK_WAIT_MS = 5000;
const LOCK_POLL_MS = 20;

/** An edit also gets the invalid entries, so that they cannot prevent the removal of a stolen token. */
type Edit = (tokens: readonly TokenEntry[]) => readonly TokenEntry[];

/**
 * Changes the token file. As in git, the new content is first written to FILE.lock, which only
 * one command can create. Otherwise an `add` could bring back a token that was removed meanwhile.
 */
export async function editTokens(file: string, edit: Edit): Promise<void> {
  try {
    const path = existsSync(file) ? realpathSync(file) : file;
    const lockPath = `${path}.lock`;
    const fd = await createLock(lockPath);
    try {
      if (tryOverwrite(path, writeEdited(fd, path, edit))) rmSync(lockPath);
      else renameSync(lockPath, path);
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
    `${path} exists; if no other raftmq tokens command is running, delete that file, or copy it over the token file if a crash has damaged that`,
  );
}

function writeEdited(fd: number, path: string, edit: Edit): Buffer {
  try {
    const previous = statSync(path, { throwIfNoEntry: false });
    if (previous?.isFile() === false)
      throwConfigError(`${path} is not a regular file; name the token file`);
    const entries = (previous && readUnlessEmpty(path)?.entries) ?? [];
    const content = Buffer.from(formatTokenFile(edit(entries)));
    writeFileSync(fd, content);
    if (previous) {
      // The gateway must still be able to read a file that root has edited.
      fchownSync(fd, previous.uid, previous.gid);
      fchmodSync(fd, previous.mode);
    }
    fsyncSync(fd);
    return content;
  } finally {
    closeSync(fd);
  }
}

/**
 * Writes the file in place, because a bind mount of it would not see a replacement. Trailing spaces keep
 * it valid between the steps, and reserve the disk space. Returns false if it is missing or read-only.
 */
function tryOverwrite(path: string, content: Buffer): boolean {
  const fd = attempt(() => openSync(path, 'r+'));
  if (fd === null) return false;
  try {
    let { size } = fstatSync(fd);
    // The last step always changes the size, because the time of a file is too coarse to show it.
    const padded = Buffer.alloc(Math.max(size, content.length) + 1, ' ');
    while (size < padded.length) size += writeSync(fd, padded, size, padded.length - size, size);
    content.copy(padded);
    writeFileSync(fd, padded);
    ftruncateSync(fd, content.length);
    fsyncSync(fd);
    return true;
  } finally {
    closeSync(fd);
  }
}
