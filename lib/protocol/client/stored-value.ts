import { blankFields } from '../msgpack/blank.ts';
import { isObject } from '../msgpack/decode.ts';
import { readHeader } from '../msgpack/header.ts';
import { Raw } from '../msgpack/raw.ts';
import { asBuffer, decodeName, MESSAGE_DEPTH_MAX, valueEnd } from '../msgpack/walk.ts';
import { type DecodedReply, decodeReplies } from './request.ts';

/** The value of a key in its stored encoding, as a client with the option `rawValues` returns it. */
export class StoredValue extends Raw {}

/** The fields of replies and events that hold a stored value. */
const VALUE_FIELDS: readonly unknown[] = ['value', 'current'];
/** The same for an item of a list, which may be the record of a job. */
const ITEM_VALUE_FIELDS: readonly unknown[] = [...VALUE_FIELDS, 'result', 'progress'];
/** The fields that hold a list of maps, each of which may contain stored values. */
const LIST_FIELDS: readonly unknown[] = ['entries', 'changes', 'results', 'jobs'];

/** Returns replies or an event without their values, which `restoreValues` would only replace. */
export function blankValues(bytes: Buffer): Buffer {
  return blankFields(bytes, { fields: VALUE_FIELDS, lists: LIST_FIELDS });
}

/** Decodes a frame like `decodeReplies`, but returns the values of keys as `StoredValue`. */
export function decodeRepliesWithRawValues(frame: Buffer): readonly (DecodedReply | string)[] {
  const replies = decodeReplies(blankValues(frame));
  let at = 0;
  for (const decoded of replies) {
    if (typeof decoded !== 'string') restoreInMap(decoded.reply, frame, at);
    at = valueEnd(frame, at, MESSAGE_DEPTH_MAX);
  }
  return replies;
}

/** Replaces the values of keys in a reply or an event that was decoded from `bytes`, in place. */
export function restoreValues(decoded: Record<string, unknown>, bytes: Uint8Array): void {
  restoreInMap(decoded, asBuffer(bytes), 0);
}

function restoreInMap(
  decoded: Record<string, unknown>,
  source: Buffer,
  mapAt: number,
  valueFields = VALUE_FIELDS,
): void {
  const { type, start, length } = readHeader(source, mapAt);
  if (type !== 'map') return;
  for (let i = 0, at = start; i < length; i += 1) {
    const key = readHeader(source, at);
    const valueAt = valueEnd(source, at, MESSAGE_DEPTH_MAX);
    at = valueEnd(source, valueAt, MESSAGE_DEPTH_MAX);
    const name = key.type === 'str' ? decodeName(source, key.start, valueAt) : null;
    if (name === null) continue;
    // The copy keeps a small value from retaining the whole frame.
    if (valueFields.includes(name))
      decoded[name] = new StoredValue(Buffer.from(source.subarray(valueAt, at)));
    else if (LIST_FIELDS.includes(name)) restoreInList(decoded[name], source, valueAt);
  }
}

function restoreInList(items: unknown, source: Buffer, listAt: number): void {
  const { type, start, length } = readHeader(source, listAt);
  if (type !== 'array' || !Array.isArray(items)) return;
  for (let i = 0, at = start; i < length; i += 1, at = valueEnd(source, at, MESSAGE_DEPTH_MAX)) {
    if (isObject(items[i])) restoreInMap(items[i], source, at, ITEM_VALUE_FIELDS);
  }
}
