import { findOperation, isReadOnly } from '../../protocol/client/operations.ts';
import type { ErrorReply } from '../../protocol/client/request.ts';
import { policyOf } from '../common/error-policy.ts';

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
