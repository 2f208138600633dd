/**
 * How an LMDB file is laid out, as far as it must be known to copy it without its free pages. All of this
 * is in `mdb.c` of lmdb 3, and changes only with the version that stands in the file.
 *
 *     page   0  u64  number        8  u64  transaction 18  u16  kind
 *           20  u16  2 × nodes    24  u16  where each node is, from 24 on
 *           20  u32  of a long value: the pages it has; all but the first are bare bytes
 *     node   0  u48  in a branch: the page below      0  u32  in a leaf: bytes of the value
 *            4  u16  in a leaf: what the value is     6  u16  bytes of the key      8  key, value
 *     tree   0  u32  in the first tree: bytes of a page       4  u16  kind       6  u16  depth
 *            8  u64  branches  16  u64  leaves  24  u64  pages of long values  32  u64  rows  40  u64  root
 *     meta  24  u32  magic         28  u32  version     32  u64  0      40  u64  bytes of the map
 *           48  tree of free pages 96  tree of tables  144  u64  last page
 *          152  u64  transaction  160  u64  boot
 */
const HEADER_BYTES = 24;
const KIND_AT = 18;
const COUNT_AT = 20;
const BRANCH = 1;
const LEAF = 2;
const OVERFLOW = 4;

/** In which transaction a page was written. */
const WRITTEN_AT = 8;

const NODE_BYTES = 8;
const IS_OVERFLOW = 1;
const IS_TREE = 2;
/** A leaf refers to a long value by its first page, its transaction and its page count. */
const OVERFLOW_REFERENCE_BYTES = 24;

const TREE_BYTES = 48;
const DEPTH_AT = 6;
const OVERFLOW_PAGES_AT = 24;
const ROOT_AT = 40;
const NO_ROOT = 0xffff_ffff_ffff_ffffn;

const VERSION_AT = 28;
const VERSION = 2;
const FREE_AT = 48;
const TABLES_AT = 96;
const LAST_PAGE_AT = 144;
const TRANSACTION_AT = 152;

/**
 * The only transaction of a copy. With a later one lmdb 3.5.9 looks for pages that earlier ones gave back,
 * and ends the process if there never were any (`mdb_page_alloc`).
 */
const FIRST_TRANSACTION = 1n;

/** A page contains an offset or a count that points outside the page. */
export class PageError extends Error {}

/** A tree of pages: the one of all tables, or a table. */
export type Tree = {
  /** Null if it is empty. */
  readonly root: number | null;
  /** Levels of pages, leaves included. */
  readonly depth: number;
  /** Whether its leaves name other pages: tables, or values that are too long for a leaf. */
  readonly hasLeafReferences: boolean;
};

/** Is told what a page refers to, and says which number shall stand there. */
export type ReferenceVisitor = {
  /** A page of the next level. */
  readonly page: (number: number) => number;
  /** The first of `count` pages of a long value. */
  readonly value: (number: number, count: number) => number;
  readonly tree: (tree: Tree) => number;
};

/** Whether the layout above is that of the file which begins with `head`. */
export function isSupportedLayout(head: Buffer): boolean {
  return (head.readUInt32LE(VERSION_AT) & 0xffff) === VERSION;
}

/** Of the two first pages the one that counts. */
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

/** The tree whose leaves name all tables. */
export function mainTree(meta: Buffer): Tree {
  return { ...readTree(meta, TABLES_AT), hasLeafReferences: true };
}

/** The first two pages of a file that has `pages` pages and no free ones, and its tables below `root`. */
export function buildMetaPages(meta: Buffer, root: number | null, pages: number): Buffer {
  const head = Buffer.alloc(2 * meta.length);
  const [empty, full] = [head.subarray(0, meta.length), head.subarray(meta.length)];
  for (const page of [empty, full]) {
    meta.copy(page, 0, 0, FREE_AT + DEPTH_AT);
    page.writeBigUInt64LE(NO_ROOT, FREE_AT + ROOT_AT);
    meta.copy(page, TABLES_AT, TABLES_AT, TABLES_AT + DEPTH_AT);
    page.writeBigUInt64LE(NO_ROOT, TABLES_AT + ROOT_AT);
    page.writeBigUInt64LE(1n, LAST_PAGE_AT);
  }
  empty.writeBigUInt64LE(0n, 0);
  full.writeBigUInt64LE(1n, 0);
  if (root === null) return head;
  meta.copy(full, TABLES_AT, TABLES_AT, TABLES_AT + TREE_BYTES);
  full.writeBigUInt64LE(BigInt(root), TABLES_AT + ROOT_AT);
  full.writeBigUInt64LE(BigInt(pages - 1), LAST_PAGE_AT);
  full.writeBigUInt64LE(FIRST_TRANSACTION, TRANSACTION_AT);
  return head;
}

/** Gives a page its new number. @returns false if it had another than `number`. */
export function renumber(page: Buffer, number: number, to: number): boolean {
  const matches = page.readUIntLE(0, 6) === number;
  page.writeUIntLE(to, 0, 6);
  page.writeBigUInt64LE(FIRST_TRANSACTION, WRITTEN_AT);
  return matches;
}

/** Pages of the value that begins with this page, this one included; 1 if it is none. */
export function pageSpan(page: Buffer): number {
  return page.readUInt16LE(KIND_AT) & OVERFLOW ? page.readUInt32LE(COUNT_AT) : 1;
}

/**
 * Replaces each page number in `page` with the number that `references` returns for it.
 *
 * @throws {PageError} if the page is malformed.
 */
export function rewriteReferences(page: Buffer, visitor: ReferenceVisitor): void {
  const kind = page.readUInt16LE(KIND_AT);
  if (!(kind & (BRANCH | LEAF))) return;
  const count = page.readUInt16LE(COUNT_AT) >> 1;
  checkInside(page, HEADER_BYTES + 2 * count);
  for (let i = 0; i < count; i += 1) {
    const node = HEADER_BYTES + page.readUInt16LE(HEADER_BYTES + 2 * i);
    checkInside(page, node + NODE_BYTES);
    if (kind & BRANCH) page.writeUIntLE(visitor.page(page.readUIntLE(node, 6)), node, 6);
    else if (page[node + 4] !== 0) rewriteLeafReference(page, node, visitor);
  }
}

function rewriteLeafReference(page: Buffer, node: number, visitor: ReferenceVisitor): void {
  const kind = page.readUInt16LE(node + 4);
  const value = node + NODE_BYTES + page.readUInt16LE(node + 6);
  if (kind === IS_OVERFLOW) {
    checkInside(page, value + OVERFLOW_REFERENCE_BYTES);
    const [number, count] = [page.readUIntLE(value, 6), page.readUIntLE(value + 16, 6)];
    page.writeUIntLE(visitor.value(number, count), value, 6);
    page.writeBigUInt64LE(FIRST_TRANSACTION, value + WRITTEN_AT);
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
