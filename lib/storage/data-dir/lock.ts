import { closeSync, ftruncateSync, openSync, readFileSync, writeSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { StorageError } from '../../util/errors.ts';
import { storageError } from '../fs/node-disk.ts';

export const LOCK_FILE = 'lock';

/** What is used of the addon: of `length` 0 the whole file is locked. Throws EAGAIN if another has it. */
type Addon = { tryLock(fd: number, offset: number, length: number, exclusive: boolean): void };

/**
 * The addon of fs-native-extensions for this machine. Its own loader finds none on Alpine, although
 * the build for glibc runs there: all it needs of the C library is in musl as well.
 */
function loadAddon(): Addon {
  const host = `${process.platform}-${process.arch}`;
  try {
    const require = createRequire(import.meta.url);
    return require(`fs-native-extensions/prebuilds/${host}/fs-native-extensions.node`);
  } catch (cause) {
    throw new StorageError(
      'IO',
      `nothing can lock a directory here (${host}), and without a lock two nodes could write to one: ${(cause as Error).message.split('\n')[0]}; install raftmq anew on this machine, and run it on Linux or macOS with an x64 or arm64 processor`,
      { cause },
    );
  }
}

function tryLock(fd: number, exclusive: boolean): boolean {
  addon ??= loadAddon();
  try {
    addon.tryLock(fd, 0, 0, exclusive);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EAGAIN') return false;
    throw error;
  }
}

let addon: Addon | undefined;

/** Takes the kernel's lock, which ends with the process however that ends. @returns the descriptor that holds it. */
export function acquireLock(root: string): number {
  const path = join(root, LOCK_FILE);
  try {
    const fd = openSync(path, 'a+');
    let isAcquired = false;
    try {
      if (tryLock(fd, true)) {
        ftruncateSync(fd);
        writeSync(fd, `${process.pid}\n`);
        isAcquired = true;
        return fd;
      }
    } finally {
      if (!isAcquired) closeSync(fd);
    }
  } catch (error) {
    throw storageError('lock', path, error);
  }
  const holder = readFileSync(path, 'utf8').trim();
  throw new StorageError(
    'LOCKED',
    `another process holds ${root}${holder && ` (pid ${holder})`}: stop that one first, or give this node a directory of its own`,
  );
}

export function releaseLock(fd: number): void {
  try {
    // or who kills the process that stands there may hit another that was given its number since
    ftruncateSync(fd);
  } catch {
    // it says more than it should, on a disk that takes no writes: nothing depends on it
  } finally {
    closeSync(fd);
  }
}

/**
 * The pid of who holds the lock, maybe empty; null if nobody does. A node that starts meanwhile is told it is
 * held.
 */
export function lockHolder(root: string): string | null {
  const path = join(root, LOCK_FILE);
  try {
    const fd = openSync(path, 'r');
    try {
      if (tryLock(fd, false)) return null;
    } finally {
      closeSync(fd);
    }
    return readFileSync(path, 'utf8').trim();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw storageError('look at', path, error);
  }
}
