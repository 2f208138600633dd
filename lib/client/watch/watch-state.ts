import { type ClientErrorReply, clientErrorReply } from '../error.ts';
import type { Change, ChangesResult, RangeResult } from '../operations.ts';
import type { WatchSettings } from '../options.ts';
import type { Arguments } from '../request.ts';
import type { AnyItem } from './items.ts';
import type { RevisionRange } from './revision-range.ts';
import { ChangeSequencer } from './sequence.ts';

/** A request that a watch needs to send to the cluster. */
export type WatchQuery = {
  /**
   * `CurrentRev` fetches the latest revision, which covers every acknowledged write. `Changes`
   * fetches the changes after `since`. `Keys` fetches a page of the current keys.
   */
  readonly kind: 'CurrentRev' | 'Changes' | 'Keys';
  readonly op: 'changes' | 'range';
  readonly args: Arguments & { readonly since?: number; readonly from?: string | undefined };
  /** Any node that has reached this revision may reply. Null requires a linearizable read. */
  readonly atLeast: number | null;
};

/** The result of a query, its error reply, or null if no reply arrived. */
export type WatchQueryReply =
  | Pick<ChangesResult, 'at'>
  | ChangesResult
  | RangeResult
  | ClientErrorReply
  | null;

/** Error codes that end the watch. All other errors are treated as transient. */
const FATAL_CODES: ReadonlySet<string> = new Set([
  'BAD_REQUEST',
  'UNKNOWN_OP',
  'UNAUTHORIZED',
  'TOO_LARGE',
  'OTHER_HISTORY',
  'CLOSED',
]);

export type WatchStateOptions = Omit<WatchSettings, 'prefix' | 'signal'> & {
  /**
   * The prefix to subscribe to. For a single key it is the key itself, and longer keys are filtered
   * out.
   */
  readonly prefix: string;
  readonly deliver: (item: AnyItem, bytes: number) => void;
  /** Called when the watch ends because its changes are unavailable or a fatal error occurred. */
  readonly onFailure: (errorReply: ClientErrorReply) => void;
};

/** A watch that receives no events for this long queries for changes. */
export const IDLE_POLL_MS = 1000;
/** The time to wait for the events of a known revision before querying for them. */
const EVENT_GRACE_MS = 500;
const RETRY_DELAY_MS = 200;
/** The maximum number of changes or keys per reply. The node also limits the size in bytes. */
const PAGE_MAX = 10_000;

