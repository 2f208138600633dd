import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import { findOperation } from '../../protocol/client/operations.ts';
import type { StateMachine } from '../../storage/state-machine.ts';
import type { PendingRequest } from './pending.ts';

/**
 * Returns whether every name in the table of operations has its built-in meaning. A state machine
 * that defines its own operations has no fast path, and may use the names that are not reserved.
 */
export function isBuiltIn({ keys }: Pick<StateMachine, 'keys'>): boolean {
  return keys !== undefined;
}

/** Returns the name under which the metrics count a request. Custom operations are `other`. */
export function metricName(
  stateMachine: Pick<StateMachine, 'keys' | 'machineName'>,
  op: string,
): string {
  if (op === 'call' || op === 'query') return stateMachine.machineName === undefined ? 'other' : op;
  return findOperation(op, isBuiltIn(stateMachine)) ? op : 'other';
}

/** Returns whether a read must be served by the leader (see `LogTime.readsClock`). */
export function readsClock(
  { logTime }: Pick<StateMachine, 'logTime'>,
  { request }: PendingRequest,
): boolean {
  return !(request instanceof FastPathBatch) && logTime?.readsClock?.(request) === true;
}
