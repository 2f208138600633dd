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
 * `changes` are all there are of the keys under a prefix, above the rev `after` and up to `upTo`.
 * What is committed never changes, so that is true for ever, on whichever node and however late it
 * is heard.
 */
export type RevisionRange = {
  readonly after: number;
  readonly upTo: number;
  readonly changes: readonly Change[];
  readonly bytes: number;
};

export type PrefixRange = { readonly prefix: string; readonly range: RevisionRange };

/** What an event says to those who watch, for each prefix that it speaks of. */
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
    const [prefixBytes, before] = Array.isArray(pair) ? pair : [];
    return createPrefixRange(bytePrefix(key, prefixBytes), before, rev, [change], bytes);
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

/** The first `bytes` of a key, or null if that is no number of bytes. */
function bytePrefix(key: string, bytes: unknown): string | null {
  if (!isUint(bytes)) return null;
  const start = key.slice(0, bytes);
  // as many characters as bytes: ASCII
  return Buffer.byteLength(start) === bytes
    ? start
    : Buffer.from(key).subarray(0, bytes).toString('utf8');
}