/** A scan of all keys in progress. `oldest` is null for the initial scan. */
type KeyScan = {
  /** The revision of the first page, or null until that page arrives. */
  rev: number | null;
  /** The key at which the next page starts. */
  from?: string;
  readonly oldest: number | null;
  /** The highest revision at which a page was read. */
  at: number;
};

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
  /** The revision that must be delivered before the initial keys are complete. */
  #readyAtRev: number | null = null;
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
    if (options.initial) this.#scan = { rev: null, oldest: null, at: 0 };
  }

  get deliveredRev(): number | null {
    return this.#sequencer?.deliveredRev ?? null;
  }

  #createSequencer(since: number): ChangeSequencer {
    return new ChangeSequencer(since, this.#options.bufferBytes);
  }

  onRange(range: RevisionRange, nowMs: number): void {
    this.#lastContactAtMs = nowMs;
    if (!this.#sequencer || this.#hasFailed) return;
    if (this.#isFull || this.#scan) this.#sequencer.observeRev(range.upTo);
    else this.#accept(range);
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
  nextQuery(nowMs: number): WatchQuery | null {
    if (this.#hasFailed || this.#isQueryInFlight || this.#isFull || nowMs < this.#pausedUntilMs)
      return null;
    const query = this.#chooseQuery(nowMs);
    this.#isQueryInFlight = query !== null;
    return query;
  }

  #chooseQuery(nowMs: number): WatchQuery | null {
    if (this.#scan) return this.#createQuery('Keys', { from: this.#scan.from }, this.#scan.rev);
    if (!this.#sequencer)
      return this.#createQuery('CurrentRev', { since: Number.MAX_SAFE_INTEGER }, null);
    const { deliveredRev: since, latestRev } = this.#sequencer;
    if (this.#behind && this.#behind.rev <= since) this.#behind = null;
    if (this.#behind && nowMs - this.#behind.atMs >= EVENT_GRACE_MS)
      this.#sequencer.observeRev(this.#behind.rev);
    if (latestRev > since)
      return this.#createQuery(
        'Changes',
        { since },
        this.#needsLinearizableRead ? null : latestRev,
      );
    if (nowMs - this.#lastContactAtMs < IDLE_POLL_MS) return null;
    this.#lastContactAtMs = nowMs;
    return this.#createQuery('Changes', { since }, null);
  }

  /** Committed changes are the same on every node, so a stale read at `atLeast` is sufficient. */
  #createQuery(
    kind: WatchQuery['kind'],
    extraArgs: WatchQuery['args'],
    atLeast: number | null,
  ): WatchQuery {
    const read = atLeast === null ? { read: 'linearizable' } : { read: 'stale', atLeast };
    const args = { ...extraArgs, prefix: this.#options.prefix, limit: PAGE_MAX, ...read };
    return { kind, op: kind === 'Keys' ? 'range' : 'changes', args, atLeast };
  }

  onQueryReply(query: WatchQuery, reply: WatchQueryReply, nowMs: number): void {
    if (reply !== null && 'at' in reply) this.#onSuccess(query, reply, nowMs);
    else if (reply?.oldest !== undefined) this.#onCompacted(reply.oldest);
    else if (reply !== null && FATAL_CODES.has(reply.code)) this.#fail(reply);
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
    else if (kind === 'CurrentRev') {
      this.#sequencer = this.#createSequencer(reply.at);
      this.#lastContactAtMs = nowMs;
    }
    // A linearizable read sees the latest revision. If `since` is higher, it came from another cluster.
    else if (atLeast === null && reply.at < since) this.#onFutureRev(since, reply.at);
    else this.#onChanges(since, reply as ChangesResult);
  }

  #onChanges(since: number, { changes, at, more }: ChangesResult): void {
    const last = changes.at(-1);
    // A lagging node covers only the revisions up to its own.
    const upTo = more ? (last?.rev ?? since) : at;
    this.#accept({ after: since, upTo, changes, bytes: 0 });
    // A linearizable read has returned everything, so discard any revisions announced beyond it.
    if (this.#needsLinearizableRead && !more) this.#sequencer?.discardBuffered();
    this.#needsLinearizableRead = false;
  }

  #onCompacted(oldest: number): void {
    // Ignore the error if events filled the gap while the query was in flight.
    if (!this.#scan && (this.deliveredRev ?? 0) >= oldest) return;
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

  #reread(oldest: number, errorReply: ClientErrorReply): void {
    if (this.#options.onCompacted === 'fail') return this.#fail(errorReply);
    this.#scan = { rev: null, oldest, at: 0 };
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
    if (oldest === null) this.#readyAtRev = scan.at;
    else this.#deliver({ reread: 'end', rev, oldest }, 0);
    this.#deliverReadyIfDue();
  }

  #deliverReadyIfDue(): void {
    const { deliveredRev } = this;
    if (this.#readyAtRev === null || deliveredRev === null || deliveredRev < this.#readyAtRev)
      return;
    this.#readyAtRev = null;
    this.#deliver({ ready: true, rev: deliveredRev }, 0);
  }

  #accept(range: RevisionRange): void {
    for (const change of this.#sequencer?.accept(range) ?? []) this.#deliverChange(change);
    this.#deliverReadyIfDue();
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

/** The estimated memory overhead of one object. */
const OBJECT_BYTES = 64;

function estimateChangeBytes(change: { readonly key: string; readonly value?: unknown }): number {
  return OBJECT_BYTES + change.key.length + estimateBytes(change.value);
}

function estimateBytes(value: unknown): number {
  if (typeof value === 'string') return value.length;
  if (typeof value !== 'object' || value === null) return 8;
  if (value instanceof Uint8Array) return OBJECT_BYTES + value.length;
  if (Array.isArray(value))
    return value.reduce((sum, item) => sum + estimateBytes(item), OBJECT_BYTES);
  const fields = value instanceof Map ? [...value] : Object.entries(value);
  return fields.reduce(
    (sum, [name, item]) => sum + estimateBytes(name) + estimateBytes(item),
    OBJECT_BYTES,
  );
}
