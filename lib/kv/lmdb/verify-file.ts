import { statSync } from 'node:fs';
import { ByteSlice, compareSlices } from '../engine/byte-slice.ts';
import {
  BRANCH,
  checkHeader,
  FIRST_DATA_PAGE,
  freeRuns,
  freeTree,
  HEADER_BYTES,
  LEAF,
  mainTree,
  NodeReader,
  OVERFLOW,
  OVERFLOW_VALUE,
  PageError,
  pageSpan,
  readTree,
  TREE_BYTES,
  TREE_VALUE,
  type Tree,
  transactionOf,
} from './page-format.ts';
import { type PageReader, type PageSource, readPages, sortedKeys } from './page-reader.ts';
import { CHECKSUM_BYTES, isIntact, parseTableName, type TableName } from './row-checksum.ts';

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

/** Verifies the list of free pages. LMDB would overwrite a page that is wrongly listed as free, or listed twice. */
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

/** Verifies a table. One of an older format has no checksums, so only its structure is verified. */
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

/**
 * Receives a row. The slices are valid only during the call.
 *
 * @param valueKind The kind of value in the leaf (see page-format.ts).
 */
export type RowVisitor = (key: ByteSlice, value: ByteSlice, valueKind: number) => void;

/** A page whose keys must be at least `low` and less than `high`. Null means unbounded. */
type ChildPage = { readonly count: 1; readonly low: string | null; readonly high: string | null };
type OverflowValue = { readonly count: number; readonly key: Buffer; readonly bytes: number };

/** The pages are visited in groups of about this size, which limits the memory for their keys. */
const GROUP_PAGES = 32 * 1024;
const GROUP_KEY_BYTES = 16 << 20;
/** The most pages whose references are collected before the size of the group is checked. */
const SLICE_PAGES = 1024;

/** Visits the rows of B+ trees, verifies their structure, and records which pages they use. */
export class TreeWalker {
  /** 1 for each page that a tree uses. */
  readonly usedPages: Uint8Array;
  /** The space that the rows of the last tree take in its leaves. */
  rowBytes = 0;
  readonly #reader: PageReader;
  readonly #key = new ByteSlice();
  readonly #previousKey = new ByteSlice();
  readonly #value = new ByteSlice();
  #tree = { depth: 0, hasIntegerKeys: false, visit: (() => {}) as RowVisitor, rows: 0 };
  #overflowValues = new Map<number, OverflowValue>();

  constructor(reader: PageReader) {
    this.#reader = reader;
    this.usedPages = new Uint8Array(reader.pageCount);
  }

  /**
   * @param hasIntegerKeys Whether the keys are little-endian integers, which sort by their value.
   * @throws {PageError} if the tree is damaged.
   */
  async walk(
    { root, depth, rows }: Tree,
    visit: RowVisitor,
    hasIntegerKeys = false,
  ): Promise<void> {
    this.#tree = { depth, hasIntegerKeys, visit, rows: 0 };
    this.rowBytes = 0;
    if (root !== null) {
      this.claim(root, 1);
      await this.#visitLevel(new Map([[root, { count: 1, low: null, high: null }]]), 1);
    }
    if (this.#tree.rows !== rows) {
      throw new PageError(`it has ${this.#tree.rows} rows, but its header claims ${rows}`);
    }
  }

