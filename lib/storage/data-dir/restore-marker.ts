import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { attempt } from '../../util/attempt.ts';
import { StorageError } from '../../util/errors.ts';

/**
 * This file exists while `restore` or `recover` is filling the directory. It is created before any
 * other file, and renamed to `RESTORE_RECORD` once all of them are durable.
 */
export const RESTORE_MARKER = 'restore.incomplete';
/** Holds the `origin` of a restored directory, from which `doctor` can repair a lost identity. */
export const RESTORE_RECORD = 'restore.json';

export function hasRestoreMarker(root: string): boolean {
  return existsSync(join(root, RESTORE_MARKER));
}

/** Returns the origin that a restore recorded, or null if there is no readable record. */
export function readRestoreOrigin(root: string): number | null {
  const origin = attempt(() => JSON.parse(readFileSync(join(root, RESTORE_RECORD), 'utf8')).origin);
  return Number.isSafeInteger(origin) ? origin : null;
}

/** @throws {StorageError} CORRUPT if the directory holds an unfinished restore. */
export function checkRestoreFinished(root: string): void {
  if (!hasRestoreMarker(root)) return;
  throw new StorageError(
    'CORRUPT',
    `${root} is incomplete: raftmq restore or raftmq recover was interrupted or is still running ` +
      `(${RESTORE_MARKER} exists). Wait for that command, or run it again to complete the directory`,
  );
}
