import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { checksum } from '../../../lib/util/checksum.ts';

/** Builds the frames of a peer message with arbitrary header fields and a valid checksum. */
export function framesWithChecksum(fields: readonly unknown[], body?: Uint8Array): Uint8Array[] {
  const packed = pack(fields);
  const sum = Buffer.alloc(4);
  sum.writeUInt32LE(checksum(packed));
  const header = Buffer.concat([packed, sum]);
  return body ? [header, body] : [header];
}
