import { findOperation, isReadOnly } from '../../protocol/client/operations.ts';
import type { ErrorCode, ErrorReply } from '../../protocol/client/request.ts';

/** Error codes with which a node reports that it cannot serve requests at present. */
export const UNAVAILABLE_CODES: ReadonlySet<string> = new Set<ErrorCode>([
  'NOT_LEADER',
  'NO_LEADER',
  'NOT_READY',
  'SHUTTING_DOWN',
  'OTHER_HISTORY',
]);
/** Error codes that suggest that a new leader is about to be elected. */
export const LEADER_CHANGE_CODES: ReadonlySet<string> = new Set<ErrorCode>([
  'NOT_LEADER',
  'NO_LEADER',
  'LEADERSHIP_LOST',
  'SHUTTING_DOWN',
  'TRANSFERRING',
]);
/** Error codes for which a retry, on another node or a little later, may succeed. */
const TRANSIENT_CODES: ReadonlySet<string> = new Set([
  ...UNAVAILABLE_CODES,
  'BUSY',
  'TRANSFERRING',
  'TIMEOUT',
  'LEADERSHIP_LOST',
]);
/** A transfer is not retried if its target cannot lead or another transfer is in progress. */
const FINAL_FOR_TRANSFERS: ReadonlySet<string> = new Set<ErrorCode>(['NOT_READY', 'TRANSFERRING']);

/**
 * Whether to retry after an error reply. The error must be transient, and the request must either
 * have had no effect or be idempotent.
 */
export function shouldRetry(errorReply: ErrorReply, op: string, isIdempotent: boolean): boolean {
  const { code, outcome, limit } = errorReply;
  if (op === 'transfer' && FINAL_FOR_TRANSFERS.has(code)) return false;
  return (
    (outcome === 'rejected' || isIdempotent) && limit === undefined && TRANSIENT_CODES.has(code)
  );
}

/**
 * Whether a request must carry the cluster ID, because it would mean something else in another
 * cluster.
 */
export function needsClusterId(
  op: string,
  args: Readonly<Record<string, unknown>>,
  isBuiltIn = false,
): boolean {
  if (findOperation(op, isBuiltIn) === undefined) return false;
  if (isReadOnly(op, isBuiltIn))
    return op === 'changes' || op === 'lease.get' || args['atLeast'] !== undefined;
  return args['session'] === undefined;
}

const BACKOFF_MS_MIN = 20;
/** An election takes about this long, so a longer backoff would only delay recovery. */
const BACKOFF_MS_MAX = 400;

/**
 * Returns the delay after attempt number `attempt`: exponential backoff with jitter. `random` is in
 * [0, 1).
 */
export function backoffMs(attempt: number, random: number): number {
  const delayMs = Math.min(BACKOFF_MS_MAX, BACKOFF_MS_MIN * 2 ** Math.min(attempt - 1, 10));
  return delayMs * (0.5 + 0.5 * random);
}
