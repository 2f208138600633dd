import { REPLY_BYTES_MAX, writeCachedPutReply } from '../../protocol/client/fast-reply.ts';
import type { Index } from '../../raft/types.ts';
import { readU48, U48_BYTES, writeU48 } from '../engine/u48.ts';

/** How many seqs behind the newest a reply is kept, and how many bytes of them but the newest. */
export const REPLIES_MAX = 1024;
export const REPLIES_BYTES_MAX = 256 * 1024;

const ITEM_HEADER_BYTES = U48_BYTES + 4;
/** Room for replies beyond those that were read. */
const SPARE_BYTES = 1024;

/**
 * The first replies to the newest writes of a session, in the order of their seqs, each
 *
 *     u48 seq   u32 bytes of the reply   the reply
 *
 * They usually come in this order and leave in it, so adding one and dropping one is only moving an
 * end. What was at `floor` or below is forgotten.
 */
export class ReplyCache {
  #bytes: Buffer;
  #start: number;
  #end: number;
  #floor: number;
  #newest: number;

  /** @param items as `items` gave them; copied. */
  constructor(floor: number, newest: number, items: Buffer) {
    this.#floor = floor;
    this.#newest = newest;
    this.#bytes = Buffer.allocUnsafe(items.length + SPARE_BYTES);
    this.#bytes.set(items, 0);
    this.#start = 0;
    this.#end = items.length;
  }

  /** No reply up to this seq is kept, and no write up to it is taken. */
  get floor(): number {
    return this.#floor;
  }

  get newest(): number {
    return this.#newest;
  }

  /** All of it, valid until the next change. */
  get items(): Buffer {
    return this.#bytes.subarray(this.#start, this.#end);
  }

  /** The reply to the write `seq`, a view; null if there is none. */
  find(seq: number): Buffer | null {
    if (seq > this.#newest) return null;
    const at = this.#offsetOf(seq);
    return at < this.#end && readU48(this.#bytes, at) === seq ? this.#replyAt(at) : null;
  }

  /** Keeps the reply to a write that has none yet and is above the floor. */
  add(seq: number, reply: Uint8Array): void {
    const bytes = ITEM_HEADER_BYTES + reply.length;
    this.#ensureCapacity(bytes);
    const at = seq > this.#newest ? this.#end : this.#offsetOf(seq);
    if (at < this.#end) this.#bytes.copyWithin(at + bytes, at, this.#end);
    this.#bytes.set(reply, at + ITEM_HEADER_BYTES);
    this.#finishAdd(seq, at, reply.length);
  }

  /** The same for that of a plain put with the newest seq, which is written where it is kept. */
  addPutReply(seq: number, rev: number, index: Index): void {
    this.#ensureCapacity(ITEM_HEADER_BYTES + REPLY_BYTES_MAX);
    const replyAt = this.#end + ITEM_HEADER_BYTES;
    const end = writeCachedPutReply(this.#bytes, replyAt, rev, index);
    this.#finishAdd(seq, this.#end, end - replyAt);
  }

  /** A reply of so many bytes lies behind the place for its header, at `at`. */
  #finishAdd(seq: number, at: number, bytes: number): void {
    writeU48(this.#bytes, seq, at);
    this.#bytes.writeUInt32BE(bytes, at + U48_BYTES);
    this.#end += ITEM_HEADER_BYTES + bytes;
    this.#newest = Math.max(this.#newest, seq);
    this.evictThrough(this.#newest - REPLIES_MAX);
    while (this.#isOverLimit()) this.evictThrough(readU48(this.#bytes, this.#start));
  }

  /** Forgets the replies up to `seq`. */
  evictThrough(seq: number): void {
    if (seq <= this.#floor) return;
    this.#floor = seq;
    while (this.#start < this.#end && readU48(this.#bytes, this.#start) <= seq) {
      this.#start = this.#nextOffset(this.#start);
    }
  }

  /** One reply is always kept, whatever its size. */
  #isOverLimit(): boolean {
    if (this.#end - this.#start <= REPLIES_BYTES_MAX) return false;
    return this.#nextOffset(this.#start) < this.#end;
  }

  /** Where `seq` is, or where it would be. */
  #offsetOf(seq: number): number {
    let at = this.#start;
    while (at < this.#end && readU48(this.#bytes, at) < seq) at = this.#nextOffset(at);
    return at;
  }

  #nextOffset(at: number): number {
    return at + ITEM_HEADER_BYTES + this.#bytes.readUInt32BE(at + U48_BYTES);
  }

  #replyAt(at: number): Buffer {
    return this.#bytes.subarray(at + ITEM_HEADER_BYTES, this.#nextOffset(at));
  }

  /** Moves what is kept to the front when the end is reached: to larger memory only if it takes more than half. */
  #ensureCapacity(bytes: number): void {
    if (this.#end + bytes <= this.#bytes.length) return;
    const live = this.items;
    const needed = (live.length + bytes) * 2;
    if (needed > this.#bytes.length) this.#bytes = Buffer.allocUnsafe(needed);
    this.#bytes.set(live, 0);
    this.#start = 0;
    this.#end = live.length;
  }
}
