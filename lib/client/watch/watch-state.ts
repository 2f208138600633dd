import { type ClientErrorReply, clientErrorReply } from '../error.ts';
import type { Change, ChangesResult, RangeResult } from '../operations.ts';
import type { WatchSettings } from '../options.ts';
import type { Arguments } from '../request.ts';
import type { AnyItem } from './items.ts';
import type { RevisionRange } from './revision-range.ts';
import { ChangeSequencer } from './sequence.ts';

/** What to ask the cluster. */
export type WatchQuery = {
  /**
   * `End`: which rev is the last one now? Everything acknowledged before is at or before it. `Changes`: what came
   * after the rev `since`? `Keys`: which keys are there?
   */
  readonly kind: 'CurrentRev' | 'Changes' | 'Keys';
  readonly op: 'changes' | 'range';
  readonly args: Arguments & { readonly since?: number; readonly from?: string | undefined };
  /** Any node that has this rev may answer; null for the newest state of all. */
  readonly atLeast: number | null;
};

/** The reply to it, or why there is none; null if nobody knows. */
export type WatchQueryReply =
  | Pick<ChangesResult, 'at'>
  | ChangesResult
  | RangeResult
  | ClientErrorReply
  | null;

/** Refusals that asking again will not change. Whatever else goes wrong passes, or so we hope. */
const FATAL_CODES: ReadonlySet<string> = new Set([
  'BAD_REQUEST',
  'UNKNOWN_OP',
  'UNAUTHORIZED',
  'TOO_LARGE',
  'OTHER_HISTORY',
  'CLOSED',
]);

/** A watch that is to begin after the rev `since` knows all up to there. */
export type WatchStateOptions = Omit<WatchSettings, 'prefix' | 'signal'> & {
  /** Of the keys that are watched; a single key is a prefix of itself, and of others. */
  readonly prefix: string;
  readonly deliver: (item: AnyItem, bytes: number) => void;
  /** It is over: what comes next can not be told any more, or the cluster refuses to. */
  readonly onFailure: (errorReply: ClientErrorReply) => void;
};

export const IDLE_POLL_MS = 1000;
/** Events of what the cluster has for certain may be so late; then ask. */
const EVENT_GRACE_MS = 500;
const RETRY_DELAY_MS = 200;
/** Changes or keys in one reply; the node has a limit in bytes besides. */
const PAGE_MAX = 10_000;

/** A reading of all keys that is under way; `oldest` is null for the one with which a watch begins. */
type KeyScan = {
  rev: number | null;
  from?: string;
  readonly oldest: number | null;
  /** The newest state that a page was read of. */
  at: number;
};

/**
 * One watch as a state machine, without sockets and clocks: what is heard goes in, items come out,
 * and `next` says what to ask. One thing is asked at a time.
 *
 *     End ─► following ⇄ asking for Changes
 *                ▲             │ compacted
 *                └──── Keys ◄──┘
 *
 * However much of the event feed is lost, doubled or late, `Sequence` hands over every change once
 * and in order; here it is decided when to ask for what is missing. Memory is bounded: while too much
 * waits to be taken, what is heard is dropped, and asked for when there is room again.
 */
export class WatchState {
  readonly #options: WatchStateOptions;
  #sequencer: ChangeSequencer | null;
  #scan: KeyScan | null = null;
  /** With the changes up to this rev all keys are there with which the watch begins. */
  #readyAt: number | null = null;
  #isQueryInFlight = false;
  #hasFailed = false;
  #bufferedBytes = 0;
  #isFull = false;
  #lastContactAtMs = Number.NEGATIVE_INFINITY;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;
  /** No node could be found that has what was heard. */
  #needsLinearizableRead = false;
  /** The cluster had this rev then, and we did not. */
  #late: { readonly rev: number; readonly atMs: number } | null = null;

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

  /** The cluster has this rev, as a node has said in passing. Its event may be on the way. */
  observeClusterRev(rev: number, nowMs: number): void {
    const deliveredRev = this.deliveredRev;
    if (deliveredRev !== null && rev > deliveredRev) this.#late ??= { rev, atMs: nowMs };
  }

  /** `bytes` of what was handed over were taken. */
  onConsumed(bytes: number): void {
    this.#bufferedBytes -= bytes;
    if (this.#bufferedBytes <= this.#options.bufferBytes / 2) this.#isFull = false;
  }

  /** What to ask now, if anything. Whoever gets an ask has to bring its answer. */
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
    const { deliveredRev: since, latestRev: onRange } = this.#sequencer;
    if (this.#late && this.#late.rev <= since) this.#late = null;
    if (this.#late && nowMs - this.#late.atMs >= EVENT_GRACE_MS)
      this.#sequencer.observeRev(this.#late.rev);
    if (onRange > since)
      return this.#createQuery('Changes', { since }, this.#needsLinearizableRead ? null : onRange);
    if (nowMs - this.#lastContactAtMs < IDLE_POLL_MS) return null;
    this.#lastContactAtMs = nowMs;
    return this.#createQuery('Changes', { since }, null);
  }

  /** Committed is committed on every node, so any that has the rev `atLeast` can tell what came up to it. */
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
    // Not before: a reader who takes what is handed over may look whether there is more to ask.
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
    // whoever is asked for the newest state has all that anybody ever saw of this history
    else if (atLeast === null && reply.at < since) this.#onFutureRev(since, reply.at);
    else this.#onChanges(since, reply as ChangesResult);
  }

  #onChanges(since: number, { changes, at, more }: ChangesResult): void {
    const last = changes.at(-1);
    // a node that is behind has nothing to say of what comes after its own rev
    const upTo = more ? (last?.rev ?? since) : at;
    this.#accept({ after: since, upTo, changes, bytes: 0 });
    // all there is, as a majority says: whatever was heard beyond it will be heard of again
    if (this.#needsLinearizableRead && !more) this.#sequencer?.discardBuffered();
    this.#needsLinearizableRead = false;
  }

  #onCompacted(oldest: number): void {
    // the event feed brought what is missing, while it was asked for in vain
    if (!this.#scan && (this.deliveredRev ?? 0) >= oldest) return;
    const message = `changes of ${JSON.stringify(this.#options.prefix)} that are next are no longer kept: read the keys as they are, and watch from their rev`;
    this.#reread(oldest, { ...clientErrorReply('COMPACTED', message), oldest });
  }

  /** What is known is of another history: this one has only got to `at`. */
  #onFutureRev(deliveredRev: number, at: number): void {
    const message = `it was to go on after rev ${deliveredRev}, and the cluster has only got to ${at}: it was founded anew or restored since. Read the keys as they are, and watch from their rev`;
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
    // what was written after the first page was read comes again, as a change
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
    const onRange = this.#sequencer?.latestRev ?? rev;
    this.#sequencer = this.#createSequencer(rev);
    this.#sequencer.observeRev(Math.max(onRange, scan.at));
    if (oldest === null) this.#readyAt = scan.at;
    else this.#deliver({ reread: 'end', rev, oldest }, 0);
    this.#deliverReadyIfDue();
  }

  #deliverReadyIfDue(): void {
    const { deliveredRev } = this;
    if (this.#readyAt === null || deliveredRev === null || deliveredRev < this.#readyAt) return;
    this.#readyAt = null;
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
