import { REPLY_BYTES_MAX, writeCachedPutReply } from '../../protocol/client/fast-reply.ts';
import { SESSION_WINDOW } from '../../protocol/client/request.ts';
import type { Index } from '../../raft/types.ts';
import { readU48BE, U48_BYTES, writeU48BE } from '../engine/u48.ts';

/**
 * Replies are cached for `SESSION_WINDOW` seqs, up to this size. The newest is always kept. From cluster
 * version 10, only the large replies count.
 */
export const REPLIES_BYTES_MAX = 256 * 1024;

/** The size above which a reply is large. Only one with many results or with stored values reaches it. */
export const LARGE_REPLY_BYTES = 256;

/** The total by which the cached replies of all sessions exceed `LARGE_REPLY_BYTES`. */
export type LargeReplies = { bytes: number };

const ITEM_HEADER_BYTES = U48_BYTES + 4;
/** Extra capacity for new replies, allocated when a cache is loaded. */
const SPARE_BYTES = 1024;

/**
 * Caches the replies to a session's recent writes, for deduplication. They are stored in seq order
 * as
 *
 *     u48 seq   u32 reply length   reply
 *
 * The length is 0 if `dropLarge` has dropped the reply.
 * Replies are usually added and evicted in that order, so both operations only move an offset.
 */
export class ReplyCache {
  /** It lives as long as its session, so it must not retain a block of the buffer pool. */
  #bytes: Buffer;
  #start: number;
  #end: number;
  #floor: number;
  #newest: number;
  /** Every seq from this one to the newest has been added, which spares `has` a search. */
  #gaplessFrom: number;
  readonly #large: LargeReplies;

  /**
   * @param items The saved value of `items`, which is copied.
   * @param large Follows the replies that are added and evicted. It already includes `items`.
   */
  constructor(floor: number, newest: number, items: Buffer, large: LargeReplies = { bytes: 0 }) {
    this.#large = large;
    this.#floor = floor;
    this.#newest = newest;
    this.#gaplessFrom = newest + 1;
    this.#bytes = Buffer.allocUnsafeSlow(items.length + SPARE_BYTES);
    this.#bytes.set(items, 0);
    this.#start = 0;
    this.#end = items.length;
  }

  /** Replies up to this seq have been evicted, so writes up to it must not be applied. */
  get floor(): number {
    return this.#floor;
  }

  /** The highest seq whose reply has been added. */
  get newest(): number {
    return this.#newest;
  }

  /** The encoded replies. The view is valid until the next change. */
  get items(): Buffer {
    return this.#bytes.subarray(this.#start, this.#end);
  }

