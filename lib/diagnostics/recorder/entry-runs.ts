import * as is from '../../protocol/codec.ts';
import {
  ENTRY_KINDS,
  Entry,
  makeEntry,
  payloadOf,
  RECORD_HEADER_BYTES,
} from '../../raft/log/entry.ts';

/**
 * Run-length encoding of log entries in a recording. It keeps what the core reads: the metadata of
 * every entry, and the payload of configuration entries.
 *
 * A list of entries is stored as its first index and a byte string of runs. Each run of similar
 * entries is three unsigned LEB128 varints. A configuration entry is a run of its own, followed by
 * its payload.
 *
 *     count, term, record length × 4 + kind
 *
 * A state may hold hundreds of thousands of entries of different lengths, and the node is blocked
 * while they are encoded. Varints take milliseconds, whereas msgpack integers would take a whole
 * heartbeat interval.
 */

/**
 * The maximum number of entries in one state or one turn. A run of a few bytes can stand for any
 * number of entries, so the file size alone does not bound the decoder's memory.
 */
export const ENTRIES_MAX = 1 << 24;
const RECORD_BYTES_MAX = 1 << 28;

/** The maximum size of the three varints of a run. */
const RUN_BYTES_MAX = 3 * 8;
const EMPTY = new Uint8Array(0);

export const ENTRIES: is.Codec<readonly Entry[]> = { encode: encodeEntries, decode: decodeEntries };

function encodeEntries(fields: unknown[], source: Iterable<Entry>): void {
  const entries = [...source];
  let bytes = Buffer.allocUnsafe(2 * RUN_BYTES_MAX);
  let end = 0;
  for (let i = 0, next = 0; i < entries.length; i = next) {
    const entry = entries[i] as Entry;
    for (next = i + 1; next < entries.length && isSameRun(entry, entries[next] as Entry);)
      next += 1;
    const payload = entry.kind === 'config' ? payloadOf(entry) : EMPTY;
    const needed = end + RUN_BYTES_MAX + payload.length;
    if (needed > bytes.length) bytes = Buffer.concat([bytes.subarray(0, end)], 2 * needed);
    end = writeVarint(bytes, end, next - i);
    end = writeVarint(bytes, end, entry.term);
    end = writeVarint(
      bytes,
      end,
      entry.bytes * ENTRY_KINDS.length + ENTRY_KINDS.indexOf(entry.kind),
    );
    bytes.set(payload, end);
    end += payload.length;
  }
  fields.push(entries[0]?.index ?? 0, bytes.subarray(0, end));
}

function isSameRun(a: Entry, b: Entry): boolean {
  return a.term === b.term && a.bytes === b.bytes && a.kind === b.kind && a.kind !== 'config';
}

function writeVarint(bytes: Buffer, offset: number, value: number): number {
  let end = offset;
  let remaining = value;
  for (; remaining >= 0x80; remaining = Math.floor(remaining / 0x80))
    bytes[end++] = (remaining % 0x80) | 0x80;
  bytes[end++] = remaining;
  return end;
}

/**
 * Decodes entries with their original sizes. Only configuration entries have their payload; the
 * others are filled with zeros.
 */
function decodeEntries(fields: is.FieldReader): readonly Entry[] {
  let index = is.index.decode(fields);
  const runs = is.bytes.decode(fields);
  const entries: Entry[] = [];
  let offset = 0;
  const readVarint = (): number => {
    let value = 0;
    for (let factor = 1; factor < 2 ** 53 && offset < runs.length; factor *= 0x80) {
      const byte = runs[offset++] as number;
      value += (byte % 0x80) * factor;
      if (byte < 0x80) return value;
    }
    return -1;
  };
  while (offset < runs.length) {
    const [count, term, sizeAndKind] = [readVarint(), readVarint(), readVarint()];
    const [kind, bytes] = [
      ENTRY_KINDS[sizeAndKind % ENTRY_KINDS.length],
      Math.floor(sizeAndKind / ENTRY_KINDS.length),
    ];
    const payload = runs.subarray(
      offset,
      kind === 'config' ? offset + bytes - RECORD_HEADER_BYTES : offset,
    );
    const isValid = kind && count >= 1 && term >= 1 && bytes >= RECORD_HEADER_BYTES;
    if (!isValid || bytes > RECORD_BYTES_MAX || entries.length + count > ENTRIES_MAX)
      throw new TypeError(
        `the run of entries at index ${index} has an invalid count, term or size`,
      );
    if (kind === 'config' && (count > 1 || payload.length < bytes - RECORD_HEADER_BYTES)) {
      throw new TypeError(`configuration entry ${index} is truncated or repeated`);
    }
    const run = kind === 'config' ? makeEntry(index, term, kind, payload).run : zeroFilled(bytes);
    for (const end = index + count; index < end; index += 1) {
      entries.push(new Entry(index, term, kind, run));
    }
    offset += payload.length;
  }
  return entries;
}

/** Returns a placeholder for bytes that were not recorded. The core reads only their length. */
export function zeroFilled(length: number): Buffer {
  if (length > zeroes.length) zeroes = Buffer.alloc(2 * length);
  return zeroes.subarray(0, length);
}

let zeroes = Buffer.alloc(1 << 16);
