import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { StorageError } from '../../util/errors.ts';
import { IDENTITY_FILE, type Identity, parseIdentity } from './identity.ts';

type NodeName = Pick<Identity, 'cluster' | 'node'>;

/**
 * Keeps a node from beginning anew in a directory that only seems to be its own: one inside of the directory of a
 * node, which was named in place of the one above it; or one into which a copy was put a level too deep, as
 * `cp -r` and `rsync` do where the directory is there already.
 */
export function checkNotMisplaced(root: string): void {
  if (existsSync(join(root, IDENTITY_FILE))) return;
  const data = dirname(root);
  for (const ancestor of [data, dirname(data)]) {
    if (!isNodeDirectory(ancestor)) continue;
    throw new StorageError(
      'FOREIGN',
      `${ancestor} is the directory of one node, and another would begin anew inside of it: name the directory above it, ${dirname(ancestor)}`,
    );
  }
  const nested = listChildren(root).find(isNodeDirectory);
  if (nested === undefined) return;
  throw new StorageError(
    'FOREIGN',
    `${root} is empty, and there is a node in ${nested}: move what is in it to ${root}, or move it away to begin a new node`,
  );
}

/** Other data of a node that has begun anew: it may have been moved there on purpose, or copied a level too deep. */
export function findMisplacedData(root: string, name: NodeName): string | null {
  const folders = listChildren(dirname(root)).map((folder) => join(folder, basename(root)));
  return folders.find((folder) => isNodeDirectory(folder) && belongsTo(folder, name)) ?? null;
}

function isNodeDirectory(path: string): boolean {
  return existsSync(join(path, IDENTITY_FILE)) && existsSync(join(path, 'wal'));
}

function listChildren(path: string): readonly string[] {
  try {
    return readdirSync(path).map((name) => join(path, name));
  } catch {
    return []; // what is not there, or may not be read, holds nothing of this node
  }
}

/** Others may keep their clusters side by side. */
function belongsTo(path: string, { cluster, node }: NodeName): boolean {
  try {
    const identity = parseIdentity(readFileSync(join(path, IDENTITY_FILE)), path);
    return identity.cluster === cluster && identity.node === node;
  } catch {
    return false; // what cannot be read is nobody's, or another user's
  }
}
