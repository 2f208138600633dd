import { pack } from '../../protocol/msgpack/encode.ts';
import type { Millis } from '../../raft/types.ts';
import type { NoticeHooks, NoticeLimits, NoticeObstacle } from '../../storage/queue-hooks.ts';
import type { Logger } from '../../util/logger.ts';
import { rateLimited } from '../../util/logger.ts';
import { HistorySpace } from '../admission/job-history.ts';
import { Timer } from '../common/timer.ts';
import type { RequestContext } from '../requests/responder.ts';
import type { WallClockReports } from './wall-clock-reports.ts';

/** The most room that the leader grants. Above it, changes of the free space need no entry. */
const ROOM_BYTES_MAX = 64 << 20;
/** The times between two checks of the unforwarded letters, with and without writes in between. */
const CHECK_MS = { busy: 50, idle: 1000 };
const LOG_INTERVAL_MS = 60_000;

const REMEDIES: Readonly<Record<NoticeObstacle, string>> = {
  maxBytes:
    'the notice would exceed the maxBytes of that queue; raise it, or if that queue has jobs, run a worker for it or purge it',
  space:
    'the cluster has no space for publishes; delete other data, or enlarge the disks or db.quotaBytes',
  queues: 'that queue cannot be created; delete unused queues',
};

/**
 * Tells the database how much space the notices of dead letters may take, by logging `queue.forward`
 * (lib/kv/queues/dead-letters/notices.ts). Only the leader knows the disks and the quota, but a job can die
 * in any entry. The leader logs the room when it has changed by half, or when a waiting notice fits.
 */
export class NoticeRoom {
  readonly #context: RequestContext;
  readonly #wallClock: WallClockReports;
  readonly #history: HistorySpace;
  readonly #logger: Logger;
  readonly #timer: Timer;
  #checkedAt: Millis = Number.NEGATIVE_INFINITY;
  /** The proposal that has not been applied yet, with `NoticeHooks.updates` at its time. */
  #inFlight: { readonly requestId: number; readonly updates: number } | null = null;

  constructor(context: RequestContext, wallClock: WallClockReports) {
    const { logger, clock } = context;
    this.#context = context;
    this.#wallClock = wallClock;
    this.#history = new HistorySpace(context);
    this.#logger = rateLimited(logger, {
      by: ['queue'],
      intervalMs: LOG_INTERVAL_MS,
      now: clock.now,
    });
    this.#timer = new Timer(clock, () => {
      try {
        this.onApplied();
      } catch (error) {
        context.fail(error);
      }
    });
  }

  /** The proposal of an earlier term may have been lost. The first entry of a new term resumes the work. */
  onLeadershipChange(): void {
    this.#inFlight = null;
  }

  onRejected(requestId: number): void {
    if (requestId !== this.#inFlight?.requestId) return;
    this.#inFlight = null;
    this.#timer.start(CHECK_MS.idle);
  }

  onApplied(): void {
    const { stateMachine, getStatus, spaceManager } = this.#context;
    const notices = stateMachine.queues?.notices;
    if (!notices?.isUsed || getStatus()?.role !== 'leader') return;
    if (this.#inFlight?.updates === notices.updates) return;
    // After a page has been forwarded, the next one follows at once.
    if (this.#inFlight) this.#checkedAt = Number.NEGATIVE_INFINITY;
    this.#inFlight = null;
    const free = spaceManager ? spaceManager.guard.findPublishRoom() : ROOM_BYTES_MAX;
    if (free === null) return;
    const bytesMax = spaceManager?.guard.quota.copyBytesMax ?? null;
    const limits = { room: Math.min(free, ROOM_BYTES_MAX), bytesMax };
    const isOutdated = notices.room > limits.room || notices.room < Math.floor(limits.room / 4);
    if (!isOutdated && !this.#canForward(notices, limits)) return;

    const requestId = this.#context.pending.allocateIds(1);
    this.#inFlight = { requestId, updates: notices.updates };
    const payload = pack({ id: 0, op: 'queue.forward', ...limits });
    this.#wallClock.beforeJobsChange();
    this.#context.submit({ kind: 'Proposed', proposals: [{ requestId, payload }] });
  }

  stop(): void {
    this.#timer.stop();
  }

  /** Returns whether the notice of an unforwarded letter fits now. If none does, it warns, and checks again later. */
  #canForward(notices: NoticeHooks, limits: NoticeLimits): boolean {
    if (!notices.hasUnforwarded) return false;
    const { clock, stateMachine } = this.#context;
    const waitMs = this.#checkedAt + CHECK_MS.busy - clock.now();
    this.#timer.start(waitMs > 0 ? Math.ceil(waitMs) : CHECK_MS.idle);
    if (waitMs > 0) return false;
    this.#checkedAt = clock.now();
    const waiting = notices.listUnforwarded(limits, clock.wall());
    for (const { obstacle, ...fields } of waiting) {
      if (obstacle)
        this.#logger.warn('queue.unforwarded', { ...fields, reason: REMEDIES[obstacle] });
    }
    // Completed jobs give way to a notice, as they do to any write.
    const history = stateMachine.queues?.history;
    if (history && waiting.some(({ obstacle }) => obstacle === 'space'))
      this.#history.trim(history);
    return waiting.some(({ obstacle }) => obstacle === null);
  }
}
