import { formatBytes } from '../../util/bytes.ts';
import { type Arguments, clientError, type Result } from '../common/request.ts';

export type SendRequest = (op: string, args: Arguments) => Promise<Result>;

/** Receives the estimated memory of a growing result, and throws if that is too much. */
export type CheckSize = (bytes: number) => void;

/** Lets a result take a quarter of the heap, so that the call fails before the process does. */
export function limitToHeap(op: string): CheckSize {
  let bytesMax: number | undefined;
  return (bytes) => {
    bytesMax ??= estimateOldSpace() / 4;
    if (bytes <= bytesMax) return;
    const message =
      `the whole result needs more than ${formatBytes(bytesMax)}, its share of the heap; ` +
      'read it in pages with limit, select less, or raise --max-old-space-size';
    throw clientError(op, 'TOO_LARGE', message);
  };
}

/** V8 reports its limit including the young generation, which is most of a small heap and keeps nothing. */
function estimateOldSpace(): number {
  // Loading this module would slow the start of every client.
  const bytes = process.getBuiltinModule('node:v8').getHeapStatistics().heap_size_limit;
  return bytes - Math.min(bytes / 2, YOUNG_GENERATION_BYTES_MAX);
}

const YOUNG_GENERATION_BYTES_MAX = 192 << 20;

/**
 * The number of keys or changes that the library asks for at a time. The node builds a page in one
 * step and the client decodes it in one, so a larger page would make other work wait.
 */
export const PAGE_ITEMS = 2000;

/**
 * Yields the pages of a result that takes several requests.
 *
 * @param read Requests the page that starts at a cursor.
 * @param next Returns the cursor of the following page, or null after the last one.
 */
export async function* readPages<Cursor, Page>(
  first: Cursor,
  read: (cursor: Cursor) => Promise<Page>,
  next: (page: Page) => Cursor | null,
): AsyncGenerator<Page, void, undefined> {
  for (let cursor: Cursor | null = first; cursor !== null;) {
    const page = await read(cursor);
    // The consumer may change the page.
    cursor = next(page);
    yield page;
  }
}
