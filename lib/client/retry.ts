import { findOperation, isReadOnly } from '../protocol/client/operations.ts';
import type { ErrorCode, ErrorReply } from '../protocol/client/request.ts';

/** What a node says that cannot help for now. */
export const UNAVAILABLE_CODES: ReadonlySet<string> = new Set<ErrorCode>([
  'NOT_LEADER',
  'NO_LEADER',
  'NOT_READY',
  'SHUTTING_DOWN',
  'OTHER_HISTORY',
]);
/** Refusals that pass: another node, or the same one a little later, may do what was asked. */
const TRANSIENT_CODES: ReadonlySet<string> = new Set([
  ...UNAVAILABLE_CODES,
  'BUSY',
  'TRANSFERRING',
  'TIMEOUT',
  'LEADERSHIP_LOST',
]);
/** Of a transfer: its target cannot lead, or somebody wants another one to. */
const FINAL_FOR_TRANSFERS: ReadonlySet<string> = new Set<ErrorCode>(['NOT_READY', 'TRANSFERRING']);

/**
 * Whether a request that was refused is sent once more: if that may help, and the refused one provably had no
 * effect, or it `isSafe` to have it twice.
 */
export function shouldRetry(errorReply: ErrorReply, op: string, isIdempotent: boolean): boolean {
  const { code, outcome, limit } = errorReply;
  if (op === 'transfer' && FINAL_FOR_TRANSFERS.has(code)) return false;
  return (
    (outcome === 'rejected' || isIdempotent) && limit === undefined && TRANSIENT_CODES.has(code)
  );
}

/** Whether a request would mean something else in another history of the cluster. */
export function needsClusterId(op: string, args: Readonly<Record<string, unknown>>): boolean {
  if (findOperation(op) === undefined) return false;
  if (isReadOnly(op)) return op === 'changes' || args['atLeast'] !== undefined;
  return args['session'] === undefined;
}

const BACKOFF_MS_MIN = 20;
/** An election takes about so long: waiting longer would only delay the news. */
const BACKOFF_MS_MAX = 400;

/** Before attempt number `attempt` + 1: doubling, half of it left to chance. */
export function backoffMs(attempt: number, random: number): number {
  const ms = Math.min(BACKOFF_MS_MAX, BACKOFF_MS_MIN * 2 ** Math.min(attempt - 1, 10));
  return ms * (0.5 + 0.5 * random);
}
