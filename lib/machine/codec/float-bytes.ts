/**
 * V8 stores `undefined`, and what is computed from it, in a float array as a NaN whose payload
 * depends on how far it has optimized the code. The lowest 16 bits of that payload are always set.
 */
const PAYLOAD = 0xffff;
const FLOAT_ARRAYS = { Float16Array, Float32Array, Float64Array } as const;

/** The bytes of the standard NaN, by their number. A literal NaN need not be stored as these. */
const STANDARD_NAN: Readonly<Record<number, Uint8Array>> = {
  2: Uint8Array.fromHex('007e'),
  4: Uint8Array.fromHex('0000c07f'),
  8: Uint8Array.fromHex('000000000000f87f'),
};

/**
 * Returns the bytes of a binary value for a digest, with the standard NaN in place of each such NaN.
 * Other NaNs keep their bits in the two wider types, because stored digests include those.
 */
export function standardizeNaNs(type: string, bytes: Buffer): Uint8Array {
  if (!Object.hasOwn(FLOAT_ARRAYS, type)) return bytes;
  const FloatArray = FLOAT_ARRAYS[type as keyof typeof FLOAT_ARRAYS];
  const size = FloatArray.BYTES_PER_ELEMENT;
  const floats = new FloatArray(bytes.buffer as ArrayBuffer, bytes.byteOffset, bytes.length / size);
  if (!floats.includes(Number.NaN)) return bytes;
  const copy = new Uint8Array(bytes);
  for (let i = 0; i < floats.length; i += 1) {
    if (Number.isNaN(floats[i]) && (size === 2 || bytes.readUInt16LE(i * size) === PAYLOAD))
      copy.set(STANDARD_NAN[size] as Uint8Array, i * size);
  }
  return copy;
}
