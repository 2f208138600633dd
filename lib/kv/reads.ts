import type { ReadCommand } from '../protocol/client/command.ts';
import type { ParsedOperation, TxnStep } from '../protocol/client/operations.ts';
import { type ErrorReply, errorReply, type Reply } from '../protocol/client/request.ts';
import { Raw } from '../protocol/msgpack/raw.ts';
import type { KvState } from './state.ts';
import type { KeyValue } from './tables/keys.ts';

/** Members of a reply. */
export type ResultFields = { readonly [field: string]: unknown };

/**
 * About how many bytes of keys and values one reply holds; the one that reaches it is the last. A
 * client goes on after the last key or rev that it got.
 */
const REPLY_BYTES = 1 << 20;
/** The same for a range within a txn, of which one request may hold many. */
export const STEP_REPLY_BYTES = 64 * 1024;

/** What each read tells. */
const READ_HANDLERS: {
  readonly [Name in ReadCommand['op']]: (
    state: KvState,
    command: ParsedOperation<Name>,
  ) => ResultFields | ErrorReply;
} = {
  get: executeGet,
  range: (state, command) => executeRange(state, command, REPLY_BYTES),
  changes: executeChanges,
};

/** Answers a read from the state as it is now. */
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

type RangeEntry = { readonly key: string } & KeyValue;
/** Some keys of a range, in order; `more` if there are others behind them. */
export type RangePage = {
  readonly entries: readonly RangeEntry[];
  readonly more: boolean;
  readonly at: number;
};

/** @param bytesMax about how much to answer; one entry always fits. */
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
    more = changes.length === command.limit || bytes >= REPLY_BYTES;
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
type KeyRange = {
  readonly from: string | null;
  readonly to: string | null;
  readonly prefix: string | null;
};

/** The same in bytes, without a prefix. The result may be empty, with `to` below `from`. */
function toBounds({ from, to, prefix }: KeyRange): [Buffer | null, Buffer | null] {
  const first = Buffer.from(prefix ?? '');
  const prefixEnd = Buffer.from(first);
  // UTF-8 never has the byte 0xff, so the last byte can be counted up without a carry
  if (first.length > 0)
    prefixEnd.writeUInt8(prefixEnd.readUInt8(first.length - 1) + 1, first.length - 1);
  const sortedBounds = (command: string | null, prefixBound: Buffer): Buffer[] => {
    const bounds = command === null ? [] : [Buffer.from(command)];
    return (first.length > 0 ? [...bounds, prefixBound] : bounds).sort(Buffer.compare);
  };
  return [sortedBounds(from, first).at(-1) ?? null, sortedBounds(to, prefixEnd)[0] ?? null];
}
