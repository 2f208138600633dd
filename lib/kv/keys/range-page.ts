import { writeUint } from '../../protocol/client/fast-reply.ts';
import { type KeyRange, toBounds } from '../../protocol/client/key-bounds.ts';
import type { Step } from '../../protocol/client/operations.ts';
import { Raw } from '../../protocol/msgpack/raw.ts';
import type { ReadSteps } from '../../storage/state-machine-hooks.ts';
import type { ByteSlice } from '../engine/byte-slice.ts';
import type { ScannedRow } from '../engine/store.ts';
import { KEY_METADATA_BYTES, type KeyTable, leaseOf, readMetadata } from './key-table.ts';
import type { KvState, LiveKey } from './state.ts';

/**
 * The most keys that the ranges of one write may cover, when it deletes or counts them. It is
 * limited because every node does that work in one step. Replicas must agree on it, so changing it
 * requires a new cluster version.
 */
export const RANGE_KEYS_MAX = 10_000;

/**
 * The approximate limit on key and value bytes in one reply. The item that reaches the limit is the
 * last, and the client continues after its key or rev.
 */
export const MAX_REPLY_BYTES = 1 << 20;

/** Returns the keys in a range in byte order, or null if there are more than `max`. */
export function listKeys(state: KvState, range: KeyRange, max: number): readonly LiveKey[] | null {
  const keys: LiveKey[] = [];
  const isComplete = state.values.scan(toBounds(range), ({ key, value }) => {
    const { lifetime } = readMetadata(value.bytes, value.start);
    return keys.push({ key: key.toBuffer(), lifetime }) <= max;
  });
  return isComplete ? keys : null;
}

export function isInBounds(key: Uint8Array, [from, to]: ReturnType<typeof toBounds>): boolean {
  return (from === null || from.compare(key) <= 0) && (to === null || to.compare(key) > 0);
}

export type RangePage = {
  /** The fields of the reply. `more` is true if the range has further keys. */
  readonly result: { readonly entries: Raw; readonly more: boolean; readonly at: number };
  /** What the page counts toward the reply of a txn: UTF-16 units of keys, and bytes of values. */
  readonly size: number;
  readonly count: number;
};

/**
 * With `keysOnly`, a value counts toward the size of a page with this fraction of its bytes. The
 * results of a txn must be the same on all nodes, so changing it requires a new cluster version.
 */
const SKIPPED_BYTES_RATIO = 64;

/** @param maxBytes The approximate size limit. The first entry is returned whatever its size. */
export function readRangePage(
  state: KvState,
  range: Step<'range'>,
  maxBytes: number,
  withLease: boolean,
): RangePage {
  const { limit, reverse, keysOnly } = range;
  const [from, to] = toBounds(range);
  const writer = new EntryWriter(keysOnly ? null : state.values, withLease);
  let bytes = 0;
  const isComplete = state.values.scan([from, to, reverse ? 'descending' : 'ascending'], (row) => {
    if (writer.count === limit || bytes >= maxBytes) return false;
    const valueBytes = row.valueBytes - KEY_METADATA_BYTES;
    bytes += row.key.length + (keysOnly ? valueBytes / SKIPPED_BYTES_RATIO : valueBytes);
    writer.add(row);
    return true;
  });
  const result = { entries: writer.finish(), more: !isComplete, at: state.rev };
  return { result, size: writer.size, count: writer.count };
}

/** Returns an encoded name of up to seven characters as the float64 that has the same bytes. */
function toWord(name: string): number {
  const bytes = Buffer.alloc(8, 'x');
  bytes.write(name, bytes.writeUInt8(0xa0 | name.length));
  return bytes.readDoubleLE();
}

const KEY = toWord('key');
const VALUE = toWord('value');
const REV = toWord('rev');
const CREATED = toWord('created');
const VERSION = toWord('version');
const LEASE = toWord('lease');

const ARRAY_HEADER_BYTES = 3;
/** An upper bound of the size of an entry without its key and value. */
const ENTRY_OVERHEAD_BYTES = 96;
/** Pages are built here, unless one outgrows it. Memory is only committed as far as it is used. */
const SCRATCH = Buffer.allocUnsafeSlow(2 << 20);
const SCRATCH_VIEW = new DataView(SCRATCH.buffer);

/**
 * Encodes rows as the `entries` of a reply, without creating an object for each. It must write the
 * same bytes as `packPortable`, because sessions cache the replies of a txn.
 */
