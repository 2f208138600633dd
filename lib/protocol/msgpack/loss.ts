/**
 * Describes what a user's value would lose in msgpack, and the conversion that avoids it. Each function
 * looks at one object, without its children, and returns null if nothing is lost.
 */
import { inspect, types } from 'node:util';
import { findClassState } from './class-state.ts';

export const UNDEFINED_ITEM = 'undefined, which would be read back as null; use null';
const CLASS_REMEDY = 'copy its data to an object with string keys, or give it a toJSON method';

/** Checks the properties of an object that becomes a plain one. */
export function findFieldLoss(record: object): string | null {
  const symbols = Object.getOwnPropertySymbols(record);
  if (symbols.length === 0) return null;
  // Libraries attach a function for `console.log` to the rows that they return.
  const symbol = symbols.find(
    (key) => key !== inspect.custom && Object.prototype.propertyIsEnumerable.call(record, key),
  );
  return symbol ? `${nameClass(record)} with the key ${String(symbol)}; ${CLASS_REMEDY}` : null;
}

/** Checks the state that an object has besides its public fields. */
export function findClassLoss(value: object, prototype: object | null): string | null {
  const { hidden } = findClassState(prototype);
  return hidden && `${nameClass(value)} with ${hidden}; ${CLASS_REMEDY}`;
}

/** Checks an object that has neither a type in msgpack nor `toJSON`. */
export function findInstanceLoss(value: object, prototype: object | null): string | null {
  const conversion = findConversion(value);
  if (conversion !== null)
    return `${nameClass(value)}, which msgpack has no type for; use ${conversion}`;
  const { hasGetter } = findClassState(prototype);
  const isOpaque =
    Object.keys(value).length === 0 && (hasGetter || Reflect.ownKeys(value).length > 0);
  return (
    findClassLoss(value, prototype) ??
    (isOpaque ? `${nameClass(value)} without public fields; ${CLASS_REMEDY}` : null)
  );
}

function findConversion(value: object): string | null {
  // The tag names a built-in class in any realm, also behind a proxy, and is cheaper than `util.types`.
  const tag = Object.prototype.toString.call(value).slice(8, -1);
  if (value instanceof Error || tag === 'Error')
    return '{ name: error.name, message: error.message }';
  if (tag === 'Object') return null;
  if (types.isTypedArray(value)) return `Array.from(array), or ${BYTES_OF_VIEW}`;
  return CONVERSIONS.get(tag) ?? (tag.endsWith('Iterator') ? '[...iterator]' : null);
}

const BYTES_OF_VIEW = 'Buffer.from(view.buffer, view.byteOffset, view.byteLength)';
const CONVERSIONS: ReadonlyMap<string, string> = new Map([
  ['Set', '[...set]'],
  ['RegExp', '{ source: regExp.source, flags: regExp.flags }'],
  ['ArrayBuffer', 'Buffer.from(buffer)'],
  ['SharedArrayBuffer', 'Buffer.from(buffer)'],
  ['DataView', BYTES_OF_VIEW],
  ['Blob', 'await blob.bytes()'],
  ['File', 'await file.bytes()'],
  ['Generator', '[...iterator]'],
  ['Iterator Helper', '[...iterator]'],
  ['URLSearchParams', 'String(params)'],
  ['Headers', '[...headers]'],
  ['Response', 'await response.json(), or another part of it'],
  ['WeakMap', 'an array of the entries that you need'],
  ['WeakSet', 'an array of the items that you need'],
  ['WeakRef', 'ref.deref()'],
]);

/** A msgpack map is decoded as an object until its first key that is not a string. */
export function findMapLoss(map: ReadonlyMap<unknown, unknown>): string | null {
  const keys = [...map.keys()];
  const count = keys.findIndex((key) => typeof key !== 'string');
  if (count === -1)
    return 'a Map that would be read back as a plain object; use Object.fromEntries(map) or [...map]';
  const names = Object.keys(Object.fromEntries(keys.slice(0, count).map((key) => [key, 0])));
  const isInOrder = names.every((name, i) => name === keys[i]);
  return isInOrder ? findExtraField(map, 0) : 'a Map whose order would change; use [...map]';
}

/** Checks that an array, a date or a map has no fields besides its `itemCount` items. */
export function findExtraField(value: object, itemCount: number): string | null {
  const name = Object.keys(value)[itemCount];
  if (name === undefined) return null;
  return `${nameClass(value)} with the extra property ${name}; copy it without that, or store both in an object`;
}

function nameClass(value: object): string {
  const name: unknown = Object.getPrototypeOf(value)?.constructor?.name;
  return typeof name === 'string' && name !== '' && name !== 'Object'
    ? `an instance of ${name}`
    : 'an object';
}
