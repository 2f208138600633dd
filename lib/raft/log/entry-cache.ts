import type { Index } from '../types.ts';
import { type Entry, endOfRun, entriesIn, entryIn, peekRecord, recordBytes } from './entry.ts';

/** Consecutive entries, mostly those that came together. */
type Piece = {
  readonly first: Index;
  count: number;
  bytes: number;
  /** The records, one behind the other; null if they do not lie so, or are blank (in a replay). */
  readonly run: Buffer | null;
  readonly start: number;
  /** So many bytes of `run` after them are free; -1 if it is the memory of others. */
  room: number;
  /** Null once nobody is likely to ask for them: then they are made from `run` for whoever does. */
  entries: readonly Entry[] | null;
};

/** What is settled is put together in blocks up to this size; the first ones are smaller. */
const BLOCK_BYTES = 1 << 20;
const BLOCK_BYTES_MIN = 1 << 13;

/**
 * The newest entries of a log, in the pieces in which they came: whoever asks for such a piece gets
 * it without a copy. Of what is settled only the records stay, for followers that are behind: hundreds of
 * thousands of objects would be work for each garbage collection. They are copied into blocks that are used
 * again and again, for V8 collects all garbage whenever a few dozen MB of buffers have come and gone.
 */
export class Window {
  /** The oldest entry; the place after the last one if there is none. */
  first: Index;
  /** Of all records together. */
  bytes = 0;
  /** The index after the last one. */
  #next: Index;
  /** Rising by index, without gaps. */
  #pieces: Piece[] = [];
  /** So many of them, from the oldest on, are settled. */
  #settled = 0;
  /** Blocks whose entries are gone. Nobody else has ever seen their memory. */
  readonly #spares: Buffer[] = [];

  constructor(first: Index, entries: readonly Entry[]) {
    this.first = first;
    this.#next = first;
    for (let from = 0; from < entries.length; ) {
      const to = endOfRun(entries, from);
      this.push(entries.slice(from, to));
      from = to;
    }
  }

  push(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    const piece = pieceOf(entries);
    this.#pieces.push(piece);
    this.#next += piece.count;
    this.bytes += piece.bytes;
  }

  /** Of what is settled each entry is made as it is asked for, where it lies: it is valid until the window changes. */
  *[Symbol.iterator](): Generator<Entry> {
    for (const { entries, run, start, count } of this.#pieces) {
      if (entries !== null) yield* entries;
      for (let i = 0, at = start; entries === null && i < count; i += 1) {
        const entry = entryIn(run as Buffer, at);
        yield entry;
        at = entry.end;
      }
    }
  }

