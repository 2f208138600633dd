import { closeSync, openSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import type { DiskFile } from '../../storage/fs/disk.ts';
import { withFile } from '../../storage/fs/files.ts';
import { readOnlyDisk } from '../../storage/fs/node-disk.ts';
import { readInto } from './file-checks.ts';
import {
  isKnown,
  lengthOf,
  metasFor,
  newestMeta,
  PageError,
  refer,
  renumber,
  type Tree,
  treeOfTables,
} from './page-format.ts';

/** Read and handed over at a time: half a millisecond, between which entries are applied. */
const PIECE_BYTES = 256 * 1024;
/** Two pages that are wanted are read in one go if there are no more than so many between them. */
const GAP_PAGES = 8;
/** Of all pages the first two describe the others. */
const FIRST_PAGE = 2;

/** An LMDB file that LMDB may write to meanwhile, but for the pages that are in use now. */
export type Source = {
  readonly path: string;
  readonly pageBytes: number;
  /** How many there are, free ones included. */
  readonly pages: number;
  /** Makes the error that says so. */
  readonly damaged: (what: string) => Error;
};

type Write = (bytes: Uint8Array) => Promise<void>;

/**
 * Hands over an LMDB file with the same content and without the free pages: where keys came and went,
 * these may be nearly all of it. The trees of the file are followed to know their pages, which then are
 * copied in the order in which they lie, under new numbers. A file whose layout is not known here is
 * copied as it is. LMDB can make such a copy itself (`mdb_env_copy2`), but lmdb 3.5.9 ends the process when
 * one of these is written to (see `FIRST` in lmdb-pages.ts), and all pages would become resident.
 *
 * The first two pages, which say which of the others count, are read before this returns.
 */
export async function copyFile(source: Source, write: Write): Promise<void> {
  const head = Buffer.alloc(FIRST_PAGE * source.pageBytes);
  const fd = openSync(source.path, 'r');
  try {
    readInto(fd, head, 0);
  } finally {
    closeSync(fd);
  }
  await withFile(readOnlyDisk(dirname(source.path)), basename(source.path), async (file) => {
    const copy = new LmdbCopy(file, source, write);
    try {
      await (isKnown(head) ? copy.trees(newestMeta(head)) : copy.all(head));
    } catch (reason) {
      throw reason instanceof PageError ? source.damaged(reason.message) : reason;
    }
  });
}

class LmdbCopy {
  readonly #file: DiskFile;
  readonly #source: Source;
  readonly #write: Write;
  readonly #piece = Buffer.allocUnsafeSlow(PIECE_BYTES);
  /** The new number of each page; 0 for those that are left out. */
  readonly #numbers: Uint32Array;

  constructor(file: DiskFile, source: Source, write: Write) {
    this.#file = file;
    this.#source = source;
    this.#write = write;
    this.#numbers = new Uint32Array(source.pages);
  }

  async all(head: Buffer): Promise<void> {
    await this.#write(head);
    const { pages } = this.#source;
    const step = this.#piecePages;
    for (let page = FIRST_PAGE; page < pages; page += step) {
      await this.#write(await this.#read(page, Math.min(step, pages - page)));
    }
  }

  async trees(meta: Buffer): Promise<void> {
    const tables = treeOfTables(meta);
    await this.#survey(tables);
    let count = FIRST_PAGE;
    for (const [page, isUsed] of this.#numbers.entries()) {
      if (isUsed) this.#numbers[page] = count++;
    }
    await this.#write(metasFor(meta, tables.root && this.#numberOf(tables.root), count));
    await this.#copyUsed();
  }

  /** Marks all pages of a tree, and of those below it. */
  async #survey(top: Tree): Promise<void> {
    const trees = [top];
    if (top.root !== null) this.#use(top.root, 1);
    for (let tree = trees.pop(); tree; tree = trees.pop()) {
      let level = tree.root === null ? [] : [tree.root];
      for (let depth = 1; level.length > 0; depth += 1) {
        // most leaves name no other pages, and need not be read for that
        if (depth === tree.depth && !tree.hasMore) break;
        const below: number[] = [];
        const references = {
          page: (number: number) => {
            below.push(number);
            return this.#use(number, 1);
          },
          value: (number: number, count: number) => this.#use(number, count),
          tree: (found: Tree) => {
            trees.push(found);
            // The root is marked here, so that an invalid number is rejected before it is written.
            return this.#use(found.root ?? 0, 1);
          },
        };
        await this.#eachOf(level, (page) => refer(page, references));
        level = below.sort((a, b) => a - b);
      }
    }
  }

  #use(number: number, count: number): number {
    const end = number + count;
    if (number < FIRST_PAGE || end > this.#numbers.length || count < 1)
      throw this.#source.damaged(`page ${number} is beyond its end`);
    for (let page = number; page < end; page += 1) {
      if (this.#numbers[page]) throw this.#source.damaged(`page ${page} is in use twice`);
    }
    this.#numbers.fill(1, number, end);
    return number;
  }

  /** Reads those pages, which are in rising order; neighbours together. */
  async #eachOf(numbers: readonly number[], look: (page: Buffer) => void): Promise<void> {
    const { pageBytes } = this.#source;
    for (let i = 0; i < numbers.length; ) {
      const first = numbers[i] as number;
      let end = i + 1;
      const isNear = (next = Number.POSITIVE_INFINITY) =>
        next - (numbers[end - 1] as number) <= GAP_PAGES && next < first + this.#piecePages;
      while (isNear(numbers[end])) end += 1;
      const bytes = await this.#read(first, (numbers[end - 1] as number) + 1 - first);
      for (; i < end; i += 1) {
        const at = ((numbers[i] as number) - first) * pageBytes;
        look(bytes.subarray(at, at + pageBytes));
      }
    }
  }

  async #copyUsed(): Promise<void> {
    const { pageBytes, pages } = this.#source;
    const references = {
      page: (number: number) => this.#numberOf(number),
      value: (number: number) => this.#numberOf(number),
      tree: ({ root }: Tree) => this.#numberOf(root ?? 0),
    };
    /** So many pages to come are the rest of a long value, and have no number to change. */
    let rest = 0;
    for (let first = this.#nextUsed(FIRST_PAGE); first < pages; ) {
      const end = Math.min(first + this.#piecePages, pages);
      const bytes = await this.#read(first, end - first);
      let filled = 0;
      for (let number = first; number < end; number += 1) {
        if (this.#numbers[number] === 0) continue;
        const at = (number - first) * pageBytes;
        const page = bytes.subarray(at, at + pageBytes);
        if (rest === 0) {
          if (!renumber(page, number, this.#numberOf(number)))
            throw this.#source.damaged(`page ${number} is another one`);
          rest = this.#checkedLength(page, number);
          refer(page, references);
        }
        rest -= 1;
        bytes.copyWithin(filled, at, at + pageBytes);
        filled += pageBytes;
      }
      await this.#write(bytes.subarray(0, filled));
      first = this.#nextUsed(end);
    }
  }

  /** Returns the number of pages that belong to page `number`, all of which must be in use. */
  #checkedLength(page: Buffer, number: number): number {
    const length = lengthOf(page);
    if (length === 1) return length;
    const used = this.#numbers.subarray(number, number + length);
    if (length > 0 && used.length === length && !used.includes(0)) return length;
    throw this.#source.damaged(`page ${number} has an invalid length of ${length} pages`);
  }

  #numberOf(page: number): number {
    const number = this.#numbers[page];
    if (!number) throw this.#source.damaged(`page ${page} is in use, and was free`);
    return number;
  }

  #nextUsed(from: number): number {
    const { pages } = this.#source;
    let page = from;
    while (page < pages && this.#numbers[page] === 0) page += 1;
    return page;
  }

  get #piecePages(): number {
    return PIECE_BYTES / this.#source.pageBytes;
  }

  /** Zeros take the place of what lies behind the end of the file: LMDB need not write its last pages. */
  async #read(page: number, count: number): Promise<Buffer> {
    const { pageBytes } = this.#source;
    const bytes = count * pageBytes;
    const { length } = await this.#file.read(page * pageBytes, bytes, this.#piece);
    return this.#piece.subarray(0, bytes).fill(0, length);
  }
}