  async #visitLevel(pages: ReadonlyMap<number, ChildPage>, depth: number): Promise<void> {
    const kind = depth < this.#tree.depth ? BRANCH : LEAF;
    const numbers = sortedKeys(pages);
    let children = new Map<number, ChildPage>();
    let keyBytes = 0;
    for (let i = 0; i < numbers.length; i += SLICE_PAGES) {
      const slice = new Map<number, ChildPage>();
      for (const number of numbers.subarray(i, i + SLICE_PAGES)) {
        slice.set(number, pages.get(number) as ChildPage);
      }
      await this.#reader.forEach(slice, (page, number, bounds) => {
        const node = this.#checkPage(page, number, kind, bounds);
        if (kind === LEAF) this.#visitLeaf(node);
        else this.#addChildren(node, bounds, children);
        keyBytes += kind === LEAF ? 0 : node.totalBytes;
      });
      await this.#visitOverflowValues();
      const isLast = i + SLICE_PAGES >= numbers.length;
      if (!isLast && children.size < GROUP_PAGES && keyBytes < GROUP_KEY_BYTES) continue;
      if (children.size > 0) await this.#visitLevel(children, depth + 1);
      children = new Map();
      keyBytes = 0;
    }
  }

  /** Checks the header of a page, and that its nodes fill their space and are in order. */
  #checkPage(page: Buffer, number: number, kind: number, { low, high }: ChildPage): NodeReader {
    checkHeader(page, number, kind, this.#reader.meta);
    const node = new NodeReader(page);
    // The key of a branch's first child is implicit.
    const first = kind === BRANCH ? 1 : 0;
    let [bytes, isInOrder] = [0, true];
    for (let i = 0; i < node.count; i += 1) {
      bytes += node.moveTo(i).bytes;
      if (i < first) continue;
      const key = this.#pointAtSortKey(node, this.#key);
      if (i > first) isInOrder &&= compareSlices(this.#previousKey, key) < 0;
      else if (low !== null) isInOrder &&= low <= this.#sortKey(node);
      this.#previousKey.set(key.bytes, key.start, key.end);
    }
    if (high !== null && node.count > first) isInOrder &&= this.#sortKey(node) < high;
    if (bytes !== node.totalBytes) throw new PageError(`page ${number} has nodes of invalid size`);
    if (isInOrder) return node;
    throw new PageError(`page ${number} has keys out of order`);
  }

  /** Points `slice` at bytes that sort like the key of a node. */
  #pointAtSortKey(node: NodeReader, slice: ByteSlice): ByteSlice {
    if (this.#tree.hasIntegerKeys) return slice.set(Buffer.from(node.key).reverse());
    return slice.set(node.page, node.keyAt, node.keyEnd);
  }

  /** Returns a Latin-1 string that sorts like the key of a node. */
  #sortKey(node: NodeReader): string {
    return this.#pointAtSortKey(node, this.#key).view.toString('latin1');
  }

  #addChildren(node: NodeReader, bounds: ChildPage, children: Map<number, ChildPage>): void {
    let { high } = bounds;
    for (let i = node.count - 1; i >= 0; i -= 1) {
      const { childPage } = node.moveTo(i);
      const low = i === 0 ? bounds.low : this.#sortKey(node);
      this.claim(childPage, 1);
      children.set(childPage, { count: 1, low, high });
      high = low;
    }
  }

  #visitLeaf(node: NodeReader): void {
    const { page } = node;
    this.#tree.rows += node.count;
    this.rowBytes += node.usedBytes;
    for (let i = 0; i < node.count; i += 1) {
      const { keyAt, keyEnd, end, valueKind } = node.moveTo(i);
      if (valueKind === OVERFLOW_VALUE) {
        const { first, count } = node.overflowPages;
        this.claim(first, count);
        const key = Buffer.from(node.key);
        this.#overflowValues.set(first, { count, key, bytes: node.valueBytes });
      } else {
        const key = this.#key.set(page, keyAt, keyEnd);
        this.#tree.visit(key, this.#value.set(page, keyEnd, end), valueKind);
      }
    }
  }

  async #visitOverflowValues(): Promise<void> {
    const values = this.#overflowValues;
    this.#overflowValues = new Map();
    await this.#reader.forEach(values, (pages, first, { count, key, bytes }) => {
      checkHeader(pages, first, OVERFLOW, this.#reader.meta);
      if (pageSpan(pages) !== count || HEADER_BYTES + bytes > pages.length) {
        throw new PageError(`page ${first} has an invalid length of ${pageSpan(pages)} pages`);
      }
      const value = this.#value.set(pages, HEADER_BYTES, HEADER_BYTES + bytes);
      this.#tree.visit(this.#key.set(key), value, OVERFLOW_VALUE);
    });
  }

  /**
   * Marks pages as used.
   *
   * @throws {PageError} if one does not exist or is marked already.
   */
  claim(first: number, count: number): void {
    const end = first + count;
    if (first < FIRST_DATA_PAGE || end > this.usedPages.length || count < 1) {
      throw new PageError(`page ${first} is out of range`);
    }
    for (let page = first; page < end; page += 1) {
      if (this.usedPages[page]) throw new PageError(`page ${page} is referenced twice`);
      this.usedPages[page] = 1;
    }
  }
}
