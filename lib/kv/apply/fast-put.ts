import { FastRequest, readFastPut } from '../../protocol/client/fast-request.ts';
import type { Reply } from '../../protocol/client/request.ts';
import { type Entry, RECORD_HEADER_BYTES } from '../../raft/log/entry.ts';
import type { Index } from '../../raft/types.ts';
import type { Applied, Change } from '../../storage/state-machine.ts';
import { ByteSlice, hashKey } from '../engine/byte-slice.ts';
import { evictOldest } from '../sessions/session-replies.ts';
import { hasApplied } from './applied-version.ts';
import { type KvDatabase, renewSession } from './expiry.ts';

const SCRATCH_PUT = new FastRequest();
const SCRATCH_KEY = new ByteSlice();
const SCRATCH_VALUE = new ByteSlice();

/** The number of entries that are parsed before the first of them is applied. */
export const READ_AHEAD_ENTRIES = 128;
/** The results of `readAhead`. A `keyEnd` of 0 marks an entry that is not a fast-path put. */
const PARSED_PUTS = Array.from({ length: READ_AHEAD_ENTRIES }, () => new FastRequest());
const KEY_HASHES = new Int32Array(READ_AHEAD_ENTRIES);

/**
 * Parses the fast-path puts among the entries starting at `first`, and prefetches their rows. The
 * rows are scattered in memory, so fetching them together hides most of the cache misses.
 */
export function readAhead({ state }: KvDatabase, entries: readonly Entry[], first: number): void {
  let count = 0;
  for (let i = first; i < entries.length && i < first + READ_AHEAD_ENTRIES; i += 1) {
    const { kind, run, start, end } = entries[i] as Entry;
    const put = PARSED_PUTS[i - first] as FastRequest;
    const isFastPut = kind === 'command' && readFastPut(run, start + RECORD_HEADER_BYTES, end, put);
    if (!isFastPut) put.keyEnd = 0;
    else KEY_HASHES[count++] = hashKey(run, put.keyStart, put.keyEnd);
  }
  // The cache misses of a single row have nothing to overlap with.
  if (count > 1) state.values.prefetch(KEY_HASHES.subarray(0, count));
}

/**
 * Applies a fast-path put without decoding the request into objects. Most entries take this path.
 * The effect is the same as that of `applyEntry`.
 * @param slot The position of the entry among those that `readAhead` parsed.
 * @returns false, with no effect, if the entry is not a fast-path put, its session does not exist,
 * or it may be a duplicate or out of order.
 */
export function applyFastPut(database: KvDatabase, { run, index }: Entry, slot: number): boolean {
  const { state, sessions, now } = database;
  const put = PARSED_PUTS[slot] as FastRequest;
  if (put.keyEnd === 0) return false;
  const session = put.session === 0 ? null : sessions.find(put.session);
  if (put.session !== 0 && (session === null || put.seq <= session.replies.newest)) return false;
  if (put.behind !== 0) {
    const isInOrder = put.behind > put.acked && session?.replies.has(put.behind);
    if (!isInOrder || !hasApplied(database, 'keyOrder')) return false;
  }
  SCRATCH_KEY.set(run, put.keyStart, put.keyEnd);
  SCRATCH_VALUE.set(run, put.valueStart, put.valueEnd);
  const rev = state.putSlice(SCRATCH_KEY, SCRATCH_VALUE);
  if (session) {
    renewSession(session, now);
    session.replies.evictThrough(put.acked);
    session.replies.addPutReply(put.seq, rev, index);
    evictOldest(database, session);
  }
  return true;
}

/**
 * The result of consecutive fast-path puts. Replies and changes are built on demand, because most
 * nodes never read them.
 */
export class AppliedPuts implements Applied {
  readonly index: Index;
  readonly count: number;
  readonly #rev: number;
  readonly #entries: readonly Entry[];
  readonly #first: number;

  /** @param rev The revision of the first put, `entries[first]`. */
  constructor(entries: readonly Entry[], first: number, count: number, rev: number) {
    this.index = (entries[first] as Entry).index;
    this.count = count;
    this.#rev = rev;
    this.#entries = entries;
    this.#first = first;
  }

  get reply(): Reply {
    return { ok: true, rev: this.#rev, index: this.index };
  }

  get changes(): readonly Change[] {
    const entries = this.#entries.slice(this.#first, this.#first + this.count);
    return entries.map(({ run, start, end }, i) => {
      readFastPut(run, start + RECORD_HEADER_BYTES, end, SCRATCH_PUT);
      const key = run.toString('utf8', SCRATCH_PUT.keyStart, SCRATCH_PUT.keyEnd);
      return {
        rev: this.#rev + i,
        key,
        value: run.subarray(SCRATCH_PUT.valueStart, SCRATCH_PUT.valueEnd),
      };
    });
  }
}
