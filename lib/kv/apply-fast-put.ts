import { FastRequest, readFastPut } from '../protocol/client/fast-request.ts';
import type { Reply } from '../protocol/client/request.ts';
import { type Entry, RECORD_HEADER_BYTES } from '../raft/log/entry.ts';
import type { Index } from '../raft/types.ts';
import type { Applied, Change } from '../storage/state-machine.ts';
import { ByteSlice, hashKey } from './engine/byte-slice.ts';
import { type KvDatabase, renewSession } from './expiry.ts';

const PUT = new FastRequest();
const KEY = new ByteSlice();
const VALUE = new ByteSlice();

/** So many entries are read before the first of them is applied. */
export const READ_AHEAD_ENTRIES = 128;
const PUTS = Array.from({ length: READ_AHEAD_ENTRIES }, () => new FastRequest());
const HASHES = new Int32Array(READ_AHEAD_ENTRIES);

/**
 * Reads what plain puts there are among the next entries, from `first` on, and tells the table of their keys: rows that
 * lie anywhere in memory come sooner if they are asked for together.
 */
export function readAhead({ state }: KvDatabase, entries: readonly Entry[], first: number): void {
  let count = 0;
  for (let i = first; i < entries.length && i < first + READ_AHEAD_ENTRIES; i += 1) {
    const { kind, run, start, end } = entries[i] as Entry;
    const put = PUTS[i - first] as FastRequest;
    const isFastPut = kind === 'command' && readFastPut(run, start + RECORD_HEADER_BYTES, end, put);
    if (!isFastPut) put.keyEnd = 0;
    else HASHES[count++] = hashKey(run, put.keyStart, put.keyEnd);
  }
  state.values.prefetch(HASHES.subarray(0, count));
}

/**
 * Applies an entry that holds a plain put, as most do, without taking it to pieces. It does what `applyEntry`
 * would do.
 *
 * @param place among those that `readAhead` has read.
 * @returns false, with nothing done, if it holds anything else, or its session has to be asked first.
 */
export function applyFastPut(
  { state, sessions, now }: KvDatabase,
  { run, index }: Entry,
  slot: number,
): boolean {
  const put = PUTS[slot] as FastRequest;
  if (put.keyEnd === 0) return false;
  const session = put.session === 0 ? null : sessions.find(put.session);
  if (put.session !== 0 && (session === null || put.seq <= session.replies.newest)) return false;
  KEY.set(run, put.keyStart, put.keyEnd);
  VALUE.set(run, put.valueStart, put.valueEnd);
  const rev = state.putSlice(KEY, VALUE);
  if (session) {
    renewSession(session, now);
    session.replies.evictThrough(put.acked);
    session.replies.addPutReply(put.seq, rev, index);
  }
  return true;
}

/**
 * What plain puts did that were applied one after the other. On most nodes nobody asks: so all but the numbers is
 * made when somebody does.
 */
export class AppliedPuts implements Applied {
  readonly index: Index;
  readonly count: number;
  readonly #rev: number;
  readonly #entries: readonly Entry[];
  readonly #first: number;

  /** @param rev of the first, which is that of `entries` at `first`. */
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
      readFastPut(run, start + RECORD_HEADER_BYTES, end, PUT);
      const key = run.toString('latin1', PUT.keyStart, PUT.keyEnd);
      return { rev: this.#rev + i, key, value: run.subarray(PUT.valueStart, PUT.valueEnd) };
    });
  }
}
