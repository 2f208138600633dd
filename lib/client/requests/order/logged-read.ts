import { isReplyEvicted, LOGGED_GET } from '../../../protocol/client/sessions.ts';
import { unpackMap } from '../../../protocol/msgpack/decode.ts';
import { pack } from '../../../protocol/msgpack/encode.ts';
import { Raw } from '../../../protocol/msgpack/raw.ts';
import { type ClientErrorReply, clientErrorReply } from '../../common/error.ts';
import type { Arguments, Result, SubmitOptions } from '../../common/request.ts';
import type { CallPosition, ClientRequest, RequestSettlement } from '../pending-request.ts';
import type { LoggedGetOptions } from './gets.ts';

export type LoggedReadContext = {
  readonly submit: (op: string, args: Arguments, options: SubmitOptions) => Promise<Result>;
  readonly succeed: (pending: ClientRequest, result: Result) => void;
  readonly fail: (pending: ClientRequest, reply: ClientErrorReply) => void;
};

const NO_GET_OPTIONS: LoggedGetOptions = { withTtl: false, atLeast: 0 };

const VALUE_GONE = clientErrorReply(
  'TIMEOUT',
  'the reply to this get was lost, and the cluster no longer has the value that the key had before ' +
    "this client's later write. The get has changed nothing, so it is safe to repeat",
);

/**
 * A logged read answers the gets of a position through the log. Like a write, it is sent right behind the
 * earlier write of its key, and the next write right behind it, so neither waits for a reply. It is a
 * request of its own, so that the timeout or the signal of a get cannot disturb that write.
 *
 * This submits the logged read of a position, which becomes its `write`.
 */
export function startLoggedRead(context: LoggedReadContext, position: CallPosition): void {
  // The gets may have longer timeouts than this request.
  const resendUntil = {
    get aborted(): boolean {
      return !position.gets?.size;
    },
  };
  const part = { position, isLast: true };
  const options = { builtIn: true, isUnlimited: true, resendUntil, part };
  // `settleGets` gets the outcome, before any caller can run.
  context.submit(LOGGED_GET, { key: position.named }, options).catch(() => {});
}

/**
 * Passes the outcome of a logged read to its gets. After a result, only those remain that require a later
 * revision. After an error, they all remain if an ordinary read can still give them the right value.
 */
export function settleGets(
  context: LoggedReadContext,
  position: CallPosition,
  settlement: RequestSettlement,
): void {
  const gets = position.gets?.list() ?? [];
  if ('result' in settlement) {
    const { index: _, remaining, ...result } = settlement.result;
    const answered = gets.filter(([, { atLeast }]) => atLeast <= Number(result['at']));
    for (const [i, [get, { withTtl }]] of answered.entries()) {
      const ttl = withTtl && remaining !== undefined && { remaining };
      context.succeed(get, { ok: true, ...(i === 0 ? result : copy(result)), ...ttl });
    }
  } else if (position.isFollowed && settlement.error.outcome === 'unknown') {
    const { error } = settlement;
    const isGone = isReplyEvicted(error) || error.code === 'SESSION_EXPIRED';
    for (const [get] of gets) context.fail(get, isGone ? VALUE_GONE : error);
  }
}

/** Returns null if a logged read cannot answer a get, because only a node can judge one of its arguments. */
export function readGetOptions(args: Arguments): LoggedGetOptions | null {
  let options = NO_GET_OPTIONS;
  for (const name in args) {
    const value = args[name];
    if (name === 'key' || name === 'timeout' || value === undefined) continue;
    if (name === 'withTtl' && typeof value === 'boolean') options = { ...options, withTtl: value };
    else if (name === 'atLeast' && Number.isSafeInteger(value) && Number(value) >= 0)
      options = { ...options, atLeast: value as number };
    else if (name !== 'read' || (value !== 'linearizable' && value !== 'lease')) return null;
  }
  return options;
}

/** Each caller may change the value that it gets. */
function copy(result: Result): Result {
  const { value } = result;
  return typeof value === 'object' && !(value instanceof Raw)
    ? (unpackMap(pack(result)) as Result)
    : result;
}
