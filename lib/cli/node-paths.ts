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
 * Returns the only node data directory at or directly under `path`.
 *
 * @param advice explains which node to choose if the directory contains several.
 */
export function findNodeDirectory(path: string, advice: string): string {
  const [root = '', ...others] = resolveNodeDirectories(path);
  return others.length > 0 ? throwConfigError(`${path} contains several nodes; ${advice}`) : root;
}

export function listDirectory(path: string): readonly string[] {
  return readListing(path, (directory) => readdirSync(directory));
}

function readListing(path: string, read: (path: string) => readonly string[]): readonly string[] {
  if (path === '') throwConfigError('the path is empty; specify a directory such as data/1');
  try {
    return read(path);
  } catch (reason) {
    return throwUnreadable(path, reason);
  }
}
