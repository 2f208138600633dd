import { fstatSync, writeSync } from 'node:fs';
import {
  estimateCommit,
  type FreeSpace,
  isFull,
  noSpaceError,
} from '../../storage/space/volume.ts';
import { attempt } from '../../util/attempt.ts';
import { openDescriptor, readAt, readMetaPage } from './file-checks.ts';
import {
  freeRuns,
  freeTree,
  HEADER_BYTES,
  NodeReader,
  OVERFLOW_VALUE,
  type PageRun,
  pageCountOf,
  transactionOf,
} from './page-format.ts';
import { CHECKSUM_BYTES } from './row-checksum.ts';

/** A shorter value fits in one page of any size. */
const ONE_PAGE_BYTES = 4096 - HEADER_BYTES;
const STANDARD_ERROR = 2;

/**
 * Keeps LMDB from attempting a commit that cannot fit, because it prints each failed write to standard
 * error, where the log goes. The number of free pages is not enough: a long value needs consecutive
 * ones, and those that the last commit freed are not available yet.
 */
export class CommitCheck {
  readonly #path: string;
  readonly #volume: FreeSpace | undefined;
  /** The size of the writes of the transaction, and of each value that may need several pages. */
  #bytes = 0;
  #longValues: number[] = [];
  /** The size of the last transaction that LMDB could not write, while the disk stays full. */
  #failedBytes = Number.POSITIVE_INFINITY;

  constructor(path: string, volume: FreeSpace | undefined) {
    this.#path = path;
    this.#volume = volume;
  }

  onBegin(): void {
    this.#bytes = 0;
    this.#longValues = [];
  }

  onWrite(key: Uint8Array, value: Uint8Array | null): void {
    const valueBytes = value ? value.length + CHECKSUM_BYTES : 0;
    this.#bytes += key.length + valueBytes;
    if (valueBytes > ONE_PAGE_BYTES) this.#longValues.push(valueBytes);
  }

  /** @throws {StorageError} FULL; {PageError} if the list of free pages is damaged. */
  requireSpace(): void {
    if (!this.#volume || this.#bytes === 0) return;
    const space = { freeBytes: this.#volume.freeBytes };
    if (!isFull(space)) this.#failedBytes = Number.POSITIVE_INFINITY;
    if (space.freeBytes >= estimateCommit(this.#bytes)) return;
    if (2 * this.#bytes <= this.#failedBytes && this.#mayFit(space)) return;
    throw noSpaceError(`write ${this.#path}`, space);
  }

  /**
   * A commit can still fail, because the disk may fill up after the check, and only LMDB knows how
   * many pages it has changed. Its message lacks a line break, which would spoil the next event.
   */
  onFailure(error: unknown): void {
    if (!(error instanceof Error && error.message.includes('Attempting to write page'))) return;
    this.#failedBytes = this.#bytes;
    // In a worker thread, `process.stderr` would write later. If this fails, the message was lost too.
    attempt(() => writeSync(STANDARD_ERROR, '\n'));
  }

  #mayFit({ freeBytes }: FreeSpace): boolean {
    const meta = readMetaPage(this.#path);
    const runs = measureRoom(this.#path, meta, freeBytes);
    let otherBytes = this.#bytes;
    for (const bytes of this.#longValues) {
      const pages = Math.ceil((HEADER_BYTES + bytes) / meta.length);
      const index = runs.findIndex((count) => count >= pages);
      if (index < 0) return false;
      runs[index] = (runs[index] as number) - pages;
      otherBytes -= bytes;
    }
    const pagesLeft = runs.reduce((sum, count) => sum + count);
    return pagesLeft * meta.length >= estimateCommit(otherBytes);
  }
}

/** Returns the lengths of the runs of pages that a commit can use. The last is the end of the file. */
function measureRoom(path: string, meta: Buffer, freeBytes: number): number[] {
  using file = openDescriptor(path, 'r');
  const { root, depth } = freeTree(meta);
  const runs = root === null ? [] : [...readFreeRuns(file.fd, meta, root, depth)];
  const lengths: number[] = [];
  let end = 0;
  for (const { first, count } of runs.sort((a, b) => a.first - b.first)) {
    lengths.push(count + (first === end ? (lengths.pop() ?? 0) : 0));
    end = first + count;
  }
  const atEnd = Math.floor((fstatSync(file.fd).size + freeBytes) / meta.length) - pageCountOf(meta);
  return [...lengths.sort((a, b) => a - b), Math.max(0, atEnd)];
}

function* readFreeRuns(fd: number, meta: Buffer, page: number, depth: number): Iterable<PageRun> {
  const read = (first: number, bytes: number): Buffer => readAt(fd, first * meta.length, bytes);
  const node = new NodeReader(read(page, meta.length));
  for (let i = 0; i < node.count; i += 1) {
    const { key, keyEnd, end, valueKind, valueBytes } = node.moveTo(i);
    if (depth > 1) yield* readFreeRuns(fd, meta, node.childPage, depth - 1);
    else if (key.readBigUInt64LE() >= transactionOf(meta)) return;
    else if (valueKind === OVERFLOW_VALUE) {
      const pages = read(node.overflowPages.first, HEADER_BYTES + valueBytes);
      yield* freeRuns(pages.subarray(HEADER_BYTES));
    } else yield* freeRuns(node.page.subarray(keyEnd, end));
  }
}
