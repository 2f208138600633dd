/**
 * The parts of the LMDB file format that are needed to verify and copy a file. They are defined in
 * `mdb.c` of lmdb 3, and change only with the version number in the file.
 *
 *     page   0  u64  page number   8  u64  transaction   18  u16  flags
 *           20  u16  2 × nodes    22  u16  offset of the lowest node, relative to 24
 *           24  u16  offset of each node, relative to 24
 *           20  u32  overflow page: page count; the following pages have no header
 *     node   0  u48  branch: child page          0  u32  leaf: value length
 *            4  u16  leaf: value flags           6  u16  key length    8  key, value
 *     tree   0  u32  first tree: page size       4  u16  flags         6  u16  depth
 *            8  u64  branches  16  u64  leaves  24  u64  overflow pages  32  u64  rows  40  u64  root
 *     meta  24  u32  magic         28  u32  version     32  u64  0      40  u64  map size
 *           48  free page tree     96  main tree       144  u64  last page
 *          152  u64  transaction  160  u64  boot
 */
export const HEADER_BYTES = 24;
const KIND_AT = 18;
const COUNT_AT = 20;
const LOWEST_NODE_AT = 22;
export const BRANCH = 1;
export const LEAF = 2;
export const OVERFLOW = 4;

/** The offset of the ID of the transaction that wrote a page. */
const PAGE_TRANSACTION_AT = 8;

const NODE_HEADER_BYTES = 8;
const OFFSET_BYTES = 2;
/** The kinds of value in a leaf. */
export const INLINE_VALUE = 0;
export const OVERFLOW_VALUE = 1;
export const TREE_VALUE = 2;
/** A leaf refers to an overflow value by its first page, its transaction and its page count. */
const OVERFLOW_REFERENCE_BYTES = 24;

export const TREE_BYTES = 48;
const FLAGS_AT = 4;
const DEPTH_AT = 6;
/** The offsets of the numbers of branch, leaf and overflow pages. */
const PAGE_COUNTS_AT = [8, 16, 24] as const;
const ROWS_AT = 32;
const ROOT_AT = 40;
const NO_ROOT = 0xffff_ffff_ffff_ffffn;

const VERSION_AT = 28;
const VERSION = 2;
const FREE_TREE_AT = 48;
export const MAIN_TREE_AT = 96;
const LAST_PAGE_AT = 144;
const TRANSACTION_AT = 152;

/** Pages 0 and 1 are the meta pages. */
export const FIRST_DATA_PAGE = 2;

/**
 * The transaction ID of all pages in a copy. Nodes of 0.9.0 receive copies too: with a higher ID,
 * their lmdb looks for pages that earlier transactions freed, and crashes if there never were any.
 */
const FIRST_TRANSACTION = 1n;

/** The file is damaged. */
export class PageError extends Error {}

/** A B+ tree: a table, the main tree that lists the tables, or the tree of free pages. */
export type Tree = {
  /** Null if the tree is empty. */
  readonly root: number | null;
  /** The number of levels, including the leaves. */
  readonly depth: number;
  readonly pages: number;
  readonly rows: number;
  readonly flags: number;
};

/** The fields of a tree's header that change when its rows move to other pages. */
export type TreeShape = Readonly<Record<'root' | 'depth' | 'branches' | 'leaves', number>>;

/** Consecutive pages. */
export type PageRun = { readonly first: number; readonly count: number };

/** A page that a branch refers to, and the lowest key below it. */
export type Child = { readonly key: Buffer; readonly page: number };

/** Whether the file that starts with `head` has the layout described above. */
export function isSupportedLayout(head: Buffer): boolean {
  return (head.readUInt32LE(VERSION_AT) & 0xffff) === VERSION;
}

/** Returns the meta page with the higher transaction ID, which is the current one. */
export function newestMeta(head: Buffer): Buffer {
  const [first, second] = [head.subarray(0, head.length / 2), head.subarray(head.length / 2)];
  return transactionOf(first) >= transactionOf(second) ? first : second;
}

export function transactionOf(meta: Buffer): number {
  return readU64(meta, TRANSACTION_AT);
}

/** Returns the number of pages that a meta page claims for its file, including free pages. */
export function pageCountOf(meta: Buffer): number {
  return readU64(meta, LAST_PAGE_AT) + 1;
}

export function mainTree(meta: Buffer): Tree {
  return readTree(meta, MAIN_TREE_AT);
}

export function freeTree(meta: Buffer): Tree {
  return readTree(meta, FREE_TREE_AT);
}

export function readTree(page: Buffer, at: number): Tree {
  const root = page.readBigUInt64LE(at + ROOT_AT);
  return {
    root: root === NO_ROOT ? null : Number(root),
    depth: page.readUInt16LE(at + DEPTH_AT),
    pages: PAGE_COUNTS_AT.reduce((sum, offset) => sum + readU64(page, at + offset), 0),
    rows: readU64(page, at + ROWS_AT),
    flags: page.readUInt16LE(at + FLAGS_AT),
  };
}

