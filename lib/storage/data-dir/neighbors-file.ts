import { closeSync } from 'node:fs';
import type { NodeId } from '../../raft/types.ts';
import { NEIGHBORS_FILE } from './file-names.ts';
import { readInode } from './nodes.ts';
import { readRecord, writeRecord } from './records.ts';

type NeighborsRecord = {
  readonly format: 1;
  readonly inode: string;
  readonly sizes: Readonly<Record<NodeId, number>>;
};

/**
 * Stores the size of the files of each other member on a node's file system. The file is not synced,
 * and a damaged one is ignored, because the members report their sizes again when they connect.
 */
export class NeighborsFile {
  readonly #path: string;

  /** @param path the node's data directory. */
  constructor(path: string) {
    this.#path = path;
  }

  read(): ReadonlyMap<NodeId, number> {
    const record = readRecord<NeighborsRecord>(this.#path, NEIGHBORS_FILE);
    const entries = Object.entries((record?.format === 1 && record.sizes) || {});
    const valid = entries.filter(([, bytes]) => Number.isSafeInteger(bytes) && bytes >= 0);
    return new Map(valid.map(([id, bytes]) => [Number(id), bytes]));
  }

  /** Returns false if the write failed. The node works without the file, so that is no error. */
  write(sizes: ReadonlyMap<NodeId, number>): boolean {
    try {
      const record = { format: 1, inode: readInode(this.#path), sizes: Object.fromEntries(sizes) };
      closeSync(writeRecord(this.#path, NEIGHBORS_FILE, record));
      return true;
    } catch {
      return false;
    }
  }
}
