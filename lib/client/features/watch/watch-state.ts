import { describeGap, findGap, type RevisionGap } from '../../../protocol/client/revision-gaps.ts';
import { copyDecoded } from '../../../protocol/msgpack/copy.ts';
import { PAGE_ITEMS } from '../../calls/pages.ts';
import { type ClientErrorReply, clientErrorReply } from '../../common/error.ts';
import { policyOf } from '../../common/error-policy.ts';
import { estimateChangeBytes } from '../../common/estimate-bytes.ts';
import type { Change, ChangesResult, RangeResult } from '../../common/operations.ts';
import type { WatchSettings } from '../../common/options.ts';
import type { Arguments } from '../../common/request.ts';
import type { AnyItem } from './items.ts';
import { extractEntryEnds, type RevisionRange } from './revision-range.ts';
import { ChangeSequencer, RANGE_OVERHEAD_BYTES } from './sequence.ts';

/** A request that a watch needs to send to the cluster. */
export type WatchQuery = {
  /**
   * `CurrentRev` fetches the latest revision, which covers every acknowledged write. `Changes`
   * fetches the changes after `since`. `Keys` fetches a page of the current keys. `Key` fetches the
   * watched key, to see whether the compacted changes affected it.
   */
  readonly kind: 'CurrentRev' | 'Changes' | 'Keys' | 'Key';
  readonly op: 'changes' | 'range';
  readonly args: Arguments & {
    readonly prefix: string;
    readonly since?: number;
    readonly from?: string | undefined;
    readonly to?: string;
  };
  /** Any node that has reached this revision may reply. Null requires a linearizable read. */
  readonly atLeast: number | null;
};

/** A page of changes. If `more` is set, it covers the revisions up to `upTo` or its last change. */
export type ChangesPage = ChangesResult & { readonly upTo?: number | undefined };

/** The state of the event subscription that a client's watches share. */
export type FeedStatus = {
  /** The time between two progress notifications for one prefix. */
  readonly everyMs: number;
  /** Whether connecting to the event ports keeps failing, as it does through a forwarded port. */
  readonly isUnreachable: boolean;
};

export const DEFAULT_FEED: FeedStatus = { everyMs: 0, isUnreachable: false };

/** The result of a query, its error reply, or null if no reply arrived. */
export type WatchQueryReply =
  Pick<ChangesResult, 'at'> | ChangesPage | RangeResult | ClientErrorReply | null;

export type WatchStateOptions = Omit<WatchSettings, 'prefix' | 'signal'> & {
  /** For a single key it is the key itself. Its queries may also return the longer keys. */
  readonly prefix: string;
  readonly deliver: (item: AnyItem, bytes: number) => void;
  /**
   * Called when the items so far describe the keys at one revision, which means that they end
   * neither inside a log entry nor inside a key scan. It may be called again without a new item.
   */
  readonly onBoundary?: () => void;
  /** Called when the watch ends because its changes are unavailable or a fatal error occurred. */
  readonly onFailure: (errorReply: ClientErrorReply) => void;
};

/** A watch that receives no events for this long queries for changes. */
export const IDLE_POLL_MS = 1000;
/** The polling interval while no event port can be reached. */
const UNREACHABLE_POLL_MS = 200;
/** The time to wait for the events of a known revision before querying for them. */
const EVENT_GRACE_MS = 500;
const RETRY_DELAY_MS = 200;

/** A scan of all keys in progress. `oldest` is null for the initial scan. */
type KeyScan = {
  /** The revision of the first page, or null until that page arrives. */
  rev: number | null;
  /** The key at which the next page starts. */
  from?: string;
  readonly oldest: number | null;
  /** The highest revision at which a page was read. */
  at: number;
  /** The ranges received during the scan. Their changes could be compacted before it ends. */
  readonly ranges: RevisionRange[];
  rangeBytes: number;
};

function createScan(oldest: number | null): KeyScan {
  return { rev: null, oldest, at: 0, ranges: [], rangeBytes: 0 };
}

function toRange(since: number, page: ChangesPage): RevisionRange {
  const { at, more } = page;
  const { changes, ends } = extractEntryEnds(page.changes, page.boundaries === true);
  // A lagging node covers only the revisions up to its own.
  const upTo = more ? (page.upTo ?? changes.at(-1)?.rev ?? since) : at;
  // A node serves reads only between log entries.
  if (!more) ends.push(at);
  return { after: since, upTo, changes, ends, bytes: 0 };
}

