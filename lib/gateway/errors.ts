import { type ClientErrorReply, clientErrorReply, RaftmqError } from '../client/common/error.ts';
import { ConfigError } from '../util/errors.ts';

type Code = ClientErrorReply['code'];

/** The status of a rejection. Any other code is a condition of the cluster, and gets 503. */
export const STATUSES: Readonly<Partial<Record<Code, number>>> = {
  BAD_REQUEST: 400,
  UNAUTHORIZED: 403,
  UNKNOWN_OP: 404,
  JOB_LOST: 409,
  JOB_FAILED: 409,
  NO_RESULT: 410,
  COMPACTED: 410,
  LEASE_EXPIRED: 410,
  TOO_LARGE: 413,
  QUEUE_FULL: 429,
  INTERNAL_ERROR: 500,
};

/** The library words these errors for the owner of the client, who is not the caller here. */
const EXPLANATIONS: Readonly<Partial<Record<Code, string>>> = {
  UNAUTHORIZED: "the cluster rejects the gateway's own secret or key",
  OTHER_HISTORY: 'the cluster was restored or replaced, so the gateway must be restarted',
};

/** The messages of these errors describe hosts and key files, so only the log gets them. */
const PUBLIC_MESSAGES: Readonly<Partial<Record<Code, string>>> = {
  ...EXPLANATIONS,
  UNREACHABLE:
    'the gateway cannot reach the cluster; retry, or use another gateway. If the cluster was restored, restart the gateway',
};
const UNKNOWN_REMEDY = 'Retry only if the request is safe to repeat';
const ENDPOINT = /\b(?:tcp|ipc):\/\/[^\s,;)]*[^\s,;:.)]/g;

/** A message may quote a part of the request, which can be as long as the body. */
const MESSAGE_LENGTH_MAX = 2000;

/** An error reply with its HTTP status. The caller gets `reply`, and the log gets `message`. */
export class HttpError extends Error {
  readonly reply: ClientErrorReply;
  readonly status: number;

  constructor(reply: ClientErrorReply, status = STATUSES[reply.code] ?? 503) {
    super(shorten(reply.message));
    // The address of the leader is of no use to a caller.
    const { leader: _, ...fields } = reply;
    this.status = reply.outcome === 'unknown' ? 504 : status;
    let { message } = this;
    if (this.status >= 500)
      message = PUBLIC_MESSAGES[reply.code] ?? message.replace(ENDPOINT, '[address]');
    this.reply = {
      ...fields,
      message: this.status === 504 ? `${message}. ${UNKNOWN_REMEDY}` : message,
    };
  }
}

/** Removes the middle, because the remedy is at the end. */
function shorten(message: string): string {
  const half = MESSAGE_LENGTH_MAX / 2;
  if (message.length <= MESSAGE_LENGTH_MAX) return message;
  return `${message.slice(0, half)}…${message.slice(-half)}`;
}

/** Creates the error for a request that has had no effect. */
export function rejection(code: Code, message: string, status?: number): HttpError {
  return new HttpError(clientErrorReply(code, message), status);
}

export const HUNG_UP = rejection('ABORTED', 'the caller has closed the connection');

export function throwBadRequest(message: string): never {
  throw rejection('BAD_REQUEST', message);
}

/** Returns null for an exception that only a bug explains. */
export function toHttpError(error: unknown): HttpError | null {
  if (error instanceof HttpError) return error;
  if (error instanceof ConfigError) return rejection('BAD_REQUEST', error.problems.join('; '));
  if (!(error instanceof RaftmqError)) return null;
  const { reply } = error;
  const explanation = EXPLANATIONS[reply.code];
  if (explanation === undefined) return new HttpError(reply);
  return new HttpError({ ...reply, message: `${explanation}: ${reply.message}` }, 503);
}
