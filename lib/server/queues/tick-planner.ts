import { EPOCH_MS_MAX } from '../../protocol/client/queue-fields.ts';
import { pack } from '../../protocol/msgpack/encode.ts';
import { CLOCK_STEP_MS } from '../../raft/log-clock.ts';
import type { UnplannedTick } from '../../storage/queue-hooks.ts';
import { findCronProblem, findNextTick } from '../../util/cron.ts';
import { type Logger, rateLimited } from '../../util/logger.ts';
import type { Timer } from '../common/timer.ts';
import type { RequestContext } from '../requests/responder.ts';
import type { WallClockReports } from './wall-clock-reports.ts';

/** The limits on the ticks that are computed in one iteration of the event loop. */
const TICKS_MAX = 256;
const SLICE_MS = 10;

/**
 * Computes the next ticks of cron expressions on the leader, and logs them as `queue.plan`, so that nodes
 * agree whatever their time zone data (lib/kv/queues/repeat/repetition.ts). One plan is in flight at a time.
 */
export class TickPlanner {
  readonly #context: RequestContext;
  readonly #wallClock: WallClockReports;
  readonly #logger: Logger;
  readonly #timer: Timer;
  /** The serial at which the next plan starts. */
  #from = 0;
  #inFlight: { readonly requestId: number; readonly serial: number } | null = null;

  constructor(context: RequestContext, wallClock: WallClockReports) {
    this.#context = context;
    this.#wallClock = wallClock;
    this.#logger = rateLimited(context.logger, { by: ['timeZone'], now: context.clock.now });
    this.#timer = context.createTimer(() => this.onApplied());
  }

  /** The plans of an earlier term may have been lost. */
  onLeadershipChange(): void {
    this.#restart(0);
  }

  onRejected(requestId: number): void {
    if (requestId === this.#inFlight?.requestId) this.#restart(CLOCK_STEP_MS);
  }

  onApplied(): void {
    const { stateMachine, getStatus, clock } = this.#context;
    const { queues } = stateMachine;
    if (!queues?.unplannedCount || getStatus()?.role !== 'leader') return;
    if (this.#inFlight && queues.isUnplanned(this.#inFlight.serial)) return;
    this.#inFlight = null;
    const unplanned = queues.listUnplanned(this.#from, TICKS_MAX);
    const [serials, times]: [number[], number[]] = [[], []];
    const sliceEnd = clock.now() + SLICE_MS;
    for (const job of unplanned) {
      const tick = this.#computeTick(job);
      if (tick !== null) {
        serials.push(job.serial);
        times.push(tick);
      }
      this.#from = job.serial + 1;
      if (clock.now() >= sliceEnd) break;
    }
    if (serials.length > 0) this.#propose(serials, times);
    else if (unplanned.length > 0) this.#timer.start(0);
  }

  #restart(delayMs: number): void {
    this.#from = 0;
    this.#inFlight = null;
    if (this.#context.stateMachine.queues?.unplannedCount) this.#timer.start(delayMs);
  }

  /** Returns null if this node cannot compute the tick. The job then waits for another leader. */
  #computeTick({ queue, key, cron, timeZone, afterMs, isOptional }: UnplannedTick): number | null {
    const problem = findCronProblem(cron, timeZone);
    const tick = problem === null ? findNextTick(cron, timeZone, afterMs) : Number.NaN;
    if (tick <= EPOCH_MS_MAX) return tick;
    if (isOptional) return EPOCH_MS_MAX;
    const reason = problem ?? 'its expression has no further tick';
    this.#logger.error('queue.unplanned', { queue, key, timeZone, reason });
    return null;
  }

  #propose(serials: readonly number[], times: readonly number[]): void {
    const requestId = this.#context.pending.allocateIds(1);
    this.#inFlight = { requestId, serial: serials.at(-1) as number };
    const payload = pack({ id: 0, op: 'queue.plan', serials, times });
    this.#wallClock.beforeJobsChange();
    this.#context.submit({ kind: 'Proposed', proposals: [{ requestId, payload }] });
  }
}
