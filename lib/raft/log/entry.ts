import { checksumRange } from '../../util/checksum.ts';
import { readU32, readU48, writeU32, writeU48 } from '../../util/little-endian.ts';
import type { Index, Term } from '../types.ts';

/**
 * One entry of the log, together with the bytes that it is everywhere: `record` is what the leader
 * made once, what is written to every WAL, sent to every follower and checked by each of them.
 *
 *     offset  0  u32  length of the whole record in bytes
 *             4  u32  CRC-32 of everything after this field
 *             8  u8   kind          9  u8  format (1)     10  u16  zero
 *            12  u48  term         18  u48  index
 *            24  payload
 *
 * All numbers are little-endian. A record is never changed after it was made.
 */
export class Entry {
  readonly index: Index;
  readonly term: Term;
  readonly kind: EntryKind;
  /** Records that came together, one behind the other; from `start` to `end` it is this one's. */
  readonly run: Buffer;
  readonly start: number;
  readonly end: number;

  constructor(index: Index, term: Term, kind: EntryKind, run: Buffer, start = 0, end = run.length) {
    this.index = index;
    this.term = term;
    this.kind = kind;
    this.run = run;
    this.start = start;
    this.end = end;
  }

  /** A view that is made anew each time: whoever only needs its length asks for `bytes`. */
  get record(): Buffer {
    return this.run.subarray(this.start, this.end);
  }

  /** The length of the record. */
  get bytes(): number {
    return this.end - this.start;
  }
}

/**
 * `noop` opens a leader's term; `command` carries a client's request frame as it was sent; `config`
 * a configuration (configuration-code.ts); `clock` the time that has passed since the one before.
 */
export type EntryKind = 'noop' | 'command' | 'config' | 'clock';

export const RECORD_HEADER_BYTES = 24;
const RECORD_FORMAT = 1;
/** By the number that stands for each in a record. */
export const ENTRY_KINDS: readonly EntryKind[] = ['noop', 'command', 'config', 'clock'];

/** Makes an entry and its record. `payload` is copied. */
export function makeEntry(
  index: Index,
  term: Term,
  kind: EntryKind,
  payload: Uint8Array = EMPTY_PAYLOAD,
): Entry {
  return makeEntries(index, term, kind, [{ payload }])[0] as Entry;
}

/** What one entry carries; or, with `ends`, what several carry, side by side, and where each of these ends. */
export type Payloads = { readonly payload: Uint8Array; readonly ends?: readonly number[] };

/** The bytes of their records. */
export function encodedBytes({ payload, ends }: Payloads): number {
  return payload.length + RECORD_HEADER_BYTES * (ends?.length ?? 1);
}

/** Makes entries of one kind, from `first` on, whose records are one piece of memory. */
export function makeEntries(
  first: Index,
  term: Term,
  kind: EntryKind,
  payloadGroups: readonly Payloads[],
): readonly Entry[] {
  let size = 0;
  for (const payloads of payloadGroups) size += encodedBytes(payloads);
  const run = Buffer.allocUnsafe(size);
  const entries: Entry[] = [];
  let start = 0;
  for (const { payload, ends = [payload.length] } of payloadGroups) {
    // they are copied at once, behind where the last header will be, and each moves to its place from there
    const stagedAt = start + ends.length * RECORD_HEADER_BYTES;
    run.set(payload, stagedAt);
    let from = stagedAt;
    for (const last of ends) {
      const to = stagedAt + last;
      const payloadAt = start + RECORD_HEADER_BYTES;
      if (payloadAt !== from) run.copyWithin(payloadAt, from, to);
      const entry = new Entry(
        first + entries.length,
        term,
        kind,
        run,
        start,
        payloadAt + to - from,
      );
      writeHeader(entry);
      entries.push(entry);
      start = entry.end;
      from = to;
    }
  }
  return entries;
}

/** Completes a record whose payload is there. */
function writeHeader({ index, term, kind, run, start, end }: Entry): void {
  writeU32(run, start, end - start);
  run[start + 8] = ENTRY_KINDS.indexOf(kind);
  run[start + 9] = RECORD_FORMAT;
  run[start + 10] = 0;
  run[start + 11] = 0;
  writeU48(run, start + 12, term);
  writeU48(run, start + 18, index);
  writeU32(run, start + 4, checksumRange(run, start + 8, end));
}

const EMPTY_PAYLOAD = new Uint8Array(0);

/** What the entry carries; for a command the client's request frame. A view, not a copy. */
export function payloadOf(entry: Entry): Uint8Array {
  return entry.run.subarray(entry.start + RECORD_HEADER_BYTES, entry.end);
}

