import { readdirSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { segmentId as recordingSegmentId } from '../../diagnostics/recorder/segment.ts';
import { FILE_NAME } from '../../kv/lmdb/database-file.ts';
import { COPY_NAMES } from '../../kv/lmdb/defragment.ts';
import { lockFilesOf } from '../../kv/lmdb/in-place.ts';
import {
  DAMAGE_NAME,
  MARKER_NAME,
  STAMP_NAME,
  TEMPORARY_NAME,
} from '../../kv/lmdb/shutdown-marker.ts';
import { CRASH_MARKER_FILE } from '../../machine/crash-marker.ts';
import { DIFFERING_PEERS_FILE } from '../../machine/local-files.ts';
import { CHECKSUMS_FILE } from '../../machine/replay-check.ts';
import { readIdentity } from '../../storage/data-dir/data-directory.ts';
import { DIVERGED_MARKER } from '../../storage/data-dir/diverged-marker.ts';
import * as fileNames from '../../storage/data-dir/file-names.ts';
import { isNodeId, WORKERS_PREFIX } from '../../storage/data-dir/file-names.ts';
import {
  IDENTITY_FILE,
  IDENTITY_TEMP_FILE,
  type Identity,
} from '../../storage/data-dir/identity.ts';
import { LOCK_FILE } from '../../storage/data-dir/lock.ts';
import { RESTORE_MARKER, RESTORE_RECORD } from '../../storage/data-dir/restore-marker.ts';
import { isDirectory } from '../../storage/fs/files.ts';
import { classifyFileName } from '../../storage/snapshot/format.ts';
import { isLogFile, RESERVE_FILE } from '../../storage/wal/segment.ts';
import { StorageError } from '../../util/errors.ts';
import { GIT_IGNORE_FILE } from '../../util/git-ignore.ts';

/** The directories of a node, relative to its root. The empty string is the root itself. */
export const SUBDIRECTORIES = ['', 'wal', 'snapshots', 'db', 'flight'] as const;
const NODE_MARKERS = [IDENTITY_FILE, LOCK_FILE, RESTORE_MARKER, 'wal'];

const KNOWN_FILES: Readonly<Record<string, readonly string[]>> = {
  '': [
    ...Object.values(fileNames).filter((it) => typeof it === 'string'),
    IDENTITY_TEMP_FILE,
    DIVERGED_MARKER,
    RESTORE_MARKER,
    RESTORE_RECORD,
    RESERVE_FILE,
    GIT_IGNORE_FILE,
    ...SUBDIRECTORIES,
  ],
  db: [
    FILE_NAME,
    ...lockFilesOf(FILE_NAME),
    DAMAGE_NAME,
    MARKER_NAME,
    STAMP_NAME,
    TEMPORARY_NAME,
    ...COPY_NAMES,
    CHECKSUMS_FILE,
    `${CHECKSUMS_FILE}.old`,
    CRASH_MARKER_FILE,
    DIFFERING_PEERS_FILE,
  ],
};

/** Returns `path` if it is a node's directory, or else its numbered subdirectories in order. */
export function findNodeDirectories(path: string): readonly string[] {
  const names = readdirSync(path);
  if (names.some((name) => NODE_MARKERS.includes(name))) return [path];
  const children = names.filter((name) => isNodeId(name) && isDirectory(join(path, name)));
  children.sort((a, b) => Number(a) - Number(b));
  if (children.length > 0) return children.map((name) => join(path, name));
  return isNodeId(basename(resolve(path))) ? [path] : [];
}

/** Returns an empty list if the directory is missing or unreadable. */
export function listNames(path: string): readonly string[] {
  if (!isDirectory(path)) return [];
  try {
    return readdirSync(path).sort();
  } catch (error) {
    // `checkPermissions` reports this.
    if ((error as NodeJS.ErrnoException).code === 'EACCES') return [];
    throw error;
  }
}

export function isKnownFile(subdirectory: (typeof SUBDIRECTORIES)[number], name: string): boolean {
  if (subdirectory === 'snapshots') return classifyFileName(name) !== 'unknown';
  if (subdirectory === 'wal') return isLogFile(name);
  if (subdirectory === 'flight') return recordingSegmentId(name) !== null;
  if (subdirectory === '' && name.startsWith(WORKERS_PREFIX)) return true;
  return KNOWN_FILES[subdirectory]?.includes(name) === true;
}

/** Returns null if the identity file is missing or unreadable. */
export async function tryReadIdentity(root: string): Promise<Identity | null> {
  return await readIdentity(root).catch((error: unknown) => {
    if (error instanceof StorageError) return null;
    throw error;
  });
}
