import { readdirSync } from 'node:fs';
import { findNodeDirectories } from '../tools/doctor/layout.ts';
import { throwConfigError, throwUnreadable } from '../util/config-errors.ts';

/**
 * Returns the node data directories at or directly under `path`.
 *
 * @throws {ConfigError} if there are none.
 */
export function resolveNodeDirectories(path: string): readonly string[] {
  const found = readListing(path, findNodeDirectories);
  if (found.length > 0) return found;
  return throwConfigError(
    `no node data found in ${path}; specify a directory such as data or data/1`,
  );
}

/**
 * Returns the single node data directory that the arguments specify.
 *
 * @param missingMessage the error to report if no directory is given.
 * @param advice explains which node to choose if the directory contains several.
 */
export function findNodeDirectory(
  positionals: readonly string[],
  missingMessage: string,
  advice: string,
): string {
  const path = singlePositional(positionals, missingMessage);
  const [root = '', ...others] = resolveNodeDirectories(path);
  return others.length > 0 ? throwConfigError(`${path} contains several nodes; ${advice}`) : root;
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
    : throwConfigError(`unexpected argument ${JSON.stringify(extra[0])}; specify only one ${noun}`);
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
