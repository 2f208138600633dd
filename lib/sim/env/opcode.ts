import { valueEnd } from '../../protocol/msgpack/walk.ts';

/** The number of header fields before the opcode (see lib/protocol/peer/envelope.ts). */
const FIELDS_BEFORE_OPCODE = 5;
const NESTING_DEPTH_MAX = 2;
/** The MessagePack marker for an array of more than 15 elements. A two-byte length follows. */
const ARRAY_16 = 0xdc;

/** Returns the opcode of a peer message, or 0 if the header cannot be read. */
export function readOpcode([header]: readonly Uint8Array[]): number {
  if (!header) return 0;
  let offset = header[0] === ARRAY_16 ? 3 : 1;
  for (let i = 0; i < FIELDS_BEFORE_OPCODE && offset > 0; i += 1)
    offset = valueEnd(header, offset, NESTING_DEPTH_MAX);
  return offset > 0 ? (header[offset] ?? 0) : 0;
}
