import { StoredValue } from '../../../protocol/client/stored-value.ts';
import { decodeWithoutMsgpackr } from '../../../protocol/msgpack/decode.ts';
import { readHeader } from '../../../protocol/msgpack/header.ts';
import { toText } from '../../../protocol/msgpack/to-text.ts';
import { asBuffer } from '../../../protocol/msgpack/walk.ts';

/** A value of up to about this many characters is formatted whole, so its length can be shown. */
const MEASURED_LENGTH_MAX = 2000;

/** Formats the start of a value. Decoding or formatting all of a large one would block the event loop. */
export function formatPreview(value: unknown, maxLength: number): string {
  const budget = { left: Math.max(maxLength, MEASURED_LENGTH_MAX) };
  const { start, isWhole } = decodeStart(value, budget.left);
  const text = toText(clip(start, budget));
  if (budget.left < 0 || !isWhole) return `${text.slice(0, maxLength)}…`;
  if (text.length <= maxLength) return text;
  return `${text.slice(0, maxLength)}… (${text.length} characters)`;
}

/** Decodes up to `partsMax` parts of a stored value. Each part has at least one character of text. */
function decodeStart(value: unknown, partsMax: number): { start: unknown; isWhole: boolean } {
  if (!(value instanceof StoredValue)) return { start: value, isWhole: true };
  const cursor = { source: asBuffer(value.bytes), at: 0, partsLeft: partsMax };
  return { start: decodeNext(cursor), isWhole: cursor.at === cursor.source.length };
}

type Cursor = { readonly source: Buffer; at: number; partsLeft: number };

function decodeNext(cursor: Cursor): unknown {
  const { source, at } = cursor;
  const { type, start, length } = readHeader(source, at);
  const isScalar = type !== 'array' && type !== 'map';
  cursor.partsLeft -= 1;
  cursor.at = isScalar ? start + length : start;
  if (isScalar) return decodeWithoutMsgpackr(source, at, true);
  const items: unknown[] = [];
  const count = type === 'map' ? 2 * length : length;
  while (items.length < count && cursor.partsLeft > 0) items.push(decodeNext(cursor));
  if (type === 'array') return items;
  const entries = items.flatMap((key, i) => (i % 2 === 0 ? [[key, items[i + 1]] as const] : []));
  const hasNames = entries.every(([key]) => typeof key === 'string');
  return hasNames ? Object.fromEntries(entries) : new Map(entries);
}

/** The number of characters that may still be copied. It is negative once the text is longer. */
type Budget = { left: number };

/** Copies the start of a value. No part is charged more characters than its text has. */
function clip(value: unknown, budget: Budget): unknown {
  budget.left -= 1;
  if (typeof value === 'string' || value instanceof Uint8Array) {
    const end = Math.max(0, budget.left) + 3;
    budget.left -= value.length;
    return typeof value === 'string' ? value.slice(0, end) : value.subarray(0, end);
  }
  if (Array.isArray(value)) return clipEach(value, budget, (item) => clip(item, budget));
  if (value instanceof Map) {
    return new Map(
      clipEach(value, budget, ([key, item]) => [clip(key, budget), clip(item, budget)]),
    );
  }
  if (value === null || Object.getPrototypeOf(value ?? 0) !== Object.prototype) return value;
  const fields = value as Readonly<Record<string, unknown>>;
  return Object.fromEntries(
    clipEach(Object.keys(fields), budget, (name) => [
      clip(name, budget),
      clip(fields[name], budget),
    ]),
  );
}

function clipEach<T, const R>(items: Iterable<T>, budget: Budget, clipItem: (item: T) => R): R[] {
  const clipped: R[] = [];
  for (const item of items) {
    if (budget.left < 0) break;
    clipped.push(clipItem(item));
    // A comma or a closing bracket follows each item.
    budget.left -= 1;
  }
  return clipped;
}
