/** The optional parts of a session: offers, and the fields that describe its writes. */
import type { Raw } from '../msgpack/raw.ts';
import { isNil, readUint } from '../msgpack/scan.ts';
import { Span } from '../msgpack/span.ts';

export type SessionWrite = { readonly seq: number | null; readonly args: ReadonlyMap<string, Raw> };

/** The fields of a `status` reply with which `session.open` opens a session whose ID is known. */
export type SessionOffer = {
  readonly offer: number;
  /** The log time of the offer, from which it is valid for the TTL of the session. */
  readonly offeredAt: number;
};

/** The number of IDs that leaders can offer, and the lowest of them. No log index yields one. */
export const OFFERED_ID_COUNT = 2 ** 46;

export function isOfferedId(session: number): boolean {
  return session >= OFFERED_ID_COUNT && session < 2 * OFFERED_ID_COUNT;
}

/**
 * Returns the `seq` that must have succeeded before this write, null if it names none, or 0 if the field
 * is invalid. `follows` stays among the arguments, because a custom state machine may use that name.
 */
export function readFollows({ seq, args }: SessionWrite): number | null {
  const field = seq === null ? undefined : args.get('follows');
  if (field === undefined || isNil(field)) return null;
  const follows = readUint(field) ?? 0;
  return follows < Number(seq) ? follows : 0;
}

/** The write that only reads a key, at its place among the writes of a session. */
export const LOGGED_GET = 'get.logged';

/** Whether a write was skipped because of `behind`, so that it can be resent with the same `seq`. */
export function isSkippedBehind({ skipped, behind }: Readonly<Record<string, unknown>>): boolean {
  return skipped === true && behind !== undefined;
}

/** Every release has these words in the `TIMEOUT` for a `seq` that its session has left behind. */
export const REPLY_EVICTED = 'is no longer cached';

/** Whether every further attempt with the same `seq` would get this error too. */
export function isReplyEvicted({ code, message }: Record<'code' | 'message', string>): boolean {
  return code === 'TIMEOUT' && message.includes(REPLY_EVICTED);
}

/** Returns whether a job's handler makes this write, or null if the write has no valid `fromJob`. */
export function readFromJob({ seq, args }: SessionWrite): boolean | null {
  const field = seq === null ? undefined : args.get('fromJob');
  return field === undefined ? null : Span.of(field.bytes).readBoolean();
}
