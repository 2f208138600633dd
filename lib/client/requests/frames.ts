/** Changes requests that are already encoded. */
import type { RequestRouting } from '../../protocol/client/request.ts';
import { pack } from '../../protocol/msgpack/encode.ts';
import { scanMap } from '../../protocol/msgpack/scan.ts';
import type { Arguments } from '../common/request.ts';

/** The header of the largest msgpack fixmap, whose size is stored in its first byte. */
export const FIXMAP_HEADER_MAX = 0x8f;

/** Appends session fields to an encoded request that lacks them. */
export function appendSessionFields(frame: Uint8Array, sessionFields: RequestRouting): Uint8Array {
  const header = (frame[0] as number) + Object.keys(sessionFields).length;
  if (header > FIXMAP_HEADER_MAX)
    return rewriteFrame(frame, (fields) => ({ ...fields, ...sessionFields }));
  const extended = Buffer.concat([frame, pack(sessionFields).subarray(1)]);
  extended[0] = header;
  return extended;
}

/**
 * Changes the fields of an encoded request. It starts from the frame instead of the arguments,
 * because the caller may have mutated those since.
 */
export function rewriteFrame(
  frame: Uint8Array,
  change: (fields: Arguments) => Arguments,
): Uint8Array {
  const entries = scanMap(frame);
  // A malformed frame is sent unchanged, so that the node reports the error.
  return typeof entries === 'string' ? frame : pack(change(Object.fromEntries(entries)));
}

/** Updates the earlier writes that a numbered write names. It must not be in flight, and keeps its `follows`. */
export function setEarlier(
  pending: { frame: Uint8Array; sessionFields: RequestRouting | null },
  behind: RequestRouting['behind'],
  follows: number | undefined,
): void {
  if (follows !== undefined && pending.sessionFields?.follows === undefined) {
    pending.sessionFields = { ...pending.sessionFields, follows };
    pending.frame = appendSessionFields(pending.frame, { follows });
  }
  const previous = pending.sessionFields?.behind;
  if (behind === previous || String(behind) === String(previous)) return;
  pending.sessionFields = { ...pending.sessionFields, behind };
  pending.frame =
    previous === undefined
      ? appendSessionFields(pending.frame, { behind })
      : rewriteFrame(pending.frame, (fields) => ({ ...fields, behind }));
}
