import { closeSync, openSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import type { DiskFile } from '../../storage/fs/disk.ts';
import { withFile } from '../../storage/fs/files.ts';
import { readOnlyDisk } from '../../storage/fs/node-disk.ts';
import { readInto } from './file-checks.ts';
import {
  buildMetaPages,
  isSupportedLayout,
  mainTree,
  newestMeta,
  PageError,
  pageSpan,
  renumber,
  rewriteReferences,
  type Tree,
} from './page-format.ts';

/**
 * The amount copied at a time. It takes about half a millisecond, and entries are applied in
 * between.
 */
const CHUNK_BYTES = 256 * 1024;
/** Pages that are at most this far apart are fetched in a single read. */
const MAX_GAP_PAGES = 8;
/** Pages 0 and 1 are the meta pages. */
const FIRST_DATA_PAGE = 2;

/**
 * An LMDB file. LMDB may write to it during the copy, but not to the pages that are in use at the
 * start.
 */
export type CopySource = {
  readonly path: string;
  readonly pageBytes: number;
  /** The number of pages, including free ones. */
  readonly pages: number;
  /** Creates the error to throw if the file is corrupt. */
  readonly damaged: (reason: string) => Error;
};

type WriteChunk = (bytes: Uint8Array) => Promise<void>;

/**
 * Streams a copy of an LMDB file without its free pages, which can be most of the file after many
 * deletes. The trees are traversed to find the pages in use, and those are then copied in file
 * order and renumbered. A file with an unknown layout is copied verbatim.
 *
 * LMDB's own compacting copy (`mdb_env_copy2`) is not usable: lmdb 3.5.9 crashes on a write to such
 * a copy (see `FIRST_TRANSACTION` in page-format.ts), and making it would load all pages into
 * resident memory.
 *
 * The meta pages are read synchronously, so the copy reflects the state at the time of the call.
 */
export async function copyFile(source: CopySource, write: WriteChunk): Promise<void> {
  const head = Buffer.alloc(FIRST_DATA_PAGE * source.pageBytes);
  const fd = openSync(source.path, 'r');
  try {
    readInto(fd, head, 0);
  } finally {
    closeSync(fd);
  }
  await withFile(readOnlyDisk(dirname(source.path)), basename(source.path), async (file) => {
    const copy = new LmdbCopy(file, source, write);
    try {
      await (isSupportedLayout(head)
        ? copy.copyCompacted(newestMeta(head))
        : copy.copyVerbatim(head));
    } catch (reason) {
      throw reason instanceof PageError ? source.damaged(reason.message) : reason;
    }
  });
}

class LmdbCopy {
  readonly #file: DiskFile;
  readonly #source: CopySource;
  readonly #write: WriteChunk;
  readonly #chunk = Buffer.allocUnsafeSlow(CHUNK_BYTES);
  /** The new number of each page, or 0 if the page is not copied. */
  readonly #newNumbers: Uint32Array;

  constructor(file: DiskFile, source: CopySource, write: WriteChunk) {
    this.#file = file;
    this.#source = source;
    this.#write = write;
    this.#newNumbers = new Uint32Array(source.pages);
  }

  async copyVerbatim(head: Buffer): Promise<void> {
    await this.#write(head);
    const { pages } = this.#source;
    const step = this.#chunkPages;
    for (let page = FIRST_DATA_PAGE; page < pages; page += step) {
      await this.#write(await this.#read(page, Math.min(step, pages - page)));
    }
  }

  async copyCompacted(meta: Buffer): Promise<void> {
    const tables = mainTree(meta);
    await this.#markTree(tables);
    let count = FIRST_DATA_PAGE;
    for (const [page, isUsed] of this.#newNumbers.entries()) {
      if (isUsed) this.#newNumbers[page] = count++;
    }
    await this.#write(buildMetaPages(meta, tables.root && this.#newNumber(tables.root), count));
    await this.#copyUsed();
  }

  /** Marks the pages of a tree and of all its subtrees as used. */
  async #markTree(top: Tree): Promise<void> {
    const trees = [top];
    if (top.root !== null) this.#markUsed(top.root, 1);
    for (let tree = trees.pop(); tree; tree = trees.pop()) {
      let level = tree.root === null ? [] : [tree.root];
      for (let depth = 1; level.length > 0; depth += 1) {
        // Most leaves reference no other pages, so they do not need to be read.
        if (depth === tree.depth && !tree.hasLeafReferences) break;
        const children: number[] = [];
        const visitor = {
          page: (number: number) => {
            children.push(number);
            return this.#markUsed(number, 1);
          },
          value: (number: number, count: number) => this.#markUsed(number, count),
          tree: (found: Tree) => {
            trees.push(found);
            // The root is marked here, so that an invalid number is rejected before it is written.
            return this.#markUsed(found.root ?? 0, 1);
          },
        };
        await this.#forEachPage(level, (page) => rewriteReferences(page, visitor));
        level = children.sort((a, b) => a - b);
      }
    }
  }

  #markUsed(number: number, count: number): number {
    const end = number + count;
    if (number < FIRST_DATA_PAGE || end > this.#newNumbers.length || count < 1)
      throw this.#source.damaged(`page ${number} is out of range`);
    for (let page = number; page < end; page += 1) {
      if (this.#newNumbers[page]) throw this.#source.damaged(`page ${page} is referenced twice`);
    }
    this.#newNumbers.fill(1, number, end);
    return number;
  }

  /** Visits the given pages, which must be in ascending order. Nearby pages are read together. */
  async #forEachPage(numbers: readonly number[], visit: (page: Buffer) => void): Promise<void> {
    const { pageBytes } = this.#source;
    for (let i = 0; i < numbers.length; ) {
      const first = numbers[i] as number;
      let end = i + 1;
      const isNear = (next = Number.POSITIVE_INFINITY) =>
        next - (numbers[end - 1] as number) <= MAX_GAP_PAGES && next < first + this.#chunkPages;
      while (isNear(numbers[end])) end += 1;
      const bytes = await this.#read(first, (numbers[end - 1] as number) + 1 - first);
      for (; i < end; i += 1) {
        const at = ((numbers[i] as number) - first) * pageBytes;
        visit(bytes.subarray(at, at + pageBytes));
      }
    }
  }

  async #copyUsed(): Promise<void> {
    const { pageBytes, pages } = this.#source;
    const visitor = {
      page: (number: number) => this.#newNumber(number),
      value: (number: number) => this.#newNumber(number),
      tree: ({ root }: Tree) => this.#newNumber(root ?? 0),
    };
    /** The remaining pages of an overflow value. They have no header to renumber. */
    let overflowPagesLeft = 0;
    for (let first = this.#nextUsed(FIRST_DATA_PAGE); first < pages; ) {
      const end = Math.min(first + this.#chunkPages, pages);
      const bytes = await this.#read(first, end - first);
      let filled = 0;
      for (let number = first; number < end; number += 1) {
        if (this.#newNumbers[number] === 0) continue;
        const at = (number - first) * pageBytes;
        const page = bytes.subarray(at, at + pageBytes);
        if (overflowPagesLeft === 0) {
          if (!renumber(page, number, this.#newNumber(number)))
            throw this.#source.damaged(`page ${number} has the wrong page number in its header`);
          overflowPagesLeft = this.#checkedLength(page, number);
          rewriteReferences(page, visitor);
        }
        overflowPagesLeft -= 1;
        bytes.copyWithin(filled, at, at + pageBytes);
        filled += pageBytes;
      }
      await this.#write(bytes.subarray(0, filled));
      first = this.#nextUsed(end);
    }
  }

  /** Returns the number of pages that belong to page `number`, all of which must be in use. */
  #checkedLength(page: Buffer, number: number): number {
    const length = pageSpan(page);
    if (length === 1) return length;
    const used = this.#newNumbers.subarray(number, number + length);
    if (length > 0 && used.length === length && !used.includes(0)) return length;
    throw this.#source.damaged(`page ${number} has an invalid length of ${length} pages`);
  }

  #newNumber(page: number): number {
    const number = this.#newNumbers[page];
    if (!number) throw this.#source.damaged(`page ${page} is referenced but not in use`);
    return number;
  }

  #nextUsed(from: number): number {
    const { pages } = this.#source;
    let page = from;
    while (page < pages && this.#newNumbers[page] === 0) page += 1;
    return page;
  }

  get #chunkPages(): number {
    return CHUNK_BYTES / this.#source.pageBytes;
  }

  /**
   * Reads pages. LMDB may leave the last pages unwritten, so data past the end of the file reads as
   * zeros.
   */
  async #read(page: number, count: number): Promise<Buffer> {
    const { pageBytes } = this.#source;
    const bytes = count * pageBytes;
    const { length } = await this.#file.read(page * pageBytes, bytes, this.#chunk);
    return this.#chunk.subarray(0, bytes).fill(0, length);
  }
}
