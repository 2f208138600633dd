import {
  appendNode,
  BRANCH,
  buildMetaPages,
  type Child,
  FIRST_DATA_PAGE,
  HEADER_BYTES,
  hasRoomFor,
  LEAF,
  MAIN_TREE_AT,
  mainTree,
  NodeReader,
  nodeBytesOf,
  OVERFLOW_VALUE,
  type PageRun,
  readTree,
  removeNodes,
  setKind,
  setPageNumber,
  TREE_VALUE,
  type TreeShape,
  writeBranch,
  writeTreeShape,
} from './page-format.ts';
import { type PageReader, type PageSource, RunReader, readPages } from './page-reader.ts';
import { parseTableName, type TableName } from './row-checksum.ts';
import { listTables, TreeWalker, verifyTable } from './verify-file.ts';

/** Writes to the copy. The buffer is valid until the promise settles. */
export type WriteAt = (position: number, bytes: Uint8Array) => Promise<void>;

/**
 * Writes a copy of an LMDB file in which sparse leaves are merged. The copy reflects the state at the
 * time of the call, and has no free pages. Unlike `copyFile`, it reads in key order and writes the meta
 * pages last, so it cannot be streamed.
 *
 * @param fillOf Returns the fill factor to which the sparser leaves of a table are raised. Denser
 * leaves keep theirs, so no table gets more leaves than it had.
 * @returns The number of leaves of each table in the copy.
 */
export function repackFile(
  source: PageSource,
  write: WriteAt,
  fillOf: (table: string) => number,
): Promise<ReadonlyMap<string, number>> {
  return readPages(source, async (reader) => {
    const walker = new TreeWalker(reader);
    for (const table of await listTables(reader, walker)) await verifyTable(walker, table);
    return new Repacker(reader, write, fillOf).run();
  });
}

class Repacker {
  readonly #reader: PageReader;
  readonly #write: WriteAt;
  readonly #fillOf: (table: string) => number;
  readonly #overflowReader: RunReader;
  readonly #leavesByTable = new Map<string, number>();
  /** Holds the pages from `#writtenPages` up to `#pageCount`. */
  #output = Buffer.alloc(0);
  #writtenPages = FIRST_DATA_PAGE;
  #pageCount = FIRST_DATA_PAGE;

  constructor(reader: PageReader, write: WriteAt, fillOf: (table: string) => number) {
    this.#reader = reader;
    this.#write = write;
    this.#fillOf = fillOf;
    this.#overflowReader = new RunReader(reader);
  }

