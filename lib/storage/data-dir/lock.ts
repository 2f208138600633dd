import { closeSync, existsSync, ftruncateSync, openSync, readFileSync, writeSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, resolve } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { StorageError } from '../../util/errors.ts';
import { checkNodeRuntime } from '../../util/platform.ts';
import { storageError } from '../fs/node-disk.ts';
import { LOCK_FILE } from './file-names.ts';
import { openForOwner } from './owner.ts';

export { LOCK_FILE };

/**
 * The part of the fs-native-extensions addon that this file uses. A `length` of 0 locks the whole
 * file. `tryLock` throws EAGAIN if another process holds the lock.
 */
type Addon = { tryLock(fd: number, offset: number, length: number, exclusive: boolean): void };

/**
 * Loads the fs-native-extensions addon for this platform. The package's own loader finds none on
 * Alpine, but the glibc build works there because musl provides every function that it needs.
 */
function loadAddon(): Addon {
  checkNodeRuntime();
  const host = `${process.platform}-${process.arch}`;
  try {
    const require = createRequire(import.meta.url);
    const root = dirname(require.resolve('fs-native-extensions/package'));
    return require(join(root, 'prebuilds', host, 'fs-native-extensions.node'));
  } catch (cause) {
    throw new StorageError(
      'IO',
      `cannot load the file locking addon for ${host}: ${(cause as Error).message.split('\n')[0]}. ` +
        'Without a lock, two nodes could write to one directory. Reinstall raftmq on this host; ' +
        'it requires Linux or macOS on x64 or arm64',
      { cause },
    );
  }
}

export function tryLock(fd: number, exclusive: boolean): boolean {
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

/** How long `acquireLock` waits for inspection tools, which hold a shared lock for an instant. */
const INSPECTION_WAIT_MS = 5000;
const RETRY_DELAY_MS = 2;

/**
 * Locks the data directory. The kernel releases the lock when the process exits for any reason.
 *
 * @returns the file descriptor that holds the lock.
 */
export async function acquireLock(root: string): Promise<number> {
  const deadline = performance.now() + INSPECTION_WAIT_MS;
  for (;;) {
    const fd = tryAcquireLock(root);
    if (fd !== null) return fd;
    if (lockHolder(root) !== null || performance.now() > deadline) throw createLockedError(root);
    await setTimeout(RETRY_DELAY_MS);
  }
}

/** @param alternative a further remedy, which begins with a separator. */
export function createLockedError(root: string, alternative = ''): StorageError {
  const holder = lockHolder(root);
  const message = isLockedHere(root)
    ? `${root} is locked by a node that this process (pid ${holder}) has already started, perhaps ` +
      'before a module was reloaded: stop that node first'
    : `${root} is locked by another process${holder ? ` (pid ${holder})` : ''}: stop that ` +
      'process, or give this node its own directory';
  return new StorageError('LOCKED', message + alternative);
}

/**
 * The directories that this process has locked, by file descriptor or by the child that took it over.
 * The pid in a lock file does not identify this process, because every container has a pid 1.
 */
const ownLocks = new Map<number | object, string>();

export function isLockedHere(root: string): boolean {
  return [...ownLocks.values()].includes(resolve(root));
}

/**
 * Leaves a lock to a child process that has inherited its descriptor. The file still names this
 * process, because that is the one for an operator to stop.
 */
export function leaveLockToChild(fd: number, exited: Promise<unknown>): void {
  ownLocks.set(exited, ownLocks.get(fd) as string);
  ownLocks.delete(fd);
  closeSync(fd);
  const forget = (): boolean => ownLocks.delete(exited);
  exited.then(forget, forget);
}

/**
 * Returns the file descriptor that holds the lock, or null if the directory is locked already.
 *
 * @param opened a descriptor of the lock file to use. It stays open in any case.
 */
export function tryAcquireLock(root: string, opened?: number): number | null {
  const path = join(root, LOCK_FILE);
  try {
    const fd = opened ?? (existsSync(path) ? openSync(path, 'r+') : openForOwner(root, LOCK_FILE));
    let isAcquired = false;
    try {
      if (!tryLock(fd, true)) return null;
      writePid(fd, path);
      ownLocks.set(fd, resolve(root));
      isAcquired = true;
      return fd;
    } finally {
      if (!isAcquired && fd !== opened) closeSync(fd);
    }
  } catch (error) {
    throw storageError('lock', path, error);
  }
}

/**
 * Overwrites the pid in place. The pid is only a hint, but clients take an empty file for a stopped
 * node. On a full disk, the file therefore gets a hole of one byte instead, which needs no block.
 */
function writePid(fd: number, path: string): void {
  try {
    ftruncateSync(fd, writeSync(fd, `${process.pid}\n`, 0));
  } catch (error) {
    if (storageError('write', path, error).code !== 'FULL') throw error;
    ftruncateSync(fd);
    ftruncateSync(fd, 1);
  }
}

export function releaseLock(fd: number): void {
  ownLocks.delete(fd);
  try {
    // Clear the pid, or an operator might kill an unrelated process that has reused it.
    ftruncateSync(fd);
  } catch {
    // If the disk rejects writes, the stale pid remains. It is only a hint, as after a crash.
  } finally {
    closeSync(fd);
  }
}

/**
 * Returns the pid of the process that holds the lock (possibly an empty string), or null if the
 * directory is not locked. This briefly takes a shared lock, which `acquireLock` waits for.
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
    return readFileSync(path, 'utf8').replace('\0', '').trim();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw storageError('inspect', path, error);
  }
}
