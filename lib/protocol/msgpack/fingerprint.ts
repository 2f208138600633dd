import { readHeader } from './header.ts';

/**
 * Returns a 32-bit hash of a valid msgpack value, whatever the order of the entries in its maps, because
 * some languages order them at random. Databases store the result, so it must never change.
 *
 * @param seed Each seed gives an independent hash. An earlier result continues that hash.
 */
export function fingerprint(source: Uint8Array, seed: number): number {
  let at = 0;
  const read = (initial: number): number => {
    const { type, start, length } = readHeader(source, at);
    const end = type === 'array' || type === 'map' ? start : start + length;
    let hash = initial;
    for (; at < end; at += 1) hash = mix(hash, source[at] as number);
    if (type === 'array') for (let i = 0; i < length; i += 1) hash = read(hash);
    if (type !== 'map') return hash;
    let sum = 0;
    for (let i = 0; i < length; i += 1) sum = (sum + mix(read(read(hash)), 0)) | 0;
    return mix(hash, sum);
  };
  return read(seed) >>> 0;
}

/** Adds a number to a hash. */
export function mix(hash: number, item: number): number {
  const product = Math.imul(hash ^ item, 0x85eb_ca6b);
  return product ^ (product >>> 15);
}
