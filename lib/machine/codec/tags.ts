/**
 * The exact codec turns a graph of values into a flat sequence of tokens, in depth-first order. Each
 * token has a tag and one msgpack value. A chunk is the msgpack array `[tags, values]`.
 *
 * The sequence can be cut anywhere, so a large state is encoded and decoded without blocking the
 * event loop. Neither msgpackr nor `v8.serialize` can pause in the middle of a value.
 *
 * The numbers are stored in logs and snapshots, so they must not change.
 */
export const TAG = {
  /** A string, number, boolean or null. */
  primitive: 0,
  undefined: 1,
  negativeZero: 2,
  /** The value is its sign and hexadecimal digits. */
  bigint: 3,
  /** A string with a lone surrogate, which UTF-8 cannot hold. The value is its UTF-16LE bytes. */
  utf16: 4,
  /** The value is its time in milliseconds. */
  date: 5,
  /** The value is the name of the type and the bytes. */
  binary: 6,
  /** An object that occurred earlier. The value is its position among all objects. */
  reference: 7,
  /** A missing element of a sparse array. */
  hole: 8,
  // The value of a container is the number of tokens that follow as its direct children. Keys and
  // values alternate in objects and maps.
  array: 9,
  object: 10,
  objectWithoutPrototype: 11,
  map: 12,
  set: 13,
} as const;

export const TYPED_ARRAYS = {
  Int8Array,
  Uint8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float16Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
  DataView,
} as const;
