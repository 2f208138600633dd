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
    await new LmdbCopy(reader, walker.usedPages, emptied).write(tables.length, write);
  });
}

class LmdbCopy {
  readonly #reader: PageReader;
  /** The new number of each page, or 0 if the page is not copied. */
  readonly #newNumbers: Uint32Array;
  readonly #pageCount: number;
  readonly #emptied: readonly string[];

  constructor(reader: PageReader, usedPages: Uint8Array, emptied: readonly string[]) {
    this.#reader = reader;
    this.#emptied = emptied;
    this.#newNumbers = new Uint32Array(usedPages.length);
    let count = FIRST_DATA_PAGE;
    for (let page = 0; page < usedPages.length; page += 1) {
      if (usedPages[page]) this.#newNumbers[page] = count++;
    }
    this.#pageCount = count;
  }

  async write(tables: number, write: WriteChunk): Promise<void> {
    const { meta, pageBytes, pageCount, chunkPages } = this.#reader;
    const { root } = mainTree(meta);
    const newRoot = root && this.#newNumber(root);
    await write(buildMetaPages(meta, { root: newRoot, tables, pages: this.#pageCount }));
    /** The remaining pages of an overflow value. They have no header. */
    let overflowPagesLeft = 0;
    for (let first = this.#nextUsed(FIRST_DATA_PAGE); first < pageCount;) {
      const end = Math.min(first + chunkPages, pageCount);
      const bytes = await this.#reader.read(first, end - first);
      let filled = 0;
      for (let number = first; number < end; number += 1) {
        if (this.#newNumbers[number] === 0) continue;
        const at = (number - first) * pageBytes;
        if (overflowPagesLeft === 0) {
          const page = bytes.subarray(at, at + pageBytes);
          overflowPagesLeft = pageSpan(page);
          if (this.#emptied.length > 0) this.#clearTables(page);
          renumber(page, this.#newNumber(number), this.#newNumber);
        }
        overflowPagesLeft -= 1;
        bytes.copyWithin(filled, at, at + pageBytes);
        filled += pageBytes;
      }
      await write(bytes.subarray(0, filled));
      first = this.#nextUsed(end);
    }
  }

  #clearTables(page: Buffer): void {
    if (kindOf(page) !== LEAF) return;
    const node = new NodeReader(page);
    for (let i = 0; i < node.count && node.moveTo(i).valueKind === TREE_VALUE; i += 1) {
      if (this.#emptied.includes(parseTableName(node.key)?.name ?? ''))
        clearTree(page, node.keyEnd);
    }
  }

  readonly #newNumber = (page: number): number => {
    const number = this.#newNumbers[page];
    if (!number) throw new PageError(`page ${page} is referenced but not in use`);
    return number;
  };

  #nextUsed(from: number): number {
    let page = from;
    while (page < this.#newNumbers.length && this.#newNumbers[page] === 0) page += 1;
    return page;
  }
}
