import { accessSync, constants, type Stats, type StatsFs, statfsSync, statSync } from 'node:fs';
import { join, relative, sep } from 'node:path';
import { RecordingError, readRecording } from '../../diagnostics/recorder/read-recording.ts';
import { STAMP_NAME } from '../../kv/lmdb/shutdown-marker.ts';
import { RESTORE_RECORD } from '../../storage/data-dir/restore-marker.ts';
import { storageError } from '../../storage/fs/node-disk.ts';
import { classifyFileName } from '../../storage/snapshot/format.ts';
import { isTemporary, nextSegmentBytes, RESERVE_FILE } from '../../storage/wal/segment.ts';
import { StorageError } from '../../util/errors.ts';
import { findWriteError } from './check-writes.ts';
import { type CheckResult, fatal, note, ok, warning } from './finding.ts';
import { isKnownFile, listNames, SUBDIRECTORIES } from './layout.ts';

/**
 * Checks that the current user can read and write the node's files, and that they have one owner.
 */
export function* checkPermissions(
  root: string,
  access = accessSync,
  tryWriting = findWriteError,
): Generator<CheckResult> {
  const rootError = findAccessError(root, access, requiredAccess('', statSync(root)));
  const writeError = rootError ?? tryWriting(root);
  if (writeError?.code === 'EROFS') {
    // Report this once instead of for every file.
    const message =
      `${root}: the file system is mounted read-only, so the node cannot start. Mount it for ` +
      'writing (mount -o remount,rw). If it was writable before, first check the kernel log for ' +
      'disk errors, and run fsck';
    yield fatal(new StorageError('IO', message));
    return;
  }
  // `checkSpace` explains a full disk better, but it cannot see a quota.
  if (rootError === null && writeError !== null && writeError.code !== 'ENOSPC') {
    yield fatal(storageError('write to', root, writeError));
  }
  const owner = statSync(root).uid;
  const foreignOwned: string[] = [];
  const files = listNodeFiles(root);
  for (const path of files) {
    const stats = statSync(path, { throwIfNoEntry: false });
    const error = findAccessError(path, access, requiredAccess(relative(root, path), stats));
    if (error !== null) {
      const finding = fatal(storageError('open', path, error));
      // A node starts even if it cannot write its recordings or its reserve.
      const [name] = relative(root, path).split(sep);
      yield name === 'flight' || name === RESERVE_FILE ? warning(finding.says) : finding;
    }
    if (stats && stats.uid !== owner) foreignOwned.push(path);
  }
  const [first] = foreignOwned;
  if (first !== undefined) {
    yield warning(
      `${first}${foreignOwned.length > 1 ? ` and ${foreignOwned.length - 1} more` : ''}: owned by a different user than ${root}, probably because the wrong user started the node; use chown to give all files the same owner`,
    );
  } else yield ok(`${files.length} files and directories, all with the same owner`);
}

/** Returns the directory itself and every file or subdirectory in it that a node would create. */
function listNodeFiles(root: string): readonly string[] {
  const files = SUBDIRECTORIES.flatMap((subdirectory) => {
    const known = listNames(join(root, subdirectory)).filter((name) =>
      isKnownFile(subdirectory, name),
    );
    return known.map((name) => join(root, subdirectory, name));
  });
  return [root, ...files];
}

/** Returns the permissions that a starting node needs for a path within its directory. */
function requiredAccess(path: string, stats: Stats | undefined): number {
  const { F_OK, R_OK, W_OK, X_OK } = constants;
  if (stats?.isDirectory()) return R_OK | W_OK | X_OK;
  // A node removes temporary files and LMDB's lock file, and replaces the stamp by renaming.
  if (/(\.tmp|-lock)$/.test(path) || path === RESTORE_RECORD) return F_OK;
  return path === join('db', STAMP_NAME) ? R_OK : R_OK | W_OK;
}

/** Returns null if the file is accessible, or if a running node has removed it in the meantime. */
function findAccessError(path: string, access: typeof accessSync, mode: number) {
  try {
    access(path, mode);
    return null;
  } catch (error) {
    const systemError = error as NodeJS.ErrnoException;
    return systemError.code === 'ENOENT' ? null : systemError;
  }
}