export function writeTreeShape(page: Buffer, at: number, shape: TreeShape): void {
  const [branchesAt, leavesAt] = PAGE_COUNTS_AT;
  page.writeUInt16LE(shape.depth, at + DEPTH_AT);
  page.writeBigUInt64LE(BigInt(shape.branches), at + branchesAt);
  page.writeBigUInt64LE(BigInt(shape.leaves), at + leavesAt);
  page.writeBigUInt64LE(BigInt(shape.root), at + ROOT_AT);
}

/**
 * Builds the two meta pages of a file with `pages` pages, no free pages, and a main tree that
 * starts at `root` and lists `tables` tables.
 */
export function buildMetaPages(
  meta: Buffer,
  { root, tables, pages }: { root: number | null; tables: number; pages: number },
): Buffer {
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
  full.writeBigUInt64LE(BigInt(tables), MAIN_TREE_AT + ROWS_AT);
  full.writeBigUInt64LE(BigInt(pages - 1), LAST_PAGE_AT);
  full.writeBigUInt64LE(FIRST_TRANSACTION, TRANSACTION_AT);
  return head;
}

export function kindOf(page: Buffer): number {
  return readU16(page, KIND_AT);
}

export function setKind(page: Buffer, kind: number): void {
  page.writeUInt16LE(kind, KIND_AT);
}

/** Returns the space that a row takes in a leaf. A row of more than half a page overflows. */
export function leafBytesOf(keyBytes: number, valueBytes: number, pageBytes: number): number {
  const inline = nodeBytesOf(keyBytes + valueBytes);
  const overflows = 2 * inline > pageBytes - HEADER_BYTES;
  return overflows ? nodeBytesOf(keyBytes + OVERFLOW_REFERENCE_BYTES) : inline;
}

/** Returns the space that a node with a key and a value of this total size takes, with its offset. */
export function nodeBytesOf(contentBytes: number): number {
  return OFFSET_BYTES + ((NODE_HEADER_BYTES + contentBytes + 1) & ~1);
}

/** @throws {PageError} unless a page has this number and kind, and is not newer than the meta page. */
export function checkHeader(page: Buffer, number: number, kind: number, meta: Buffer): void {
  const isCommitted = readU64(page, PAGE_TRANSACTION_AT) <= transactionOf(meta);
  if (isCommitted && readU64(page, 0) === number && kindOf(page) === kind) return;
  throw new PageError(`page ${number} has an invalid header`);
}

/**
 * Returns the page count of the overflow value that starts at this page, or 1 for any other page.
 */
export function pageSpan(page: Buffer): number {
  return kindOf(page) === OVERFLOW ? page.readUInt32LE(COUNT_AT) : 1;
}

/** Reads the nodes of a branch or leaf page, one at a time. The offsets are within the page. */
export class NodeReader {
  readonly page: Buffer;
  readonly count: number;
  readonly #isBranch: boolean;
  at = 0;
  keyAt = 0;
  keyEnd = 0;
  /** The end of the node. An inline value or a reference extends from `keyEnd` to here. */
  end = 0;
  valueKind = INLINE_VALUE;
  valueBytes = 0;

  constructor(page: Buffer) {
    this.page = page;
    this.count = readU16(page, COUNT_AT) >> 1;
    this.#isBranch = kindOf(page) === BRANCH;
    this.#checkInside(HEADER_BYTES + 2 * this.count);
  }

  /** @throws {PageError} if the node extends beyond the page. */
  moveTo(index: number): this {
    const { page } = this;
    const at = HEADER_BYTES + readU16(page, HEADER_BYTES + 2 * index);
    this.#checkInside(at + NODE_HEADER_BYTES);
    this.at = at;
    this.keyAt = at + NODE_HEADER_BYTES;
    this.end = this.keyEnd = this.keyAt + readU16(page, at + 6);
    if (!this.#isBranch) {
      this.valueKind = readU16(page, at + 4);
      this.valueBytes = readU16(page, at) + readU16(page, at + 2) * 2 ** 16;
      this.end += this.valueKind === OVERFLOW_VALUE ? OVERFLOW_REFERENCE_BYTES : this.valueBytes;
    }
    this.#checkInside(this.end);
    return this;
  }

  get key(): Buffer {
    return this.page.subarray(this.keyAt, this.keyEnd);
  }

  get childPage(): number {
    return this.page.readUIntLE(this.at, 6);
  }

  get overflowPages(): PageRun {
    return { first: readU64(this.page, this.keyEnd), count: readU64(this.page, this.keyEnd + 16) };
  }

  /** The space that the node takes. Nodes start at even offsets. */
  get bytes(): number {
    return (this.end - this.at + 1) & ~1;
  }

