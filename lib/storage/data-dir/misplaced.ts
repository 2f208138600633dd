import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { basename, dirname, join, sep } from 'node:path';
import { attempt } from '../../util/attempt.ts';
import { ConfigError, StorageError } from '../../util/errors.ts';
import { IDENTITY_FILE, type Identity, parseIdentity } from './identity.ts';

export type NodeName = Pick<Identity, 'cluster' | 'node'>;

/** A package manager, or the build of Next.js, Nuxt or SvelteKit, deletes these with everything in them. */
const BUILD_DIRECTORIES = ['node_modules', '.next', '.nuxt', '.output', '.svelte-kit'];

/**
 * Prevents a node from starting empty because of a path mistake. It detects three cases:
 * - `root` is inside a directory that the next build or installation deletes.
 * - `root` is inside another node's directory, because `DATA/N` was configured instead of `DATA`.
 * - The node's data is one level too deep inside `root`, which is what `cp -r` and `rsync` produce
 *   when the target directory already exists.
 */
export function checkNotMisplaced(root: string): void {
  if (existsSync(join(root, IDENTITY_FILE))) return;
  checkNotInBuild(root);
  const data = dirname(root);
  for (const ancestor of [data, dirname(data)]) {
    if (!isNodeDirectory(ancestor)) continue;
    throw new StorageError(
      'FOREIGN',
      `cannot create a node inside ${ancestor}, which is already a node's directory: set the data ` +
        `directory to its parent, ${dirname(ancestor)}`,
    );
  }
  const nested = listChildren(root).find(isNodeDirectory);
  if (nested === undefined) return;
  throw new StorageError(
    'FOREIGN',
    `${root} has no node data, but its subdirectory ${nested} does: move those files up to ` +
      `${root}, or move them elsewhere to start a new node`,
  );
}

function checkNotInBuild(root: string): void {
  const path = resolveLinks(root);
  const inside = path.split(sep).find((name) => BUILD_DIRECTORIES.includes(name));
  if (inside === undefined) return;
  throw new ConfigError([
    `cannot create a node in ${path}: the next build or installation deletes ${inside} with all ` +
      'its contents; set data to an absolute path outside the application',
  ]);
}

/** Resolves the links in a path whose last parts may not exist yet. */
function resolveLinks(path: string): string {
  const parent = dirname(path);
  if (parent === path) return path;
  return attempt(() => realpathSync(path)) ?? join(resolveLinks(parent), basename(path));
}

/** Prevents a node from starting empty while its data is in a subdirectory of `DATA`, as after `cp -r`. */
export function checkNotBesideOwnData(root: string, name: NodeName): void {
  if (existsSync(join(root, IDENTITY_FILE))) return;
  const found = listChildren(dirname(root))
    .map((directory) => join(directory, basename(root)))
    .find((directory) => isNodeDirectory(directory) && belongsTo(directory, name));
  if (found === undefined) return;
  throw new StorageError(
    'FOREIGN',
    `${root} has no node data, but ${found} has that of node ${name.node}: set the data directory to ` +
      `${dirname(found)}, or move it out of ${dirname(root)} to start a new node`,
  );
}

function isNodeDirectory(path: string): boolean {
  return existsSync(join(path, IDENTITY_FILE)) && existsSync(join(path, 'wal'));
}

export function listChildren(path: string): readonly string[] {
  // A missing or unreadable directory holds no data of this node.
  return attempt(() => readdirSync(path).map((name) => join(path, name))) ?? [];
}

/** The cluster name must match too, because several clusters may keep their data side by side. */
function belongsTo(path: string, { cluster, node }: NodeName): boolean {
  // The file may be invalid, or belong to another user.
  const identity = attempt(() => parseIdentity(readFileSync(join(path, IDENTITY_FILE)), path));
  return identity !== null && identity.cluster === cluster && identity.node === node;
}
