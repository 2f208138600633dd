import { takesMemberIdOnly } from '../../protocol/client/operations.ts';
import { type Arguments, clientError } from '../common/request.ts';
import { findOmission } from './validate.ts';

/**
 * Checks a call of `request`. Its operation may belong to a custom state machine, so this rejects only
 * the omissions that would do damage if it did not.
 * @throws {RaftmqError} With code `BAD_REQUEST`.
 */
export function checkRawArguments(op: string, args: Arguments, isBuiltIn: boolean): void {
  const problem = findRawProblem(op, args ?? {}, isBuiltIn);
  if (problem !== null) throw clientError(op, 'BAD_REQUEST', problem);
}

function findRawProblem(op: string, args: Arguments, isBuiltIn: boolean): string | null {
  if (typeof args !== 'object') return null;
  // A node would take the ID of the request for that of the member.
  if (takesMemberIdOnly(op) && args['node'] == null && args['id'] == null)
    return 'node is missing; pass the ID of the member';
  if (op !== 'txn') return op === 'delete.range' || isBuiltIn ? findOmission(op, args) : null;
  for (const branch of ['then', 'else']) {
    const steps = args[branch];
    for (const [i, step] of (Array.isArray(steps) ? steps : []).entries()) {
      const problem = step?.op === 'delete.range' ? findOmission(step.op, step) : null;
      if (problem !== null) return `${branch}[${i}]: ${problem}`;
    }
  }
  return null;
}
