import type { ParsedOperation } from '../../protocol/client/operations.ts';
import { type ErrorReply, errorReply, type Reply } from '../../protocol/client/request.ts';
import { describeGap, findGap, type RevisionGap } from '../../protocol/client/revision-gaps.ts';
import { Raw } from '../../protocol/msgpack/raw.ts';
import { SelectorMap } from '../../protocol/selectors.ts';
import { assert } from '../../util/assert.ts';
import type { ChangeScan, RetainedChange } from './change-log.ts';
import { MAX_REPLY_BYTES } from './key-range.ts';
import { leaseOf } from './lifetime.ts';
import type { KvState } from './state.ts';

/** The amount of history that one step reads, which takes a millisecond or two. */
const STEP_BYTES = 2 << 20;
/** A filter decodes each key, which is much slower than comparing a prefix. */
const FILTERED_STEP_BYTES = STEP_BYTES / 8;

/**
 * Collects one page of the `changes` operation in steps, between which writes continue. If few
 * changes match the prefix, a short page has to read the whole history.
 */
export class ChangesRead {
  readonly #state: KvState;
  readonly #command: ParsedOperation<'changes'>;
  readonly #scan: ChangeScan;
  readonly #changes: Record<string, unknown>[] = [];
  #bytes = 0;

  constructor(state: KvState, command: ParsedOperation<'changes'>) {
    this.#state = state;
    this.#command = command;
    const prefix = Buffer.from(command.prefix ?? '');
    this.#scan = {
      next: command.since + 1,
      prefix,
      filter: createFilter(command),
      isSameEntry: false,
    };
  }

  /** Runs all remaining steps. */
  finish(): Reply | ErrorReply {
    for (;;) {
      const reply = this.step();
      if (reply) return reply;
    }
  }

  /** Reads more of the history. Returns the reply if it is complete, and otherwise null. */
  step(): Reply | ErrorReply | null {
    const reply = this.#read();
    // A client may use one reply for several watches, so it needs every later gap.
    const gaps = this.#state.changeLog.gaps.filter(([, to]) => to > this.#command.since);
    return reply && gaps.length > 0 ? { ...reply, gaps } : reply;
  }

  #read(): Reply | ErrorReply | null {
    const { rev, changeLog } = this.#state;
    const [changes, scan] = [this.#changes, this.#scan];
    for (const [from, to] of changeLog.gaps) if (scan.next === from + 1) scan.next = to + 1;
    if (scan.next > rev) return this.#page(false);
    const oldest = changeLog.oldest(rev) - 1;
    const gap = findGap(changeLog.gaps, this.#command.since);
    if (gap) return gapError(gap, this.#command.since, oldest);
    if (scan.next <= oldest) return compactedError(this.#command.since, oldest);
    const first = scan.next;
    for (const change of changeLog.continueScan(
      scan,
      scan.filter ? FILTERED_STEP_BYTES : STEP_BYTES,
    )) {
      // This comes first, because the entry may continue on the next page.
      const previous = changes.at(-1);
      if (previous && change.isSameEntry) previous['continues'] = true;
      const isFull = changes.length === this.#command.limit || this.#bytes >= MAX_REPLY_BYTES;
      if (isFull) return this.#page(true);
      changes.push(describeChange(change, this.#command.withLeases));
      this.#bytes += change.key.length + (change.value?.length ?? 0);
    }
    assert(scan.next > first, 'the change log must hold every revision after its oldest');
    return scan.next > rev ? this.#page(false) : null;
  }

  #page(more: boolean): Reply {
    const { rev, version4Rev } = this.#state;
    const changes = this.#changes;
    const hasBoundaries = version4Rev !== null && Number(changes[0]?.['rev']) > version4Rev;
    return { ok: true, changes, at: rev, more, ...(hasBoundaries && { boundaries: true }) };
  }
}

function createFilter({ keys, prefixes }: ParsedOperation<'changes'>): ChangeScan['filter'] {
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

/** The code is the one after which clients of every release read the keys again. */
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
