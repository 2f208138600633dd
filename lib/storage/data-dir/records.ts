/** Reads and writes the small JSON files that describe where a data directory is used. */
import { closeSync, fstatSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readInode, readObject } from './nodes.ts';
import { openForOwner } from './owner.ts';

/** A copy of a directory has its own addresses and neighbors, so its records do not count. */
export function readRecord<T extends { inode: string }>(
  path: string,
  name: string,
): Partial<T> | null {
  const record = readObject<T>(join(path, name));
  return record !== null && record.inode === readInode(path) ? record : null;
}

/** Writes in place, which needs no free space and keeps the lock on the file. Returns it open. */
export function writeRecord(path: string, name: string, record: object): number {
  const fd = openForOwner(path, name);
  try {
    writeFileSync(fd, `${JSON.stringify(record).padEnd(fstatSync(fd).size - 1)}\n`);
    return fd;
  } catch (error) {
    closeSync(fd);
    throw error;
  }
}
