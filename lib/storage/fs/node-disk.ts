import * as fs from 'node:fs';
import { mkdir, stat } from 'node:fs/promises';
import { devNull } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import { attempt } from '../../util/attempt.ts';
import { StorageError } from '../../util/errors.ts';
import type { Disk, DiskFile } from './disk.ts';
import { isDirectory } from './files.ts';

/** Data is private to its owner. The umask can only remove permissions from these modes. */
export const FILE_MODE = 0o600;
export const DIRECTORY_MODE = 0o700;

/** Returns a string that identifies a file or directory regardless of its path. */
export function fileId({ dev, ino }: fs.BigIntStats): string {
  return `${dev}:${ino}`;
}

/**
 * Returns the directory at `path`. If that directory is replaced later, all changes fail, so that
 * a process cannot damage the replacement with files that belong to the original.
 */
export function realDisk(path: string): Disk {
  reserveFds();
  const findId = () => attempt(() => fileId(fs.statSync(path, { bigint: true })));
  let originalId = findId();
  const unlessReplaced = async <T>(work: () => Promise<T>): Promise<T> => {
    // If the directory is missing, `work` reports that with the name of its file.
    const id = findId();
    originalId ??= id;
    if (id === null || id === originalId) return work();
    const message = `cannot write to ${path}: the directory was replaced while it was in use`;
    throw new StorageError('IO', `${message}; stop a node before you replace its files`);
  };
  const pathTo = (name: string): string => join(path, name);
  return {
    path,
    list: () => retryOnFdLimit('list', path, () => fs.promises.readdir(path)),
    open: (name) => unlessReplaced(() => openFile(pathTo(name), name, 'r+')),
    create: (name) => unlessReplaced(() => openFile(pathTo(name), name, 'wx+')),
    rename: (from, to) =>
      unlessReplaced(() =>
        withStorageError('rename', pathTo(from), fs.promises.rename(pathTo(from), pathTo(to))),
      ),
    remove: (name) =>
      unlessReplaced(() =>
        withStorageError('remove', pathTo(name), fs.promises.unlink(pathTo(name))),
      ),
    syncDirectory: () => syncDirectory(path),
  };
}

/**
 * A disk for inspection tools. It opens files read-only and treats a missing directory as empty.
 */
export function readOnlyDisk(path: string): Disk {
  const disk = realDisk(path);
  const list = async () => (isDirectory(path) ? disk.list() : []);
  return {
    ...disk,
    list: () => withStorageError('list', path, list()),
    open: (name) => openFile(join(path, name), name, 'r'),
  };
}

/**
 * Makes the entries of a directory durable. This uses a plain descriptor, because Yarn's Plug'n'Play
 * replaces `FileHandle` with a class that cannot sync.
 */
export async function syncDirectory(path: string): Promise<void> {
  // Windows cannot sync a directory. No node runs there, so this concerns only backups and tokens.
  if (process.platform === 'win32') return;
  const fd = await retryOnFdLimit('open', path, () => openFd(path, 'r', FILE_MODE));
  try {
    await withStorageError('sync', path, promisify(fs.fsync)(fd));
  } finally {
    fs.closeSync(fd);
  }
}

export function removeFile(path: string): Promise<void> {
  return withStorageError('remove', path, fs.promises.rm(path, { recursive: true, force: true }));
}

/**
 * File descriptors held in reserve for when the process runs out. Without them, the WAL would stall
 * on opening its next segment.
 */
const RESERVED_FDS = 4;
const reservedFds: number[] = [];
let isRefilling = false;

function reserveFds(): void {
  if (isRefilling) return;
  try {
    while (reservedFds.length < RESERVED_FDS) reservedFds.push(fs.openSync(devNull, 'r'));
  } catch {
    // No descriptors are available, so try again later.
    isRefilling = true;
    void setTimeout(RETRY_DELAY_MS, null, { ref: false }).then(() => {
      isRefilling = false;
      reserveFds();
    });
  }
}

/**
 * Runs `open`, and retries for a while if the process is out of file descriptors. A burst of client
 * connections can use them all until the excess connections are rejected.
 */
async function retryOnFdLimit<T>(action: string, path: string, open: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      const opened = await open();
      reserveFds();
      return opened;
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      const isFdLimit = code === 'EMFILE' || code === 'ENFILE';
      if (!isFdLimit || attempt === ATTEMPTS_MAX) throw storageError(action, path, error);
      // Free a reserved descriptor. Another thread may get it first.
      const reserved = reservedFds.pop();
      if (reserved === undefined) await setTimeout(RETRY_DELAY_MS);
      else fs.closeSync(reserved);
    }
  }
}

const RETRY_DELAY_MS = 10;
const ATTEMPTS_MAX = 500;

const openFd = promisify<string, string, number, number>(fs.open);

