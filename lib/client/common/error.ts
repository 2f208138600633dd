import type { ErrorCode, ErrorReply, RequestOutcome } from '../../protocol/client/request.ts';
import { brand } from '../../util/brand.ts';
import type { Inlined } from '../../util/inlined.ts';

/**
 * Error codes that the client generates itself, in addition to those that nodes return.
 *
 * - `UNREACHABLE` (rejected): No node could be reached before the deadline. Check the endpoints,
 *   and that the cluster is running.
 * - `CONNECTION_LOST` (unknown): The connection closed before the reply to a write without a
 *   session arrived. Check whether the write took effect.
 * - `TOO_MANY_PENDING` (rejected): The client has reached `pendingMax` or `pendingBytesMax`. Await
 *   some requests first, or raise the limit.
 * - `CLOSED` (unknown if sent): The client was closed. Await requests before you close it.
 * - `ABORTED` (unknown if sent): The request's `signal` was aborted.
 * - `TIMEOUT` (rejected): The request waited behind earlier ones, for its session, or for a key
 *   that kept changing. Send fewer at once, run `raftmq health`, or raise `timeoutMs`.
 */
export type ClientErrorCode = Inlined<
  'UNREACHABLE' | 'CONNECTION_LOST' | 'TOO_MANY_PENDING' | 'CLOSED' | 'ABORTED'
>;

/** An error reply as the client reports it: either received from a node or generated locally. */
export type ClientErrorReply = Inlined<
  Omit<ErrorReply, 'code'> & {
    readonly code: ErrorCode | ClientErrorCode;
  }
>;

/** Creates an error reply for a failure that the client detected itself. */
export function clientErrorReply(
  code: ClientErrorReply['code'],
  message: string,
  outcome: RequestOutcome = 'rejected',
): ClientErrorReply {
  return { ok: false, code, outcome, message };
}

/**
 * The error of a failed request. If `outcome` is `rejected`, the request had no effect and is safe
 * to retry. If it is `unknown`, the request may have taken effect or may still do so. The client
 * has already retried until the deadline where that was safe.
 */
export class RaftmqError extends Error {
  static {
    brand(RaftmqError, 'RaftmqError');
  }

  override readonly name = 'RaftmqError';
  /** Identifies the cause. docs/library.md explains the codes under "Errors". */
  readonly code: ErrorCode | ClientErrorCode;
  /** Whether the request may have taken effect. */
  readonly outcome: RequestOutcome;
  /** The current leader, if the error reply names one. */
  readonly leader: ErrorReply['leader'];
  /** The name of the operation that failed. */
  readonly op: string;
  /** The whole error reply, including the fields that only some codes have. */
  readonly reply: ClientErrorReply;

  constructor(op: string, reply: ClientErrorReply) {
    const { message, code, outcome } = reply;
    // Validation errors from a node already start with the operation name.
    const prefix = message.startsWith(`${op}: `) ? '' : `${op}: `;
    super(`${prefix}${message} (${code}, ${outcome})`);
    this.op = op;
    this.reply = reply;
    this.code = code;
    this.outcome = outcome;
    this.leader = reply.leader;
  }
}
