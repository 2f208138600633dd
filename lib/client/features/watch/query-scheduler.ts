import type { Change, ChangesResult } from '../../common/operations.ts';
import type { Arguments } from '../../common/request.ts';
import { warn } from '../../common/warning.ts';
import {
  type ChangesPage,
  readOptions,
  type WatchQuery,
  type WatchQueryReply,
} from './watch-state.ts';

/** The query of one watch, with the function that receives its reply. */
export type ScheduledQuery = {
  readonly query: WatchQuery;
  readonly isCancelled: () => boolean;
  readonly onReply: (reply: WatchQueryReply) => void;
};

/** Sends a request, and resolves with its result or its error reply. */
type Send = (op: string, args: Arguments) => Promise<WatchQueryReply>;

/** A watch that did not ask for the changes in a merged reply, but can use them. */
export type Bystander = { readonly prefix: string; readonly onPage: (page: ChangesPage) => void };

/** Returns the watches under `prefix` that can use the changes after `since`. */
type FindBystanders = (prefix: string, since: number) => readonly Bystander[];

/** The number of queries in flight beyond which further ones wait. */
const IN_FLIGHT_MAX = 16;

/**
 * Sends the queries of all watches of a client. A node scans its change log for each `changes`
 * request, so when many watches need changes at once, as after a reconnect, one request for their
 * common prefix serves them all.
 *
 * After a node has dropped events, the watches find out in groups. A merged reply therefore also
 * goes to those that have not asked yet. Otherwise each group would fetch the changes of all groups.
 */
export class QueryScheduler {
  readonly #send: Send;
  readonly #findBystanders: FindBystanders;
  #inFlight = 0;
  #isSendScheduled = false;
  /** Merged queries run one at a time, because concurrent ones would fetch the same changes. */
  #isMergedInFlight = false;
  /** The waiting `CurrentRev` queries, `Changes` queries, and queries for keys. */
  #currentRevs: ScheduledQuery[] = [];
  #changes: ScheduledQuery[] = [];
  readonly #others = new Set<ScheduledQuery>();

  constructor(send: Send, findBystanders: FindBystanders) {
    this.#send = send;
    this.#findBystanders = findBystanders;
  }

  schedule(scheduled: ScheduledQuery): void {
    const { kind } = scheduled.query;
    if (kind === 'CurrentRev') this.#currentRevs.push(scheduled);
    else if (kind === 'Changes') this.#changes.push(scheduled);
    else this.#others.add(scheduled);
    if (this.#isSendScheduled || this.#inFlight >= IN_FLIGHT_MAX) return;
    // The delay lets a burst of queries be merged from its first one.
    this.#isSendScheduled = true;
    void Promise.resolve().then(() => {
      this.#isSendScheduled = false;
      this.#sendWaiting();
    });
  }

  #sendWaiting(): void {
    const currentRevs = this.#currentRevs.splice(0).filter(isWanted);
    const [first] = currentRevs;
    if (first) {
      this.#start(first.query, (reply) => {
        for (const { onReply } of currentRevs) onReply(reply);
      });
    }
    const changes = this.#isMergedInFlight ? [] : this.#changes.splice(0).filter(isWanted);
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
    const merged = mergeQueries(group.map(({ query }) => query));
    this.#isMergedInFlight = true;
    const distribute = (reply: WatchQueryReply): void => {
      if (reply === null || !('changes' in reply)) {
        for (const { onReply } of group) onReply(reply);
        return;
      }
      const bystanders = this.#findBystanders(merged.args.prefix, merged.args.since ?? 0);
      const receivers = [...group.map(({ query }) => query.args), ...bystanders];
      const pageFor = splitReply(
        reply,
        receivers.map(({ prefix }) => prefix),
      );
      for (const { query, onReply } of group) onReply(pageFor(query.args.prefix));
      for (const { prefix, onPage } of bystanders) onPage(pageFor(prefix));
    };
    this.#start(merged, distribute, true);
  }

  #start({ op, args }: WatchQuery, onReply: ScheduledQuery['onReply'], isMerged = false): void {
    this.#inFlight += 1;
    this.#send(op, args)
      .then(onReply)
      .catch(warn)
      .finally(() => {
        this.#inFlight -= 1;
        if (isMerged) this.#isMergedInFlight = false;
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

/** Returns a function that extracts the page for one of `prefixes` from a merged reply. */
function splitReply(
  { changes, at, more, boundaries, gaps }: ChangesResult,
  prefixes: readonly string[],
): (prefix: string) => ChangesPage {
  const byPrefix = new Map(prefixes.map((prefix) => [prefix, [] as Change[]]));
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
  return (prefix) => {
    const own = byPrefix.get(prefix) ?? [];
    // `continues` refers to the common prefix, so recompute it for the prefix of this watch.
    const marked = own.map((change, i): Change => {
      const { continues, ...plain } = change;
      const end = entryEnds.get(change) as number;
      const isLast = end < (own[i + 1]?.rev ?? Number.MAX_SAFE_INTEGER);
      return isLast ? plain : change;
    });
    return {
      changes: marked,
      at,
      more,
      upTo,
      ...(boundaries && { boundaries }),
      ...(gaps && { gaps }),
    };
  };
}
