import { accessSync, constants, type Stats, type StatsFs, statfsSync, statSync } from 'node:fs';
import { join, relative, sep } from 'node:path';
import { RecordingFault, readRecording } from '../../diagnostics/recorder/read-recording.ts';
import { storageError } from '../../storage/fs/node-disk.ts';
import { kindOfName } from '../../storage/snapshot/format.ts';
import { isTemporary, nextSegmentBytes } from '../../storage/wal/segment.ts';
import { StorageError } from '../../util/errors.ts';
import { note, ok, refusal, type Said, warning } from './finding.ts';
import { isKnown, namesIn, PARTS } from './layout.ts';

/** Whether whoever asks may read and write all that a node must, and whose the files are. */
export function* checkRights(root: string, access = accessSync): Generator<Said> {
  const rootFault = accessFault(root, statSync(root), access);
  if (rootFault?.code === 'EROFS') {
    // said once: it holds for every file
    const says = `${root}: this file system is mounted read-only, and a start writes from the first moment on. Systems do that to a disk that fails: see the kernel's log, check the disk, and mount it for writing (mount -o remount,rw)`;
    yield refusal(new StorageError('IO', says));
    return;
  }
  const owner = statSync(root).uid;
  const strangers: string[] = [];
  const files = ownFiles(root);
  for (const path of files) {
    const stats = statSync(path, { throwIfNoEntry: false });
    const fault = accessFault(path, stats, access);
    if (fault !== null) {
      const refused = refusal(storageError('open', path, fault));
      // a node that cannot record starts all the same
      const isRecording = relative(root, path).split(sep)[0] === 'flight';
      yield isRecording ? warning(refused.says) : refused;
    }
    if (stats && stats.uid !== owner) strangers.push(path);
  }
  const [first] = strangers;
  if (first !== undefined) {
    yield warning(
      `${first}${strangers.length > 1 ? ` and ${strangers.length - 1} more` : ''}: owned by another user than ${root}, as after a start by the wrong one; chown them alike`,
    );
  } else yield ok(`${files.length} files and directories, all of one owner`);
}

/** The directory, and all in it that a node would make. */
function ownFiles(root: string): readonly string[] {
  const files = PARTS.flatMap((part) => {
    const known = namesIn(join(root, part)).filter((name) => isKnown(part, name));
    return known.map((name) => join(root, part, name));
  });
  return [root, ...files];
}

/** Null also of a file that has gone meanwhile, as those of a running node may. */
function accessFault(path: string, stats: Stats | undefined, access: typeof accessSync) {
  const { R_OK, W_OK, X_OK } = constants;
  try {
    access(path, stats?.isDirectory() ? R_OK | W_OK | X_OK : R_OK | W_OK);
    return null;
  } catch (reason) {
    const fault = reason as NodeJS.ErrnoException;
    return fault.code === 'ENOENT' ? null : fault;
  }
}

export function* checkNames(root: string): Generator<Said> {
  for (const part of PARTS) {
    for (const name of namesIn(join(root, part))) {
      const path = join(root, part, name);
      if (!isKnown(part, name)) {
        yield note(`${path}: not a file of this program, left alone`);
      } else if (part === 'wal' && isTemporary(name)) {
        const says = `${path}: a segment that was being made; it holds nothing, and a start removes it`;
        yield note(says);
      } else if (part === 'snapshots' && kindOfName(name) === 'temporary') {
        const says = `${path}: a snapshot that was being taken; it counts for nothing, and a start removes it`;
        yield note(says);
      }
    }
  }
}

/** A start writes some small files, of a block each, over those that there are. */
const START_BYTES = 4096;

/** Whether the disk takes what a start writes, and then the segment after the active one. */
export function* checkSpace(
  path: string,
  log: { readonly activeBytes: number; readonly spareBytes: number } | null,
  segmentBytes: number,
  stat: (path: string) => StatsFs = statfsSync,
): Generator<Said> {
  const { bavail, bfree, bsize, files, ffree } = stat(path);
  // what is kept back for root is there for a node of root too
  const usable = (process.getuid?.() === 0 ? bfree : bavail) * bsize;
  if (usable < START_BYTES || (files > 0 && ffree === 0)) {
    const what = usable < START_BYTES ? `${usable} bytes` : 'no inodes';
    const says = `${what} free on the disk of ${path}: a start writes some small files first, and fails; make room on this disk, or bring the directory to a larger one`;
    yield refusal(new StorageError('FULL', says));
    return;
  }
  const free = bavail * bsize;
  const says = `${free} bytes free on the disk of ${path}`;
  const next = log ? nextSegmentBytes(log.activeBytes, segmentBytes) : 0;
  if (log === null) yield ok(says);
  // what was made in advance is used, or removed before it is made anew
  else if (free + log.spareBytes >= next) {
    yield ok(`${says}; the next segment of the log takes ${next}`);
  } else {
    yield warning(
      `${says}, and the next segment of the log takes ${next}: the node ends when it needs it; make room before`,
    );
  }
}

export function* checkRecordings(root: string): Generator<Said> {
  const directory = join(root, 'flight');
  const names = namesIn(directory).filter((name) => isKnown('flight', name));
  let turns = 0;
  let faults = 0;
  for (const name of names) {
    try {
      for (const segment of readRecording(join(directory, name))) turns += segment.turns.length;
    } catch (reason) {
      if (!(reason instanceof RecordingFault)) throw reason;
      faults += 1;
      yield note(`${reason.message}; it may be removed`);
    }
  }
  const readable = names.length - faults;
  if (readable > 0) yield ok(`${readable} files with ${turns} turns`);
}
