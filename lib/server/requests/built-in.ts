import { CHANNEL_SEND } from '../../protocol/channels.ts';
import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import { findOperation } from '../../protocol/client/operations.ts';
import { isVersionRaised } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { StateMachine } from '../../storage/state-machine.ts';
import type { BuiltInHooks } from '../../storage/state-machine-hooks.ts';
import type { PendingRequest } from './pending.ts';

export function isBuiltIn({ isKeyValueDatabase }: BuiltInHooks): boolean {
  return isKeyValueDatabase === true;
}

/** Returns whether writes may have the field `behind`, which a custom state machine would not expect. */
export function keepsKeyOrder(stateMachine: BuiltInHooks, status: RaftStatus | null): boolean {
  return isBuiltIn(stateMachine) && isVersionRaised(status);
}

/** Returns the name under which the metrics count a request. Custom operations are `other`. */
export function metricName(
  stateMachine: BuiltInHooks & Pick<StateMachine, 'machineName'>,
  op: string,
): string {
  if (findOperation(op, true)?.touches === 'machine')
    return stateMachine.machineName === undefined ? 'other' : op;
  return findOperation(op, isBuiltIn(stateMachine) || op === CHANNEL_SEND) ? op : 'other';
}

/** Returns whether a read must be served by the leader (see `LogTime.readsClock`). */
export function readsClock(
  { logTime }: Pick<StateMachine, 'logTime'>,
  { request }: PendingRequest,
): boolean {
  return !(request instanceof FastPathBatch) && logTime?.readsClock?.(request) === true;
}
