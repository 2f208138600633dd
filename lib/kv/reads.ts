import type { ReadCommand } from '../protocol/client/command.ts';
import type { ParsedOperation, TxnStep } from '../protocol/client/operations.ts';
import { type ErrorReply, errorReply, type Reply } from '../protocol/client/request.ts';
import { Raw } from '../protocol/msgpack/raw.ts';
import type { KvState } from './state.ts';
import type { StoredKeyValue } from './tables/keys.ts';

/** The operation-specific fields of a reply. */
export type ResultFields = { readonly [field: string]: unknown };

/**
 * The approximate limit on key and value bytes in one reply. The item that reaches the limit is the
 * last, and the client continues after its key or rev.
 */
const MAX_REPLY_BYTES = 1 << 20;
/** The limit for a range inside a txn. It is lower because a txn can contain many ranges. */
export const STEP_REPLY_BYTES = 64 * 1024;

const READ_HANDLERS: {
  readonly [Name in ReadCommand['op']]: (
    state: KvState,
    command: ParsedOperation<Name>,
  ) => ResultFields | ErrorReply;
} = {
  get: executeGet,
  range: (state, command) => executeRange(state, command, MAX_REPLY_BYTES),
  changes: executeChanges,
};

/** Executes a read against the current state. */
export function executeRead<Name extends ReadCommand['op']>(
  state: KvState,
  command: ParsedOperation<Name>,
): Reply | ErrorReply {
  return { ok: true, ...READ_HANDLERS[command.op](state, command) };
}

export function executeGet(state: KvState, { key }: Extract<TxnStep, { op: 'get' }>): ResultFields {
  const found = state.get(key);
  return found ? { found: true, ...found, at: state.rev } : { found: false, at: state.rev };
}

type RangeEntry = { readonly key: string } & StoredKeyValue;
/** One page of a range, in key order. `more` is true if the range has further keys. */
export type RangePage = {
  readonly entries: readonly RangeEntry[];
  readonly more: boolean;
  /** The revision at which the range was read. */
  readonly at: number;
};

/** @param maxBytes The approximate size limit. The first entry is returned whatever its size. */
export function executeRange(
  state: KvState,
  range: Extract<TxnStep, { op: 'range' }>,
  maxBytes: number,
): RangePage {
  const entries: RangeEntry[] = [];
  let more = false;
  let bytes = 0;
  for (const { key, ...found } of state.values.between(...toBounds(range))) {
    more = entries.length === range.limit || bytes >= maxBytes;
    if (more) break;
    entries.push({ key: key.toString('utf8'), ...found });
    bytes += key.length + found.value.bytes.length;
  }
  return { entries, more, at: state.rev };
}

function executeChanges(
  state: KvState,
  command: ParsedOperation<'changes'>,
): ResultFields | ErrorReply {
  const { rev, changeLog } = state;
  const oldest = changeLog.oldest(rev) - 1;
  if (command.since < oldest) {
    const message =
      `the changes after rev ${command.since} have been compacted; read the current keys, ` +
      'then resume from the rev of that read';
    return { ...errorReply('COMPACTED', message), oldest };
  }
  if (command.since >= rev) return { changes: [], at: rev, more: false };
  const prefix = Buffer.from(command.prefix ?? '');
  const changes: ResultFields[] = [];
  let more = false;
  let bytes = 0;
  for (const { rev, key, value } of changeLog.changesFrom(command.since + 1, prefix)) {
    more = changes.length === command.limit || bytes >= MAX_REPLY_BYTES;
    if (more) break;
    const name = key.toString('utf8');
    changes.push(
      value ? { rev, key: name, value: new Raw(value) } : { rev, key: name, deleted: true },
    );
    bytes += key.length + (value?.length ?? 0);
  }
  return { changes, at: rev, more };
}

/**
 * The keys from `from` (inclusive) to `to` (exclusive) that start with `prefix`. Null means
 * unbounded.
 */
type KeyRange = {
  readonly from: string | null;
  readonly to: string | null;
  readonly prefix: string | null;
};

/**
 * Converts a range to byte bounds. The result may be empty, with the upper bound below the lower.
 */
function toBounds({ from, to, prefix }: KeyRange): [Buffer | null, Buffer | null] {
  const first = Buffer.from(prefix ?? '');
  const prefixEnd = Buffer.from(first);
  // UTF-8 never contains 0xff, so incrementing the last byte cannot overflow.
  if (first.length > 0)
    prefixEnd.writeUInt8(prefixEnd.readUInt8(first.length - 1) + 1, first.length - 1);
  const sortedBounds = (bound: string | null, prefixBound: Buffer): Buffer[] => {
    const bounds = bound === null ? [] : [Buffer.from(bound)];
    return (first.length > 0 ? [...bounds, prefixBound] : bounds).sort(Buffer.compare);
  };
  return [sortedBounds(from, first).at(-1) ?? null, sortedBounds(to, prefixEnd)[0] ?? null];
}
