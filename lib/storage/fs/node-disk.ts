import * as fs from 'node:fs';
import { mkdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import { StorageError } from '../../util/errors.ts';
import type { Disk, DiskFile } from './disk.ts';
import { isDirectory } from './files.ts';

export function realDisk(path: string): Disk {
  keepSpares();
  const at = (name: string): string => join(path, name);
  return {
    path,
    list: () => withRoom('list', path, () => fs.promises.readdir(path)),
    open: (name) => openFile(at(name), name, 'r+'),
    create: (name) => openFile(at(name), name, 'wx+'),
    rename: (from, to) => fromSystem('rename', at(from), fs.promises.rename(at(from), at(to))),
    remove: (name) => fromSystem('remove', at(name), fs.promises.unlink(at(name))),
    syncDirectory: () => syncDirectory(path),
  };
}

/** For those who only look: a directory that is not there holds nothing. */
export function readOnlyDisk(path: string): Disk {
  const disk = realDisk(path);
  return {
    ...disk,
    list: async () => (isDirectory(path) ? disk.list() : []),
    open: (name) => openFile(join(path, name), name, 'r'),
  };
}

export async function syncDirectory(path: string): Promise<void> {
  const directory = await withRoom('open', path, () => fs.promises.open(path, 'r'));
  try {
    await fromSystem('sync', path, directory.sync());
  } finally {
    await directory.close();
  }
}

export function removeFile(path: string): Promise<void> {
  return fromSystem('remove', path, fs.promises.rm(path, { recursive: true, force: true }));
}

/** Open files that are kept for when there are no others: a log that waits for its next segment stalls. */
const SPARES = 4;
const spares: number[] = [];
let isRefilling = false;

function keepSpares(): void {
  if (isRefilling) return;
  try {
    while (spares.length < SPARES) spares.push(fs.openSync('/dev/null', 'r'));
  } catch {
    // none now: later
    isRefilling = true;
    void setTimeout(ROOM_MS, null, { ref: false }).then(() => {
      isRefilling = false;
      keepSpares();
    });
  }
}

/** Tries for a while if open files are used up: clients that dial all at once take them until they are turned away. */
async function withRoom<T>(action: string, path: string, open: () => Promise<T>): Promise<T> {
  for (let tries = 1; ; tries += 1) {
    try {
      const opened = await open();
      keepSpares();
      return opened;
    } catch (reason) {
      const { code } = reason as NodeJS.ErrnoException;
      const isForWant = code === 'EMFILE' || code === 'ENFILE';
      if (!isForWant || tries === ROOM_TRIES) throw storageError(action, path, reason);
      // one is given up for whoever asks the system next
      const spare = spares.pop();
      if (spare === undefined) await setTimeout(ROOM_MS);
      else fs.closeSync(spare);
    }
  }
}

const ROOM_MS = 10;
const ROOM_TRIES = 500;

const openFd = promisify<string, string, number>(fs.open);

async function openFile(path: string, name: string, flags: string): Promise<DiskFile> {
  const fd = await withRoom('open', path, () => openFd(path, flags));
  const run = <T>(action: string, work: () => T): T => {
    try {
      return work();
    } catch (reason) {
      throw storageError(action, path, reason);
    }
  };
  return {
    name,
    size: async () => run('look at', () => fs.fstatSync(fd).size),
    read: (position, length, scratch) =>
      fromSystem('read', path, readAll(fd, position, length, scratch)),
    write(position, bytes) {
      for (const part of bytes) {
        let written = 0;
        // The system may take less than it is given, for instance just before it is full.
        while (written < part.length) {
          written += run('write', () =>
            fs.writeSync(fd, part, written, part.length - written, position + written),
          );
        }
        position += part.length;
      }
    },
    sync() {
      const synced = new Promise<void>((resolve, reject) => {
        fs.fdatasync(fd, (failure) => (failure ? reject(failure) : resolve()));
      });
      return fromSystem('sync', path, synced);
    },
    syncNow: () => run('sync', () => fs.fdatasyncSync(fd)),
    close: async () => run('close', () => fs.closeSync(fd)),
  };
}

async function readAll(
  fd: number,
  position: number,
  length: number,
  scratch?: Buffer,
): Promise<Buffer> {
  // Views of it may be kept, so it must not share memory with anything else.
  const into = scratch?.subarray(0, length) ?? Buffer.allocUnsafeSlow(length);
  let filled = 0;
  while (filled < length) {
    const bytes = await new Promise<number>((resolve, reject) => {
      fs.read(fd, into, filled, length - filled, position + filled, (failure, count) =>
        failure ? reject(failure) : resolve(count),
      );
    });
    if (bytes === 0) break;
    filled += bytes;
  }
  return into.subarray(0, filled);
}

export async function fromSystem<T>(action: string, path: string, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (reason) {
    throw storageError(action, path, reason);
  }
}

export function storageError(action: string, path: string, reason: unknown): StorageError {
  if (reason instanceof StorageError) return reason;
  const { code = '', message } = reason as NodeJS.ErrnoException;
  const isFull = code === 'ENOSPC' || code === 'EDQUOT';
  const remedy = REMEDIES[code] ?? 'check the disk and the kernel log, then start again';
  const says = `cannot ${action} ${path}: ${message}; ${remedy}`;
  return new StorageError(isFull ? 'FULL' : 'IO', says, { cause: reason });
}

const REMEDIES: Record<string, string> = {
  ENOENT: 'correct the path, or make what is missing',
  ENOTDIR: 'a part of the path is a file: name a directory',
  EISDIR: 'that is a directory: name a file',
  EEXIST: 'move away what is there, or name another place',
  ENOSPC: 'make room on this disk, then start again',
  EDQUOT: 'raise the quota or make room, then start again',
  EACCES: 'give this user the right to read and write there',
  EPERM: 'give this user the right to read and write there',
  EROFS: 'the file system is read-only: often a sign of a failing disk',
  ENOLCK: 'this file system has no locks: keep the data on a disk of this machine',
  EMFILE: 'raise the limit of open files (ulimit -n)',
  ENFILE: 'raise the limit of open files of the system',
};

/** Not with `recursive` of mkdir: that tries for ever in /proc. @returns the topmost directory that was made. */
export async function makeDirectory(path: string): Promise<string | undefined> {
  try {
    await mkdir(path);
    return path;
  } catch (reason) {
    const { code } = reason as NodeJS.ErrnoException;
    if (code === 'EEXIST' && (await stat(path)).isDirectory()) return undefined;
    if (code !== 'ENOENT' || dirname(path) === path) throw reason;
  }
  const above = await makeDirectory(dirname(path));
  await mkdir(path);
  return above ?? path;
}
