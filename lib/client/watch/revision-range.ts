import { isUint } from '../../protocol/codec.ts';
import {
  BATCH_TOPIC_PREFIX,
  type DecodedEvent,
  KEY_TOPIC_PREFIX,
  PROGRESS_TOPIC_PREFIX,
  parseBatchTopic,
} from '../../protocol/events.ts';
import type { Change } from '../operations.ts';

/**
 * The complete list of changes under a prefix for the revisions in (`after`, `upTo`]. Committed
 * changes are immutable, so a range stays valid no matter which node sent it or how late it
 * arrives.
 */
export type RevisionRange = {
  readonly after: number;
  readonly upTo: number;
  readonly changes: readonly Change[];
  /** The size of the event that carried the range. */
  readonly bytes: number;
};

export type PrefixRange = { readonly prefix: string; readonly range: RevisionRange };

/** Returns the revision range that an event establishes for each prefix it covers. */
export function extractPrefixRanges(
  { topic, event }: DecodedEvent,
  bytes: number,
): readonly PrefixRange[] {
  const { after, rev, last, key, value, deleted, changes } = event;
  if (topic.startsWith(PROGRESS_TOPIC_PREFIX))
    return createPrefixRange(topic.slice(PROGRESS_TOPIC_PREFIX.length), last, rev, [], bytes);
  if (topic.startsWith(BATCH_TOPIC_PREFIX)) {
    const isValid = Array.isArray(changes) && changes.every(isChange);
    return isValid ? createPrefixRange(parseBatchTopic(topic), after, rev, changes, bytes) : [];
  }
  if (!topic.startsWith(KEY_TOPIC_PREFIX) || !Array.isArray(after) || typeof key !== 'string')
    return [];
  const change = (deleted === true ? { rev, key, deleted } : { rev, key, value }) as Change;
  return after.flatMap((pair: unknown) => {
    const [prefixBytes, afterRev] = Array.isArray(pair) ? pair : [];
    return createPrefixRange(bytePrefix(key, prefixBytes), afterRev, rev, [change], bytes);
  });
}

function isChange(change: Partial<Change> | null): boolean {
  return typeof change?.key === 'string' && isUint(change.rev);
}

function createPrefixRange(
  prefix: string | null,
  after: unknown,
  upTo: unknown,
  changes: readonly Change[],
  bytes: number,
): readonly PrefixRange[] {
  if (prefix === null || !isUint(after) || !isUint(upTo) || after > upTo) return [];
  return [{ prefix, range: { after, upTo, changes, bytes } }];
}

/** Returns the first `bytes` bytes of a key, or null if `bytes` is not a valid length. */
function bytePrefix(key: string, bytes: unknown): string | null {
  if (!isUint(bytes)) return null;
  const start = key.slice(0, bytes);
  // Fast path for ASCII, where each character is one byte.
  return Buffer.byteLength(start) === bytes
    ? start
    : Buffer.from(key).subarray(0, bytes).toString('utf8');
}
