/** Combines the `changes` queries of several watches, and splits the reply. */
import {
  type Selector,
  SelectorMap,
  selectorKind,
  selectorText,
} from '../../../protocol/selectors.ts';
import type { Change, ChangesResult } from '../../common/operations.ts';
import { type ChangesPage, readOptions, type WatchQuery } from './watch-state.ts';

/** Restricts a query of the kind `Changes` to the keys of `selectors`. */
export function filterQuery(query: WatchQuery, selectors: readonly Selector[]): WatchQuery {
  if (selectors.includes(query.args.prefix)) return query;
  const [keys, prefixes]: [string[], string[]] = [[], []];
  for (const selector of new Set(selectors))
    (selectorKind(selector) === 'key' ? keys : prefixes).push(selectorText(selector));
  return { ...query, args: { ...query.args, keys, prefixes } };
}

/** Returns one query that covers all of `queries`, which are of the kind `Changes`. */
export function mergeQueries(queries: readonly WatchQuery[]): WatchQuery {
  const first = queries[0] as WatchQuery;
  let { prefix, since = 0 } = first.args;
  let { atLeast } = first;
  for (const { args, atLeast: needed } of queries) {
    while (!args.prefix.startsWith(prefix) || !prefix.isWellFormed()) prefix = prefix.slice(0, -1);
    since = Math.min(since, args.since ?? 0);
    atLeast = atLeast === null || needed === null ? null : Math.max(atLeast, needed);
  }
  const args = { since, prefix, limit: first.args['limit'], ...readOptions(atLeast) };
  return { ...first, args, atLeast };
}

/** Returns a function that extracts the page for one of `selectors` from a merged reply. */
export function splitReply(
  { changes, at, more, boundaries, gaps }: ChangesResult,
  selectors: readonly Selector[],
): (selector: Selector) => ChangesPage {
  const bySelector = new SelectorMap<Change[]>();
  if (changes.length > 0) for (const selector of selectors) bySelector.set(selector, []);
  const entryEnds = new Map<Change, number>();
  let entryEnd = Number.POSITIVE_INFINITY;
  for (const change of changes.toReversed()) {
    if (!change.continues) entryEnd = change.rev;
    entryEnds.set(change, entryEnd);
  }
  for (const change of changes) for (const own of bySelector.match(change.key)) own.push(change);
  const upTo = more ? changes.at(-1)?.rev : undefined;
  return (selector) => {
    const own = bySelector.get(selector) ?? [];
    // `continues` refers to the merged query, so recompute it for the keys of this watch.
    const flagged = own.map((change, i): Change => {
      const { continues, ...plain } = change;
      const end = entryEnds.get(change) as number;
      const isLast = end < (own[i + 1]?.rev ?? Number.MAX_SAFE_INTEGER);
      return isLast ? plain : change;
    });
    return {
      changes: flagged,
      at,
      more,
      upTo,
      ...(boundaries && { boundaries }),
      ...(gaps && { gaps }),
    };
  };
}
