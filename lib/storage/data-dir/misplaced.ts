import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { StorageError } from '../../util/errors.ts';
import { type Identity, NAME, parseIdentity } from './identity.ts';

type Name = Pick<Identity, 'cluster' | 'node'>;

/**
 * Keeps a node from beginning anew in a directory that only seems to be its own: one inside of the directory of a
 * node, which was named in place of the one above it; or one into which a copy was put a level too deep, as
 * `cp -r` and `rsync` do where the directory is there already.
 */
export function refuseElsewhere(root: string): void {
  if (existsSync(join(root, NAME))) return;
  const data = dirname(root);
  for (const above of [data, dirname(data)]) {
    if (!isOfNode(above)) continue;
    throw new StorageError(
      'FOREIGN',
      `${above} is the directory of one node, and another would begin anew inside of it: name the directory above it, ${dirname(above)}`,
    );
  }
  const nested = foldersIn(root).find(isOfNode);
  if (nested === undefined) return;
  throw new StorageError(
    'FOREIGN',
    `${root} is empty, and there is a node in ${nested}: move what is in it to ${root}, or move it away to begin a new node`,
  );
}

/** Other data of a node that has begun anew: it may have been moved there on purpose, or copied a level too deep. */
export function dataBeside(root: string, name: Name): string | null {
  const folders = foldersIn(dirname(root)).map((folder) => join(folder, basename(root)));
  return folders.find((folder) => isOfNode(folder) && isFor(folder, name)) ?? null;
}

function isOfNode(path: string): boolean {
  return existsSync(join(path, NAME)) && existsSync(join(path, 'wal'));
}

function foldersIn(path: string): readonly string[] {
  try {
    return readdirSync(path).map((name) => join(path, name));
  } catch {
    return []; // what is not there, or may not be read, holds nothing of this node
  }
}

/** Others may keep their clusters side by side. */
function isFor(path: string, { cluster, node }: Name): boolean {
  try {
    const found = parseIdentity(readFileSync(join(path, NAME)), path);
    return found.cluster === cluster && found.node === node;
  } catch {
    return false; // what cannot be read is nobody's, or another user's
  }
}
