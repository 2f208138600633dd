import { closeSync, openSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { hasNoInodes } from '../fs/node-disk.ts';

/** The reasons for which a file system refuses to create or extend a file although it has free bytes. */
export const ALLOCATION_FAILURES = ['inodes', 'quota', 'other'] as const;
export type AllocationFailure = (typeof ALLOCATION_FAILURES)[number];

const DESCRIPTIONS: Readonly<Record<AllocationFailure, string>> = {
  inodes: 'its file system has no free inodes (ENOSPC, see df -i); delete unneeded files from it',
  quota:
    'the disk quota of its user, group or project is exceeded (EDQUOT); raise that quota, or ' +
    'delete other files that count against it',
  other:
    'its file system reports free space, but refuses to allocate it (ENOSPC); free up space on ' +
    'it, and check its metadata and the storage below it',
};

const PROBE_FILE = 'probe.tmp';

/** Returns the cause and the remedy, to follow the words "node N cannot write:". */
export function describeFailure(failure: AllocationFailure): string {
  return DESCRIPTIONS[failure];
}

/** Returns null unless a system call caused the `StorageError`. The free space explains any other. */
export function classifyFailure(error: Error | null | undefined): AllocationFailure | null {
  const { code } = (error?.cause ?? {}) as NodeJS.ErrnoException;
  if (code === 'EDQUOT') return 'quota';
  return code === 'ENOSPC' ? 'other' : null;
}

/** Returns a function that checks whether a lack of inodes prevents new files in `directory`. */
export function createInodeCheck(directory: string): () => boolean {
  const path = join(directory, PROBE_FILE);
  let isDisproved = false;
  return () => {
    const isReported = hasNoInodes(path);
    // A FUSE or network file system may always report 0, so only a failed attempt is proof.
    isDisproved = isReported && (isDisproved || canCreate(path));
    return isReported && !isDisproved;
  };
}

function canCreate(path: string): boolean {
  try {
    closeSync(openSync(path, 'w'));
    rmSync(path);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ENOSPC';
  }
}
