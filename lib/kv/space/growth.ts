import { outlineSteps, parseCommand, parseOperation } from '../../protocol/client/command.ts';
import { findOperation, type Key } from '../../protocol/client/operations.ts';
import type { Request } from '../../protocol/client/request.ts';
import type { KvState } from '../keys/state.ts';
import { listSteps } from '../operations/check-command.ts';
import type { QueueStore } from '../queues/store.ts';

/** The number of running jobs at which workers get no further ones while the disk is nearly full. */
const RUNNING_JOBS_MAX = 10_000;

/** Returns whether a write may need more disk space. */
export function mayGrow(request: Request): boolean {
  return request.op === 'txn' ? outlineSteps(request).some(isGrowing) : isGrowing(request);
}

function isGrowing({ op }: { readonly op: string }): boolean {
  return findOperation(op, true)?.mayGrow ?? false;
}

/**
 * Returns the most bytes that the `expire` steps of a write store again, or null if it has none. Unlike a
 * dry run, this copies no value.
 */
export function measureExpires({ values }: KvState, request: Request): number | null {
  const command = parseCommand(request);
  if ('ok' in command) return null;
  const keys = listSteps(command).flatMap((step) => (step.op === 'expire' ? step.key : []));
  // An earlier step may have replaced the value with one from the request.
  const measure = ({ bytes }: Key): number =>
    Math.max(values.valueBytesOf(bytes), request.frame.length);
  return keys.length === 0 ? null : keys.reduce((sum, key) => sum + measure(key), 0);
}

/** Returns whether a write comes from a producer. One that also acknowledges a job is a worker's. */
export function isPublish(request: Request): boolean {
  if (request.op !== 'txn') return request.op === 'queue.publish';
  const ops = outlineSteps(request).map(({ op }) => op);
  return ops.includes('queue.publish') && !ops.includes('queue.ack');
}

/** Like `mayGrow`, but lets workers drain the queues, within limits on the space that they take. */
export function mayGrowDatabase(queues: QueueStore, request: Request): boolean {
  const { catalog } = queues;
  // A worker needs a lease. `client.leases` bounds the space of leases.
  if (request.op === 'lease.grant') return catalog.totals.jobs === 0;
  // A claim has a record for each job, whereas jobs that were never delivered share one.
  if (request.op === 'queue.take') return catalog.totals.running >= RUNNING_JOBS_MAX;
  if (request.op === 'queue.ack') return request.args.has('results');
  if (request.op === 'queue.pause') return pausesIdleGroup(queues, request);
  return mayGrow(request);
}

/** Returns whether a pause is for a group that has no job to stop. Nothing else bounds the number of those. */
function pausesIdleGroup({ catalog, groups }: QueueStore, request: Request): boolean {
  const command = parseOperation<'queue.pause'>(request);
  if ('ok' in command || command.group === null) return false;
  const queue = catalog.find(command.queue);
  const group = queue && groups.open({ queueId: queue.id, group: command.group.text });
  return !group || group.turns + group.delayed + group.dead === 0;
}
