/**
 * The parts of the LMDB file format that a compacting copy needs. They are defined in `mdb.c` of
 * lmdb 3, and change only with the version number in the file.
 *
 *     page   0  u64  page number   8  u64  transaction   18  u16  flags
 *           20  u16  2 × nodes    24  u16  offset of each node, relative to 24
 *           20  u32  overflow page: page count; the following pages have no header
 *     node   0  u48  branch: child page          0  u32  leaf: value length
 *            4  u16  leaf: value flags           6  u16  key length    8  key, value
 *     tree   0  u32  first tree: page size       4  u16  flags         6  u16  depth
 *            8  u64  branches  16  u64  leaves  24  u64  overflow pages  32  u64  rows  40  u64  root
 *     meta  24  u32  magic         28  u32  version     32  u64  0      40  u64  map size
 *           48  free page tree     96  main tree       144  u64  last page
 *          152  u64  transaction  160  u64  boot
 */
const HEADER_BYTES = 24;
const KIND_AT = 18;
const COUNT_AT = 20;
const BRANCH = 1;
const LEAF = 2;
const OVERFLOW = 4;

/** The offset of the ID of the transaction that wrote a page. */
const PAGE_TRANSACTION_AT = 8;

const NODE_HEADER_BYTES = 8;
const IS_OVERFLOW = 1;
const IS_TREE = 2;
/** A leaf refers to an overflow value by its first page, its transaction and its page count. */
const OVERFLOW_REFERENCE_BYTES = 24;

const TREE_BYTES = 48;
const DEPTH_AT = 6;
const OVERFLOW_PAGES_AT = 24;
const ROOT_AT = 40;
const NO_ROOT = 0xffff_ffff_ffff_ffffn;

const VERSION_AT = 28;
const VERSION = 2;
const FREE_TREE_AT = 48;
const MAIN_TREE_AT = 96;
const LAST_PAGE_AT = 144;
const TRANSACTION_AT = 152;

/**
 * The transaction ID of all pages in a copy. With a higher ID, lmdb 3.5.9 looks for pages that
 * earlier transactions freed, and crashes if there never were any (`mdb_page_alloc`).
 */
const FIRST_TRANSACTION = 1n;

/** A page contains an offset or a count that points outside the page. */
export class PageError extends Error {}

/** A B+ tree: either a table or the main tree, which lists the tables. */
export type Tree = {
  /** Null if the tree is empty. */
  readonly root: number | null;
  /** The number of levels, including the leaves. */
  readonly depth: number;
  /** Whether its leaves reference other pages, that is, tables or overflow values. */
  readonly hasLeafReferences: boolean;
};

/**
 * Receives each page number that a page references, and returns the number to write in its place.
 */
export type ReferenceVisitor = {
  /** A child of a branch page. */
  readonly page: (number: number) => number;
  /** The first of the `count` pages of an overflow value. */
  readonly value: (number: number, count: number) => number;
  readonly tree: (tree: Tree) => number;
};

/** Whether the file that starts with `head` has the layout described above. */
export function isSupportedLayout(head: Buffer): boolean {
  return (head.readUInt32LE(VERSION_AT) & 0xffff) === VERSION;
}

/** Returns the meta page with the higher transaction ID, which is the current one. */
export function newestMeta(head: Buffer): Buffer {
  const [first, second] = [head.subarray(0, head.length / 2), head.subarray(head.length / 2)];
  return transactionOf(first) >= transactionOf(second) ? first : second;
}

function transactionOf(meta: Buffer): bigint {
  return meta.readBigUInt64LE(TRANSACTION_AT);
}

/** Returns the number of pages that a meta page claims for its file, including free pages. */
export function pageCountOf(meta: Buffer): number {
  return Number(meta.readBigUInt64LE(LAST_PAGE_AT)) + 1;
}

/** Returns the main tree, whose leaves reference the tables. */
export function mainTree(meta: Buffer): Tree {
  return { ...readTree(meta, MAIN_TREE_AT), hasLeafReferences: true };
}

/**
 * Builds the two meta pages of a file with `pages` pages, no free pages, and its main tree at
 * `root`.
 */
