/** Decides when the leader records its wall clock in the log (lib/kv/queues/tables/wall-clock.ts). */

import { acknowledges } from '../../protocol/client/acknowledgements.ts';
import { outlineSteps } from '../../protocol/client/command.ts';
import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import { findOperation } from '../../protocol/client/operations.ts';
import { EPOCH_MS_MAX } from '../../protocol/client/queue-fields.ts';
import type { Request } from '../../protocol/client/request.ts';
import type { Input } from '../../raft/input.ts';
import { CLOCK_STEP_MS } from '../../raft/log-clock.ts';
import { isVersionRaised } from '../../raft/state/configurations.ts';
import type { Millis } from '../../raft/types.ts';
import type { HistoryHooks, QueueHooks } from '../../storage/queue-hooks.ts';
import { type Logger, rateLimited } from '../../util/logger.ts';
import type { ServiceContext } from '../context.ts';
import { queueOf } from '../parked/take-replies.ts';
import type { PendingRequest } from '../requests/pending.ts';
import type { RequestContext } from '../requests/responder.ts';

/** The precision of `startedAt` and `completedAt` in the queues that keep completed jobs. */
const RUN_CLOCK_STEP_MS = 5;
const AHEAD_MS_MAX = 5000;
const LOG_INTERVAL_MS = 60_000;

type Context = Pick<ServiceContext, 'clock' | 'stateMachine'>;

/** Returns the request for a clock entry. It has the wall clock if it may release or date a job. */
export function requestClockEntry(context: Context): Input {
  const { queues } = context.stateMachine;
  return queues?.usesWallClock || queues?.hasWallDeadlines
    ? report(context)
    : { kind: 'ExpiryDue' };
}

/**
 * Logs the wall clock before the writes to queues. Only the core knows how much log time the next clock
 * entry adds, so the leader cannot predict whether the estimate will still be right. It reports anyway,
 * with the clock entry that such writes need every `CLOCK_STEP_MS`.
 */
export class WallClockReports {
  readonly #context: Context & Pick<RequestContext, 'submit' | 'getStatus'>;
  #reportedAt: Millis = Number.NEGATIVE_INFINITY;

  constructor(context: Context & Pick<RequestContext, 'submit' | 'getStatus'>) {
    this.#context = context;
  }

  onLeadershipChange(): void {
    this.#reportedAt = Number.NEGATIVE_INFINITY;
  }

  beforeWrites(writes: readonly PendingRequest[]): void {
    const context = this.#context;
    const { queues } = context.stateMachine;
    if (!queues) return;
    const { usesWallClock } = queues;
    // A period that began at an outdated log time would be too short, and one that has passed would not end.
    if (writes.some(({ request }) => isRateLimited(request, queues))) this.#report();
    else if (
      queues.history.isUsed &&
      writes.some(({ request }) => timesRun(request, queues.history))
    )
      this.beforeJobsChange(RUN_CLOCK_STEP_MS);
    else if (writes.some(({ request }) => changesJobs(request, usesWallClock)))
      this.beforeJobsChange();
    // After the clock has been set forward, any write releases the jobs that are due.
    else if (queues.hasWallDeadlines && queues.isWallClockStale(readWallClock(context)))
      context.submit(report(context));
  }

  beforeJobsChange(stepMs: Millis = CLOCK_STEP_MS): void {
    const context = this.#context;
    if (context.clock.now() - this.#reportedAt < stepMs) return;
    if (isVersionRaised(context.getStatus())) this.#report();
  }

  #report(): void {
    this.#reportedAt = this.#context.clock.now();
    this.#context.submit(report(this.#context));
  }
}

function isRateLimited(request: PendingRequest['request'], queues: QueueHooks): boolean {
  if (request.op !== 'queue.take') return false;
  return queues.findAllowance(queueOf(request as Request))?.hasRateLimit === true;
}

function changesJobs(request: PendingRequest['request'], hasQueues: boolean): boolean {
  if (request instanceof FastPathBatch) return false;
  if (request.op === 'lease.revoke') return hasQueues;
  return touchesQueues(request) || outlineSteps(request).some(touchesQueues);
}

/** Returns whether a write may start or end a run whose times are kept. */
function timesRun(request: PendingRequest['request'], history: HistoryHooks): boolean {
  if (request instanceof FastPathBatch) return false;
  if (request.op === 'txn') return acknowledges(request);
  return (
    (request.op === 'queue.take' || request.op === 'queue.ack') &&
    history.isKeptBy(queueOf(request))
  );
}

function touchesQueues({ op }: { readonly op: string }): boolean {
  return findOperation(op, true)?.touches === 'queues';
}

function report(context: Context): Input {
  return { kind: 'ExpiryDue', skipMs: 0, wallMs: readWallClock(context) };
}

/** Even an absurd clock must give a time that the log can store. */
function readWallClock({ clock }: Context): number {
  return Math.min(Math.max(1, Math.floor(clock.wall())), EPOCH_MS_MAX);
}

/**
 * Warns if a leader has logged a time that this node's clock has not reached. An earlier time proves
 * nothing, because an entry can be applied late. The node whose clock is behind therefore reports a skew.
 */
export class ClockWarning {
  readonly #context: Context;
  readonly #logger: Logger;
  #checkedWallMs = 0;

  constructor(context: Context & Pick<ServiceContext, 'logger'>) {
    const { logger, clock } = context;
    this.#context = context;
    this.#logger = rateLimited(logger, { by: [], intervalMs: LOG_INTERVAL_MS, now: clock.now });
  }

  onApplied(): void {
    const wallMs = this.#context.stateMachine.queues?.recordedWallMs ?? 0;
    if (wallMs === this.#checkedWallMs) return;
    this.#checkedWallMs = wallMs;
    const ms = Math.round(wallMs - this.#context.clock.wall());
    if (ms > AHEAD_MS_MAX) this.#logger.warn('clock.differs', { ms });
  }
}
