const PRIME_1 = 0x9e37_79b1 | 0;
const PRIME_2 = 0x85eb_ca77 | 0;
const PRIME_3 = 0xc2b2_ae3d | 0;
const PRIME_4 = 0x27d4_eb2f | 0;
const PRIME_5 = 0x1656_67b1 | 0;
const STRIPE_BYTES = 16;

/**
 * Returns the XXH32 hash of a byte range as an int32. Like CRC-32, it detects every flipped bit, and
 * in JavaScript it is several times faster. The packages that implement it copy their input into
 * WebAssembly memory or make a native call, either of which costs more than hashing a short row.
 */
export function xxhash32(view: DataView, start: number, end: number, seed: number): number {
  let at = end - ((end - start) % STRIPE_BYTES);
  let hash = at > start ? hashStripes(view, start, at, seed) : (seed + PRIME_5) | 0;
  hash = (hash + end - start) | 0;
  for (; at + 4 <= end; at += 4) {
    hash = Math.imul(rotate(hash + Math.imul(view.getInt32(at, true), PRIME_3), 17), PRIME_4);
  }
  for (; at < end; at += 1) {
    hash = Math.imul(rotate(hash + Math.imul(view.getUint8(at), PRIME_5), 11), PRIME_1);
  }
  hash = Math.imul(hash ^ (hash >>> 15), PRIME_2);
  hash = Math.imul(hash ^ (hash >>> 13), PRIME_3);
  return hash ^ (hash >>> 16);
}

/**
 * Hashes whole stripes of four words. The loop uses no function or constant of this module, because
 * V8 would load and check each of them in every iteration, which takes half as long again.
 */
function hashStripes(view: DataView, start: number, end: number, seed: number): number {
  const prime1 = 0x9e37_79b1 | 0;
  const prime2 = 0x85eb_ca77 | 0;
  let a = (seed + prime1 + prime2) | 0;
  let b = (seed + prime2) | 0;
  let c = seed | 0;
  let d = (seed - prime1) | 0;
  for (let at = start; at < end; at += 16) {
    a = (a + Math.imul(view.getInt32(at, true), prime2)) | 0;
    b = (b + Math.imul(view.getInt32(at + 4, true), prime2)) | 0;
    c = (c + Math.imul(view.getInt32(at + 8, true), prime2)) | 0;
    d = (d + Math.imul(view.getInt32(at + 12, true), prime2)) | 0;
    a = Math.imul((a << 13) | (a >>> 19), prime1);
    b = Math.imul((b << 13) | (b >>> 19), prime1);
    c = Math.imul((c << 13) | (c >>> 19), prime1);
    d = Math.imul((d << 13) | (d >>> 19), prime1);
  }
  return (rotate(a, 1) + rotate(b, 7) + rotate(c, 12) + rotate(d, 18)) | 0;
}

function rotate(value: number, bits: number): number {
  return (value << bits) | (value >>> (32 - bits));
}
