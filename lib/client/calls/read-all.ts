import { RaftmqError } from '../common/error.ts';
import { estimateChangeBytes } from '../common/estimate-bytes.ts';
import type * as Op from '../common/operations.ts';
import type { Arguments } from '../common/request.ts';
import { type CheckSize, limitToHeap, PAGE_ITEMS, readPages, type SendRequest } from './pages.ts';

type LeasedChange = Op.Change & { readonly lease?: number };
/** The arguments of a `range`. */
type Query = {
  readonly prefix?: string | null | undefined;
  readonly from?: string | null | undefined;
  readonly to?: string | null | undefined;
  readonly reverse?: boolean | undefined;
  readonly keysOnly?: boolean | undefined;
};

/** The page sizes of successive attempts. Fewer writes happen during a smaller page. */
const PAGE_SIZES = [PAGE_ITEMS, 1000, 500, 100, 100];
/** The memory of an entry beyond that of a change: its metadata, and its places in a map and a list. */
const ENTRY_BYTES = 96;

/**
 * Reads all keys of a range as of one revision. A node keeps no old versions, so after each
 * page the earlier pages are brought forward to its revision with `changes`. The retained changes
 * therefore need to cover only the time of one page.
 */
export async function readAll(
  request: SendRequest,
  query: Query,
  checkSize: CheckSize = limitToHeap('readAll'),
  op = 'readAll',
): Promise<Op.RangeResult> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await readAtOneRev(request, { ...query, limit: PAGE_SIZES[attempt - 1] }, checkSize);
    } catch (reason) {
      if (!(reason instanceof RaftmqError) || reason.code !== 'COMPACTED') throw reason;
      if (attempt < PAGE_SIZES.length) continue;
      const message =
        `cannot read the keys under ${JSON.stringify(findPrefix(query))} at one revision: in ${attempt} attempts, the writes ` +
        'during one page exceeded the retained changes; raise db.historyRevs or db.historyBytes, or read in pages with limit';
      throw new RaftmqError(op, { ...reason.reply, message });
    }
  }
}

async function readAtOneRev(
  request: SendRequest,
  query: Query & Arguments,
  checkSize: CheckSize,
): Promise<Op.RangeResult> {
  const readPage = (extra: Arguments) =>
    request('range', { ...query, ...extra }) as Promise<Op.RangeResult>;
  let page = await readPage({});
  if (!page.more) return page;
  const entries = new Entries(query);
  entries.append(page.entries);
  const filter = { prefix: findPrefix(query), withLeases: true };
  while (page.more) {
    checkSize(entries.bytes);
    const { key: lastKey } = page.entries.at(-1) as Op.KeyValue;
    const since = page.at;
    const rest = query.reverse ? { to: lastKey } : { from: `${lastKey}\0` };
    page = await readPage({ ...rest, read: 'stale', atLeast: since });
    // The new page already reflects the changes to the rest of the range.
    const done = query.reverse ? { ...query, from: lastKey } : { ...query, to: `${lastKey}\0` };
    for await (const { changes } of readChangePages(request, filter, since, page.at)) {
      for (const change of changes) if (isBetween(change.key, done)) entries.apply(change);
    }
    entries.append(page.entries);
  }
  return { ...page, entries: entries.list() };
}

/** Yields the changes with revisions in (`after`, `upTo`]. */
export async function* readChangePages(
  request: SendRequest,
  filter: Arguments,
  after: number,
  upTo: number,
): AsyncGenerator<Pick<Op.ChangesResult, 'changes'>> {
  if (after >= upTo) return;
  const read = async (since: number): Promise<Op.ChangesResult> => {
    const limit = Math.min(PAGE_ITEMS, upTo - since);
    const args = { ...filter, since, limit, read: 'stale', atLeast: upTo };
    return (await request('changes', args)) as Op.ChangesResult;
  };
  const next = ({ changes, more }: Op.ChangesResult): number | null => {
    const since = more ? (changes.at(-1) as Op.Change).rev : upTo;
    return since < upTo ? since : null;
  };
  for await (const { changes } of readPages(after, read, next))
    yield { changes: changes.filter(({ rev }) => rev <= upTo) };
}

/** The keys that have been read so far. */
class Entries {
  /** An estimate of their memory. */
  bytes = 0;
  readonly #byKey = new Map<string, Op.KeyValue>();
  readonly #query: Query;
  #isSorted = true;

  constructor(query: Query) {
    this.#query = query;
  }

  append(entries: readonly Op.KeyValue[]): void {
    for (const entry of entries) {
      this.#byKey.set(entry.key, entry);
      this.bytes += ENTRY_BYTES + estimateChangeBytes(entry);
    }
  }

  apply({ rev, key, value, deleted, lease }: LeasedChange): void {
    const old = this.#byKey.get(key);
    if (old) this.bytes -= ENTRY_BYTES + estimateChangeBytes(old);
    if (deleted) return void this.#byKey.delete(key);
    this.#isSorted &&= old !== undefined;
    const metadata = { rev, created: old?.created ?? rev, version: (old?.version ?? 0) + 1 };
    const entry = { key, ...(!this.#query.keysOnly && { value }), ...metadata } as Op.KeyValue;
    this.append([lease === undefined ? entry : { ...entry, lease }]);
  }

  list(): Op.KeyValue[] {
    const [list, sign] = [[...this.#byKey.values()], this.#query.reverse ? -1 : 1];
    return this.#isSorted ? list : list.sort((a, b) => sign * compareKeys(a.key, b.key));
  }
}

/** Returns a prefix of every key in the range, so that the changes to most other keys are not sent. */
function findPrefix({ prefix, from, to }: Query): string {
  const [first, end] = [[...(from ?? '')], [...(to ?? '')]];
  const length = first.findIndex((character, i) => character !== end[i]);
  return prefix || first.slice(0, length < 0 ? undefined : length).join('');
}

function isBetween(key: string, { from, to }: Query): boolean {
  return compareKeys(key, from ?? '') >= 0 && (to == null || compareKeys(key, to) < 0);
}

/** Compares keys in the order of their UTF-8 bytes, which is the order of their code points. */
function compareKeys(a: string, b: string): number {
  let i = 0;
  while (i < a.length && a.charCodeAt(i) === b.charCodeAt(i)) i += 1;
  return (a.codePointAt(i) ?? -1) - (b.codePointAt(i) ?? -1);
}
