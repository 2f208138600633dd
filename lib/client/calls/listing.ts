import { estimateBytes } from '../common/estimate-bytes.ts';
import type * as Op from '../common/operations.ts';
import type { Arguments, Result } from '../common/request.ts';
import { type CheckSize, limitToHeap, readPages, type SendRequest } from './pages.ts';
import { readAll, readChangePages } from './read-all.ts';

type Listing = {
  /** The field of a reply that holds its items. */
  readonly field: string;
  /** Returns the arguments that select the page after `page`, whose last item is `last`. */
  readonly after: (last: Result, page: Result) => Arguments;
};

/** The listings that have no revisions, so that an item can change between two of their pages. */
const LISTINGS: Readonly<Record<string, Listing>> = {
  'lease.list': { field: 'leases', after: ({ lease }) => ({ from: Number(lease) + 1 }) },
  'queue.list': { field: 'queues', after: ({ queue }) => ({ from: `${queue}\0` }) },
  'queue.groups': { field: 'groups', after: (_, { next }) => ({ from: next }) },
  'queue.dead': { field: 'jobs', after: ({ id }) => ({ from: Number(id) + 1 }) },
  'queue.jobs': { field: 'jobs', after: (_, { next }) => ({ after: next, offset: undefined }) },
};

/** Returns whether a request asks for a whole listing, of which a node would return one page. */
export function isUnlimitedListing(op: string, { limit, countOnly }: Arguments): boolean {
  const isListing = op === 'range' || op === 'changes' || Object.hasOwn(LISTINGS, op);
  return isListing && limit == null && countOnly !== true;
}

/**
 * Reads all pages of a listing, and returns them as one reply.
 *
 * @param checkSize It is called only for a result of several pages.
 */
export async function readListing(
  request: SendRequest,
  op: string,
  args: Arguments,
  checkSize: CheckSize = limitToHeap(op),
): Promise<Result> {
  if (op === 'range') return await readAll(request, args, checkSize, op);
  const first = await request(op, args);
  if (!hasMore(first)) return first;
  const field = LISTINGS[op]?.field ?? 'changes';
  const lists = [first[field] as readonly Result[]];
  let bytes = estimateBytes(lists);
  for await (const page of readRest(request, op, args, first)) {
    const items = page[field] as readonly Result[];
    bytes += estimateBytes(items);
    checkSize(bytes);
    lists.push(items);
  }
  return {
    ...first,
    [field]: lists.flat(),
    ...('next' in first ? { next: null } : { more: false }),
  };
}

function hasMore({ more, next }: Result): boolean {
  return more === true || typeof next === 'string';
}

/** Yields the pages after `first`. Changes end at its revision, so that writers cannot prolong them. */
function readRest(
  request: SendRequest,
  op: string,
  args: Arguments,
  first: Result,
): AsyncIterable<Result> {
  const listing = LISTINGS[op];
  if (listing === undefined) {
    const { changes, at } = first as Op.ChangesResult;
    return readChangePages(request, args, (changes.at(-1) as Op.Change).rev, at);
  }
  const after = (page: Result): Arguments =>
    listing.after((page[listing.field] as readonly Result[]).at(-1) as Result, page);
  return readPages(
    after(first),
    (cursor) => request(op, { ...args, ...cursor }),
    (page) => (hasMore(page) ? after(page) : null),
  );
}
