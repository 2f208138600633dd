import type { ErrorCode, ErrorReply, RequestOutcome } from '../protocol/client/request.ts';

/**
 * What the client itself reports, beside the codes of the nodes:
 *
 * - `UNREACHABLE`: no node could be reached before the deadline, so the request was never sent.
 * - `CONNECTION_LOST`: sent, and the connection went before the reply came.
 * - `TOO_MANY_PENDING`: the client's own limit on unanswered requests is reached.
 * - `CLOSED`: the client was closed; `unknown` if the request had been sent.
 * - `ABORTED`: its `signal` was aborted; the same.
 */
export type ClientErrorCode =
  | 'UNREACHABLE'
  | 'CONNECTION_LOST'
  | 'TOO_MANY_PENDING'
  | 'CLOSED'
  | 'ABORTED';

/** A reply that is not ok as it came, or one that the client made up for its own codes. */
export type ClientErrorReply = Omit<ErrorReply, 'code'> & {
  readonly code: ErrorCode | ClientErrorCode;
};

/** One that the client makes up. */
export function clientErrorReply(
  code: ClientErrorReply['code'],
  message: string,
  outcome: RequestOutcome = 'rejected',
): ClientErrorReply {
  return { ok: false, code, outcome, message };
}

/**
 * A request that was not carried out (`outcome` is `rejected`, and repeating it is safe), or of
 * which nobody knows whether it was or may yet be (`unknown`). What was safe to repeat was repeated
 * until the deadline.
 */
export class RaftmqError extends Error {
  override readonly name = 'RaftmqError';
  readonly code: ErrorCode | ClientErrorCode;
  readonly outcome: RequestOutcome;
  readonly leader: ErrorReply['leader'];
  readonly op: string;
  readonly reply: ClientErrorReply;

  constructor(op: string, reply: ClientErrorReply) {
    const { message, code, outcome } = reply;
    // what a node says of arguments begins with the operation already
    const prefix = message.startsWith(`${op}: `) ? '' : `${op}: `;
    super(`${prefix}${message} (${code}, ${outcome})`);
    this.op = op;
    this.reply = reply;
    this.code = code;
    this.outcome = outcome;
    this.leader = reply.leader;
  }
}