  /** Those from `from` to `to` that are here. */
  between(from: Index, to: Index): readonly Entry[] {
    const start = Math.max(from, this.first);
    const end = Math.min(to + 1, this.#next);
    if (end <= start) return [];
    const at = this.#placeOf(start);
    const piece = this.#pieces[at] as Piece;
    if (end <= piece.first + piece.count) return entriesOf(piece, start, end);
    const entries: Entry[] = [];
    for (let i = at; i < this.#pieces.length; i += 1) {
      const next = this.#pieces[i] as Piece;
      if (next.first >= end) break;
      for (const entry of entriesOf(next, start, end)) entries.push(entry);
    }
    return entries;
  }

  /** Bytes of the records from `from` to `to`, which are here. */
  bytesBetween(from: Index, to: Index): number {
    let bytes = 0;
    for (let next = Math.max(from, this.first); next <= to && next < this.#next; ) {
      const piece = this.#pieces[this.#placeOf(next)] as Piece;
      bytes += bytesBefore(piece, to + 1) - bytesBefore(piece, next);
      next = piece.first + piece.count;
    }
    return bytes;
  }

  /** The last index up to which the records from `from` on take at most `bytesMax`; at least `from`. */
  endWithin(from: Index, bytesMax: number): Index {
    let bytes = 0;
    for (let at = this.#placeOf(from); at < this.#pieces.length; at += 1) {
      const piece = this.#pieces[at] as Piece;
      if (piece.first >= from && bytes + piece.bytes <= bytesMax) {
        bytes += piece.bytes;
        continue;
      }
      for (const entry of entriesOf(piece, from, this.#next)) {
        bytes += entry.bytes;
        if (bytes > bytesMax) return Math.max(from, entry.index - 1);
      }
    }
    return this.#next - 1;
  }

  /** Lets go of the entry `from` and of all after it. */
  truncate(from: Index): void {
    while (this.#next > from && this.#pieces.length > 0) {
      const piece = this.#pieces.pop() as Piece;
      this.#next = piece.first;
      this.bytes -= piece.bytes;
      if (piece.first < from) this.push(entriesOf(piece, piece.first, from));
    }
    this.#settled = Math.min(this.#settled, this.#pieces.length);
    this.#next = Math.min(this.#next, from);
    this.first = Math.min(this.first, from);
  }

  /** Lets go of all before `first`. */
  dropBefore(first: Index): void {
    if (first <= this.first) return;
    let gone = 0;
    for (; gone < this.#pieces.length; gone += 1) {
      const { first: from, count, bytes, run, room } = this.#pieces[gone] as Piece;
      if (from + count > first) break;
      this.bytes -= bytes;
      if (room >= 0 && run?.length === BLOCK_BYTES) this.#spares.push(run);
    }
    this.#pieces.splice(0, gone);
    this.#settled = Math.max(0, this.#settled - gone);
    const [oldest] = this.#pieces;
    if (oldest && oldest.first < first) {
      this.bytes -= bytesBefore(oldest, first);
      this.#pieces[0] = withoutBefore(oldest, first);
    }
    this.first = first;
    this.#next = Math.max(this.#next, first);
  }

  /**
   * Once there is a quarter more than `bytesMax`, lets go of the oldest entries until there is no more than that,
   * but of none after `upTo`. The slack keeps the cost per entry constant.
   */
  evict(upTo: Index, bytesMax: number): void {
    if (this.bytes * 4 <= bytesMax * 5) return;
    let surplus = this.bytes - bytesMax;
    let first = this.first;
    for (const piece of this.#pieces) {
      const end = piece.first + piece.count;
      if (piece.bytes > surplus || end > upTo + 1) {
        for (const { index, bytes } of entriesOf(piece, first, upTo + 1)) {
          if (surplus <= 0) break;
          surplus -= bytes;
          first = index + 1;
        }
        break;
      }
      surplus -= piece.bytes;
      first = end;
    }
    this.dropBefore(first);
  }

  /** All up to `index` is committed and handed on: nobody needs objects for what lies before it. */
  settle(index: Index): void {
    const pieces = this.#pieces;
    let at = this.#settled;
    for (; at < pieces.length; at += 1) {
      const piece = pieces[at] as Piece;
      if (piece.first + piece.count > index + 1) break;
      const block = pieces[this.#settled - 1];
      const hasRoom = block !== undefined && block.room >= piece.bytes && piece.run !== null;
      if (hasRoom) join(block, piece);
      else pieces[this.#settled++] = this.#settledAlone(piece, block?.run?.length ?? 0);
    }
    if (at > this.#settled) pieces.splice(this.#settled, at - this.#settled);
  }

  /** The same in a block of its own, if it can be in one. @param before size of the block before. */
  #settledAlone(piece: Piece, before: number): Piece {
    if (piece.run === null) return piece;
    if (piece.bytes > BLOCK_BYTES) return { ...piece, entries: null };
    const wanted = Math.max(BLOCK_BYTES_MIN, piece.bytes, 2 * before);
    const size = Math.min(BLOCK_BYTES, wanted);
    const spare = size === BLOCK_BYTES ? this.#spares.pop() : undefined;
    const run = spare ?? Buffer.allocUnsafeSlow(size);
    const { first } = piece;
    const block = { first, count: 0, bytes: 0, run, start: 0, room: size, entries: null };
    join(block, piece);
    return block;
  }

  /** Which piece holds the entry at `index`. The newest are asked for most. */
  #placeOf(index: Index): number {
    let low = 0;
    let high = Math.max(0, this.#pieces.length - 1);
    if ((this.#pieces[high]?.first ?? 0) <= index) return high;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if ((this.#pieces[middle] as Piece).first <= index) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}

function pieceOf(entries: readonly Entry[]): Piece {
  const { index: first, run, start } = entries[0] as Entry;
  const { length: count } = entries;
  const isRun = endOfRun(entries, 0) === count && peekRecord(run, start).index === first;
  const bytes = isRun ? (entries[count - 1] as Entry).end - start : recordBytes(entries);
  return { first, count, bytes, run: isRun ? run : null, start, room: -1, entries };
}

/** Copies the records of `piece` behind those of `block`, which they follow. */
function join(block: Piece, { run, start, bytes, count }: Piece): void {
  block.run?.set((run as Buffer).subarray(start, start + bytes), block.start + block.bytes);
  block.count += count;
  block.bytes += bytes;
  block.room -= bytes;
}

/** Bytes of the records of a piece that lie before `index`. */
function bytesBefore({ first, count, bytes, run, start, entries }: Piece, index: Index): number {
  if (index >= first + count) return bytes;
  if (entries !== null) return recordBytes(entries.slice(0, index - first));
  let at = start;
  for (let i = first; i < index; i += 1) at += peekRecord(run as Buffer, at).bytes;
  return at - start;
}

/** What is left of a piece without the entries before `first`. */
function withoutBefore(piece: Piece, first: Index): Piece {
  const gone = bytesBefore(piece, first);
  const skipped = first - piece.first;
  return {
    ...piece,
    first,
    count: piece.count - skipped,
    bytes: piece.bytes - gone,
    start: piece.start + gone,
    entries: piece.entries?.slice(skipped) ?? null,
  };
}

/** Those of a piece from `from` on that lie before `to`. What is settled is copied: its memory is used again. */
function entriesOf(piece: Piece, from: Index, to: Index): readonly Entry[] {
  const start = Math.max(from, piece.first);
  const end = Math.max(start, Math.min(to, piece.first + piece.count));
  const { entries, first, count } = piece;
  if (entries === null) {
    const at = piece.start + bytesBefore(piece, start);
    const records = (piece.run as Buffer).subarray(at, piece.start + bytesBefore(piece, end));
    return entriesIn(Buffer.from(records), 0, end - start);
  }
  return end - start === count ? entries : entries.slice(start - first, end - first);
}
