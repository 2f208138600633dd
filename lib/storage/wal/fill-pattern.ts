import { SECTOR_BYTES } from './segment.ts';

/**
 * The pattern that fills the unwritten sectors of a segment.
 *
 * Each sector repeats an 8-byte word derived from the owner, the segment ID and the sector number.
 * A payload is practically certain not to contain that word, so finding it inside a batch proves
 * that the batch was not completely written. Zeros would prove nothing, because payloads are full
 * of them.
 */
export class FillPattern {
  readonly #seed: number;

  constructor(owner: number, segment: number) {
    this.#seed = mix(owner ^ mix(segment)) ^ Math.floor(segment / 2 ** 32);
  }

  /** Returns the pattern for `length` bytes at the sector-aligned `offset` of the segment. */
  bytes(offset: number, length: number, scratch = new ArrayBuffer(length)): Buffer {
    const words = new BigUint64Array(scratch, 0, length / 8);
    const halves = new Uint32Array(2);
    const word = new BigUint64Array(halves.buffer);
    let sector = offset / SECTOR_BYTES;
    for (let start = 0; start < words.length; start += SECTOR_BYTES / 8) {
      halves[0] = this.#low(sector);
      halves[1] = this.#high(sector);
      words.fill(word[0] as bigint, start, start + SECTOR_BYTES / 8);
      sector += 1;
    }
    return Buffer.from(scratch, 0, length);
  }

  /** Returns one flag per sector of `bytes`: true if the sector still holds only the pattern. */
  findUnwrittenSectors(bytes: Buffer, offset: number): boolean[] {
    const pattern = this.bytes(offset, bytes.length);
    const flags: boolean[] = [];
    for (let at = 0; at < bytes.length; at += SECTOR_BYTES) {
      flags.push(bytes.compare(pattern, at, at + SECTOR_BYTES, at, at + SECTOR_BYTES) === 0);
    }
    return flags;
  }

  /** Returns whether any aligned 8-byte word of `bytes` still holds the fill pattern. */
  hasWord(bytes: Buffer, offset: number): boolean {
    for (let at = 0; at + 8 <= bytes.length; at += 8) {
      const sector = Math.floor((offset + at) / SECTOR_BYTES);
      if (bytes.readUInt32LE(at) !== this.#low(sector)) continue;
      if (bytes.readUInt32LE(at + 4) === this.#high(sector)) return true;
    }
    return false;
  }

  // Every byte has its high bit set, so it is never zero and never part of a batch's magic.
  #low(sector: number): number {
    return (mix(this.#seed ^ sector) | 0x80808080) >>> 0;
  }

  #high(sector: number): number {
    return (mix(this.#seed + Math.imul(sector, 0x9e3779b1)) | 0x80808080) >>> 0;
  }
}

/** The MurmurHash3 finalizer. Each input bit flips about half of the output bits. */
function mix(value: number): number {
  let x = value | 0;
  x = Math.imul(x ^ (x >>> 16), 0x85ebca6b);
  x = Math.imul(x ^ (x >>> 13), 0xc2b2ae35);
  return (x ^ (x >>> 16)) >>> 0;
}