export function buildMetaPages(meta: Buffer, root: number | null, pages: number): Buffer {
  const head = Buffer.alloc(2 * meta.length);
  const [empty, full] = [head.subarray(0, meta.length), head.subarray(meta.length)];
  for (const page of [empty, full]) {
    meta.copy(page, 0, 0, FREE_TREE_AT + DEPTH_AT);
    page.writeBigUInt64LE(NO_ROOT, FREE_TREE_AT + ROOT_AT);
    meta.copy(page, MAIN_TREE_AT, MAIN_TREE_AT, MAIN_TREE_AT + DEPTH_AT);
    page.writeBigUInt64LE(NO_ROOT, MAIN_TREE_AT + ROOT_AT);
    page.writeBigUInt64LE(1n, LAST_PAGE_AT);
  }
  empty.writeBigUInt64LE(0n, 0);
  full.writeBigUInt64LE(1n, 0);
  if (root === null) return head;
  meta.copy(full, MAIN_TREE_AT, MAIN_TREE_AT, MAIN_TREE_AT + TREE_BYTES);
  full.writeBigUInt64LE(BigInt(root), MAIN_TREE_AT + ROOT_AT);
  full.writeBigUInt64LE(BigInt(pages - 1), LAST_PAGE_AT);
  full.writeBigUInt64LE(FIRST_TRANSACTION, TRANSACTION_AT);
  return head;
}

/** Changes the number in a page header to `to`. Returns false if the old one was not `number`. */
export function renumber(page: Buffer, number: number, to: number): boolean {
  const matches = page.readUIntLE(0, 6) === number;
  page.writeUIntLE(to, 0, 6);
  page.writeBigUInt64LE(FIRST_TRANSACTION, PAGE_TRANSACTION_AT);
  return matches;
}

/**
 * Returns the page count of the overflow value that starts at this page, or 1 for any other page.
 */
export function pageSpan(page: Buffer): number {
  return page.readUInt16LE(KIND_AT) & OVERFLOW ? page.readUInt32LE(COUNT_AT) : 1;
}

/**
 * Replaces each page number in `page` with the number that `visitor` returns for it.
 * @throws {PageError} if the page is malformed.
 */
export function rewriteReferences(page: Buffer, visitor: ReferenceVisitor): void {
  const kind = page.readUInt16LE(KIND_AT);
  if (!(kind & (BRANCH | LEAF))) return;
  const count = page.readUInt16LE(COUNT_AT) >> 1;
  checkInside(page, HEADER_BYTES + 2 * count);
  for (let i = 0; i < count; i += 1) {
    const node = HEADER_BYTES + page.readUInt16LE(HEADER_BYTES + 2 * i);
    checkInside(page, node + NODE_HEADER_BYTES);
    if (kind & BRANCH) page.writeUIntLE(visitor.page(page.readUIntLE(node, 6)), node, 6);
    else if (page[node + 4] !== 0) rewriteLeafReference(page, node, visitor);
  }
}

function rewriteLeafReference(page: Buffer, node: number, visitor: ReferenceVisitor): void {
  const kind = page.readUInt16LE(node + 4);
  const value = node + NODE_HEADER_BYTES + page.readUInt16LE(node + 6);
  if (kind === IS_OVERFLOW) {
    checkInside(page, value + OVERFLOW_REFERENCE_BYTES);
    const [number, count] = [page.readUIntLE(value, 6), page.readUIntLE(value + 16, 6)];
    page.writeUIntLE(visitor.value(number, count), value, 6);
    page.writeBigUInt64LE(FIRST_TRANSACTION, value + PAGE_TRANSACTION_AT);
  } else if (kind === IS_TREE) {
    checkInside(page, value + TREE_BYTES);
    const tree = readTree(page, value);
    if (tree.root !== null) page.writeUIntLE(visitor.tree(tree), value + ROOT_AT, 6);
  }
}

function checkInside(page: Buffer, end: number): void {
  if (end > page.length)
    throw new PageError(`a node ends at offset ${end} of a ${page.length}-byte page`);
}

function readTree(page: Buffer, at: number): Tree {
  const root = page.readBigUInt64LE(at + ROOT_AT);
  return {
    root: root === NO_ROOT ? null : Number(root),
    depth: page.readUInt16LE(at + DEPTH_AT),
    hasLeafReferences: page.readUIntLE(at + OVERFLOW_PAGES_AT, 6) > 0,
  };
}
