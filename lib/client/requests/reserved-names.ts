import { findOperation } from '../../protocol/client/operations.ts';
import { type Arguments, clientError } from '../common/request.ts';

/**
 * Returns the arguments as they are sent. They share one map with the fields of the request, so a
 * name such as `op` or `id` would change the request instead of reaching the operation.
 * @throws {RaftmqError} With code `BAD_REQUEST` if an argument has a reserved name.
 */
export function toWireArguments(op: string, args: Arguments, isBuiltIn: boolean): Arguments {
  if (typeof op !== 'string')
    throw clientError('request', 'BAD_REQUEST', `the operation must be a string, not ${typeof op}`);
  if (typeof args !== 'object' || args === null || args instanceof Map || Array.isArray(args))
    throw clientError(op, 'BAD_REQUEST', 'the arguments must be an object with named fields');
  const mayCollide = 'op' in args || 'id' in args || 'timeout' in args || 'session' in args;
  return mayCollide ? resolveCollisions(op, args, isBuiltIn) : args;
}

function resolveCollisions(name: string, args: Arguments, isBuiltIn: boolean): Arguments {
  const { op, id, timeout, ...rest } = args;
  const kind = findOperation(name, isBuiltIn)?.kind;
  const reject = (field: string, meaning: string, advice = ''): never => {
    const message = `the argument name ${field} is reserved for ${meaning}; rename the argument${advice}`;
    throw clientError(name, 'BAD_REQUEST', message);
  };
  if (op !== undefined && (op !== name || kind === undefined)) reject('op', 'the operation');
  // Membership operations accept `id` for their argument `node`.
  if (id !== undefined && (kind === undefined || kind === 'read' || kind === 'write'))
    reject('id', 'the request ID');
  // No built-in operation has such an argument, so there the caller means the request field.
  if (kind === undefined && timeout !== undefined)
    reject('timeout', 'the request timeout', ', or pass { timeoutMs } as an option');
  if (kind === undefined && rest['session'] != null && rest['seq'] == null)
    reject('session', 'the client session', ', or pass seq with it');
  return { ...(id !== undefined && { node: id }), ...(timeout != null && { timeout }), ...rest };
}
