import { readdirSync } from 'node:fs';
import { findNodeDirectories } from '../tools/doctor/layout.ts';
import { throwConfigError, throwUnreadable } from '../util/config-errors.ts';

/** What words of the command line mean; what they do not is refused. */

export function resolveNodeDirectories(path: string): readonly string[] {
  const found = readListing(path, findNodeDirectories);
  if (found.length > 0) return found;
  return throwConfigError(
    `${path} holds no data of a node: name a directory such as data or data/1`,
  );
}

/** @param whose asks which it is, where none is named; `advice` says which to take of several. */
export function findNodeDirectory(
  positionals: readonly string[],
  missingMessage: string,
  advice: string,
): string {
  const path = singlePositional(positionals, missingMessage);
  const [root = '', ...others] = resolveNodeDirectories(path);
  return others.length > 0 ? throwConfigError(`${path} is of several nodes: ${advice}`) : root;
}

export function singlePositional(
  positionals: readonly string[],
  missingMessage: string,
  noun = 'directory',
): string {
  const [first = '', ...extra] = positionals;
  if (first === '') throwConfigError(missingMessage);
  return extra.length === 0
    ? first
    : throwConfigError(`${JSON.stringify(extra[0])}: one ${noun} at a time`);
}

export function listDirectory(path: string): readonly string[] {
  return readListing(path, (directory) => readdirSync(directory));
}

function readListing(path: string, read: (path: string) => readonly string[]): readonly string[] {
  try {
    return read(path);
  } catch (reason) {
    return throwUnreadable(path, reason);
  }
}
