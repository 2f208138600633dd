import { TIMEOUT_MS_MAX } from '../protocol/client/request.ts';
import { type ClientErrorReply, clientErrorReply, RaftmqError } from './error.ts';

/** Arguments of an operation by name, as docs/protocol.md lists them. */
export type Arguments = { readonly [name: string]: unknown };
/** The members of a successful reply besides `id` and `ok`. */
export type Result = { readonly [field: string]: unknown };

export type RequestOptions = {
  /** Overrides the client's own deadline, in ms. */
  readonly timeoutMs?: number | undefined;
  /** Gives up waiting: the request is rejected with ABORTED, and its outcome is unknown if it had been sent. */
  readonly signal?: AbortSignal | undefined;
};

/** Of most requests: nothing is to be looked at then. */
export const NO_OPTIONS: RequestOptions = {};

/** What a deadline must be. */
export const TIMEOUT_RANGE = `an integer from 1 to ${TIMEOUT_MS_MAX} ms`;

export function isTimeout(timeoutMs: unknown): timeoutMs is number {
  return (
    Number.isInteger(timeoutMs) && Number(timeoutMs) >= 1 && Number(timeoutMs) <= TIMEOUT_MS_MAX
  );
}

/** A request that the client itself refuses, before anything is sent. */
export function clientError(
  op: string,
  code: ClientErrorReply['code'],
  message: string,
): RaftmqError {
  return new RaftmqError(op, clientErrorReply(code, message));
}
