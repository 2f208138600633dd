import type { ParsedOperation } from '../../protocol/client/operations.ts';
import { type ErrorReply, errorReply, type Reply } from '../../protocol/client/request.ts';
import { describeGap, findGap, type RevisionGap } from '../../protocol/client/revision-gaps.ts';
import { Raw } from '../../protocol/msgpack/raw.ts';
import { SelectorMap } from '../../protocol/selectors.ts';
import { assert } from '../../util/assert.ts';
import type { ChangeScan, RetainedChange } from './change-log.ts';
import { leaseOf } from './key-table.ts';
import { MAX_REPLY_BYTES } from './range-page.ts';
import type { KvState } from './state.ts';

/** The amount of history that one step reads, which takes a millisecond or two. */
const STEP_BYTES = 2 << 20;
/** The same with a filter, which decodes each key, and so is much slower than comparing a prefix. */
const FILTERED_STEP_BYTES = STEP_BYTES / 8;

type Changes = ParsedOperation<'changes'>;
type PageSteps = Generator<undefined, Reply | ErrorReply>;

/**
 * Collects one page of the `changes` operation in steps, between which writes continue. If few
 * changes match the prefix, a short page has to read the whole history.
 */
export function* readChanges(state: KvState, command: Changes): PageSteps {
  const reply = yield* readPage(state, command);
  // A client may use one reply for several watches, so it needs every later gap.
  const gaps = state.changeLog.gaps.filter(([, to]) => to > command.since);
  return gaps.length > 0 ? { ...reply, gaps } : reply;
}

function* readPage(state: KvState, command: Changes): PageSteps {
  const { since, limit, withLeases } = command;
  const [prefix, filter] = [Buffer.from(command.prefix ?? ''), createFilter(command)];
  const scan: ChangeScan = { next: since + 1, prefix, filter, isSameEntry: false };
  const changes: Record<string, unknown>[] = [];
  let bytes = 0;
  for (; ; yield) {
    const { rev, changeLog } = state;
    for (const [from, to] of changeLog.gaps) if (scan.next === from + 1) scan.next = to + 1;
    if (scan.next > rev) return toPage(state, changes, false);
    const oldest = changeLog.oldest(rev) - 1;
    const gap = findGap(changeLog.gaps, since);
    if (gap) return gapError(gap, since, oldest);
    if (scan.next <= oldest) return compactedError(since, oldest);
    const first = scan.next;
    for (const change of changeLog.continueScan(scan, filter ? FILTERED_STEP_BYTES : STEP_BYTES)) {
      // This comes first, because the entry may continue on the next page.
      const previous = changes.at(-1);
      if (previous && change.isSameEntry) previous['continues'] = true;
      if (changes.length === limit || bytes >= MAX_REPLY_BYTES) return toPage(state, changes, true);
      changes.push(describeChange(change, withLeases));
      bytes += change.key.length + (change.value?.length ?? 0);
    }
    assert(scan.next > first, 'the change log must hold every revision after its oldest');
    if (scan.next > rev) return toPage(state, changes, false);
  }
}

function toPage(state: KvState, changes: readonly Record<string, unknown>[], more: boolean): Reply {
  const { rev, version4Rev } = state;
  const hasBoundaries = version4Rev !== null && Number(changes[0]?.['rev']) > version4Rev;
  return { ok: true, changes, at: rev, more, ...(hasBoundaries && { boundaries: true }) };
}

function createFilter({ keys, prefixes }: Changes): ChangeScan['filter'] {
  if (keys === null && prefixes === null) return null;
  const [wantedKeys, wantedPrefixes] = [new Set(keys), new SelectorMap<true>()];
  for (const prefix of prefixes ?? []) wantedPrefixes.set(prefix, true);
  return (key) => wantedKeys.has(key) || wantedPrefixes.match(key).length > 0;
}

function compactedError(since: number, oldest: number): ErrorReply {
  const message =
    `the changes after rev ${since} have been compacted; read the current keys, ` +
    'then resume from the rev of that read';
  return { ...errorReply('COMPACTED', message), oldest };
}

/** Returns the error for skipped revisions. Its code makes clients of every release read the keys again. */
function gapError(gap: RevisionGap, since: number, oldest: number): ErrorReply {
  return { ...errorReply('COMPACTED', describeGap(gap, since)), oldest: Math.max(oldest, gap[1]) };
}

function describeChange(change: RetainedChange, withLease: boolean): Record<string, unknown> {
  const { rev, value, lifetime } = change;
  const key = change.key.toString('utf8');
  if (!value) return { rev, key, deleted: true };
  const lease = withLease ? leaseOf(lifetime) : 0;
  // The copy keeps a page of scattered changes from retaining all their blocks.
  const copy = new Raw(Buffer.from(value));
  return lease === 0 ? { rev, key, value: copy } : { rev, key, value: copy, lease };
}
