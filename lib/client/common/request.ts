import { TIMEOUT_MS_MAX } from '../../protocol/client/request.ts';
import { describeValue } from '../../util/describe-value.ts';
import { type ClientErrorReply, clientErrorReply, RaftmqError } from './error.ts';
import type { ANY_VERSION, RELAYED } from './internal-options.ts';

/** The named arguments of an operation, as listed in docs/api/operations.md. */
export type Arguments = { readonly [name: string]: unknown };
/** The fields of a successful reply, without the request ID. */
export type Result = { readonly [field: string]: unknown };

/** The options that every request accepts. */
export type RequestOptions = {
  /** The timeout for this request in milliseconds. It overrides the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined;
  /**
   * Cancels the request, which then fails with `ABORTED`. Its outcome is `unknown` if it was sent.
   */
  readonly signal?: AbortSignal | undefined;
};

/** The options of `request`. */
export type RawRequestOptions = RequestOptions & {
  /**
   * Declares that an operation such as `increment` is the one of the key-value database, so that the client
   * can retry it safely. Otherwise, if its name is not reserved (docs/protocol.md), it is treated like an
   * operation of a custom state machine.
   * @default false
   */
  readonly builtIn?: boolean | undefined;
};

/**
 * A series of writes, each of which is skipped unless the previous one has succeeded. The dispatcher
 * sets its fields.
 */
export type WriteChain = {
  /** Returns null while no write may be added. */
  lastSeq?: () => number | null;
  /** Each reply restarts the timeouts of the later writes, which wait behind it on a slow link. */
  repliedAtMs?: number;
};

/** The options with which the library submits a request. */
export type SubmitOptions = RawRequestOptions & {
  /** Set for the requests that keep locks, leases and watches alive (upkeep.ts). */
  readonly isUpkeep?: boolean;
  readonly [RELAYED]?: 'application' | 'upkeep';
  readonly [ANY_VERSION]?: true;
  /** Whether the request outlasts its timeout on a slow link, because its caller would only repeat it. */
  readonly isPatient?: boolean;
  /** The name of the gateway's token. A call keeps its order only among those of the same caller. */
  readonly caller?: string;
  /**
   * Set for the requests of a call that keeps its order as a whole (see `CallOrder.during`). `isLast`
   * promises that this write ends the call, so that later writes need not wait for its reply.
   */
  readonly part?: { readonly position: object | null; readonly isLast?: boolean };
  /** Set if the request stands in for others, which already count against the limits on pending requests. */
  readonly isUnlimited?: boolean;
  /** Encodes the request in place of its arguments, which must then be empty. */
  readonly encode?: (id: number, clusterId: number | null) => Uint8Array;
  /** Set for a write that may be applied twice, and therefore needs no session. */
  readonly isRepeatable?: boolean;
  readonly chain?: WriteChain | undefined;
  /** Set for a batch that its sender splits and sends again if it is rejected. */
  readonly maySplit?: boolean;
  /**
   * Until this signal aborts, a write whose outcome is unknown is resent beyond its timeout. A new
   * request would get a new sequence number, which would leave the outcome of the first unknown.
   */
  readonly resendUntil?: Pick<AbortSignal, 'aborted'> | undefined;
  /** If set, such a write is resent until its outcome is known, and this gets each of its timeouts. */
  readonly onOverdue?: ((error: RaftmqError) => void) | undefined;
};

/** The default options. Requests that use this exact object skip option validation. */
export const NO_OPTIONS: RequestOptions = {};

export const ABORTED_MESSAGE = 'the call was aborted by its signal';

/** The valid range of a timeout, for error messages. */
export const TIMEOUT_RANGE = `an integer from 1 to ${TIMEOUT_MS_MAX} ms`;

export function isTimeout(timeoutMs: unknown): timeoutMs is number {
  return (
    Number.isInteger(timeoutMs) && Number(timeoutMs) >= 1 && Number(timeoutMs) <= TIMEOUT_MS_MAX
  );
}

/** @throws {RaftmqError} With code `BAD_REQUEST` if the option is set and invalid. */
export function checkTimeout(op: string, timeoutMs: unknown): void {
  if (timeoutMs != null && !isTimeout(timeoutMs))
    throw clientError(op, 'BAD_REQUEST', `timeoutMs must be ${TIMEOUT_RANGE}`);
}

/** Creates a `rejected` error for a failure that the client detected itself. */
export function clientError(
  op: string,
  code: ClientErrorReply['code'],
  message: string,
): RaftmqError {
  return new RaftmqError(op, clientErrorReply(code, message));
}

/** Creates the error for a value that breaks `rule`, such as `the handler must be a function`. */
export function invalidValue(op: string, rule: string, value: unknown): RaftmqError {
  return clientError(op, 'BAD_REQUEST', `${rule}, found ${describeValue(value)}`);
}

export function describeEncodingError(reason: unknown): string {
  return `cannot encode the arguments as msgpack: ${(reason as Error).message}`;
}