  async run(): Promise<ReadonlyMap<string, number>> {
    const meta = Buffer.from(this.#reader.meta);
    await this.#copyTree(meta, MAIN_TREE_AT, 1);
    await this.#flush();
    const { root, rows: tables } = mainTree(meta);
    await this.#write(0, buildMetaPages(meta, { root, tables, pages: this.#pageCount }));
    return this.#leavesByTable;
  }

  /** Copies the tree whose header is at `at`, updates that header, and returns the number of leaves. */
  async #copyTree(page: Buffer, at: number, fill: number): Promise<number> {
    const { root, depth } = readTree(page, at);
    if (root === null) return 0;
    const { pageBytes } = this.#reader;
    const builder = new TreeBuilder(pageBytes, (built) => this.#append(built));
    const readers = Array.from({ length: depth }, () => new RunReader(this.#reader));
    /** The pages that the rows so far may take. Its fraction carries over, because rows cannot split. */
    let allowance = 0;
    for await (const leaves of readLeaves([{ first: root, count: 1 }], readers)) {
      await this.#copyReferenced(leaves);
      for (const node of leaves) {
        const bytesPerPage = Math.max(node.usedBytes, fill * (pageBytes - HEADER_BYTES));
        let bytes = 0;
        for (let i = 0; i < node.count; i += 1) {
          builder.add(node.moveTo(i));
          bytes += node.bytesWithOffset;
          if (allowance + bytes / bytesPerPage >= builder.leaves + 1) builder.endLeaf();
        }
        allowance += bytes / bytesPerPage;
      }
      await this.#flush();
    }
    writeTreeShape(page, at, builder.finish());
    return builder.leaves;
  }

  /** Copies the overflow values and the tables that leaves refer to, and updates the references. */
  async #copyReferenced(leaves: readonly NodeReader[]): Promise<void> {
    const values: (PageRun & { readonly page: Buffer; readonly at: number })[] = [];
    for (const node of leaves) {
      for (let i = 0; i < node.count; i += 1) {
        const { page, keyEnd: at, valueKind } = node.moveTo(i);
        if (valueKind === OVERFLOW_VALUE) values.push({ ...node.overflowPages, page, at });
        else if (valueKind === TREE_VALUE) {
          const { name } = parseTableName(node.key) as TableName;
          this.#leavesByTable.set(name, await this.#copyTree(page, at, this.#fillOf(name)));
        }
      }
    }
    for await (const batch of this.#overflowReader.read(values)) {
      for (const { run, bytes } of batch) setPageNumber(run.page, run.at, this.#append(bytes));
      await this.#flush();
    }
  }

  /** Adds a page or an overflow value to the copy, and returns its number. */
  #append(pages: Buffer): number {
    const [number, { pageBytes }] = [this.#pageCount, this.#reader];
    const at = (number - this.#writtenPages) * pageBytes;
    const end = at + pages.length;
    if (end > this.#output.length) this.#output = Buffer.concat([this.#output], end + at);
    pages.copy(this.#output, at);
    setPageNumber(this.#output, at, number);
    this.#pageCount += pages.length / pageBytes;
    return number;
  }

  async #flush(): Promise<void> {
    const [first, { pageBytes }] = [this.#writtenPages, this.#reader];
    this.#writtenPages = this.#pageCount;
    const bytes = this.#output.subarray(0, (this.#pageCount - first) * pageBytes);
    if (bytes.length > 0) await this.#write(first * pageBytes, bytes);
  }
}

/**
 * Yields the leaves below `pages` in key order. Each batch is valid until the next one is read.
 *
 * @param readers One for the level of `pages`, and one for each level below it.
 */
async function* readLeaves(
  pages: readonly PageRun[],
  readers: readonly RunReader[],
): AsyncIterable<readonly NodeReader[]> {
  for await (const batch of (readers[0] as RunReader).read(pages)) {
    const nodes = batch.map(({ bytes }) => new NodeReader(bytes));
    if (readers.length === 1) yield nodes;
    else yield* readLeaves(nodes.flatMap(childrenOf), readers.slice(1));
  }
}

function childrenOf(branch: NodeReader): readonly PageRun[] {
  return Array.from({ length: branch.count }, (_, i) => {
    return { first: branch.moveTo(i).childPage, count: 1 };
  });
}

/** The children of the unfinished branch page of a level, and the space that they take in it. */
type Level = { children: Child[]; bytes: number };

/** Builds a B+ tree bottom-up from rows in key order. It holds one page of each level in memory. */
class TreeBuilder {
  /** The number of finished leaves. */
  leaves = 0;
  /** Stores a copy of a page, and returns its number. */
  readonly #append: (page: Buffer) => number;
  readonly #page: Buffer;
  readonly #levels: Level[] = [];
  /** The first key of the unfinished leaf, or null if there is none. */
  #firstKey: Buffer | null = null;
  #branches = 0;

  constructor(pageBytes: number, append: (page: Buffer) => number) {
    this.#append = append;
    this.#page = Buffer.alloc(pageBytes);
  }

  /** Adds a row to the current leaf, or to a new one if it does not fit. */
  add(node: NodeReader): void {
    if (this.#firstKey && !hasRoomFor(this.#page, node)) this.endLeaf();
    if (this.#firstKey === null) removeNodes(this.#page);
    this.#firstKey ??= Buffer.from(node.key);
    appendNode(this.#page, node);
  }

  endLeaf(): void {
    const key = this.#firstKey;
    if (key === null) return;
    this.#firstKey = null;
    this.leaves += 1;
    setKind(this.#page, LEAF);
    this.#addChild(0, { key, page: this.#append(this.#page) });
  }

  /** Writes the unfinished pages. The tree must have a row. */
  finish(): TreeShape {
    this.endLeaf();
    for (let height = 0; ; height += 1) {
      const { children } = this.#levels[height] as Level;
      if (children.length === 1) {
        const { page: root } = children[0] as Child;
        return { root, depth: height + 1, branches: this.#branches, leaves: this.leaves };
      }
      this.#endBranch(height, children);
    }
  }

  #addChild(height: number, child: Child): void {
    this.#levels[height] ??= { children: [], bytes: 0 };
    const level = this.#levels[height];
    if (HEADER_BYTES + level.bytes + nodeBytesOf(child.key.length) > this.#page.length) {
      // LMDB requires two children in each branch, so one moves to the next page. Three always fit.
      const moved = level.children.pop() as Child;
      this.#endBranch(height, level.children);
      level.children = [moved];
      level.bytes = nodeBytesOf(0);
    }
    level.bytes += nodeBytesOf(level.children.length === 0 ? 0 : child.key.length);
    level.children.push(child);
  }

  #endBranch(height: number, children: readonly Child[]): void {
    setKind(this.#page, BRANCH);
    writeBranch(this.#page, children);
    this.#branches += 1;
    this.#addChild(height + 1, { key: (children[0] as Child).key, page: this.#append(this.#page) });
  }
}
