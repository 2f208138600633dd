import { accessSync, constants, type Stats, type StatsFs, statfsSync, statSync } from 'node:fs';
import { join, relative, sep } from 'node:path';
import { RecordingError, readRecording } from '../../diagnostics/recorder/read-recording.ts';
import { storageError } from '../../storage/fs/node-disk.ts';
import { classifyFileName } from '../../storage/snapshot/format.ts';
import { isTemporary, nextSegmentBytes } from '../../storage/wal/segment.ts';
import { StorageError } from '../../util/errors.ts';
import { type CheckResult, fatal, note, ok, warning } from './finding.ts';
import { isKnownFile, listNames, SUBDIRECTORIES } from './layout.ts';

/** Whether whoever asks may read and write all that a node must, and whose the files are. */
export function* checkPermissions(root: string, access = accessSync): Generator<CheckResult> {
  const rootError = findAccessError(root, statSync(root), access);
  if (rootError?.code === 'EROFS') {
    // said once: it holds for every file
    const message = `${root}: this file system is mounted read-only, and a start writes from the first moment on. Systems do that to a disk that fails: see the kernel's log, check the disk, and mount it for writing (mount -o remount,rw)`;
    yield fatal(new StorageError('IO', message));
    return;
  }
  const owner = statSync(root).uid;
  const foreignOwned: string[] = [];
  const files = listNodeFiles(root);
  for (const path of files) {
    const stats = statSync(path, { throwIfNoEntry: false });
    const error = findAccessError(path, stats, access);
    if (error !== null) {
      const finding = fatal(storageError('open', path, error));
      // a node that cannot record starts all the same
      const isRecording = relative(root, path).split(sep)[0] === 'flight';
      yield isRecording ? warning(finding.says) : finding;
    }
    if (stats && stats.uid !== owner) foreignOwned.push(path);
  }
  const [first] = foreignOwned;
  if (first !== undefined) {
    yield warning(
      `${first}${foreignOwned.length > 1 ? ` and ${foreignOwned.length - 1} more` : ''}: owned by another user than ${root}, as after a start by the wrong one; chown them alike`,
    );
  } else yield ok(`${files.length} files and directories, all of one owner`);
}

/** The directory, and all in it that a node would make. */
function listNodeFiles(root: string): readonly string[] {
  const files = SUBDIRECTORIES.flatMap((part) => {
    const known = listNames(join(root, part)).filter((name) => isKnownFile(part, name));
    return known.map((name) => join(root, part, name));
  });
  return [root, ...files];
}

/** Null also of a file that has gone meanwhile, as those of a running node may. */
function findAccessError(path: string, stats: Stats | undefined, access: typeof accessSync) {
  const { R_OK, W_OK, X_OK } = constants;
  try {
    access(path, stats?.isDirectory() ? R_OK | W_OK | X_OK : R_OK | W_OK);
    return null;
  } catch (error) {
    const systemError = error as NodeJS.ErrnoException;
    return systemError.code === 'ENOENT' ? null : systemError;
  }
}

export function* checkFileNames(root: string): Generator<CheckResult> {
  for (const part of SUBDIRECTORIES) {
    for (const name of listNames(join(root, part))) {
      const path = join(root, part, name);
      if (!isKnownFile(part, name)) {
        yield note(`${path}: not a file of this program, left alone`);
      } else if (part === 'wal' && isTemporary(name)) {
        const message = `${path}: a segment that was being made; it holds nothing, and a start removes it`;
        yield note(message);
      } else if (part === 'snapshots' && classifyFileName(name) === 'temporary') {
        const message = `${path}: a snapshot that was being taken; it counts for nothing, and a start removes it`;
        yield note(message);
      }
    }
  }
}

/** A start writes some small files, of a block each, over those that there are. */
const START_BYTES = 4096;

/** Whether the disk takes what a start writes, and then the segment after the active one. */
export function* checkSpace(
  path: string,
  log: { readonly activeBytes: number; readonly preallocatedBytes: number } | null,
  segmentBytes: number,
  stat: (path: string) => StatsFs = statfsSync,
): Generator<CheckResult> {
  const { bavail, bfree, bsize, files, ffree } = stat(path);
  // what is kept back for root is there for a node of root too
  const usable = (process.getuid?.() === 0 ? bfree : bavail) * bsize;
  if (usable < START_BYTES || (files > 0 && ffree === 0)) {
    const amount = usable < START_BYTES ? `${usable} bytes` : 'no inodes';
    const message = `${amount} free on the disk of ${path}: a start writes some small files first, and fails; make room on this disk, or bring the directory to a larger one`;
    yield fatal(new StorageError('FULL', message));
    return;
  }
  const free = bavail * bsize;
  const message = `${free} bytes free on the disk of ${path}`;
  const next = log ? nextSegmentBytes(log.activeBytes, segmentBytes) : 0;
  if (log === null) yield ok(message);
  // what was made in advance is used, or removed before it is made anew
  else if (free + log.preallocatedBytes >= next) {
    yield ok(`${message}; the next segment of the log takes ${next}`);
  } else {
    yield warning(
      `${message}, and the next segment of the log takes ${next}: the node ends when it needs it; make room before`,
    );
  }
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
  if (readable > 0) yield ok(`${readable} files with ${turns} turns`);
}
