/** Decides when the leader logs the time before writes to queues (docs/internals/design-decisions.md#time). */

import { acknowledges } from '../../protocol/client/acknowledgements.ts';
import { outlineSteps } from '../../protocol/client/command.ts';
import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import { findOperation } from '../../protocol/client/operations.ts';
import type { Request } from '../../protocol/client/request.ts';
import type { Input } from '../../raft/input.ts';
import { CLOCK_STEP_MS } from '../../raft/log-clock.ts';
import { isVersionRaised } from '../../raft/state/configurations.ts';
import type { Millis } from '../../raft/types.ts';
import type { HistoryHooks, QueueHooks } from '../../storage/queue-hooks.ts';
import { queueOf } from '../parked/take-replies.ts';
import type { WallClocks } from '../peers/peer-clocks.ts';
import type { PendingRequest } from '../requests/pending.ts';
import type { RequestContext } from '../requests/responder.ts';

/** The precision of `startedAt` and `completedAt` in the queues that keep completed jobs. */
const RUN_CLOCK_STEP_MS = 5;
/** A job that is due within this time may be due already, because the leader applies its entries late. */
const DUE_SOON_MS = 250;

type Context = Pick<RequestContext, 'clock' | 'stateMachine' | 'submit' | 'getStatus'> & {
  readonly clocks: WallClocks;
};

/** Returns the request for a clock entry. It has the wall clock if there are keys or jobs that follow it. */
export function requestClockEntry(
  { stateMachine }: Pick<Context, 'stateMachine'>,
  clocks: WallClocks,
): Input {
  return stateMachine.logTime?.clusterTime?.isUsed() ? report(clocks) : { kind: 'ExpiryDue' };
}

/** Puts a clock entry before each batch of writes whose result depends on the exact time. */
export class WallClockReports {
  readonly #context: Context;
  #reportedAt: Millis = Number.NEGATIVE_INFINITY;
  /** The last write that starts a delay. The database knows nothing of that until it has been applied. */
  #lastDelay: PendingRequest | null = null;

  constructor(context: Context) {
    this.#context = context;
  }

  onLeadershipChange(): void {
    this.#reportedAt = Number.NEGATIVE_INFINITY;
  }

  beforeWrites(writes: readonly PendingRequest[]): void {
    const { queues } = this.#context.stateMachine;
    if (!queues || !writes.some(({ request }) => changesJobs(request, queues.count > 0))) return;
    const some = (test: (request: Request) => boolean): boolean =>
      writes.some(({ request }) => !(request instanceof FastPathBatch) && test(request));
    const mayBeDue = Boolean(this.#lastDelay?.remaining) || queues.hasGroupsDueWithin(DUE_SOON_MS);
    const delay = writes.findLast(({ request }) => startsDelay(request));
    if (delay || !mayBeDue) this.#lastDelay = delay ?? null;
    // A period that began at an outdated time would be too short, and one that has passed would not end.
    if (delay || (mayBeDue && some(joinsGroup)) || some((it) => isRateLimited(it, queues)))
      this.beforeJobsChange(0);
    else if (queues.history.isUsed && some((it) => timesRun(it, queues.history)))
      this.beforeJobsChange(RUN_CLOCK_STEP_MS);
    else this.beforeJobsChange();
  }

  /** Logs the time, unless that was done within `stepMs`. */
  beforeJobsChange(stepMs: Millis = CLOCK_STEP_MS): void {
    const { clock, clocks, getStatus, submit } = this.#context;
    const now = clock.now();
    if (now - this.#reportedAt < stepMs || !isVersionRaised(getStatus())) return;
    this.#reportedAt = now;
    submit(report(clocks));
  }
}

function startsDelay(request: PendingRequest['request']): boolean {
  if (request instanceof FastPathBatch) return false;
  const { op, args } = request;
  if (op === 'queue.publish') return args.has('delay') || args.has('at') || args.has('repeat');
  if (op === 'queue.pause') return args.has('for');
  return op === 'queue.release' || outlineSteps(request).some(({ hasDelay }) => hasDelay);
}

/** Returns whether a write may put a job into a group, where it must not overtake one that is due. */
function joinsGroup(request: Request): boolean {
  const { op, args } = request;
  if (op === 'queue.publish') return args.has('group') || args.has('groups');
  if (op === 'txn') return outlineSteps(request).some(({ hasGroup }) => hasGroup);
  return op === 'queue.retry' || op === 'queue.promote';
}

function isRateLimited(request: Request, queues: QueueHooks): boolean {
  if (request.op !== 'queue.take') return false;
  return queues.findAllowance(queueOf(request))?.hasRateLimit === true;
}

export function changesJobs(request: PendingRequest['request'], hasQueues: boolean): boolean {
  if (request instanceof FastPathBatch) return false;
  if (request.op === 'lease.revoke') return hasQueues;
  return touchesQueues(request) || outlineSteps(request).some(touchesQueues);
}

/** Returns whether a write may start or end a run whose times are kept. */
function timesRun(request: Request, history: HistoryHooks): boolean {
  if (request.op === 'txn') return acknowledges(request);
  return (
    (request.op === 'queue.take' || request.op === 'queue.ack') &&
    history.isKeptBy(queueOf(request))
  );
}

function touchesQueues({ op }: { readonly op: string }): boolean {
  return findOperation(op, true)?.touches === 'queues';
}

function report(clocks: WallClocks): Input {
  const wallOffsets = clocks.findOffsets();
  const wallMs = clocks.readWallClock();
  return { kind: 'ExpiryDue', skipMs: 0, wallMs, ...(wallOffsets && { wallOffsets }) };
}