/** Why bytes are not a record: `short` means the bytes end before the record does. */
export type RecordError = 'short' | 'length' | 'checksum' | 'kind' | 'format';

/**
 * Reads the record that starts at `offset`. Nothing is copied: the entry's record is a view.
 *
 * @param recordBytesMax longest record to believe; a longer claim is the fault `length`.
 */
export function readRecord(
  bytes: Buffer,
  offset: number,
  recordBytesMax: number,
): Entry | RecordError {
  if (bytes.length - offset < RECORD_HEADER_BYTES) return 'short';
  const length = readU32(bytes, offset);
  if (length < RECORD_HEADER_BYTES || length > recordBytesMax) return 'length';
  if (bytes.length - offset < length) return 'short';
  const end = offset + length;
  if (readU32(bytes, offset + 4) !== checksumRange(bytes, offset + 8, end)) {
    return 'checksum';
  }
  const kind = ENTRY_KINDS[bytes[offset + 8] as number];
  if (kind === undefined) return 'kind';
  if (bytes[offset + 9] !== RECORD_FORMAT) return 'format';
  const term = readU48(bytes, offset + 12);
  return new Entry(readU48(bytes, offset + 18), term, kind, bytes, offset, end);
}

/**
 * What the header of the record at `offset` says, unchecked: for bytes that a checksum of their own
 * already vouches for. At least RECORD_HEADER_BYTES must be there.
 */
export function peekRecord(bytes: Buffer, offset: number) {
  return {
    bytes: readU32(bytes, offset),
    /** Undefined for one that this version does not know. */
    kind: ENTRY_KINDS[bytes[offset + 8] as number],
    term: readU48(bytes, offset + 12),
    index: readU48(bytes, offset + 18),
  };
}

/** The entry whose record lies in `run` from `start` on, and was checked when it came. */
export function decodeEntry(run: Buffer, start: number): Entry {
  const kind = ENTRY_KINDS[run[start + 8] as number] as EntryKind;
  const end = start + readU32(run, start);
  return new Entry(readU48(run, start + 18), readU48(run, start + 12), kind, run, start, end);
}

/** The `count` entries whose records lie there one behind the other. */
export function decodeEntries(run: Buffer, start: number, count: number): readonly Entry[] {
  const entries: Entry[] = [];
  for (let i = 0; i < count; i += 1) {
    const entry = decodeEntry(run, start);
    entries.push(entry);
    start = entry.end;
  }
  return entries;
}

/** Total bytes of the records of `entries`. */
export function recordBytes(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const { start, end } of entries) bytes += end - start;
  return bytes;
}

/** The records of `entries`, one behind the other: a view if they lie so already. */
export function concatRecords(entries: readonly Entry[]): Buffer {
  const [first] = entries;
  if (first && endOfContiguous(entries, 0) === entries.length) {
    return first.run.subarray(first.start, (entries.at(-1) as Entry).end);
  }
  const records = Buffer.allocUnsafe(recordBytes(entries));
  copyRecords(entries, records, 0);
  return records;
}

/** Copies the records of `entries` to `at` of `into`, one behind the other. @returns where they end. */
export function copyRecords(entries: readonly Entry[], target: Uint8Array, at: number): number {
  for (let from = 0; from < entries.length; ) {
    const { run, start } = entries[from] as Entry;
    const to = endOfContiguous(entries, from);
    const { end } = entries[to - 1] as Entry;
    target.set(run.subarray(start, end), at);
    at += end - start;
    from = to;
  }
  return at;
}

/** The place after the last of `entries` whose records lie behind that of `from` without a gap. */
export function endOfContiguous(entries: readonly Entry[], from: number): number {
  let last = entries[from] as Entry;
  let to = from + 1;
  for (; to < entries.length; to += 1) {
    const next = entries[to] as Entry;
    if (next.run !== last.run || next.start !== last.end) break;
    last = next;
  }
  return to;
}

/**
 * Reads a run of records: consecutive indexes, terms that never fall. Used for what a peer sent.
 *
 * @returns the entries, or a sentence saying what is wrong with the run.
 */
export function readRecords(bytes: Buffer, recordBytesMax: number): readonly Entry[] | string {
  const entries: Entry[] = [];
  let offset = 0;
  while (offset < bytes.length) {
    const entry = readRecord(bytes, offset, recordBytesMax);
    if (typeof entry === 'string')
      return `record ${entries.length} of the batch is invalid (${entry})`;
    const previous = entries.at(-1);
    if (previous && (entry.index !== previous.index + 1 || entry.term < previous.term)) {
      return `record ${entries.length} of the batch has an out-of-order index or term`;
    }
    entries.push(entry);
    offset = entry.end;
  }
  return entries;
}
