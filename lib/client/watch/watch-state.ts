import { type Failure, failure } from '../error.ts';
import type { Change, Changes, Entries } from '../operations.ts';
import type { WatchSettings } from '../options.ts';
import type { Arguments } from '../request.ts';
import type { AnyItem } from './items.ts';
import type { Claim } from './revision-range.ts';
import { Sequence } from './sequence.ts';

/** What to ask the cluster. */
export type Ask = {
  /**
   * `End`: which rev is the last one now? Everything acknowledged before is at or before it. `Changes`: what came
   * after the rev `since`? `Keys`: which keys are there?
   */
  readonly kind: 'End' | 'Changes' | 'Keys';
  readonly op: 'changes' | 'range';
  readonly args: Arguments & { readonly since?: number; readonly from?: string | undefined };
  /** Any node that has this rev may answer; null for the newest state of all. */
  readonly atLeast: number | null;
};

/** The reply to it, or why there is none; null if nobody knows. */
export type Answer = Pick<Changes, 'at'> | Changes | Entries | Failure | null;

/** Refusals that asking again will not change. Whatever else goes wrong passes, or so we hope. */
const FINAL: ReadonlySet<string> = new Set([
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
  readonly hand: (item: AnyItem, bytes: number) => void;
  /** It is over: what comes next can not be told any more, or the cluster refuses to. */
  readonly failed: (failure: Failure) => void;
};

export const SILENCE_MS = 1000;
/** Events of what the cluster has for certain may be so late; then ask. */
const LATE_MS = 500;
const PAUSE_MS = 200;
/** Changes or keys in one reply; the node has a limit in bytes besides. */
const PAGE_MAX = 10_000;

/** A reading of all keys that is under way; `oldest` is null for the one with which a watch begins. */
type Reading = {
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
  #sequence: Sequence | null;
  #reading: Reading | null = null;
  /** With the changes up to this rev all keys are there with which the watch begins. */
  #readyAt: number | null = null;
  #isAsking = false;
  #isOver = false;
  #waitingBytes = 0;
  #isFull = false;
  #heardAtMs = Number.NEGATIVE_INFINITY;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;
  /** No node could be found that has what was heard. */
  #isDoubted = false;
  /** The cluster had this rev then, and we did not. */
  #late: { readonly rev: number; readonly atMs: number } | null = null;

  constructor(options: WatchStateOptions) {
    this.#options = options;
    this.#sequence = options.since === null ? null : this.#begin(options.since);
    if (options.initial) this.#reading = { rev: null, oldest: null, at: 0 };
  }

  get known(): number | null {
    return this.#sequence?.known ?? null;
  }

  #begin(since: number): Sequence {
    return new Sequence(since, this.#options.bufferBytes);
  }

  heard(claim: Claim, nowMs: number): void {
    this.#heardAtMs = nowMs;
    if (!this.#sequence || this.#isOver) return;
    if (this.#isFull || this.#reading) this.#sequence.hear(claim.upTo);
    else this.#take(claim);
  }

  /** The cluster has this rev, as a node has said in passing. Its event may be on the way. */
  told(rev: number, nowMs: number): void {
    const known = this.known;
    if (known !== null && rev > known) this.#late ??= { rev, atMs: nowMs };
  }

  /** `bytes` of what was handed over were taken. */
  taken(bytes: number): void {
    this.#waitingBytes -= bytes;
    if (this.#waitingBytes <= this.#options.bufferBytes / 2) this.#isFull = false;
  }

  /** What to ask now, if anything. Whoever gets an ask has to bring its answer. */
  next(nowMs: number): Ask | null {
    if (this.#isOver || this.#isAsking || this.#isFull || nowMs < this.#pausedUntilMs) return null;
    const ask = this.#wanted(nowMs);
    this.#isAsking = ask !== null;
    return ask;
  }

  #wanted(nowMs: number): Ask | null {
    if (this.#reading) return this.#ask('Keys', { from: this.#reading.from }, this.#reading.rev);
    if (!this.#sequence) return this.#ask('End', { since: Number.MAX_SAFE_INTEGER }, null);
    const { known: since, heard } = this.#sequence;
    if (this.#late && this.#late.rev <= since) this.#late = null;
    if (this.#late && nowMs - this.#late.atMs >= LATE_MS) this.#sequence.hear(this.#late.rev);
    if (heard > since) return this.#ask('Changes', { since }, this.#isDoubted ? null : heard);
    if (nowMs - this.#heardAtMs < SILENCE_MS) return null;
    this.#heardAtMs = nowMs;
    return this.#ask('Changes', { since }, null);
  }

  /** Committed is committed on every node, so any that has the rev `atLeast` can tell what came up to it. */
  #ask(kind: Ask['kind'], more: Ask['args'], atLeast: number | null): Ask {
    const read = atLeast === null ? { read: 'linearizable' } : { read: 'stale', atLeast };
    const args = { ...more, prefix: this.#options.prefix, limit: PAGE_MAX, ...read };
    return { kind, op: kind === 'Keys' ? 'range' : 'changes', args, atLeast };
  }

  answered(ask: Ask, answer: Answer, nowMs: number): void {
    if (answer !== null && 'at' in answer) this.#onReply(ask, answer, nowMs);
    else if (answer?.oldest !== undefined) this.#onCompacted(answer.oldest);
    else if (answer !== null && FINAL.has(answer.code)) this.#fail(answer);
    else {
      this.#pausedUntilMs = nowMs + PAUSE_MS;
      this.#isDoubted = true;
    }
    // Not before: a reader who takes what is handed over may look whether there is more to ask.
    this.#isAsking = false;
  }

  #onReply({ kind, args, atLeast }: Ask, reply: object & { at: number }, nowMs: number): void {
    const { since = 0 } = args;
    if (kind === 'Keys') this.#onKeys(this.#reading as Reading, reply as Entries);
    else if (kind === 'End') {
      this.#sequence = this.#begin(reply.at);
      this.#heardAtMs = nowMs;
    }
    // whoever is asked for the newest state has all that anybody ever saw of this history
    else if (atLeast === null && reply.at < since) this.#onAstray(since, reply.at);
    else this.#onChanges(since, reply as Changes);
  }

  #onChanges(since: number, { changes, at, more }: Changes): void {
    const last = changes.at(-1);
    // a node that is behind has nothing to say of what comes after its own rev
    const upTo = more ? (last?.rev ?? since) : at;
    this.#take({ after: since, upTo, changes, bytes: 0 });
    // all there is, as a majority says: whatever was heard beyond it will be heard of again
    if (this.#isDoubted && !more) this.#sequence?.forget();
    this.#isDoubted = false;
  }

  #onCompacted(oldest: number): void {
    // the event feed brought what is missing, while it was asked for in vain
    if (!this.#reading && (this.known ?? 0) >= oldest) return;
    const message = `changes of ${JSON.stringify(this.#options.prefix)} that are next are no longer kept: read the keys as they are, and watch from their rev`;
    this.#reread(oldest, { ...failure('COMPACTED', message), oldest });
  }

  /** What is known is of another history: this one has only got to `at`. */
  #onAstray(known: number, at: number): void {
    const message = `it was to go on after rev ${known}, and the cluster has only got to ${at}: it was founded anew or restored since. Read the keys as they are, and watch from their rev`;
    if (this.#options.onCompacted === 'reread') this.#sequence = null;
    this.#reread(at, failure('OTHER_HISTORY', message));
  }

  #reread(oldest: number, failure: Failure): void {
    if (this.#options.onCompacted === 'fail') return this.#fail(failure);
    this.#reading = { rev: null, oldest, at: 0 };
  }

  #fail(failure: Failure): void {
    this.#isOver = true;
    this.#options.failed(failure);
  }

  #onKeys(reading: Reading, { entries, more, at }: Entries): void {
    const { oldest } = reading;
    if (reading.rev === null) {
      reading.rev = at;
      if (oldest !== null) this.#hand({ reread: 'begin', rev: at, oldest }, 0);
    }
    const { rev } = reading;
    reading.at = Math.max(reading.at, at);
    // what was written after the first page was read comes again, as a change
    for (const entry of entries) {
      const { key, value } = entry;
      if (entry.rev <= rev) this.#handChange({ rev: entry.rev, key, value });
    }
    const last = entries.at(-1);
    if (more && last) {
      reading.from = `${last.key}\0`;
      return;
    }
    this.#reading = null;
    const heard = this.#sequence?.heard ?? rev;
    this.#sequence = this.#begin(rev);
    this.#sequence.hear(Math.max(heard, reading.at));
    if (oldest === null) this.#readyAt = reading.at;
    else this.#hand({ reread: 'end', rev, oldest }, 0);
    this.#tellReady();
  }

  #tellReady(): void {
    const { known } = this;
    if (this.#readyAt === null || known === null || known < this.#readyAt) return;
    this.#readyAt = null;
    this.#hand({ ready: true, rev: known }, 0);
  }

  #take(claim: Claim): void {
    for (const change of this.#sequence?.take(claim) ?? []) this.#handChange(change);
    this.#tellReady();
  }

  #handChange(change: Change): void {
    const { key } = this.#options;
    if (key === null || change.key === key) this.#hand(change, sizeOfChange(change));
  }

  #hand(item: AnyItem, bytes: number): void {
    this.#waitingBytes += bytes;
    if (this.#waitingBytes >= this.#options.bufferBytes) this.#isFull = true;
    this.#options.hand(item, bytes);
  }
}

const OBJECT_BYTES = 64;

function sizeOfChange(change: { readonly key: string; readonly value?: unknown }): number {
  return OBJECT_BYTES + change.key.length + sizeOf(change.value);
}

function sizeOf(value: unknown): number {
  if (typeof value === 'string') return value.length;
  if (typeof value !== 'object' || value === null) return 8;
  if (value instanceof Uint8Array) return OBJECT_BYTES + value.length;
  if (Array.isArray(value)) return value.reduce((sum, item) => sum + sizeOf(item), OBJECT_BYTES);
  const members = value instanceof Map ? [...value] : Object.entries(value);
  return members.reduce((sum, [name, item]) => sum + sizeOf(name) + sizeOf(item), OBJECT_BYTES);
}
