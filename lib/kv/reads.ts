import type { ReadCommand } from '../protocol/client/command.ts';
import type { ParsedOperation, TxnStep } from '../protocol/client/operations.ts';
import { type ErrorReply, errorReply, type Reply } from '../protocol/client/request.ts';
import { Raw } from '../protocol/msgpack/raw.ts';
import type { KeyValueState } from './state.ts';
import type { KeyValue } from './tables/keys.ts';

/** Members of a reply. */
export type Members = { readonly [member: string]: unknown };

/**
 * About how many bytes of keys and values one reply holds; the one that reaches it is the last. A
 * client goes on after the last key or rev that it got.
 */
const REPLY_BYTES = 1 << 20;
/** The same for a range within a txn, of which one request may hold many. */
export const STEP_REPLY_BYTES = 64 * 1024;

/** What each read tells. */
const ANSWERS: {
  readonly [Name in ReadCommand['op']]: (
    state: KeyValueState,
    asked: ParsedOperation<Name>,
  ) => Members | ErrorReply;
} = {
  get: answerGet,
  range: (state, asked) => answerRange(state, asked, REPLY_BYTES),
  changes: answerChanges,
};

/** Answers a read from the state as it is now. */
export function answerRead<Name extends ReadCommand['op']>(
  state: KeyValueState,
  asked: ParsedOperation<Name>,
): Reply | ErrorReply {
  return { ok: true, ...ANSWERS[asked.op](state, asked) };
}

export function answerGet(state: KeyValueState, { key }: Extract<TxnStep, { op: 'get' }>): Members {
  const found = state.get(key);
  return found ? { found: true, ...found, at: state.rev } : { found: false, at: state.rev };
}

type FoundEntry = { readonly key: string } & KeyValue;
/** Some keys of a range, in order; `more` if there are others behind them. */
export type Page = {
  readonly entries: readonly FoundEntry[];
  readonly more: boolean;
  readonly at: number;
};

/** @param bytesMax about how much to answer; one entry always fits. */
export function answerRange(
  state: KeyValueState,
  range: Extract<TxnStep, { op: 'range' }>,
  bytesMax: number,
): Page {
  const entries: FoundEntry[] = [];
  let more = false;
  let bytes = 0;
  for (const { key, ...found } of state.values.between(...boundsOf(range))) {
    more = entries.length === range.limit || bytes >= bytesMax;
    if (more) break;
    entries.push({ key: key.toString('utf8'), ...found });
    bytes += key.length + found.value.bytes.length;
  }
  return { entries, more, at: state.rev };
}

function answerChanges(
  state: KeyValueState,
  asked: ParsedOperation<'changes'>,
): Members | ErrorReply {
  const { rev, history } = state;
  const oldest = history.oldest(rev) - 1;
  if (asked.since < oldest) {
    const message = `the changes after rev ${asked.since} are no longer kept: read the keys as they are, then go on from their rev`;
    return { ...errorReply('COMPACTED', message), oldest };
  }
  if (asked.since >= rev) return { changes: [], at: rev, more: false };
  const prefix = Buffer.from(asked.prefix ?? '');
  const changes: Members[] = [];
  let more = false;
  let bytes = 0;
  for (const { rev, key, value } of history.from(asked.since + 1, prefix)) {
    more = changes.length === asked.limit || bytes >= REPLY_BYTES;
    if (more) break;
    const name = key.toString('utf8');
    changes.push(
      value ? { rev, key: name, value: new Raw(value) } : { rev, key: name, deleted: true },
    );
    bytes += key.length + (value?.length ?? 0);
  }
  return { changes, at: rev, more };
}

/** Keys from `from` (inclusive) to `to` (exclusive), of which `prefix` may leave fewer; null is no bound. */
type AskedRange = {
  readonly from: string | null;
  readonly to: string | null;
  readonly prefix: string | null;
};

/** The same in bytes, without a prefix. The result may be empty, with `to` below `from`. */
function boundsOf({ from, to, prefix }: AskedRange): [Buffer | null, Buffer | null] {
  const first = Buffer.from(prefix ?? '');
  const behind = Buffer.from(first);
  // UTF-8 never has the byte 0xff, so the last byte can be counted up without a carry
  if (first.length > 0) behind.writeUInt8(behind.readUInt8(first.length - 1) + 1, first.length - 1);
  const rising = (asked: string | null, own: Buffer): Buffer[] => {
    const bounds = asked === null ? [] : [Buffer.from(asked)];
    return (first.length > 0 ? [...bounds, own] : bounds).sort(Buffer.compare);
  };
  return [rising(from, first).at(-1) ?? null, rising(to, behind)[0] ?? null];
}