class EntryWriter {
  count = 0;
  /** See `RangePage.size`. */
  size = 0;
  readonly #values: KeyTable | null;
  readonly #withLease: boolean;
  #bytes = SCRATCH;
  #view = SCRATCH_VIEW;
  #end = ARRAY_HEADER_BYTES;

  /** @param values Null if the entries have no values. */
  constructor(values: KeyTable | null, withLease: boolean) {
    this.#values = values;
    this.#withLease = withLease;
  }

  add(row: ScannedRow): void {
    const { rev, created, version, lifetime } = readMetadata(row.value.bytes, row.value.start);
    const lease = this.#withLease ? leaseOf(lifetime) : 0;
    const valueBytes = this.#values ? row.valueBytes - KEY_METADATA_BYTES : 0;
    const end = this.#end + ENTRY_OVERHEAD_BYTES + row.key.length + valueBytes;
    if (end > this.#bytes.length) this.#grow(end);
    const bytes = this.#bytes;
    bytes[this.#end] = 0x84 + (this.#values ? 1 : 0) + (lease === 0 ? 0 : 1);
    let at = this.#writeKey(row.key, this.#writeName(KEY, this.#end + 1));
    if (this.#values) at = this.#values.copyValue(row, bytes, this.#writeName(VALUE, at));
    at = writeUint(bytes, this.#writeName(REV, at), rev);
    at = writeUint(bytes, this.#writeName(CREATED, at), created);
    at = writeUint(bytes, this.#writeName(VERSION, at), version);
    this.#end = lease === 0 ? at : writeUint(bytes, this.#writeName(LEASE, at), lease);
    this.size += valueBytes;
    this.count += 1;
  }

  finish(): Raw {
    const bytes = this.#bytes;
    const start = this.count < 16 ? ARRAY_HEADER_BYTES - 1 : 0;
    if (start > 0) bytes[start] = 0x90 | this.count;
    else bytes.writeUInt16BE(this.count, bytes.writeUInt8(0xdc));
    return new Raw(Buffer.from(bytes.subarray(start, this.#end)));
  }

  /** Writes a name with one store of eight bytes, which is faster than a loop. The next field overwrites the excess. */
  #writeName(word: number, at: number): number {
    this.#view.setFloat64(at, word, true);
    return at + 1 + ((this.#bytes[at] as number) & 0x1f);
  }

  #writeKey(key: ByteSlice, headerAt: number): number {
    const { bytes: source, start, end, length } = key;
    const bytes = this.#bytes;
    let at = headerAt;
    if (length < 32) bytes[at++] = 0xa0 | length;
    else if (length < 256) at = bytes.writeUInt16BE(0xd900 | length, at);
    else at = bytes.writeUInt16BE(length, bytes.writeUInt8(0xda, at));
    let bits = 0;
    for (let i = start; i < end; i += 1) {
      const byte = source[i] as number;
      bits |= byte;
      bytes[at++] = byte;
    }
    this.size += bits < 0x80 ? length : bytes.toString('utf8', at - length, at).length;
    return at;
  }

  #grow(neededBytes: number): void {
    const grown = Buffer.allocUnsafeSlow(neededBytes + SCRATCH.length);
    this.#bytes.copy(grown, 0, 0, this.#end);
    this.#bytes = grown;
    this.#view = new DataView(grown.buffer);
  }
}

/** The number of keys that one step visits, which takes a millisecond or two. */
export const COUNT_STEP_KEYS = 1024;

/**
 * Counts the keys in a range in steps, between which writes continue. Counting a million keys at
 * once would block the event loop for longer than an election timeout.
 *
 * The count is adjusted for each key that is created or deleted behind the scan, so it is exact at
 * the revision of the last step.
 */
export function* countInSteps(state: KvState, range: KeyRange, mustWait: () => boolean): ReadSteps {
  const [from, to] = toBounds(range);
  /** The key at which the next step starts, or null before the first step. */
  let next: Buffer | null = null;
  let count = 0;
  const onKey = (key: Uint8Array, delta: 1 | -1): void => {
    if (next !== null && isInBounds(key, [from, next])) count += delta;
  };
  state.keyObservers.add(onKey);
  try {
    for (; ; yield) {
      if (mustWait()) continue;
      const end = count + COUNT_STEP_KEYS;
      const isComplete = state.values.scan([next ?? from, to], ({ key }) => {
        if (count === end) {
          next = key.toBuffer();
          return false;
        }
        count += 1;
        return true;
      });
      if (isComplete) return { ok: true, count, at: state.rev };
    }
  } finally {
    state.keyObservers.delete(onKey);
  }
}
