import { checksumRange } from '../../util/checksum.ts';
import type { Inlined } from '../../util/inlined.ts';
import { readU32, readU48LE, writeU32, writeU48LE } from '../../util/little-endian.ts';
import type { Index, Term } from '../types.ts';

/**
 * A log entry together with its encoded form, the record. The leader encodes each record once. The
 * same bytes are then sent to every follower, verified there, and written to every WAL.
 *
 *     offset  0  u32  length of the whole record in bytes
 *             4  u32  CRC-32 of everything after this field
 *             8  u8   kind          9  u8  format (1)     10  u16  zero
 *            12  u48  term         18  u48  index
 *            24  payload
 *
 * All numbers are little-endian. Records are immutable.
 */
export class Entry {
  readonly index: Index;
  readonly term: Term;
  readonly kind: EntryKind;
  /**
   * The buffer that holds this entry's record, from `start` to `end`. Entries that were created or
   * received together share one buffer.
   */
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

  /**
   * The encoded record. Each access allocates a new view, so use `bytes` if you need only its
   * length.
   */
  get record(): Buffer {
    return this.run.subarray(this.start, this.end);
  }

  /** The length of the record in bytes. */
  get bytes(): number {
    return this.end - this.start;
  }
}

/**
 * The type of a log entry.
 *
 * - `noop` is the first entry of a leader's term.
 * - `command` holds a client's request frame, exactly as it was sent.
 * - `config` holds a cluster configuration (see membership/codec.ts).
 * - `clock` holds elapsed time, which drives TTLs (see log-clock.ts).
 */
export type EntryKind = Inlined<'noop' | 'command' | 'config' | 'clock'>;

export const RECORD_HEADER_BYTES = 24;
/** The position of the checksum field, which covers the rest of the record. */
export const RECORD_CHECKSUM_AT = 4;
export const RECORD_CHECKSUM_END = 8;
const RECORD_FORMAT = 1;
/** The entry kinds, indexed by their code in a record. The order is part of the format. */
export const ENTRY_KINDS: readonly EntryKind[] = ['noop', 'command', 'config', 'clock'];

/** Creates an entry and encodes its record. The payload is copied. */
export function makeEntry(
  index: Index,
  term: Term,
  kind: EntryKind,
  payload: Uint8Array = EMPTY_PAYLOAD,
): Entry {
  return makeEntries(index, term, kind, [{ payload }])[0] as Entry;
}

/**
 * The payload of one entry or, with `ends`, the concatenated payloads of several entries and the
 * end offset of each.
 */
export type Payloads = { readonly payload: Uint8Array; readonly ends?: readonly number[] };

/** Returns the total size of the records for these payloads, including headers. */
export function encodedBytes({ payload, ends }: Payloads): number {
  return payload.length + RECORD_HEADER_BYTES * (ends?.length ?? 1);
}

