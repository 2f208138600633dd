/**
 * The bits of a NaN in a float array depend on how far V8 has optimized the code that stored it. The
 * digest uses the bits that Node.js 20 stored instead, because the digests of release 0.9.0 have those.
 */
const FLOAT_ARRAYS = { Float16Array, Float32Array, Float64Array } as const;

/** The bytes of the standard NaN, by their number. A literal NaN need not be stored as these. */
const STANDARD_NAN: Readonly<Record<number, Uint8Array>> = {
  2: Uint8Array.fromHex('007e'),
  4: Uint8Array.fromHex('0000c07f'),
  8: Uint8Array.fromHex('000000000000f87f'),
};

/** Returns the bytes of a binary value for a digest. The value itself is not changed. */
export function standardizeNaNs(type: string, bytes: Buffer): Uint8Array {
  if (!Object.hasOwn(FLOAT_ARRAYS, type)) return bytes;
  const FloatArray = FLOAT_ARRAYS[type as keyof typeof FLOAT_ARRAYS];
  const size = FloatArray.BYTES_PER_ELEMENT;
  const floats = new FloatArray(bytes.buffer as ArrayBuffer, bytes.byteOffset, bytes.length / size);
  if (!floats.includes(Number.NaN)) return bytes;
  const copy = new Uint8Array(bytes);
  for (let i = 0, at = 0; i < floats.length; i += 1, at += size) {
    // The NaNs from `undefined` have their lowest 16 bits set. No older digest has a Float16Array.
    if (!Number.isNaN(floats[i]) || (size > 2 && bytes.readInt16LE(at) !== -1)) continue;
    copy.set(STANDARD_NAN[size] as Uint8Array, at);
    // Optimized calls of `Math.min` and `Math.max` set all bits, where the others set the sign.
    const isAllSet = size > 2 && (bytes.readInt32LE(at) & bytes.readInt32LE(at + size - 4)) === -1;
    if (isAllSet) copy[at + size - 1] = 0xff;
  }
  return copy;
}
