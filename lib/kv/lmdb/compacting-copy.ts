import {
  buildMetaPages,
  clearTree,
  FIRST_DATA_PAGE,
  kindOf,
  LEAF,
  mainTree,
  NodeReader,
  PageError,
  pageSpan,
  renumber,
  TREE_VALUE,
} from './page-format.ts';
import { type PageReader, type PageSource, readPages } from './page-reader.ts';
import { parseTableName } from './row-checksum.ts';
import { listTables, TreeWalker, verifyTable } from './verify-file.ts';

type WriteChunk = (bytes: Uint8Array) => Promise<void>;

/**
 * Streams a copy of an LMDB file without its free pages, which can be most of the file after many
 * deletes. The trees are verified first, which also finds the pages in use. Those are then copied
 * in file order and renumbered. The copy reflects the state at the time of the call.
 *
 * LMDB's own compacting copy (`mdb_env_copy2`) is not used, because making it would load all
 * pages into resident memory.
 *
 * @param emptied The tables whose rows are omitted.
 */
export function copyFile(
  source: PageSource,
  write: WriteChunk,
  emptied: readonly string[] = [],
): Promise<void> {
  return readPages(source, async (reader) => {
    const walker = new TreeWalker(reader);
    const tables = await listTables(reader, walker);
    for (const table of tables) if (!emptied.includes(table.name)) await verifyTable(walker, table);
    await copyPages(reader, walker.usedPages, { tables: tables.length, emptied }, write);
  });
}

async function copyPages(
  reader: PageReader,
  usedPages: Uint8Array,
  { tables, emptied }: { readonly tables: number; readonly emptied: readonly string[] },
  write: WriteChunk,
): Promise<void> {
  const { meta, pageBytes, pageCount, chunkPages } = reader;
  /** The new number of each page, or 0 if the page is not copied. */
  const newNumbers = new Uint32Array(pageCount);
  let pages = FIRST_DATA_PAGE;
  for (let page = 0; page < pageCount; page += 1) if (usedPages[page]) newNumbers[page] = pages++;
  const newNumber = (page: number): number => {
    const number = newNumbers[page];
    if (!number) throw new PageError(`page ${page} is referenced but not in use`);
    return number;
  };
  const { root } = mainTree(meta);
  await write(buildMetaPages(meta, { root: root && newNumber(root), tables, pages }));
  /** The remaining pages of an overflow value. They have no header. */
  let overflowPagesLeft = 0;
  for (let first = usedPages.indexOf(1, FIRST_DATA_PAGE); first >= 0;) {
    const end = Math.min(first + chunkPages, pageCount);
    const bytes = await reader.read(first, end - first);
    let filled = 0;
    for (let number = first; number < end; number += 1) {
      if (!usedPages[number]) continue;
      const at = (number - first) * pageBytes;
      if (overflowPagesLeft === 0) {
        const page = bytes.subarray(at, at + pageBytes);
        overflowPagesLeft = pageSpan(page);
        if (emptied.length > 0) clearTables(page, emptied);
        renumber(page, newNumber(number), newNumber);
      }
      overflowPagesLeft -= 1;
      bytes.copyWithin(filled, at, at + pageBytes);
      filled += pageBytes;
    }
    await write(bytes.subarray(0, filled));
    first = usedPages.indexOf(1, end);
  }
}

function clearTables(page: Buffer, emptied: readonly string[]): void {
  if (kindOf(page) !== LEAF) return;
  const node = new NodeReader(page);
  for (let i = 0; i < node.count && node.moveTo(i).valueKind === TREE_VALUE; i += 1) {
    if (emptied.includes(parseTableName(node.key)?.name ?? '')) clearTree(page, node.keyEnd);
  }
}