/** The watches of a client share events and replies, so each consumer gets a copy that it may change. */
function copyChange(change: Change): Change {
  return change.deleted ? { ...change } : { ...change, value: copyDecoded(change.value) };
}

/** Committed changes are the same on every node, so a stale read at `atLeast` is sufficient. */
export function readOptions(atLeast: number | null): Arguments {
  return atLeast === null ? { read: 'linearizable' } : { read: 'stale', atLeast };
}

/**
 * The state machine of one watch, without sockets or timers. It consumes revision ranges, delivers
 * items, and requests one query at a time through `nextQuery`.
 *
 *     CurrentRev ─► following ⇄ Changes
 *                       ▲          │ compacted
 *                       └── Keys ◄─┘
 *
 * `ChangeSequencer` delivers each change once and in order; this class decides when to fetch the
 * missing ones. Memory is bounded: while the consumer's buffer is full, events are dropped, and
 * their changes are fetched later.
 */
export class WatchState {
  readonly #options: WatchStateOptions;
  #sequencer: ChangeSequencer | null;
  #scan: KeyScan | null = null;
  /** The revision of the last page of the last scan. Until it is delivered, keys may be missing. */
  #scanEndRev = 0;
  #isReadyPending: boolean;
  /** The `oldest` of a compaction that may not have affected the watched key. */
  #compactedTo: number | null = null;
  /** Whether an event for this prefix has arrived on the current connection. */
  #isSubscribed = false;
  #isQueryInFlight = false;
  #hasFailed = false;
  #bufferedBytes = 0;
  #isFull = false;
  #lastContactAtMs = Number.NEGATIVE_INFINITY;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;
  /** Set after a failed query, because no node may have the revision that an event announced. */
  #needsLinearizableRead = false;
  /** A revision that the cluster had reached at `atMs` but this watch had not. */
  #behind: { readonly rev: number; readonly atMs: number } | null = null;

  constructor(options: WatchStateOptions) {
    this.#options = options;
    this.#sequencer = options.since === null ? null : this.#createSequencer(options.since);
    this.#isReadyPending = options.initial;
    if (options.initial) this.#scan = createScan(null);
  }

  get deliveredRev(): number | null {
    return this.#sequencer?.deliveredRev ?? null;
  }

  #createSequencer(since: number): ChangeSequencer {
    return new ChangeSequencer(since, this.#options.bufferBytes);
  }

