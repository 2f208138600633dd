/** Keeps root from leaving files in a node's directory that the directory's owner cannot use. */
import { constants, existsSync, fchownSync, lstatSync, openSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { FILE_MODE } from '../fs/node-disk.ts';
import { listChildren } from './misplaced.ts';

export type Owner = { readonly uid: number; readonly gid: number };

const { O_CREAT, O_EXCL, O_NOFOLLOW, O_RDWR } = constants;

/** Returns the user for whom this process must act, if it is root and the node is not root's. */
export function findOtherOwner(root: string): Owner | undefined {
  if (process.geteuid?.() !== 0) return undefined;
  const { uid, gid } = statSync(root);
  if (uid === 0) return undefined;
  // A service may always have run as root in a directory that another user has created.
  const isRoots = ['wal', 'db', 'snapshots']
    .flatMap((name) => listChildren(join(root, name)))
    .some((path) => lstatSync(path, { throwIfNoEntry: false })?.uid === 0);
  return isRoots ? undefined : { uid, gid };
}

/** Opens a file in `root` for writing. If it is missing, it is created for the node's owner. */
export function openForOwner(root: string, name: string): number {
  const path = join(root, name);
  if (existsSync(path)) return openSync(path, O_RDWR | O_NOFOLLOW);
  let fd: number;
  try {
    fd = openSync(path, O_RDWR | O_CREAT | O_EXCL, FILE_MODE);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    return openSync(path, O_RDWR | O_NOFOLLOW);
  }
  try {
    const owner = findOtherOwner(root);
    if (owner) fchownSync(fd, owner.uid, owner.gid);
  } catch {
    // Some file systems give every file the same owner.
  }
  return fd;
}
