/** Decides when the leader records its wall clock in the log (lib/kv/queues/wall-clock.ts). */

import { outlineSteps } from '../../../protocol/client/command.ts';
import { FastPathBatch } from '../../../protocol/client/fast-batch.ts';
import { findOperation } from '../../../protocol/client/operations.ts';
import { EPOCH_MS_MAX } from '../../../protocol/client/queue-operations.ts';
import type { Input } from '../../../raft/input.ts';
import type { ServiceContext } from '../../context.ts';
import type { PendingRequest } from '../requests/pending.ts';

type Context = Pick<ServiceContext, 'clock' | 'stateMachine'>;

/** Returns the request for a clock entry, with the wall clock while any job waits for it. */
export function requestClockEntry(context: Context): Input {
  return context.stateMachine.queues?.hasWallDeadlines ? report(context) : { kind: 'ExpiryDue' };
}

/** Returns the clock entry that must precede these writes, or null if they need none. */
export function reportBeforeWrites(
  context: Context,
  writes: readonly PendingRequest[],
): Input | null {
  const { queues } = context.stateMachine;
  if (!queues || !(queues.hasWallDeadlines || writes.some(usesWallClock))) return null;
  return queues.isWallClockStale(readWallClock(context)) ? report(context) : null;
}

function usesWallClock({ request }: PendingRequest): boolean {
  if (request instanceof FastPathBatch) return false;
  return mayDelayJobs(request) || outlineSteps(request).some(mayDelayJobs);
}

function mayDelayJobs({ op }: { readonly op: string }): boolean {
  const operation = findOperation(op, true);
  return operation?.touches === 'queues' && operation.renewsTtl;
}

function report(context: Context): Input {
  return { kind: 'ExpiryDue', skipMs: 0, wallMs: readWallClock(context) };
}

/** Even an absurd clock must give a time that the log can store. */
function readWallClock({ clock }: Context): number {
  return Math.min(Math.max(1, Math.floor(clock.wall())), EPOCH_MS_MAX);
}
