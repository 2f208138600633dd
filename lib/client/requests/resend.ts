import { findOperation, isReadOnly } from '../../protocol/client/operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import { policyOf } from '../common/error-policy.ts';
import type { ClientRequest } from './pending-request.ts';

/**
 * Whether to resend after an error reply. The error must be transient, and the request must either
 * have had no effect or be idempotent.
 */
export function shouldResend(errorReply: ErrorReply, op: string, isIdempotent: boolean): boolean {
  const { code, outcome, limit } = errorReply;
  const { isResent = false, endsTransfer } = policyOf(code);
  if (op === 'transfer' && endsTransfer) return false;
  return (outcome === 'rejected' || isIdempotent) && limit === undefined && isResent;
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
  const operation = findOperation(op, isBuiltIn);
  if (operation === undefined) return false;
  if (isReadOnly(op, isBuiltIn)) return operation.needsClusterId || args['atLeast'] !== undefined;
  return args['session'] === undefined;
}

/**
 * The number of redirects followed without backoff. The limit prevents a tight loop when two
 * nodes name each other as the leader.
 */
const REDIRECTS_MAX = 2;

/**
 * Whether the client already knows a better node for a rejected request.
 * @param electedAtMs The time at which the client last learned of a new leader.
 */
export function skipsBackoff(
  { attempts, sentAtMs }: ClientRequest,
  { code, leader }: ErrorReply,
  electedAtMs: number,
): boolean {
  // The request was in flight at that time, so nothing else would end its backoff.
  if (policyOf(code).expectsElection && sentAtMs < electedAtMs) return true;
  return leader !== undefined && attempts <= REDIRECTS_MAX;
}
