import { pack } from '../../protocol/msgpack/encode.ts';
import { hasFeature } from '../../raft/membership/cluster-version.ts';
import { committedVersion } from '../../raft/state/configurations.ts';
import type { Millis } from '../../raft/types.ts';
import type {
  NoticeHooks,
  NoticeLimits,
  NoticeObstacle,
  NoticeScan,
} from '../../storage/queue-hooks.ts';
import { type Logger, rateLimited } from '../../util/logger.ts';
import { HistorySpace } from '../admission/job-history.ts';
import type { Timer } from '../common/timer.ts';
import type { RequestContext } from '../requests/responder.ts';
import type { WallClockReports } from './wall-clock-reports.ts';

/** The most room that the leader grants. Above it, changes of the free space need no entry. */
const ROOM_BYTES_MAX = 64 << 20;
/** The times between two checks of the unforwarded letters, with and without a change that may let one fit. */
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
  /** The full queues, while nothing else keeps a notice waiting, and neither they nor the waiting ones have changed. */
  #fullQueues: NoticeScan['targets'] | null = null;
  /** The proposal that has not been applied yet, with `NoticeHooks.updates` at its time. */
  #inFlight: { readonly requestId: number; readonly updates: number } | null = null;

  constructor(context: RequestContext, wallClock: WallClockReports) {
    const { logger, clock } = context;
    this.#context = context;
    this.#wallClock = wallClock;
    this.#history = new HistorySpace(context);
    this.#logger = rateLimited(logger, {
      by: ['reason'],
      intervalMs: LOG_INTERVAL_MS,
      now: clock.now,
    });
    this.#timer = context.createTimer(() => this.onApplied());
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
    const status = notices?.isUsed ? getStatus() : null;
    if (!notices || status?.role !== 'leader') return;
    for (const name of stateMachine.queues?.activity.keys() ?? [])
      if (this.#fullQueues?.has(name) || notices.isWaiting(name)) this.#fullQueues = null;
    if (this.#inFlight?.updates === notices.updates) return;
    // After a page has been forwarded, the next one follows at once.
    if (this.#inFlight) this.#checkedAt = Number.NEGATIVE_INFINITY;
    this.#inFlight = null;
    const free = spaceManager ? spaceManager.guard.findPublishRoom() : ROOM_BYTES_MAX;
    if (free === null) return;
    const bytesMax = spaceManager?.guard.quota.copyBytesMax ?? null;
    const limits = { room: Math.min(free, ROOM_BYTES_MAX), bytesMax };
    const isOutdated = notices.room > limits.room || notices.room < Math.floor(limits.room / 4);
    const queues = this.#findFitting(notices, limits);
    if (!isOutdated && queues.length === 0) return;

    const requestId = this.#context.pending.allocateIds(1);
    this.#inFlight = { requestId, updates: notices.updates };
    // An entry without a list would examine every queue that waits, so nil stands for none.
    const named = hasFeature(committedVersion(status), 'waitingNotices') && {
      queues: queues.length > 0 ? queues : [null],
    };
    const payload = pack({ id: 0, op: 'queue.forward', ...limits, ...named });
    this.#wallClock.beforeJobsChange();
    this.#context.submit({ kind: 'Proposed', proposals: [{ requestId, payload }] });
  }

  /** Returns the queues with an unforwarded letter whose notice fits now. It warns about the others, and checks again later. */
  #findFitting(notices: NoticeHooks, limits: NoticeLimits): readonly string[] {
    if (!notices.hasUnforwarded) return [];
    const { clock, stateMachine } = this.#context;
    const waitMs = this.#checkedAt + CHECK_MS[this.#fullQueues ? 'idle' : 'busy'] - clock.now();
    this.#timer.start(waitMs > 0 ? Math.ceil(waitMs) : CHECK_MS.idle);
    if (waitMs > 0) return [];
    this.#checkedAt = clock.now();
    const { fitting, blocked, targets, isPartial } = notices.scanUnforwarded(limits, clock.wall());
    this.#fullQueues = isPartial || fitting[0] || blocked.space || blocked.queues ? null : targets;
    if (isPartial) this.#timer.start(CHECK_MS.busy);
    for (const [obstacle, reason] of Object.entries(REMEDIES)) {
      const fields = blocked[obstacle as NoticeObstacle];
      if (fields) this.#logger.warn('queue.unforwarded', { ...fields, reason });
    }
    // Completed jobs give way to a notice, as they do to any write.
    const history = stateMachine.queues?.history;
    if (history && blocked.space) this.#history.trim(history);
    return fitting;
  }
}
