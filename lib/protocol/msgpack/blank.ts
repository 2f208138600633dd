import { readHeader } from './header.ts';
import { decodeName, MESSAGE_DEPTH_MAX, valueEnd } from './walk.ts';

const NIL = Buffer.of(0xc0);

type Span = readonly [start: number, end: number];
type Selection = {
  /** The fields whose values become nil. */
  readonly fields: readonly unknown[];
  /** The fields that hold a list of maps, in which the same selection applies. */
  readonly lists: readonly unknown[];
};

/**
 * Copies a sequence of maps, with nil in place of the selected values. Decoding a value can cost a
 * hundred times as much as skipping it, so a reader that wants its bytes decodes this copy instead.
 * Invalid input and maps with a key that is not a string stay unchanged.
 */
export function blankFields(source: Buffer, selection: Selection): Buffer {
  const spans: Span[] = [];
  for (let at = 0; at < source.length && valueEnd(source, at, MESSAGE_DEPTH_MAX) > 0;) {
    at = findInMap(source, at, selection, spans);
  }
  if (spans.length === 0) return source;
  const parts: Buffer[] = [];
  let copiedTo = 0;
  for (const [start, end] of spans) {
    parts.push(source.subarray(copiedTo, start), NIL);
    copiedTo = end;
  }
  return Buffer.concat([...parts, source.subarray(copiedTo)]);
}

/** Adds the selected values of the map at `mapAt` to `spans`, and returns the end of the map. */
function findInMap(source: Buffer, mapAt: number, selection: Selection, spans: Span[]): number {
  const { type, start, length } = readHeader(source, mapAt);
  if (type !== 'map') return valueEnd(source, mapAt, MESSAGE_DEPTH_MAX);
  const earlierSpans = spans.length;
  let at = start;
  for (let i = 0; i < length; i += 1) {
    const key = readHeader(source, at);
    const valueAt = key.start + key.length;
    const name = key.type === 'str' ? decodeName(source, key.start, valueAt) : null;
    if (name === null) {
      spans.length = earlierSpans;
      return valueEnd(source, mapAt, MESSAGE_DEPTH_MAX);
    }
    const value = readHeader(source, valueAt);
    if (value.type === 'array' && selection.lists.includes(name)) {
      at = value.start;
      for (let item = 0; item < value.length; item += 1)
        at = findInMap(source, at, selection, spans);
    } else at = valueEnd(source, valueAt, MESSAGE_DEPTH_MAX);
    if (selection.fields.includes(name)) spans.push([valueAt, at]);
  }
  return at;
}