export function* checkFileNames(root: string): Generator<CheckResult> {
  for (const subdirectory of SUBDIRECTORIES) {
    for (const name of listNames(join(root, subdirectory))) {
      const path = join(root, subdirectory, name);
      if (!isKnownFile(subdirectory, name)) {
        yield note(`${path}: ignored because it is not a raftmq file`);
      } else if (subdirectory === 'wal' && isTemporary(name)) {
        const message = `${path}: temporary file of an unfinished segment; it holds no data, and the node will remove it at startup`;
        yield note(message);
      } else if (subdirectory === 'snapshots' && classifyFileName(name) === 'temporary') {
        const message = `${path}: temporary file of an unfinished snapshot; the node will remove it at startup`;
        yield note(message);
      }
    }
  }
}

/** A new node needs one block for its lock file, and one for a temporary file. */
const BLOCK_BYTES = 4096;

/** Checks that the disk has space for a node to start, and then for the next WAL segment. */
export function* checkSpace(
  path: string,
  log: { readonly activeBytes: number; readonly preallocatedBytes: number } | null,
  segmentBytes: number,
  stat: (path: string) => StatsFs = statfsSync,
): Generator<CheckResult> {
  const { bavail, bfree, bsize, files, ffree } = stat(path);
  // A node that runs as root can also use the reserved blocks.
  const usableBytes = (process.getuid?.() === 0 ? bfree : bavail) * bsize;
  // A node that has a log starts without new blocks.
  const startBytes = log ? 0 : 2 * BLOCK_BYTES;
  if (usableBytes < startBytes || (files > 0 && ffree === 0)) {
    const amount = usableBytes < startBytes ? `${usableBytes} bytes` : 'no inodes';
    const message = `${amount} free on the disk of ${path}: the node cannot start without writing a few small files; free up space on this disk, or move the directory to a larger one`;
    yield fatal(new StorageError('FULL', message));
    return;
  }
  const free = bavail * bsize;
  const message = `${free} bytes free on the disk of ${path}`;
  const nextBytes = log ? nextSegmentBytes(log.activeBytes, segmentBytes) : 0;
  if (log === null) yield ok(message);
  // A preallocated segment counts as free space, because the node either uses it as the next
  // segment or removes it before creating that segment.
  else if (free + log.preallocatedBytes >= nextBytes) {
    yield ok(`${message}; the next log segment needs ${nextBytes}`);
  } else {
    yield warning(
      `${message}, but the next log segment needs ${nextBytes}: writes will stop when the current segment is full; free up space before then`,
    );
  }
}

/**
 * Checks that the disk has space for a large file that a node must write before it can start.
 *
 * @param file describes the file, such as `its log`.
 */
export function* checkSpaceFor(
  path: string,
  file: string,
  neededBytes: number,
  stat: (path: string) => StatsFs = statfsSync,
): Generator<CheckResult> {
  const { bavail, bfree, bsize, blocks } = stat(path);
  const free = (process.getuid?.() === 0 ? bfree : bavail) * bsize;
  if (blocks === 0 || free >= neededBytes) return;
  const message = `${free} bytes free on the disk of ${path}, but the node needs ${neededBytes} to create ${file}; free up space on this disk, or move the directory to a larger one`;
  yield fatal(new StorageError('FULL', message));
}

export function* checkRecordings(root: string): Generator<CheckResult> {
  const directory = join(root, 'flight');
  const names = listNames(directory).filter((name) => isKnownFile('flight', name));
  let turns = 0;
  let unreadable = 0;
  for (const name of names) {
    try {
      for (const segment of readRecording(join(directory, name))) turns += segment.turns.length;
    } catch (error) {
      if (!(error instanceof RecordingError)) throw error;
      unreadable += 1;
      yield note(`${error.message}; it may be removed`);
    }
  }
  const readable = names.length - unreadable;
  if (readable === 0) return;
  const fileNoun = readable === 1 ? 'file' : 'files';
  yield ok(`${readable} ${fileNoun} with ${turns} ${turns === 1 ? 'turn' : 'turns'}`);
}