  onRange(range: RevisionRange, nowMs: number): void {
    this.#lastContactAtMs = nowMs;
    this.#isSubscribed = true;
    const scan = this.#scan;
    if (this.#hasFailed) return;
    if (scan && scan.rangeBytes < this.#options.bufferBytes) {
      scan.rangeBytes += range.bytes + RANGE_OVERHEAD_BYTES;
      scan.ranges.push(range);
    }
    if (this.#isFull || scan) this.#sequencer?.observeRev(range.upTo);
    else this.#accept(range);
  }

  /** Returns whether the changes after `since` would continue this watch, which has not asked. */
  canUseChanges(since: number): boolean {
    if (this.#hasFailed || this.#isQueryInFlight || this.#isFull || this.#scan) return false;
    return since <= (this.deliveredRev ?? -1);
  }

  /** Accepts changes that were fetched for other watches. */
  onSharedChanges(since: number, page: ChangesPage): void {
    if (!this.canUseChanges(since) || findGap(page.gaps, this.deliveredRev ?? 0)) return;
    this.#accept(toRange(since, page));
    // Asking for the further pages lets this watch join the next merged query.
    if (page.more) this.#sequencer?.observeRev(page.at);
  }

  /** Records that events may have been lost, so the watch polls until the next one arrives. */
  onFeedLost(): void {
    this.#isSubscribed = false;
  }

  /**
   * Records a revision that a node reported in its status. The events for it may still be in
   * transit.
   */
  observeClusterRev(rev: number, nowMs: number): void {
    const deliveredRev = this.deliveredRev;
    if (deliveredRev !== null && rev > deliveredRev) this.#behind ??= { rev, atMs: nowMs };
  }

  /** Records that the consumer has read `bytes` of the delivered items. */
  onConsumed(bytes: number): void {
    this.#bufferedBytes -= bytes;
    if (this.#bufferedBytes <= this.#options.bufferBytes / 2) this.#isFull = false;
  }

  /** Returns the next query to send, if any. The caller must pass its result to `onQueryReply`. */
  nextQuery(nowMs: number, feed = DEFAULT_FEED): WatchQuery | null {
    if (this.#hasFailed || this.#isQueryInFlight || this.#isFull || nowMs < this.#pausedUntilMs)
      return null;
    const query = this.#chooseQuery(nowMs, feed);
    this.#isQueryInFlight = query !== null;
    return query;
  }

  #chooseQuery(nowMs: number, feed: FeedStatus): WatchQuery | null {
    if (this.#scan) return this.#createQuery('Keys', { from: this.#scan.from }, this.#scan.rev);
    if (!this.#sequencer)
      return this.#createQuery('CurrentRev', { since: Number.MAX_SAFE_INTEGER }, null);
    const { deliveredRev: since, latestRev } = this.#sequencer;
    if (this.#compactedTo !== null)
      return this.#createQuery('Key', { limit: 1 }, this.#compactedTo);
    // A node with many watched prefixes notifies each of them less often.
    const silenceMs = this.#isSubscribed ? 2 * feed.everyMs : 0;
    if (this.#behind && this.#behind.rev <= since) this.#behind = null;
    if (this.#behind && nowMs - this.#behind.atMs >= Math.max(EVENT_GRACE_MS, silenceMs))
      this.#sequencer.observeRev(this.#behind.rev);
    if (latestRev > since)
      return this.#createQuery(
        'Changes',
        { since },
        this.#needsLinearizableRead ? null : latestRev,
      );
    const pollMs = feed.isUnreachable ? UNREACHABLE_POLL_MS : Math.max(IDLE_POLL_MS, silenceMs);
    if (nowMs - this.#lastContactAtMs < pollMs) return null;
    this.#lastContactAtMs = nowMs;
    return this.#createQuery('Changes', { since }, null);
  }

  #createQuery(kind: WatchQuery['kind'], extra: Arguments, atLeast: number | null): WatchQuery {
    const { prefix, key } = this.#options;
    const args = { prefix, limit: PAGE_ITEMS, ...extra, ...readOptions(atLeast) };
    if (kind !== 'Keys' && kind !== 'Key') return { kind, op: 'changes', args, atLeast };
    return { kind, op: 'range', args: key === null ? args : { ...args, to: `${key}\0` }, atLeast };
  }

  onQueryReply(query: WatchQuery, reply: WatchQueryReply, nowMs: number): void {
    const gap = reply && 'gaps' in reply ? findGap(reply.gaps, this.deliveredRev ?? 0) : null;
    if (gap) this.#onSkippedRev(gap);
    else if (reply !== null && 'at' in reply) this.#onSuccess(query, reply, nowMs);
    else if (reply?.oldest !== undefined) this.#onCompacted(reply.oldest, nowMs);
    else if (reply !== null && policyOf(reply.code).recovery === 'fatal') this.#fail(reply);
    else {
      this.#pausedUntilMs = nowMs + RETRY_DELAY_MS;
      this.#needsLinearizableRead = true;
    }
    // Clear the flag last, because delivering an item can re-enter `nextQuery`.
    this.#isQueryInFlight = false;
  }

  #onSuccess(
    { kind, args, atLeast }: WatchQuery,
    reply: object & { at: number },
    nowMs: number,
  ): void {
    const { since = 0 } = args;
    if (kind === 'Keys') this.#onKeys(this.#scan as KeyScan, reply as RangeResult);
    else if (kind === 'Key') this.#onKey(reply as RangeResult);
    else if (kind === 'CurrentRev') {
      this.#sequencer = this.#createSequencer(reply.at);
      this.#lastContactAtMs = nowMs;
    }
    // A linearizable read sees the latest revision. If `since` is higher, it came from another cluster.
    else if (atLeast === null && reply.at < since) this.#onFutureRev(since, reply.at);
    else this.#onChanges(since, reply as ChangesPage);
  }

  #onChanges(since: number, page: ChangesPage): void {
    this.#accept(toRange(since, page));
    // A linearizable read has returned everything, so discard any revisions announced beyond it.
    if (this.#needsLinearizableRead && !page.more) this.#sequencer?.discardBuffered();
    this.#needsLinearizableRead = false;
  }

  #onCompacted(oldest: number, nowMs: number): void {
    // Ignore the error if events filled the gap while the query was in flight.
    if (this.deliveredRev === null || this.deliveredRev >= oldest) return;
    // A reply can overtake the events, which need no history. If they do not arrive, the watch
    // counts as behind and asks again.
    if (this.#isFollowingEvents) this.observeClusterRev(oldest, nowMs);
    else if (this.#options.key === null) this.#onChangesLost(oldest);
    else this.#compactedTo = oldest;
  }

  /** Whether the watch is subscribed and knows of no revision that it has missed. */
  get #isFollowingEvents(): boolean {
    return this.#isSubscribed && this.#sequencer?.latestRev === this.deliveredRev;
  }

  /** Skips the compacted changes if the watched key is older than all of them. */
  #onKey({ entries: [entry], at }: RangeResult): void {
    const oldest = this.#compactedTo ?? 0;
    const after = this.deliveredRev ?? 0;
    this.#compactedTo = null;
    if (after >= oldest) return;
    if (entry?.key !== this.#options.key || entry.rev > after) this.#onChangesLost(oldest);
    else this.#accept({ after, upTo: at, changes: [], ends: [at], bytes: 0 });
  }

  #onChangesLost(oldest: number): void {
    const message =
      `the next changes under prefix ${JSON.stringify(this.#options.prefix)} have been compacted; ` +
      'read the current keys and watch from that revision';
    this.#reread(oldest, { ...clientErrorReply('COMPACTED', message), oldest });
  }

  /**
   * Handles a position beyond the cluster's revision `at`, which must come from another cluster.
   */
  #onFutureRev(deliveredRev: number, at: number): void {
    const message =
      `cannot resume after revision ${deliveredRev}: the cluster is only at revision ${at}, so it ` +
      'has been re-created or restored. Read the current keys and watch from that revision';
    if (this.#options.onCompacted === 'reread') this.#sequencer = null;
    this.#reread(at, clientErrorReply('OTHER_HISTORY', message));
  }

  /** Handles a position that the original cluster reached after the backup of this one was made. */
  #onSkippedRev(gap: RevisionGap): void {
    const message = describeGap(gap, this.deliveredRev ?? 0);
    this.#reread(gap[1], clientErrorReply('OTHER_HISTORY', message));
  }

  #reread(oldest: number, errorReply: ClientErrorReply): void {
    if (this.#options.onCompacted === 'fail') return this.#fail(errorReply);
    this.#scan = createScan(oldest);
  }

  #fail(errorReply: ClientErrorReply): void {
    this.#hasFailed = true;
    this.#options.onFailure(errorReply);
  }

  #onKeys(scan: KeyScan, { entries, more, at }: RangeResult): void {
    const { oldest } = scan;
    if (scan.rev === null) {
      scan.rev = at;
      if (oldest !== null) this.#deliver({ reread: 'begin', rev: at, oldest }, 0);
    }
    const { rev } = scan;
    scan.at = Math.max(scan.at, at);
    // Keys written after the first page are skipped here, because they arrive later as changes.
    for (const entry of entries) {
      const { key, value } = entry;
      if (entry.rev <= rev) this.#deliverChange({ rev: entry.rev, key, value });
    }
    const last = entries.at(-1);
    if (more && last) {
      scan.from = `${last.key}\0`;
      return;
    }
    this.#scan = null;
    const latestRev = this.#sequencer?.latestRev ?? rev;
    this.#sequencer = this.#createSequencer(rev);
    this.#sequencer.observeRev(Math.max(latestRev, scan.at));
    this.#scanEndRev = scan.at;
    if (oldest !== null) this.#deliver({ reread: 'end', rev, oldest }, 0);
    this.#onEntryEnd(rev);
    for (const range of scan.ranges) this.#accept(range);
  }

  #accept(received: RevisionRange): void {
    for (const { changes, ends } of this.#sequencer?.accept(received) ?? []) {
      let delivered = 0;
      for (const end of ends) {
        while ((changes[delivered]?.rev ?? Number.POSITIVE_INFINITY) <= end)
          this.#deliverChange(copyChange(changes[delivered++] as Change));
        this.#onEntryEnd(end);
      }
      while (delivered < changes.length)
        this.#deliverChange(copyChange(changes[delivered++] as Change));
    }
  }

  #onEntryEnd(rev: number): void {
    if (rev < this.#scanEndRev) return;
    if (this.#isReadyPending) this.#deliver({ ready: true, rev }, 0);
    this.#isReadyPending = false;
    this.#options.onBoundary?.();
  }

  #deliverChange(change: Change): void {
    const { key } = this.#options;
    if (key === null || change.key === key) this.#deliver(change, estimateChangeBytes(change));
  }

  #deliver(item: AnyItem, bytes: number): void {
    this.#bufferedBytes += bytes;
    if (this.#bufferedBytes >= this.#options.bufferBytes) this.#isFull = true;
    this.#options.deliver(item, bytes);
  }
}
