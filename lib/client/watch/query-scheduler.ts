import type { Change, ChangesResult } from '../operations.ts';
import type { Arguments } from '../request.ts';
import { warn } from '../warning.ts';
import { readOptions, type WatchQuery, type WatchQueryReply } from './watch-state.ts';

/** The query of one watch, with the function that receives its reply. */
export type ScheduledQuery = {
  readonly query: WatchQuery;
  readonly isCancelled: () => boolean;
  readonly onReply: (reply: WatchQueryReply) => void;
};

/** Sends a request, and resolves with its result or its error reply. */
type Send = (op: string, args: Arguments) => Promise<WatchQueryReply>;

/** The number of queries in flight beyond which further ones wait. */
const IN_FLIGHT_MAX = 16;

/**
 * Sends the queries of all watches of a client. A node scans its change log for each `changes`
 * request, so when many watches need changes at once, as after a reconnect, one request for their
 * common prefix serves them all. The watches also cannot use up the client's `pendingMax`.
 */
export class QueryScheduler {
  readonly #send: Send;
  #inFlight = 0;
  /** The waiting `CurrentRev` queries, `Changes` queries, and queries for keys. */
  #currentRevs: ScheduledQuery[] = [];
  #changes: ScheduledQuery[] = [];
  readonly #others = new Set<ScheduledQuery>();

  constructor(send: Send) {
    this.#send = send;
  }

  schedule(scheduled: ScheduledQuery): void {
    const { kind } = scheduled.query;
    if (this.#inFlight < IN_FLIGHT_MAX) this.#sendOne(scheduled);
    else if (kind === 'CurrentRev') this.#currentRevs.push(scheduled);
    else if (kind === 'Changes') this.#changes.push(scheduled);
    else this.#others.add(scheduled);
  }

  #sendWaiting(): void {
    const currentRevs = this.#currentRevs.splice(0).filter(isWanted);
    const [first] = currentRevs;
    if (first) {
      this.#start(first.query, (reply) => {
        for (const { onReply } of currentRevs) onReply(reply);
      });
    }
    const changes = this.#changes.splice(0).filter(isWanted);
    if (changes.length > IN_FLIGHT_MAX) this.#sendMerged(changes);
    else for (const scheduled of changes) this.#sendOne(scheduled);
    for (const scheduled of this.#others) {
      if (this.#inFlight >= IN_FLIGHT_MAX) break;
      this.#others.delete(scheduled);
      if (isWanted(scheduled)) this.#sendOne(scheduled);
    }
  }

  #sendOne({ query, onReply }: ScheduledQuery): void {
    this.#start(query, onReply);
  }

  #sendMerged(group: readonly ScheduledQuery[]): void {
    const queries = group.map(({ query }) => query);
    this.#start(mergeQueries(queries), (reply) => {
      const replyFor = splitReply(reply, queries);
      for (const { query, onReply } of group) onReply(replyFor(query));
    });
  }

  #start({ op, args }: WatchQuery, onReply: ScheduledQuery['onReply']): void {
    this.#inFlight += 1;
    this.#send(op, args)
      .then(onReply)
      .catch(warn)
      .finally(() => {
        this.#inFlight -= 1;
        this.#sendWaiting();
      });
  }
}

function isWanted({ isCancelled }: ScheduledQuery): boolean {
  return !isCancelled();
}

/** Returns one query that covers all of `queries`, which are of the kind `Changes`. */
function mergeQueries(queries: readonly WatchQuery[]): WatchQuery {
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

/** Returns a function that extracts the reply to one query from the reply to the merged query. */
function splitReply(
  reply: WatchQueryReply,
  queries: readonly WatchQuery[],
): (query: WatchQuery) => WatchQueryReply {
  if (reply === null || !('changes' in reply)) return () => reply;
  const { changes, at, more, boundaries } = reply as ChangesResult;
  const byPrefix = new Map(queries.map(({ args }) => [args.prefix, [] as Change[]]));
  const lengths = new Set([...byPrefix.keys()].map(({ length }) => length));
  const entryEnds = new Map<Change, number>();
  let entryEnd = Number.POSITIVE_INFINITY;
  for (const change of changes.toReversed()) {
    if (!change.continues) entryEnd = change.rev;
    entryEnds.set(change, entryEnd);
  }
  for (const change of changes) {
    for (const length of lengths)
      if (length <= change.key.length) byPrefix.get(change.key.slice(0, length))?.push(change);
  }
  const upTo = more ? changes.at(-1)?.rev : undefined;
  return ({ args }) => {
    const own = byPrefix.get(args.prefix) ?? [];
    // `continues` refers to the common prefix, so recompute it for the prefix of this watch.
    const marked = own.map((change, i): Change => {
      const { continues, ...plain } = change;
      const end = entryEnds.get(change) as number;
      const isLast = end < (own[i + 1]?.rev ?? Number.MAX_SAFE_INTEGER);
      return isLast ? plain : change;
    });
    return { changes: marked, at, more, upTo, ...(boundaries && { boundaries }) };
  };
}