/** Creates consecutive entries, starting at index `first`, whose records share one buffer. */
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
    // Copy all payloads with one call, leaving space for all their headers in front. Each payload
    // then moves down to its final offset, directly after its header.
    const stagedAt = start + ends.length * RECORD_HEADER_BYTES;
    run.set(payload, stagedAt);
    let from = stagedAt;
    for (const payloadEnd of ends) {
      const to = stagedAt + payloadEnd;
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

/** Writes the header of a record. The payload must already be in place for the checksum. */
function writeHeader({ index, term, kind, run, start, end }: Entry): void {
  writeU32(run, start, end - start);
  run[start + 8] = ENTRY_KINDS.indexOf(kind);
  run[start + 9] = RECORD_FORMAT;
  run[start + 10] = 0;
  run[start + 11] = 0;
  writeU48LE(run, start + 12, term);
  writeU48LE(run, start + 18, index);
  writeU32(run, start + RECORD_CHECKSUM_AT, checksumRange(run, start + RECORD_CHECKSUM_END, end));
}

const EMPTY_PAYLOAD = new Uint8Array(0);

/**
 * Returns the payload of an entry as a view, without copying. For a command, this is the client's
 * request frame.
 */
export function payloadOf(entry: Entry): Uint8Array {
  return entry.run.subarray(entry.start + RECORD_HEADER_BYTES, entry.end);
}

/** The reason a record is invalid. `short` means that the input ends before the record does. */
export type RecordError = 'short' | 'length' | 'checksum' | 'kind' | 'format';

/**
 * Validates and decodes the record at `offset`. The returned entry refers to `bytes` without
 * copying.
 *
 * @param recordBytesMax The largest valid record size. A larger one gives the error `length`.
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
  const sum = checksumRange(bytes, offset + RECORD_CHECKSUM_END, end);
  if (readU32(bytes, offset + RECORD_CHECKSUM_AT) !== sum) return 'checksum';
  const kind = ENTRY_KINDS[bytes[offset + 8] as number];
  if (kind === undefined) return 'kind';
  if (bytes[offset + 9] !== RECORD_FORMAT) return 'format';
  const term = readU48LE(bytes, offset + 12);
  return new Entry(readU48LE(bytes, offset + 18), term, kind, bytes, offset, end);
}

/**
 * Reads the header of the record at `offset` without validating it. Use it only on bytes that have
 * already been verified and that include a whole header.
 */
export function peekRecord(bytes: Buffer, offset: number) {
  return {
    bytes: readU32(bytes, offset),
    /** Undefined if this release does not know the kind. */
    kind: ENTRY_KINDS[bytes[offset + 8] as number],
    term: readU48LE(bytes, offset + 12),
    index: readU48LE(bytes, offset + 18),
  };
}

/** Decodes the already validated record at offset `start` of `run`. */
export function decodeEntry(run: Buffer, start: number): Entry {
  const kind = ENTRY_KINDS[run[start + 8] as number] as EntryKind;
  const end = start + readU32(run, start);
  return new Entry(readU48LE(run, start + 18), readU48LE(run, start + 12), kind, run, start, end);
}

/** Decodes `count` contiguous, already validated records. */
export function decodeEntries(run: Buffer, start: number, count: number): readonly Entry[] {
  const entries: Entry[] = [];
  for (let i = 0; i < count; i += 1) {
    const entry = decodeEntry(run, start);
    entries.push(entry);
    start = entry.end;
  }
  return entries;
}

/** Returns the total size of the records of `entries`. */
export function recordBytes(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const { start, end } of entries) bytes += end - start;
  return bytes;
}

/**
 * Returns the records of `entries` as one buffer. It avoids a copy if they are already contiguous.
 */
export function concatRecords(entries: readonly Entry[]): Buffer {
  const [first] = entries;
  if (first && endOfContiguous(entries, 0) === entries.length) {
    return first.run.subarray(first.start, (entries.at(-1) as Entry).end);
  }
  const records = Buffer.allocUnsafe(recordBytes(entries));
  copyRecords(entries, records, 0);
  return records;
}

/** Copies the records of `entries` into `target` at `offset`, and returns the end offset. */
export function copyRecords(entries: readonly Entry[], target: Uint8Array, offset: number): number {
  for (let from = 0; from < entries.length;) {
    const { run, start } = entries[from] as Entry;
    const to = endOfContiguous(entries, from);
    const { end } = entries[to - 1] as Entry;
    target.set(run.subarray(start, end), offset);
    offset += end - start;
    from = to;
  }
  return offset;
}

/** Returns the array index after the last entry whose record is contiguous with `entries[from]`. */
export function endOfContiguous(entries: readonly Entry[], from: number): number {
  let previous = entries[from] as Entry;
  let to = from + 1;
  for (; to < entries.length; to += 1) {
    const next = entries[to] as Entry;
    if (next.run !== previous.run || next.start !== previous.end) break;
    previous = next;
  }
  return to;
}

/**
 * Validates and decodes the records that a peer sent. Indexes must be consecutive, and terms must
 * not decrease.
 *
 * @returns The entries, or an error message.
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
