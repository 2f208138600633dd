import { statSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import type { DiskFile } from '../../storage/fs/disk.ts';
import { withFile } from '../../storage/fs/files.ts';
import { readOnlyDisk } from '../../storage/fs/node-disk.ts';
import { corruptionError } from './errors.ts';
import { findHeaderError, readMetaPage } from './file-checks.ts';
import { PageError, type PageRun, pageCountOf } from './page-format.ts';

/** The amount read at a time. Processing it takes a few milliseconds. */
const CHUNK_BYTES = 1 << 20;
/**
 * Pages that are at most this far apart are fetched in a single read. On a busy node, each read waits
 * for an event loop iteration.
 */
const MAX_GAP_PAGES = 32;
/** The most reads that are started at once. The syncs of the log share the thread pool with them. */
const CONCURRENT_READS = 32;

/**
 * An LMDB file. LMDB may write to it while it is being read, but not to the pages that are in use
 * at the start.
 */
export type PageSource = {
  readonly path: string;
  /** Creates the error to throw if the file is corrupt. The default is `corruptionError`. */
  readonly damaged?: (reason: string) => Error;
  /** Called before each read. It throws in order to abort the work. */
  readonly throwIfAborted?: () => void;
};

/**
 * Opens a file for `work`. The meta page is read synchronously, so `work` sees the state at the
 * time of the call.
 */
export async function readPages<T>(
  {
    path,
    damaged = (reason) => corruptionError(path, reason),
    throwIfAborted = () => {},
  }: PageSource,
  work: (reader: PageReader) => Promise<T>,
): Promise<T> {
  const headerError = findHeaderError(path);
  if (headerError !== null) throw damaged(headerError);
  const meta = readMetaPage(path);
  try {
    const disk = readOnlyDisk(dirname(path));
    return await withFile(disk, basename(path), (file) =>
      work(new PageReader(file, meta, throwIfAborted)),
    );
  } catch (error) {
    if (!(error instanceof PageError)) throw error;
    // An intact file can be short too, because LMDB may leave free pages at its end unwritten.
    const isShort = statSync(path).size < pageCountOf(meta) * meta.length;
    throw damaged(isShort ? `the file is truncated: ${error.message}` : error.message);
  }
}

/** Returns the page numbers in a map in ascending order. */
export function sortedKeys(pages: ReadonlyMap<number, unknown>): Uint32Array {
  return new Uint32Array([...pages.keys()]).sort();
}

/** Reads the pages of an LMDB file without LMDB, which would crash on a damaged one. */
export class PageReader {
  readonly meta: Buffer;
  readonly pageBytes: number;
  /** The number of pages, including free ones. */
  readonly pageCount: number;
  readonly chunkPages: number;
  readonly #file: DiskFile;
  readonly #throwIfAborted: () => void;
  #chunk = Buffer.allocUnsafeSlow(CHUNK_BYTES);

  constructor(file: DiskFile, meta: Buffer, throwIfAborted: () => void) {
    this.#file = file;
    this.#throwIfAborted = throwIfAborted;
    this.meta = meta;
    this.pageBytes = meta.length;
    this.pageCount = pageCountOf(meta);
    this.chunkPages = CHUNK_BYTES / this.pageBytes;
  }

  /**
   * Reads pages into a buffer that is valid until the next read. LMDB may leave the last pages
   * unwritten, so data past the end of the file reads as zeros.
   */
  read(first: number, count: number): Promise<Buffer> {
    const bytes = count * this.pageBytes;
    if (bytes > this.#chunk.length) this.#chunk = Buffer.allocUnsafeSlow(bytes);
    return this.readInto(this.#chunk.subarray(0, bytes), first);
  }

  /** Like `read`, but fills the caller's buffer. */
  async readInto(target: Buffer, first: number): Promise<Buffer> {
    this.#throwIfAborted();
    const { length } = await this.#file.read(first * this.pageBytes, target.length, target);
    return target.fill(0, length);
  }

  /**
   * Visits runs of pages in file order, and reads nearby ones together.
   *
   * @param runs The runs by their first page. They must not overlap.
   */
  async forEach<Run extends { readonly count: number }>(
    runs: ReadonlyMap<number, Run>,
    visit: (bytes: Buffer, first: number, run: Run) => void,
  ): Promise<void> {
    const firsts = sortedKeys(runs);
    const endOf = (first: number): number => first + (runs.get(first) as Run).count;
    for (let i = 0; i < firsts.length;) {
      const start = firsts[i] as number;
      let [next, end] = [i + 1, endOf(start)];
      for (; next < firsts.length; next += 1) {
        const first = firsts[next] as number;
        if (first - end > MAX_GAP_PAGES || endOf(first) - start > this.chunkPages) break;
        end = endOf(first);
      }
      const bytes = await this.read(start, end - start);
      for (const first of firsts.subarray(i, next)) {
        const [from, to] = [first - start, endOf(first) - start];
        const run = bytes.subarray(from * this.pageBytes, to * this.pageBytes);
        visit(run, first, runs.get(first) as Run);
      }
      i = next;
    }
  }
}

/** Reads runs of pages in a given order. They may be scattered, so it reads several at once. */
export class RunReader {
  readonly #reader: PageReader;
  #buffer = Buffer.alloc(0);

  constructor(reader: PageReader) {
    this.#reader = reader;
  }

  /** Yields the runs in batches. The bytes of a batch are valid until the next one is read. */
  async *read<Run extends PageRun>(
    runs: readonly Run[],
  ): AsyncIterable<readonly { readonly run: Run; readonly bytes: Buffer }[]> {
    const { chunkPages, pageBytes } = this.#reader;
    for (let next = 0; next < runs.length;) {
      const batch: { readonly run: Run; readonly at: number }[] = [];
      const reads: { readonly first: number; count: number; readonly at: number }[] = [];
      let pages = 0;
      while (next < runs.length && pages < chunkPages && reads.length < CONCURRENT_READS) {
        const [run, last] = [runs[next++] as Run, reads.at(-1)];
        if (last && last.first + last.count === run.first) last.count += run.count;
        else reads.push({ first: run.first, count: run.count, at: pages });
        batch.push({ run, at: pages });
        pages += run.count;
      }
      if (pages * pageBytes > this.#buffer.length) this.#buffer = Buffer.alloc(pages * pageBytes);
      const slice = (at: number, count: number): Buffer =>
        this.#buffer.subarray(at * pageBytes, (at + count) * pageBytes);
      // The file is closed after a failure, so all reads must have ended by then.
      const results = await Promise.allSettled(
        reads.map(({ first, count, at }) => this.#reader.readInto(slice(at, count), first)),
      );
      for (const result of results) if (result.status === 'rejected') throw result.reason;
      yield batch.map(({ run, at }) => ({ run, bytes: slice(at, run.count) }));
    }
  }
}
