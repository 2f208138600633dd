import { RaftmqError } from '../common/error.ts';
import type * as Op from '../common/operations.ts';
import type { Arguments, Result } from '../common/request.ts';
import { PAGE_ITEMS, readPages } from './pages.ts';

type SendRequest = (op: string, args: Arguments) => Promise<Result>;
type LeasedChange = Op.Change & { readonly lease?: number };
type Entries = Map<string, Op.KeyValue>;

/** The page sizes of successive attempts. Fewer writes happen during a smaller page. */
const PAGE_SIZES = [PAGE_ITEMS, 1000, 500, 100, 100];

/**
 * Reads all keys under a prefix as of one revision. A node keeps no old versions, so after each
 * page the earlier pages are brought forward to its revision with `changes`. The retained changes
 * therefore need to cover only the time of one page.
 */
export async function readAll(
  request: SendRequest,
  { prefix = '', ...readOptions }: Op.ReadAllOptions,
): Promise<Op.ReadAllResult> {
  for (let attempt = 1; ; attempt += 1) {
    const firstPage = { ...readOptions, prefix, limit: PAGE_SIZES[attempt - 1] };
    try {
      return await readAtOneRev(request, firstPage);
    } catch (reason) {
      if (!(reason instanceof RaftmqError) || reason.code !== 'COMPACTED') throw reason;
      if (attempt < PAGE_SIZES.length) continue;
      const message =
        `cannot read the prefix ${JSON.stringify(prefix)} at one revision: in ${attempt} attempts, ` +
        'the writes during one page exceeded the retained changes; raise db.historyRevs or db.historyBytes';
      throw new RaftmqError('readAll', { ...reason.reply, message });
    }
  }
}

async function readAtOneRev(
  request: SendRequest,
  args: Arguments & { readonly prefix: string },
): Promise<Op.ReadAllResult> {
  const readPage = (extra: Arguments) =>
    request('range', { ...args, ...extra }) as Promise<Op.RangeResult>;
  let page = await readPage({});
  if (!page.more) return { entries: page.entries, at: page.at };
  const entries: Entries = new Map(page.entries.map((entry) => [entry.key, entry]));
  let isSorted = true;
  while (page.more) {
    const { key: lastKey } = page.entries.at(-1) as Op.KeyValue;
    const since = page.at;
    page = await readPage({ from: `${lastKey}\0`, read: 'stale', atLeast: since });
    for await (const change of readChanges(request, args.prefix, since, page.at)) {
      // The new page already reflects the changes to later keys.
      if (compareKeys(change.key, lastKey) > 0) continue;
      if (!change.deleted && !entries.has(change.key)) isSorted = false;
      applyChange(entries, change);
    }
    for (const entry of page.entries) entries.set(entry.key, entry);
  }
  const list = [...entries.values()];
  return { entries: isSorted ? list : list.sort((a, b) => compareKeys(a.key, b.key)), at: page.at };
}

/** Yields the changes with revisions in (`after`, `upTo`]. */
async function* readChanges(
  request: SendRequest,
  prefix: string,
  after: number,
  upTo: number,
): AsyncGenerator<LeasedChange> {
  if (after >= upTo) return;
  const read = async (since: number): Promise<Op.ChangesResult> => {
    const limit = Math.min(PAGE_ITEMS, upTo - since);
    const args = { since, prefix, limit, withLeases: true, read: 'stale', atLeast: upTo };
    return (await request('changes', args)) as Op.ChangesResult;
  };
  const next = ({ changes, more }: Op.ChangesResult): number | null => {
    const since = more ? (changes.at(-1) as Op.Change).rev : upTo;
    return since < upTo ? since : null;
  };
  for await (const { changes } of readPages(after, read, next))
    yield* changes.filter(({ rev }) => rev <= upTo);
}

function applyChange(entries: Entries, { rev, key, value, deleted, lease }: LeasedChange): void {
  if (deleted) entries.delete(key);
  else {
    const { created = rev, version = 0 } = entries.get(key) ?? {};
    const entry = { key, value, rev, created, version: version + 1 };
    entries.set(key, lease === undefined ? entry : { ...entry, lease });
  }
}

/** Compares keys in the order of their UTF-8 bytes, which is the order of their code points. */
function compareKeys(a: string, b: string): number {
  let i = 0;
  while (i < a.length && a.charCodeAt(i) === b.charCodeAt(i)) i += 1;
  return (a.codePointAt(i) ?? -1) - (b.codePointAt(i) ?? -1);
}
