import { valueEnd } from '../../protocol/msgpack/walk.ts';

/** The number of header fields before the opcode (see lib/protocol/peer/envelope.ts). */
const FIELDS_BEFORE_KIND = 5;
const DEPTH = 2;
/** The MessagePack marker for an array of more than 15 elements. A two-byte length follows. */
const ARRAY_16 = 0xdc;

/** Returns the opcode of a peer message, or 0 if the header cannot be read. */
export function readOpcode([header]: readonly Uint8Array[]): number {
  if (!header) return 0;
  let at = header[0] === ARRAY_16 ? 3 : 1;
  for (let i = 0; i < FIELDS_BEFORE_KIND && at > 0; i += 1) at = valueEnd(header, at, DEPTH);
  return at > 0 ? (header[at] ?? 0) : 0;
}