  /** Returns the share of this cache in `LargeReplies`. */
  countLargeBytes(): number {
    let bytes = 0;
    for (let at = this.#start; at < this.#end; at = this.#nextOffset(at)) {
      bytes += Math.max(0, this.#lengthAt(at) - LARGE_REPLY_BYTES);
    }
    return bytes;
  }

  /** Returns a view of the reply for `seq`, which is empty if it was dropped, or null if there is none. */
  find(seq: number): Buffer | null {
    if (seq > this.#newest) return null;
    const at = this.#offsetOf(seq);
    return at < this.#end && readU48BE(this.#bytes, at) === seq ? this.#replyAt(at) : null;
  }

  has(seq: number): boolean {
    if (seq <= this.#floor || seq > this.#newest) return false;
    return seq >= this.#gaplessFrom || this.find(seq) !== null;
  }

  /** Caches a reply. `seq` must be above the floor and not cached yet. */
  add(seq: number, reply: Uint8Array): void {
    const bytes = ITEM_HEADER_BYTES + reply.length;
    this.#ensureCapacity(bytes);
    const at = seq > this.#newest ? this.#end : this.#offsetOf(seq);
    if (at < this.#end) this.#bytes.copyWithin(at + bytes, at, this.#end);
    this.#bytes.set(reply, at + ITEM_HEADER_BYTES);
    this.#large.bytes += Math.max(0, reply.length - LARGE_REPLY_BYTES);
    this.#finishAdd(seq, at, reply.length);
  }

  /**
   * Like `add` for a fast-path put with the highest seq, but encodes the reply directly into the
   * cache.
   */
  addPutReply(seq: number, rev: number, index: Index): void {
    this.#ensureCapacity(ITEM_HEADER_BYTES + REPLY_BYTES_MAX);
    const replyAt = this.#end + ITEM_HEADER_BYTES;
    const end = writeCachedPutReply(this.#bytes, replyAt, rev, index);
    this.#finishAdd(seq, this.#end, end - replyAt);
  }

  /**
   * Writes the header at `at` for a reply of `bytes` bytes that is already in place, then evicts.
   */
  #finishAdd(seq: number, at: number, bytes: number): void {
    writeU48BE(this.#bytes, seq, at);
    this.#bytes.writeUInt32BE(bytes, at + U48_BYTES);
    this.#end += ITEM_HEADER_BYTES + bytes;
    if (seq > this.#newest + 1) this.#gaplessFrom = seq;
    this.#newest = Math.max(this.#newest, seq);
    this.evictThrough(this.#newest - SESSION_WINDOW);
  }

  /** Evicts the oldest replies until the others fit. */
  evictOldest(): void {
    while (this.isOverLimit) this.evictThrough(readU48BE(this.#bytes, this.#start));
  }

  /**
   * Drops the oldest large replies until the other large ones fit. Their seqs stay, so that the session
   * still knows which writes it has applied.
   * @param onDrop Gets a view of each reply, which is valid only during the call.
   */
  dropLarge(onDrop: (seq: number, reply: Buffer) => void): void {
    if (!this.isOverLimit) return;
    const offsets: number[] = [];
    for (let at = this.#start; at < this.#end; at = this.#nextOffset(at))
      if (this.#lengthAt(at) > LARGE_REPLY_BYTES) offsets.push(at);
    let bytes = offsets.reduce((sum, at) => sum + this.#lengthAt(at), 0);
    for (const at of offsets.slice(0, -1)) {
      if (bytes <= REPLIES_BYTES_MAX) return;
      const length = this.#lengthAt(at);
      onDrop(readU48BE(this.#bytes, at), this.#replyAt(at));
      // The older items move up to close the gap, so the later offsets stay valid.
      this.#bytes.writeUInt32BE(0, at + U48_BYTES);
      this.#bytes.copyWithin(this.#start + length, this.#start, at + ITEM_HEADER_BYTES);
      this.#start += length;
      bytes -= length;
      subtractLarge(this.#large, length - LARGE_REPLY_BYTES);
    }
  }

  /** Evicts the replies up to and including `seq`. */
  evictThrough(seq: number): void {
    if (seq <= this.#floor) return;
    this.#floor = seq;
    while (this.#start < this.#end && readU48BE(this.#bytes, this.#start) <= seq) {
      const bytes = this.#lengthAt(this.#start);
      this.#start += ITEM_HEADER_BYTES + bytes;
      if (bytes > LARGE_REPLY_BYTES) subtractLarge(this.#large, bytes - LARGE_REPLY_BYTES);
    }
  }

  /** Whether the cache exceeds `REPLIES_BYTES_MAX`. A cache with only one reply never does. */
  get isOverLimit(): boolean {
    if (this.#end - this.#start <= REPLIES_BYTES_MAX) return false;
    return this.#nextOffset(this.#start) < this.#end;
  }

  /** Returns the offset of the reply for `seq`, or the offset at which to insert it. */
  #offsetOf(seq: number): number {
    let at = this.#start;
    while (at < this.#end && readU48BE(this.#bytes, at) < seq) at = this.#nextOffset(at);
    return at;
  }

  #nextOffset(at: number): number {
    return at + ITEM_HEADER_BYTES + this.#lengthAt(at);
  }

  #lengthAt(at: number): number {
    return this.#bytes.readUInt32BE(at + U48_BYTES);
  }

  #replyAt(at: number): Buffer {
    return this.#bytes.subarray(at + ITEM_HEADER_BYTES, this.#nextOffset(at));
  }

  /**
   * Makes space at the end by moving the replies to the front. The buffer grows only if it would be
   * more than half full.
   */
  #ensureCapacity(bytes: number): void {
    if (this.#end + bytes <= this.#bytes.length) return;
    const live = this.items;
    const needed = (live.length + bytes) * 2;
    if (needed > this.#bytes.length) this.#bytes = Buffer.allocUnsafeSlow(needed);
    this.#bytes.set(live, 0);
    this.#start = 0;
    this.#end = live.length;
  }
}

/** Lowers the total, but not below 0: without a quota, it lacks the replies from before the database was opened. */
export function subtractLarge(large: LargeReplies, bytes: number): void {
  large.bytes = Math.max(0, large.bytes - bytes);
}

/** The limit for all sessions together. The least recently active session loses its replies first. */
export const DROPPED_BYTES_MAX = 32 << 20;
/** Roughly the memory that a reply needs in addition to its bytes. */
const OVERHEAD_BYTES = 256;

/**
 * Holds the large replies that sessions do not store, until their clients acknowledge them. Every node
 * applies every write, so a client that has lost a reply gets it from the next leader too.
 *
 * This is not replicated state: a restart empties it. Applying an entry must therefore never read it.
 */
export class DroppedReplies {
  /** The encoded replies by session and seq. Both maps are in the order of insertion. */
  readonly #bySession = new Map<number, Map<number, Uint8Array>>();
  #bytes = 0;

  /** Stores a copy of `reply`. */
  add(session: number, seq: number, reply: Uint8Array): void {
    const replies = this.#bySession.get(session) ?? new Map<number, Uint8Array>();
    this.#bySession.delete(session);
    this.#bySession.set(session, replies.set(seq, new Uint8Array(reply)));
    this.#bytes += reply.length + OVERHEAD_BYTES;
    for (const [id, oldest] of this.#bySession) {
      for (const oldestSeq of oldest.keys()) {
        if (this.#bytes <= DROPPED_BYTES_MAX) return;
        this.#remove(id, oldest, oldestSeq);
      }
    }
  }

  find(session: number, seq: number): Uint8Array | null {
    return this.#bySession.get(session)?.get(seq) ?? null;
  }

  /** Removes the replies of a session up to and including `floor`. */
  removeThrough(session: number, floor: number): void {
    const replies = this.#bySession.get(session);
    if (replies === undefined) return;
    for (const seq of replies.keys()) {
      // A reply that was added out of order goes with the ones before it.
      if (seq > floor) return;
      this.#remove(session, replies, seq);
    }
  }

  #remove(session: number, replies: Map<number, Uint8Array>, seq: number): void {
    this.#bytes -= (replies.get(seq) as Uint8Array).length + OVERHEAD_BYTES;
    replies.delete(seq);
    if (replies.size === 0) this.#bySession.delete(session);
  }
}
