import {
  accessSync,
  closeSync,
  constants,
  fdatasyncSync,
  openSync,
  type Stats,
  statSync,
  writeSync,
} from 'node:fs';
import { join, relative, sep } from 'node:path';
import { RecordingError, readRecording } from '../../diagnostics/recorder/read-recording.ts';
import { STAMP_NAME } from '../../kv/lmdb/shutdown-marker.ts';
import { IDENTITY_FILE } from '../../storage/data-dir/identity.ts';
import { LOCK_FILE } from '../../storage/data-dir/lock.ts';
import { RESTORE_RECORD } from '../../storage/data-dir/restore-marker.ts';
import { FILE_MODE, storageError } from '../../storage/fs/node-disk.ts';
import { classifyFileName } from '../../storage/snapshot/format.ts';
import { isTemporary, RESERVE_FILE } from '../../storage/wal/segment.ts';
import { GIT_IGNORE_FILE } from '../../util/git-ignore.ts';
import { plural } from '../../util/plural.ts';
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
    yield fatal(storageError('write to', root, writeError));
    return;
  }
  // `checkBudget` explains a full disk better, but it cannot see the quota of a user.
  if (rootError === null && writeError !== null && writeError.code !== 'ENOSPC') {
    yield fatal(storageError('write to', root, writeError));
  }
  const owner = statSync(root).uid;
  const foreignOwned: string[] = [];
  const known = listEntries(root).filter(({ isKnown }) => isKnown);
  const files = [root, ...known.map(({ path }) => path)];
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

/** Returns the permissions that a starting node needs for a path within its directory. */
function requiredAccess(path: string, stats: Stats | undefined): number {
  const { F_OK, R_OK, W_OK, X_OK } = constants;
  if (stats?.isDirectory()) return R_OK | W_OK | X_OK;
  // A node removes temporary files and LMDB's lock file, and replaces the stamp by renaming.
  if (/(\.tmp|-lock)$/.test(path) || [RESTORE_RECORD, GIT_IGNORE_FILE].includes(path)) return F_OK;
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

/** Lists the files and subdirectories of a node. `isKnown` is true for those that a node would create. */
function listEntries(root: string) {
  return SUBDIRECTORIES.flatMap((parent) =>
    listNames(join(root, parent)).map((name) => {
      return { parent, name, path: join(root, parent, name), isKnown: isKnownFile(parent, name) };
    }),
  );
}

export function* checkFileNames(root: string): Generator<CheckResult> {
  for (const { parent, name, path, isKnown } of listEntries(root)) {
    if (!isKnown) yield note(`${path}: ignored because it is not a raftmq file`);
    else if (parent === 'wal' && isTemporary(name)) {
      const message = `${path}: temporary file of an unfinished segment; it holds no data, and the node will remove it at startup`;
      yield note(message);
    } else if (parent === 'snapshots' && classifyFileName(name) === 'temporary') {
      const message = `${path}: temporary file of an unfinished snapshot; the node will remove it at startup`;
      yield note(message);
    }
  }
}

export function* checkRecordings(root: string): Generator<CheckResult> {
  const directory = join(root, 'flight');
  const names = listNames(directory).filter((name) => isKnownFile('flight', name));
  let turns = 0;
  let readable = 0;
  for (const name of names) {
    try {
      for (const segment of readRecording(join(directory, name))) turns += segment.turns.length;
      readable += 1;
    } catch (error) {
      if (!(error instanceof RecordingError)) throw error;
      yield note(`${error.message}; it may be removed`);
    }
  }
  if (readable > 0) yield ok(`${plural(readable, 'file')} with ${plural(turns, 'turn')}`);
}

/** Linux's flag for a file without a name. Node.js does not export it. */
const O_TMPFILE = 0o20000000 | constants.O_DIRECTORY;
/** The errors that show a failed, read-only or full file system, rather than a missing feature. */
const FAILURE_CODES: readonly unknown[] = ['EROFS', 'EIO', 'ENOSPC', 'EDQUOT', 'EUCLEAN', 'ESTALE'];

/**
 * Tries what a starting node does first, without changing the directory, and returns the error if
 * that fails. `access` is not enough: a file system that has shut down after a disk error still
 * reports its files as writable, and neither `access` nor `statfs` knows of user quotas.
 */
function findWriteError(root: string): NodeJS.ErrnoException | null {
  const attempts = [
    ...[LOCK_FILE, IDENTITY_FILE].map((name) => () => closeSync(openSync(join(root, name), 'r+'))),
    () => writeUnnamedFile(root),
  ];
  for (const attempt of attempts) {
    try {
      attempt();
    } catch (error) {
      const systemError = error as NodeJS.ErrnoException;
      if (FAILURE_CODES.includes(systemError.code)) return systemError;
    }
  }
  return null;
}

/** Writes and syncs a file that never appears in the directory, and vanishes when it is closed. */
function writeUnnamedFile(directory: string): void {
  if (process.platform !== 'linux') return;
  const fd = openSync(directory, O_TMPFILE | constants.O_RDWR, FILE_MODE);
  try {
    writeSync(fd, Buffer.alloc(4096, 1));
    fdatasyncSync(fd);
  } finally {
    closeSync(fd);
  }
}
