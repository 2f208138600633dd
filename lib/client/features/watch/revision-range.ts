import { isUint } from '../../../protocol/codec.ts';
import {
  BATCH_TOPIC_PREFIX,
  type DecodedEvent,
  parseBatchTopic,
  parseProgressTopic,
} from '../../../protocol/events.ts';
import type { Selector } from '../../../protocol/selectors.ts';
import type { BundleConfirmation } from '../../../protocol/watch-bundles.ts';
import type { Change } from '../../common/operations.ts';

/**
 * The complete list of changes under a prefix for the revisions in (`after`, `upTo`]. Committed
 * changes are immutable, so a range stays valid no matter which node sent it or how late it
 * arrives.
 */
export type RevisionRange = {
  readonly after: number;
  readonly upTo: number;
  readonly changes: readonly Change[];
  /**
   * The revisions in the range at which a log entry is known to end, in ascending order. No entry
   * has changes under the prefix on both sides of such a revision.
   */
  readonly ends: readonly number[];
  /** The size of the event that carried the range. */
  readonly bytes: number;
};

export type PrefixRange = {
  readonly prefix: Selector;
  readonly range: RevisionRange;
  readonly confirms?: BundleConfirmation;
};

/** Returns the revision range that an event establishes for each selector it covers. */
export function extractPrefixRanges(decoded: DecodedEvent, bytes: number): readonly PrefixRange[] {
  const ranges = decodeRanges(decoded, bytes);
  const { confirms } = decoded.event;
  return isConfirmation(confirms) ? ranges.map((range) => ({ ...range, confirms })) : ranges;
}

function isConfirmation(field: unknown): field is BundleConfirmation {
  return Array.isArray(field) && isUint(field[0]) && isUint(field[1]);
}

function decodeRanges({ topic, event }: DecodedEvent, bytes: number): readonly PrefixRange[] {
  const { after, rev, last, changes } = event;
  const prefix = parseProgressTopic(topic);
  if (prefix !== null)
    return createPrefixRange(prefix, last, rev, { changes: [], ends: [rev as number], bytes });
  if (!topic.startsWith(BATCH_TOPIC_PREFIX) || !Array.isArray(changes) || !changes.every(isChange))
    return [];
  const content = { ...extractEntryEnds(changes, true), bytes };
  return createPrefixRange(parseBatchTopic(topic), after, rev, content);
}

/**
 * Returns the empty range at `rev`, which is true for every prefix. It shows a watch at `rev` that
 * its node is alive, and an earlier one that it has missed an event.
 */
export function emptyRangeAt(rev: number): RevisionRange {
  return { after: rev, upTo: rev, changes: [], ends: [], bytes: 0 };
}

/**
 * Removes the `continues` field from changes, and returns the ends of log entries that it implies.
 * @param hasBoundaries Whether the node guarantees that it has set the field wherever it applies.
 */
export function extractEntryEnds(flagged: readonly Change[], hasBoundaries: boolean) {
  const ends: number[] = [];
  const changes = flagged.map((change): Change => {
    if (change.continues === undefined) {
      if (hasBoundaries) ends.push(change.rev);
      return change;
    }
    const { continues, ...plain } = change;
    return plain;
  });
  return { changes, ends };
}

function isChange(change: Partial<Change> | null): boolean {
  return typeof change?.key === 'string' && isUint(change.rev);
}

function createPrefixRange(
  prefix: string | null,
  after: unknown,
  upTo: unknown,
  content: Omit<RevisionRange, 'after' | 'upTo'>,
): readonly PrefixRange[] {
  if (prefix === null || !isUint(after) || !isUint(upTo) || after > upTo) return [];
  return [{ prefix, range: { after, upTo, ...content } }];
}
