import { statSync } from 'node:fs';
import { decodeBatch, REMOVED, WRITTEN_THROUGH } from '../../kv/engine/journal.ts';
import { KEY_METADATA_BYTES } from '../../kv/keys/key-table.ts';
import { corruptionError } from '../../kv/lmdb/errors.ts';
import { sumContents } from '../../kv/lmdb/file-contents.ts';
import { readPages } from '../../kv/lmdb/page-reader.ts';
import { listTables, type OnRow, TreeWalker, verifyTable } from '../../kv/lmdb/verify-file.ts';
import { countStoredBytes, NEW_QUEUE, UNSTORED_FIELDS } from '../../kv/queues/queue.ts';
import { decodeFields } from '../../kv/queues/tables/catalog.ts';
import { ROW_KINDS } from '../../kv/queues/tables/rows.ts';
import type { StorageUsage } from '../../storage/space/managed-storage.ts';
import { StorageError } from '../../util/errors.ts';
import { isSystemError } from './finding.ts';

/** A running node may reuse a page while it is being read, which then looks like damage. */
const ATTEMPTS = 3;

/** Visits the rows of the table with this name. */
type ReadTable = (name: string, onRow: OnRow) => Promise<void>;

export type DatabaseSize = {
  readonly usage: StorageUsage;
  /** The size that counts against the quota, if it was requested. */
  readonly stored?: number;
};

/**
 * Measures a database file without LMDB, so its node may be running. Returns null if the file is
 * missing or unreadable, which the check of the database explains.
 */
export async function measureDatabase(
  path: string,
  hasQuota: boolean,
): Promise<DatabaseSize | null> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt += 1) {
    try {
      return await readSize(path, hasQuota);
    } catch (error) {
      if (!(error instanceof StorageError || isSystemError(error))) throw error;
    }
  }
  return null;
}

async function readSize(path: string, hasQuota: boolean): Promise<DatabaseSize | null> {
  const fileBytes = statSync(path).size;
  if (fileBytes === 0) return null;
  return readPages({ path, damaged: (reason) => corruptionError(path, reason) }, async (reader) => {
    const walker = new TreeWalker(reader);
    const tables = await listTables(reader, walker);
    const { data, history, journal } = sumContents(tables, reader.pageBytes);
    const usage = {
      fileBytes,
      usedBytes: data + history + journal,
      journalBytes: journal,
      historyBytes: history,
      // Only the node knows its buffers, and it flushes them before it reaches a limit.
      ...{ unflushedBytes: 0, copyBytes: 0, hasUnflushedDeletes: false },
    };
    const readTable: ReadTable = async (name, onRow) => {
      for (const table of tables) if (table.name === name) await verifyTable(walker, table, onRow);
    };
    if (!hasQuota) return { usage };
    return { usage, stored: (await countKeys(readTable)) + (await countQueues(readTable)) };
  });
}

/** Returns the size of the keys and values. A row in the journal replaces the one in the table. */
async function countKeys(readTable: ReadTable): Promise<number> {
  const batches: (readonly [number: number, batch: Buffer])[] = [];
  await readTable('keys journal', (_, { view }, value) => {
    batches.push([view.readUIntBE(0, view.length), Buffer.from(value.view)]);
  });
  const journaled = new Map<string, number>();
  for (const [number, batch] of batches.sort(([a], [b]) => a - b)) {
    for (const { key, value } of decodeBatch(number, batch)) {
      const name = key.toString('latin1');
      if (value === WRITTEN_THROUGH) journaled.delete(name);
      else if (value === REMOVED) journaled.set(name, 0);
      else journaled.set(name, key.length + value.length - KEY_METADATA_BYTES);
    }
  }
  let bytes = [...journaled.values()].reduce((sum, rowBytes) => sum + rowBytes, 0);
  await readTable('keys', (_, key, value) => {
    if (journaled.has(key.view.toString('latin1'))) return;
    bytes += key.length + value.length - KEY_METADATA_BYTES;
  });
  return bytes;
}

/** Returns the size of the queues without their `once` keys and the reasons of dead letters. */
async function countQueues(readTable: ReadTable): Promise<number> {
  let bytes = 0;
  await readTable('queues', (_, { view: key }, value) => {
    if (key[0] !== ROW_KINDS.queue) return;
    const name = key.toString('utf8', 1);
    bytes += countStoredBytes({ ...decodeFields(NEW_QUEUE, value.view), name, ...UNSTORED_FIELDS });
  });
  return bytes;
}
