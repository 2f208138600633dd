import { statSync } from 'node:fs';
import type { EntryId } from '../../raft/types.ts';
import { readStateRow } from '../database/meta.ts';
import { copyFile } from './compacting-copy.ts';
import { PageError } from './page-format.ts';
import { readPages } from './page-reader.ts';
import { headsName } from './row-checksum.ts';
import { listTables, type StoredTable, TreeWalker, verifyTable } from './verify-file.ts';

/** The size of the pages that each part of a database uses, in bytes. */
export type FileContents = {
  readonly data: number;
  readonly history: number;
  /** The recent writes to keys, which may either add to the data or replace some of it. */
  readonly journal: number;
};

export const HISTORY_TABLES = ['history', headsName('history')];
const JOURNAL_TABLES = ['keys journal', headsName('keys journal')];
/** Every release has these tables. A custom state machine may use LMDB with other ones. */
const REQUIRED_TABLES = ['keys', 'history', 'meta', 'sessions', 'leased'];

/**
 * Measures a database file, or a snapshot or backup, which starts with one. It reads only the list of
 * tables. Returns null if the file is missing, damaged or from another state machine.
 */
export async function measureContents(path: string): Promise<FileContents | null> {
  if (!statSync(path, { throwIfNoEntry: false })?.size) return null;
  try {
    return await readPages({ path, damaged: (reason) => new PageError(reason) }, async (reader) => {
      const tables = await listTables(reader, new TreeWalker(reader));
      if (!REQUIRED_TABLES.every((name) => tables.some((it) => it.name === name))) return null;
      return sumContents(tables, reader.pageBytes);
    });
  } catch (error) {
    if (error instanceof PageError) return null;
    throw error;
  }
}

/**
 * Reads the last applied entry from a database file that is not open. Returns null if the file is
 * missing, or has no checksums that would prove the number.
 *
 * @throws {StorageError} CORRUPT or IO.
 */
export async function readAppliedEntry(path: string): Promise<EntryId | null> {
  if (!statSync(path, { throwIfNoEntry: false })?.size) return null;
  return await readPages({ path }, async (reader) => {
    const walker = new TreeWalker(reader);
    const tables = await listTables(reader, walker);
    const table = tables.find(({ name, hasChecksums }) => name === 'meta' && hasChecksums);
    if (table === undefined) return null;
    const rows = new Map<string, Buffer>();
    await verifyTable(walker, table, (_, key, value) =>
      rows.set(key.view.toHex(), Buffer.from(value.view)),
    );
    return readStateRow({ get: (key) => rows.get(key.toHex()) ?? null }, () => false).applied;
  });
}

export function sumContents(tables: readonly StoredTable[], pageBytes: number): FileContents {
  const contents = { data: 0, history: 0, journal: 0 };
  for (const { name, tree } of tables) contents[classify(name)] += tree.pages * pageBytes;
  return contents;
}

function classify(table: string): keyof FileContents {
  if (HISTORY_TABLES.includes(table)) return 'history';
  return JOURNAL_TABLES.includes(table) ? 'journal' : 'data';
}

/** Streams a copy of such a file in which the change history is empty. It needs no disk space. */
export function copyWithoutHistory(
  path: string,
  write: (bytes: Uint8Array) => Promise<void>,
): Promise<void> {
  return copyFile({ path }, write, HISTORY_TABLES);
}
