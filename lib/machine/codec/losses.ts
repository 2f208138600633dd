/**
 * Finds the features of an object that decoding would lose. An input or a result may have them,
 * since every node gets the same copy. In the state, they would make a restored node differ.
 */
import { inspect, isDeepStrictEqual, types } from 'node:util';
import type { Lock } from './layout.ts';

/** This prints the named properties of an array without visiting its elements. */
const NAMED_PROPERTIES_ONLY = {
  maxArrayLength: 0,
  maxStringLength: 0,
  depth: 0,
  showHidden: true,
  customInspect: false,
  breakLength: Number.POSITIVE_INFINITY,
  compact: true,
  colors: false,
  sorted: false,
} as const;

/** Listing the keys of a longer array costs too much. */
export const LISTED_ARRAY_LENGTH_MAX = 256;

export function hasNamedProperty(array: readonly unknown[]): boolean {
  if (array.length <= LISTED_ARRAY_LENGTH_MAX) return Reflect.ownKeys(array).at(-1) !== 'length';
  return !/\[length\]: [\d_]+ \]$/.test(inspect(array, NAMED_PROPERTIES_ONLY));
}

/** Describes what a binary value would lose, or returns null. */
export function findBinaryLoss(value: object, { buffer }: Uint8Array): string | null {
  if (types.isSharedArrayBuffer(buffer)) return 'a view of a SharedArrayBuffer';
  if ((buffer as ArrayBuffer).resizable) return 'resizable binary data';
  const hasProperty = types.isTypedArray(value)
    ? !isDeepStrictEqual(value, value.subarray())
    : Reflect.ownKeys(value).length > 0;
  return hasProperty ? 'binary data with extra properties' : null;
}

/** Returns true if a property has attributes that do not follow from the lock of its object. */
export function hasOwnAttributes(property: PropertyDescriptor, lock: Lock | null): boolean {
  if (lock === 'freeze') return false;
  return !property.writable || (!property.configurable && lock !== 'seal');
}