async function openFile(path: string, name: string, flags: string): Promise<DiskFile> {
  const fd = await retryOnFdLimit('open', path, () => openFd(path, flags, FILE_MODE));
  let isXfs: boolean | undefined;
  return {
    name,
    size: async () => withStorageErrorSync('inspect', path, () => fs.fstatSync(fd).size),
    read: (position, length, scratch) =>
      withStorageError('read', path, readAll(fd, position, length, scratch)),
    write(position, bytes) {
      for (const part of bytes) {
        let written = 0;
        // A write can be partial, for example when the disk is almost full.
        while (written < part.length) {
          written += withStorageErrorSync('write', path, () =>
            fs.writeSync(fd, part, written, part.length - written, position + written),
          );
        }
        position += part.length;
      }
    },
    // XFS reserves up to the length of a file again, but only for a write beyond its end.
    preventPreallocation: (end) =>
      withStorageErrorSync('write', path, () => {
        // Some FUSE file systems do not support statfs.
        isXfs ??= attempt(() => fs.statfsSync(path).type) === XFS_TYPE;
        if (isXfs && end > fs.fstatSync(fd).size) fs.ftruncateSync(fd, end);
      }),
    sync() {
      const synced = new Promise<void>((resolve, reject) => {
        fs.fdatasync(fd, (error) => (error ? reject(error) : resolve()));
      });
      return withStorageError('sync', path, synced);
    },
    syncBlocking: () => withStorageErrorSync('sync', path, () => fs.fdatasyncSync(fd)),
    close: async () => withStorageErrorSync('close', path, () => fs.closeSync(fd)),
  };
}

/** The type that statfs(2) reports for XFS. */
const XFS_TYPE = 0x58465342;

async function readAll(
  fd: number,
  position: number,
  length: number,
  scratch?: Buffer,
): Promise<Buffer> {
  // Callers may keep slices of the result, so it must not come from the shared buffer pool.
  const buffer = scratch?.subarray(0, length) ?? Buffer.allocUnsafeSlow(length);
  let filled = 0;
  while (filled < length) {
    const bytesRead = await new Promise<number>((resolve, reject) => {
      fs.read(fd, buffer, filled, length - filled, position + filled, (error, count) =>
        error ? reject(error) : resolve(count),
      );
    });
    if (bytesRead === 0) break;
    filled += bytesRead;
  }
  return buffer.subarray(0, filled);
}

export async function withStorageError<T>(
  action: string,
  path: string,
  work: Promise<T>,
): Promise<T> {
  try {
    return await work;
  } catch (error) {
    throw storageError(action, path, error);
  }
}

export function withStorageErrorSync<T>(action: string, path: string, work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw storageError(action, path, error);
  }
}

/** Converts a system error into a StorageError that names the action, the path and a remedy. */
export function storageError(action: string, path: string, error: unknown): StorageError {
  if (error instanceof StorageError) return error;
  const { code = '', message } = error as NodeJS.ErrnoException;
  const isFull = code === 'ENOSPC' || code === 'EDQUOT';
  const text = `cannot ${action} ${path}: ${message}; ${findRemedy(code, path)}`;
  return new StorageError(isFull ? 'FULL' : 'IO', text, { cause: error });
}

function findRemedy(code: string, path: string): string {
  if (code === 'ENOSPC' && hasNoInodes(path))
    return 'the file system has no free inodes (df -i), so delete files that are not needed, then try again';
  return REMEDIES[code] ?? 'check the disk and the kernel log, then try again';
}

export function hasNoInodes(path: string): boolean {
  const stats = attempt(() => fs.statfsSync(dirname(path)));
  // A file system without a fixed number of inodes reports none at all.
  return stats !== null && stats.files > 0 && stats.ffree === 0;
}

const DENIED = 'give this user read and write permission, or run as the owner';

const REMEDIES: Record<string, string> = {
  EROFS:
    'the file system is mounted read-only, so use a directory on a writable volume. If it was writable before, ' +
    'check the kernel log for disk errors. Under systemd, list the directory in ReadWritePaths',
  EACCES: DENIED,
  EPERM: DENIED,
  ENOENT: 'correct the path, or create the missing file or directory',
  ENOTDIR: 'a component of the path is a file, so specify a directory instead',
  EISDIR: 'the path is a directory, so specify a file instead',
  EEXIST: 'move the existing file away, or specify another path',
  ENOSPC: 'free up space on this disk, then try again',
  EDQUOT: 'raise the quota or free up space, then try again',
  EFBIG:
    'raise the file size limit (ulimit -f, or LimitFSIZE in systemd), or use a file system that allows larger files',
  ENOLCK: 'this file system does not support locks, so keep the data on a local disk',
  EMFILE: 'raise the open file limit (ulimit -n)',
  ENFILE: 'raise the system-wide open file limit',
};

/**
 * Creates a private directory and any missing ancestors. This avoids the `recursive` option of
 * `mkdir`, which loops forever under /proc.
 *
 * @returns the topmost directory that was created, or undefined if `path` already existed.
 */
export async function makeDirectory(path: string): Promise<string | undefined> {
  try {
    await mkdir(path, DIRECTORY_MODE);
    return path;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'EEXIST' && (await stat(path)).isDirectory()) return undefined;
    if (code !== 'ENOENT' || dirname(path) === path) throw error;
  }
  const created = await makeDirectory(dirname(path));
  // Another node that shares the parent directory may have created it in the meantime.
  await mkdir(path, DIRECTORY_MODE).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'EEXIST' || !isDirectory(path)) throw error;
  });
  return created ?? path;
}
