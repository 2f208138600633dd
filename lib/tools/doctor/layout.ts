import { readdirSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { segmentId as flightId } from '../../diagnostics/recorder/segment.ts';
import { FILE_NAME } from '../../kv/lmdb/database-file.ts';
import { STAMP_NAME, TEMPORARY_NAME } from '../../kv/lmdb/shutdown-marker.ts';
import { NAME as IDENTITY, TEMPORARY as NEW_IDENTITY } from '../../storage/data-dir/identity.ts';
import { LOCK } from '../../storage/data-dir/lock.ts';
import { isDirectory } from '../../storage/fs/files.ts';
import { kindOfName } from '../../storage/snapshot/format.ts';
import { isTemporary, segmentId } from '../../storage/wal/segment.ts';

export const PARTS = ['', 'wal', 'snapshots', 'db', 'flight'] as const;
const MARKS = [IDENTITY, LOCK, 'wal'];
const FILES: Readonly<Record<string, readonly string[]>> = {
  '': [IDENTITY, NEW_IDENTITY, LOCK, 'wal', 'snapshots', 'db', 'flight'],
  db: [FILE_NAME, `${FILE_NAME}-lock`, STAMP_NAME, TEMPORARY_NAME],
};

/** The directories of nodes that are meant by `path`: itself, or those below it, by their numbers. */
export function nodeDirectories(path: string): readonly string[] {
  const names = readdirSync(path);
  if (names.some((name) => MARKS.includes(name))) return [path];
  const below = names.filter((name) => isNumber(name) && isDirectory(join(path, name)));
  below.sort((a, b) => Number(a) - Number(b));
  if (below.length > 0) return below.map((name) => join(path, name));
  return isNumber(basename(resolve(path))) ? [path] : [];
}

function isNumber(name: string): boolean {
  return /^[1-9]\d{0,14}$/.test(name);
}

/** None if there is no such directory, or it may not be read. */
export function namesIn(path: string): readonly string[] {
  if (!isDirectory(path)) return [];
  try {
    return readdirSync(path).sort();
  } catch (reason) {
    // the check of rights says it
    if ((reason as NodeJS.ErrnoException).code === 'EACCES') return [];
    throw reason;
  }
}

export function isKnown(part: (typeof PARTS)[number], name: string): boolean {
  if (part === 'snapshots') return kindOfName(name) !== 'unknown';
  if (part === 'wal') return segmentId(name) !== null || isTemporary(name);
  if (part === 'flight') return flightId(name) !== null;
  return FILES[part]?.includes(name) === true;
}
