/**
 * A bind mount of a single file outlives the deletion of that file on the host. Removing a key therefore
 * also replaces the content of the deleted file with a tombstone, which a node takes for a missing file.
 */

import {
  closeSync,
  fstatSync,
  ftruncateSync,
  openSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { attempt } from '../util/attempt.ts';

const TOMBSTONE = '#   raftmq keys remove has revoked this key.\n';

export function removeKeyFile(path: string): void {
  const file = attempt(() => openSync(path, 'r+'));
  if (file === null) return rmSync(path); // A read-only file can still be deleted.
  try {
    rmSync(path);
    // A file with another name, such as the target of a link, is not ours to change.
    if (fstatSync(file).nlink > 0) return;
    writeFileSync(file, TOMBSTONE);
    ftruncateSync(file, TOMBSTONE.length);
  } finally {
    closeSync(file);
  }
}

export function isTombstone(path: string): boolean {
  // Reading it as a key file reports the error.
  return (
    attempt(
      () => statSync(path).size === TOMBSTONE.length && readFileSync(path, 'utf8') === TOMBSTONE,
    ) ?? false
  );
}
