import { blankFields } from '../msgpack/blank.ts';
import { isObject, unpack } from '../msgpack/decode.ts';
import { readHeader } from '../msgpack/header.ts';
import { Raw } from '../msgpack/raw.ts';
import { MESSAGE_DEPTH_MAX, valueEnd } from '../msgpack/walk.ts';
import { type DecodedReply, decodeReplies } from './request.ts';

/** The value of a key in its stored encoding, as a client with the option `rawValues` returns it. */
export class StoredValue extends Raw {}

/** The fields of replies and events that hold a stored value. */
const VALUE_FIELDS: readonly unknown[] = ['value', 'current'];
/** The fields that hold a list of maps, each of which may contain stored values. */
const LIST_FIELDS: readonly unknown[] = ['entries', 'changes', 'results', 'jobs'];

/** Decodes a frame like `decodeReplies`, but returns the values of keys as `StoredValue`. */
export function decodeRepliesWithRawValues(frame: Buffer): readonly (DecodedReply | string)[] {
  const replies = decodeReplies(blankFields(frame, { fields: VALUE_FIELDS, lists: LIST_FIELDS }));
  let at = 0;
  for (const decoded of replies) {
    const end = valueEnd(frame, at, MESSAGE_DEPTH_MAX);
    if (typeof decoded !== 'string') restoreValues(decoded.reply, frame.subarray(at, end));
    at = end;
  }
  return replies;
}

/** Replaces the values of keys in a reply or an event that was decoded from `bytes`, in place. */
export function restoreValues(decoded: Record<string, unknown>, bytes: Uint8Array): void {
  const items = splitItems(bytes, 'map');
  for (let i = 0; i < items.length; i += 2) {
    const [key, encoded] = [unpack(items[i] as Uint8Array), items[i + 1] as Uint8Array];
    const name = typeof key === 'string' ? null : key.value;
    if (typeof name !== 'string') continue;
    const field = decoded[name];
    // The copy keeps a small value from retaining the whole frame.
    if (VALUE_FIELDS.includes(name)) decoded[name] = new StoredValue(Buffer.from(encoded));
    else if (LIST_FIELDS.includes(name) && Array.isArray(field)) {
      for (const [index, item] of splitItems(encoded, 'array').entries()) {
        if (isObject(field[index])) restoreValues(field[index], item);
      }
    }
  }
}

/** Returns the encoded items of a valid array, or the alternating keys and values of a valid map. */
function splitItems(bytes: Uint8Array, expected: 'array' | 'map'): readonly Uint8Array[] {
  const { type, start } = readHeader(bytes, 0);
  const items: Uint8Array[] = [];
  if (type !== expected) return items;
  for (let at = start; at < bytes.length; ) {
    const end = valueEnd(bytes, at, MESSAGE_DEPTH_MAX);
    items.push(bytes.subarray(at, end));
    at = end;
  }
  return items;
}