  /** The space that all nodes take according to the header. LMDB leaves no gaps between them. */
  get totalBytes(): number {
    return this.page.length - HEADER_BYTES - readU16(this.page, LOWEST_NODE_AT);
  }

  get bytesWithOffset(): number {
    return this.bytes + OFFSET_BYTES;
  }

  /** The space that all nodes and their offsets take. */
  get usedBytes(): number {
    return this.totalBytes + OFFSET_BYTES * this.count;
  }

  #checkInside(end: number): void {
    if (end <= this.page.length) return;
    throw new PageError(`a node ends at offset ${end} of a ${this.page.length}-byte page`);
  }
}

/** Numbers a page of a copy, in its header or in the reference to an overflow value at `at`. */
export function setPageNumber(bytes: Buffer, at: number, number: number): void {
  bytes.writeUIntLE(number, at, 6);
  bytes.writeBigUInt64LE(FIRST_TRANSACTION, at + PAGE_TRANSACTION_AT);
}

/** Gives a page the number `number`, and replaces the page numbers that its nodes contain. */
export function renumber(page: Buffer, number: number, newNumber: (old: number) => number): void {
  setPageNumber(page, 0, number);
  const kind = kindOf(page);
  if (kind === OVERFLOW) return;
  const replace = (at: number): number =>
    page.writeUIntLE(newNumber(page.readUIntLE(at, 6)), at, 6);
  const node = new NodeReader(page);
  for (let i = 0; i < node.count; i += 1) {
    const { at, keyEnd, valueKind } = node.moveTo(i);
    if (kind === BRANCH) replace(at);
    else if (valueKind === OVERFLOW_VALUE) {
      setPageNumber(page, keyEnd, newNumber(page.readUIntLE(keyEnd, 6)));
    } else if (valueKind === TREE_VALUE && readTree(page, keyEnd).root !== null) {
      replace(keyEnd + ROOT_AT);
    }
  }
}

/** Makes the record of a tree at `at` describe an empty tree. */
export function clearTree(page: Buffer, at: number): void {
  page.fill(0, at + DEPTH_AT, at + ROOT_AT).writeBigUInt64LE(NO_ROOT, at + ROOT_AT);
}

export function hasRoomFor(page: Buffer, node: NodeReader): boolean {
  return node.bytesWithOffset <= readU16(page, LOWEST_NODE_AT) - readU16(page, COUNT_AT);
}

/** Copies a node as it is. It must follow all nodes of the page in key order. */
export function appendNode(page: Buffer, node: NodeReader): void {
  node.page.copy(page, allocateNode(page, node.bytes), node.at, node.end);
}

/** Replaces the nodes of a branch page. The key of the first child is implicit. */
export function writeBranch(page: Buffer, children: readonly Child[]): void {
  removeNodes(page);
  for (const [i, child] of children.entries()) {
    const keyBytes = i === 0 ? 0 : child.key.length;
    const at = allocateNode(page, NODE_HEADER_BYTES + keyBytes);
    page.writeUIntLE(child.page, at, 6);
    page.writeUInt16LE(keyBytes, at + 6);
    child.key.copy(page, at + NODE_HEADER_BYTES, 0, keyBytes);
  }
}

/** The page keeps its number and kind. */
export function removeNodes(page: Buffer): void {
  page.fill(0, COUNT_AT).writeUInt16LE(page.length - HEADER_BYTES, LOWEST_NODE_AT);
}

/** Makes room for a node that follows all others in key order, and returns its offset. */
function allocateNode(page: Buffer, bytes: number): number {
  const offsetsEnd = readU16(page, COUNT_AT);
  const lowest = readU16(page, LOWEST_NODE_AT) - ((bytes + 1) & ~1);
  page.writeUInt16LE(lowest, HEADER_BYTES + offsetsEnd);
  page.writeUInt16LE(offsetsEnd + OFFSET_BYTES, COUNT_AT);
  page.writeUInt16LE(lowest, LOWEST_NODE_AT);
  return HEADER_BYTES + lowest;
}

/**
 * Yields the runs of pages in a value of the free page tree. The value is a count and that many
 * i64 entries. An entry is zero, a page, or the negated length of a run followed by its first page.
 */
export function* freeRuns(value: Buffer): Iterable<PageRun> {
  const entry = (index: number): number => {
    if (8 * index + 8 > value.length) throw new PageError('a list of free pages is truncated');
    return Number(value.readBigInt64LE(8 * index));
  };
  for (let i = 1, last = entry(0); i <= last; i += 1) {
    const first = entry(i);
    if (first > 0) yield { first, count: 1 };
    else if (first < 0) yield { first: entry(++i), count: -first };
  }
}

function readU16(bytes: Buffer, at: number): number {
  return (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
}

/** A number above 2^53 is rounded, which is enough to reject it. */
function readU64(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at) + bytes.readUInt32LE(at + 4) * 2 ** 32;
}
