import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { checksum } from '../../../lib/util/checksum.ts';

/** Frames with any header at all, under a checksum that is right. */
export function framesWithChecksum(fields: readonly unknown[], body?: Uint8Array): Uint8Array[] {
  const packed = pack(fields);
  const sum = Buffer.alloc(4);
  sum.writeUInt32LE(checksum(packed));
  const header = Buffer.concat([packed, sum]);
  return body ? [header, body] : [header];
}
