import { statSync } from 'node:fs';
import type { ByteSlice } from '../engine/byte-slice.ts';
import {
  freeRuns,
  freeTree,
  mainTree,
  OVERFLOW_VALUE,
  PageError,
  readTree,
  TREE_BYTES,
  TREE_VALUE,
  type Tree,
  transactionOf,
} from './page-format.ts';
import { type PageReader, type PageSource, readPages } from './page-reader.ts';
import { CHECKSUM_BYTES, isIntact, parseTableName, type TableName } from './row-checksum.ts';
import { type RowVisitor, TreeWalker } from './tree-walker.ts';

export type StoredTable = TableName & { readonly tree: Tree };

/** Receives an intact row, without its checksum. The slices are valid only during the call. */
export type OnRow = (table: string, key: ByteSlice, value: ByteSlice) => void;

/** The space that the rows of each table take in its leaves. Tables without checksums are omitted. */
export type RowBytes = ReadonlyMap<string, number>;

/**
 * Verifies every page that is in use, every row, and the list of free pages. The file must not be
 * open in LMDB. A missing or empty file is valid.
 *
 * @throws the error of `source.damaged`, or a StorageError if the file cannot be read.
 */
export async function verifyFile(source: PageSource, onRow?: OnRow): Promise<void> {
  await verifyAndMeasure(source, onRow);
}

/** Like `verifyFile`, and also measures the rows. */
export async function verifyAndMeasure(source: PageSource, onRow?: OnRow): Promise<RowBytes> {
  const rowBytes = new Map<string, number>();
  const stats = statSync(source.path, { throwIfNoEntry: false });
  if (!stats || (stats.isFile() && stats.size === 0)) return rowBytes;
  await readPages(source, async (reader) => {
    const walker = new TreeWalker(reader);
    for (const table of await listTables(reader, walker)) {
      await verifyTable(walker, table, onRow);
      if (table.hasChecksums) rowBytes.set(table.name, walker.rowBytes);
    }
    await verifyFreePages(reader, walker);
  });
  return rowBytes;
}

/** LMDB would overwrite a page that is wrongly listed as free, or listed twice. */
async function verifyFreePages({ meta }: PageReader, walker: TreeWalker): Promise<void> {
  const visit: RowVisitor = ({ view: transaction }, { view: list }) => {
    if (transaction.length !== 8 || transaction.readBigUInt64LE() > transactionOf(meta)) {
      throw new PageError('a list of free pages belongs to no transaction');
    }
    for (const { first, count } of freeRuns(list)) walker.claim(first, count);
  };
  await walker.walk(freeTree(meta), visit, true);
}

/** Walks the main tree. */
export async function listTables(reader: PageReader, walker: TreeWalker): Promise<StoredTable[]> {
  const tables: StoredTable[] = [];
  const main = mainTree(reader.meta);
  if (main.flags !== 0) throw new PageError('its list of tables has invalid flags');
  await walker.walk(main, (key, value, valueKind) => {
    const name = parseTableName(key.view);
    const tree =
      valueKind === TREE_VALUE && value.length === TREE_BYTES ? readTree(value.view, 0) : null;
    if (name === null || tree?.flags !== 0) throw new PageError('its list of tables is damaged');
    tables.push({ ...name, tree });
  });
  return tables;
}

/** A table of an older format has no checksums, so only its structure is verified. */
export async function verifyTable(
  walker: TreeWalker,
  { name, hasChecksums, tree }: StoredTable,
  onRow?: OnRow,
): Promise<void> {
  try {
    await walker.walk(tree, (key, value, valueKind) => {
      const { bytes, start, end } = value;
      if (valueKind > OVERFLOW_VALUE) throw new PageError('a row has invalid flags');
      if (hasChecksums && !isIntact(key.bytes, key.start, key.end, bytes, start, end)) {
        throw new PageError('a row does not match its checksum');
      }
      onRow?.(name, key, value.set(bytes, start, hasChecksums ? end - CHECKSUM_BYTES : end));
    });
  } catch (error) {
    throw error instanceof PageError ? new PageError(`table ${name}: ${error.message}`) : error;
  }
}
