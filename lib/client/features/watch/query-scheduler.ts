import { FILTER_ITEMS_MAX } from '../../../protocol/client/arguments.ts';
import type { Selector } from '../../../protocol/selectors.ts';
import type { Arguments } from '../../common/request.ts';
import { warn } from '../../common/warning.ts';
import { filterQuery, mergeQueries, splitReply } from './merged-queries.ts';
import type { ChangesPage, WatchQuery, WatchQueryReply } from './watch-state.ts';

/** The query of one watch, with the function that receives its reply. */
export type ScheduledQuery = {
  readonly query: WatchQuery;
  readonly selector: Selector;
  readonly isCancelled: () => boolean;
  readonly onReply: (reply: WatchQueryReply) => void;
};

/** A watch that did not ask for the changes in a merged reply, but can use them. */
export type Bystander = {
  readonly selector: Selector;
  readonly onPage: (page: ChangesPage) => void;
};

type SchedulerContext = {
  /** Sends a request, and resolves with its result or its error reply. */
  readonly send: (op: string, args: Arguments) => Promise<WatchQueryReply>;
  /** Returns the watches under `prefix` that can use the changes after `since`. */
  readonly findBystanders: (prefix: string, since: number) => readonly Bystander[];
};

/** The number of queries in flight beyond which further ones wait. */
const IN_FLIGHT_MAX = 16;
/** The size of the keys and prefixes in one request. */
const FILTER_BYTES_MAX = 256 << 10;
/** A poll sends a longer filter only if the revision has advanced, so an idle client stays cheap. */
const POLL_FILTER_ITEMS_MAX = 128;

/**
 * Sends the queries of all watches of a client. A node scans its change log for each `changes`
 * request, so when many watches need changes at once, as after a reconnect, one request serves them
 * all. It lists their keys and prefixes.
 *
 * If they are too many, it asks for their common prefix. That reply also goes
 * to the watches that have not asked yet, because each would fetch the same changes again.
 */
export class QueryScheduler {
  readonly #context: SchedulerContext;
  #inFlight = 0;
  #isSendScheduled = false;
  /** Merged queries run one at a time, because concurrent ones would fetch the same changes. */
  #isMergedInFlight = false;
  /** The waiting `CurrentRev` queries, `Changes` queries, and queries for keys. */
  #currentRevs: ScheduledQuery[] = [];
  #changes: ScheduledQuery[] = [];
  readonly #others = new Set<ScheduledQuery>();

  constructor(context: SchedulerContext) {
    this.#context = context;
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
      this.#start(this.#send(first.query), (reply) => {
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

  #sendOne({ query, selector, onReply }: ScheduledQuery): void {
    const isFiltered = query.kind === 'Changes';
    this.#start(this.#send(isFiltered ? filterQuery(query, [selector]) : query), onReply);
  }

  #sendMerged(group: ScheduledQuery[]): void {
    const isFiltered = group.length <= FILTER_ITEMS_MAX;
    if (isFiltered) this.#changes.push(...group.splice(countFitting(group)));
    const merged = mergeQueries(group.map(({ query }) => query));
    const selectors = group.map(({ selector }) => selector);
    this.#isMergedInFlight = true;
    const distribute = (reply: WatchQueryReply): void => {
      if (reply === null || !('changes' in reply)) {
        for (const { onReply } of group) onReply(reply);
        return;
      }
      const { prefix, since = 0 } = merged.args;
      const bystanders = isFiltered ? [] : this.#context.findBystanders(prefix, since);
      const pageFor = splitReply(reply, [...selectors, ...bystanders.map((it) => it.selector)]);
      for (const { selector, onReply } of group) onReply(pageFor(selector));
      for (const { selector, onPage } of bystanders) onPage(pageFor(selector));
    };
    const reply = isFiltered ? this.#sendFiltered(merged, selectors) : this.#send(merged);
    this.#start(reply, distribute, true);
  }

  async #sendFiltered(query: WatchQuery, selectors: readonly Selector[]): Promise<WatchQueryReply> {
    const { op, args, atLeast } = query;
    if (atLeast === null && selectors.length > POLL_FILTER_ITEMS_MAX) {
      const current = await this.#context.send(op, { ...args, since: Number.MAX_SAFE_INTEGER });
      if (current === null || !('at' in current) || current.at === args.since) return current;
    }
    return this.#send(filterQuery(query, selectors));
  }

  /** A filter only saves work, so a query is repeated without one that exceeds a limit of the node. */
  async #send({ op, args }: WatchQuery): Promise<WatchQueryReply> {
    const reply = await this.#context.send(op, args);
    const { keys, prefixes, ...unfiltered } = args;
    const code = reply !== null && 'code' in reply ? reply.code : null;
    const isRejected = (keys || prefixes) && (code === 'BAD_REQUEST' || code === 'TOO_LARGE');
    return isRejected ? this.#context.send(op, unfiltered) : reply;
  }

  #start(
    reply: Promise<WatchQueryReply>,
    onReply: ScheduledQuery['onReply'],
    isMerged = false,
  ): void {
    this.#inFlight += 1;
    reply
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

/** Returns how many of the first queries fit into one filter. */
function countFitting(queries: readonly ScheduledQuery[]): number {
  let bytes = 0;
  for (const [i, { selector }] of queries.entries()) {
    bytes += Buffer.byteLength(selector);
    if (bytes > FILTER_BYTES_MAX) return i;
  }
  return queries.length;
}
