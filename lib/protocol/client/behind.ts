/** The field `behind`, in which a write names the writes of its session that it must not overtake. */
import { readHeader } from '../msgpack/header.ts';
import { scanArray } from '../msgpack/scan.ts';
import type { Span } from '../msgpack/span.ts';
import { type RequestRouting, SESSION_WINDOW } from './request.ts';
import { findArgument } from './request-arguments.ts';
import type { SessionWrite } from './sessions.ts';

type Behind = { readonly seqs: readonly number[]; readonly isBitmap: boolean };

/** The most writes that one write can list in `behind`. A bitmap can name the whole window of a session. */
export const BEHIND_MAX = 64;

/** Returns the field `behind` for the writes with these numbers, which lie within one window. */
export function encodeBehind(seqs: readonly number[]): RequestRouting['behind'] {
  if (seqs.length <= BEHIND_MAX) return seqs.length <= 1 ? seqs[0] : seqs;
  const first = Math.min(...seqs);
  const bits = new Uint8Array(((Math.max(...seqs) - first) >> 3) + 1);
  for (const seq of seqs) (bits[(seq - first) >> 3] as number) |= 1 << ((seq - first) & 7);
  return [first, bits];
}

/** Returns the numbers that a bitmap names. Its lowest bit stands for `first`. */
function decodeBitmap(first: number, bits: Uint8Array): number[] {
  const seqs: number[] = [];
  for (let i = 0; i < 8 * bits.length; i += 1)
    if ((bits[i >> 3] as number) & (1 << (i & 7))) seqs.push(first + i);
  return seqs;
}

/**
 * Returns the `seq` of each write that this one must not overtake, or null if it names none. `seqs` is
 * empty if the field is invalid.
 */
export function readBehind({ seq, args }: SessionWrite): Behind | null {
  const span = seq === null ? undefined : findArgument(args, 'behind');
  if (span === undefined || span.isNil) return null;
  const single = span.readUint();
  const { seqs, isBitmap } = single === null ? readList(span) : { seqs: [single], isBitmap: false };
  return { seqs: seqs.includes(0) || seqs.includes(seq as number) ? [] : seqs, isBitmap };
}

function readList(span: Span): Behind {
  const scanned = scanArray(span, BEHIND_MAX);
  const items = typeof scanned === 'string' ? [] : scanned;
  const [first, second] = [items[0]?.readUint() ?? 0, items[1]];
  const header = second && readHeader(second.source, second.start);
  if (items.length !== 2 || !second || header?.type !== 'bin')
    return { seqs: items.map((item) => item.readUint() ?? 0), isBitmap: false };
  const isValid = first > 0 && 8 * header.length <= SESSION_WINDOW;
  const bits = second.source.subarray(header.start, second.end);
  return { seqs: isValid ? decodeBitmap(first, bits) : [], isBitmap: isValid };
}
