import { hasFeature } from '../../../lib/raft/membership/cluster-version.ts';
import type { ReplyFields } from '../../../lib/sim/history/operation.ts';
import { complete, removeCompleted, reportProgress } from './queue-completed.ts';
import { trimCompleted } from './queue-completed-retention.ts';
import { retryDead, trimDeadLetters } from './queue-dead-letters.ts';
import {
  configureGates,
  countDeliveries,
  openGates,
  pauseGroup,
  skipLimitedJobs,
} from './queue-gates.ts';
import { joinGroup } from './queue-groups.ts';
import { admitJobs, configureLimits } from './queue-limits.ts';
import { forwardNotices } from './queue-notices.ts';
import { publish } from './queue-publish.ts';
import { countRemoval, endRemoved, purge, remove } from './queue-removal.ts';
import type { QueueRequest, TakenJob } from './queue-request.ts';
import { EXPIRY_REASON, interrupt, type LeaseEnd, type Run, release } from './queue-runs.ts';
import {
  copyState,
  countEvent,
  createQueue,
  createState,
  isHeld,
  listAllJobs,
  listInState,
  listJobs,
  type ModelJob,
  type ModelQueue,
  type ModelState,
  runsAtMostOnce,
  tickOf,
} from './queue-state.ts';
import {
  createTimestamp,
  endDelays,
  estimateWallClock,
  planTicks,
  promote,
  retimeOlderJobs,
  returnToPlace,
} from './queue-times.ts';

const CREATING_OPS: readonly string[] = ['queue.configure', 'queue.pause'];

/**
 * A reference model of the writes to work queues in docs/protocol.md, for every cluster version. It has
 * no size limit but `maxBytes`. queue-reads.ts compares the replies to reads with it.
 */
export class QueueModel {
  /** The jobs that each claim started with. */
  readonly claims = new Map<number, readonly TakenJob[]>();
  #state = createState();
  /** By lease, the last take with a serial that delivered jobs. */
  readonly #lastTakes = new Map<number, { readonly serial: number; readonly claim: number }>();

  get state(): Readonly<ModelState> {
    return this.#state;
  }

  onRestored(): void {
    this.#state.isRestored = true;
  }

  enable(version: number): void {
    this.#state.version = Math.max(this.#state.version, version);
  }

  /** Applies a clock entry, with the leases that it expires. */
  pass(
    now: number,
    wallMs: number | undefined,
    expiredLeases: readonly number[],
    { isCorrected = true, mayBeBehind = false } = {},
  ): void {
    const state = this.#state;
    const hasClusterTime = hasFeature(state.version, 'clusterTime');
    state.mayBeBehind = false;
    if (hasClusterTime && wallMs !== undefined && isCorrected) retimeOlderJobs(state, now, wallMs);
    state.mayBeBehind = mayBeBehind;
    const due = listAllJobs(state)
      .filter(({ group, readyAt }) => group !== null && readyAt > state.now && readyAt <= now)
      .sort((a, b) => a.readyAt - b.readyAt || a.id - b.id);
    state.now = now;
    for (const { jobs } of state.queues.values())
      for (const job of jobs.values()) returnToPlace(state, job);
    const hasWallClock = wallMs !== undefined && hasFeature(state.version, 'jobControl');
    if (hasWallClock) Object.assign(state, { wallMs, wallOffsetMs: wallMs - now });
    for (const queue of state.queues.values()) openGates(state, queue);
    for (const job of hasClusterTime ? due.splice(0) : []) joinGroup(state, job);
    for (const lease of expiredLeases.toSorted((a, b) => a - b)) this.endLease(lease, 'expired');
    for (const job of due) joinGroup(state, job);
    if (!hasWallClock) return;
    endDelays(state, wallMs);
    for (const queue of state.queues.values()) {
      trimDeadLetters(state, queue);
      trimCompleted(state, queue);
    }
  }

  /**
   * Returns the reply without `index`, and for a take also without `jobs` and `maxAttempts`.
   *
   * @param claim The ID for the claim, if the request is a take.
   */
  write(request: QueueRequest, claim: number): ReplyFields {
    const { op, queue: name = '' } = request;
    const state = this.#state;
    const queue = state.queues.get(name) ?? createQueue();
    if (CREATING_OPS.includes(op)) state.queues.set(name, queue);
    const reply = this.#apply(queue, request, claim);
    trimCompleted(state, queue);
    return reply;
  }

  #apply(queue: ModelQueue, request: QueueRequest, claim: number): ReplyFields {
    const [{ op, queue: name = '', keep = 0 }, state] = [request, this.#state];
    const listClaim = (id: number): ModelJob[] => this.#listRuns(queue, id).map(({ job }) => job);
    switch (op) {
      case 'queue.publish':
        return publish(state, queue, request);
      case 'queue.take':
        return this.#take(queue, request, claim);
      case 'queue.ack':
      case 'queue.release':
        return this.#settle(queue, request);
      case 'queue.progress':
        return reportProgress(queue, request);
      case 'queue.trim':
        return { trimmed: removeCompleted(queue, (_, i) => i < queue.completed.length - keep) };
      case 'queue.configure':
        return configure(state, queue, request);
      case 'queue.retry':
        return retryDead(state, queue, request);
      case 'queue.promote':
        return { promoted: request.ids?.filter((id) => promote(state, queue.jobs.get(id))).length };
      case 'queue.remove':
        return remove(state, queue, request, listClaim);
      case 'queue.purge':
        return purge(state, queue, request, listClaim);
      case 'queue.pause':
      case 'queue.resume':
        return setPaused(state, queue, request);
      case 'queue.delete':
        for (const job of listJobs(queue)) countRemoval(state, job);
        return { deleted: state.queues.delete(name) };
      case 'queue.plan':
        return { planned: planTicks(state, request) };
      case 'queue.forward':
        return forwardNotices(state, request);
      default:
        throw new Error(`the model of queues lacks the operation ${op}`);
    }
  }

  /** Returns a function that undoes the steps of a transaction that follow this call. */
  checkpoint(): () => void {
    const copy = copyState(this.#state);
    return () => {
      this.#state = copy;
    };
  }

  /** The jobs return by claim, in the order of their delivery. */
  endLease(lease: number, end: LeaseEnd): void {
    const state = this.#state;
    state.removals.delete(lease);
    const claims = [...state.queues.values()].flatMap((queue) => {
      const ids = listJobs(queue).flatMap(({ holder }) =>
        holder?.lease === lease ? holder.claim : [],
      );
      return [...new Set(ids)].map((claim) => ({ queue, claim }));
    });
    for (const { queue, claim } of claims.sort((a, b) => a.claim - b.claim)) {
      const runs = this.#listRuns(queue, claim);
      endRemoved(runs);
      for (const run of runs) if (!run.job.isRemoved) interrupt(stop(run), end);
      trimDeadLetters(state, queue);
      trimCompleted(state, queue);
    }
  }

  /** Returns the runs that a claim still has, in the order in which it delivered them. */
  #listRuns(queue: ModelQueue, claim: number): Run[] {
    return (this.claims.get(claim) ?? []).flatMap(({ id }) => {
      const job = queue.jobs.get(id);
      if (job?.holder?.claim !== claim) return [];
      return [{ state: this.#state, queue, job, holder: job.holder }];
    });
  }

  #take(queue: ModelQueue, request: QueueRequest, claim: number): ReplyFields {
    const { limit = 1, prefetch = 0, serial } = request;
    const lease = Number(request.lease);
    const worker = request.worker ?? this.#state.workers.get(lease);
    const last = this.#lastTakes.get(lease);
    if (last && serial !== undefined && serial <= last.serial)
      return serial < last.serial ? { ok: false, code: 'BAD_REQUEST' } : { claim: last.claim };
    const ready = this.#findEligible(queue, lease, worker);
    const eligible = skipLimitedJobs(this.#state, queue, ready, limit).slice(0, limit + prefetch);
    const mayBePaused = ({ group }: ModelJob) =>
      group !== null && hasFeature(this.#state.version, 'groupLimits');
    const end = eligible.findIndex(
      (job, i) => i >= limit && (job.crashes > 0 || runsAtMostOnce(queue, job) || mayBePaused(job)),
    );
    const wanted = end === -1 ? eligible : eligible.slice(0, end);
    const jobs = admitJobs(this.#state, queue, wanted, limit);
    if (jobs.length === 0) return { claim: null };
    if (jobs.length > limit) countEvent(this.#state, 'jobPrefetched');
    if (end !== -1) countEvent(this.#state, 'prefetchStopped');
    const holder = {
      lease,
      claim,
      startedAt: createTimestamp(this.#state),
      expectsResults: queue.options.keepCompleted !== undefined,
    };
    const hasRuns = hasFeature(this.#state.version, 'deliveries');
    for (const job of jobs) {
      job.attempts += 1;
      // These crashes happened before the upgrade.
      if (hasRuns && job.reason === EXPIRY_REASON) job.spared ||= job.crashes;
      Object.assign(job, { holder, unique: null, place: [], turnAt: null, wallAt: 0 });
    }
    countDeliveries(this.#state, queue, jobs);
    if (worker !== undefined) this.#state.workers.set(lease, worker);
    this.claims.set(
      claim,
      jobs.map((job) => toTakenJob(job, hasRuns)),
    );
    if (serial !== undefined) this.#lastTakes.set(lease, { serial, claim });
    return { claim };
  }

  #findEligible(queue: ModelQueue, lease: number, worker?: string): readonly ModelJob[] {
    const { version, now, workers } = this.#state;
    if (queue.paused) return [];
    const ready = listInState(queue, 'ready', now).filter((job) => !isHeld(job, now));
    const held = listAllJobs(this.#state).filter(
      ({ holder }) =>
        holder && (holder.lease === lease || (worker && workers.get(holder.lease) === worker)),
    );
    const holdsSuspect = held.some(({ isIsolated }) => isIsolated);
    const suspect = ready.filter(({ isIsolated }) => isIsolated).slice(0, 1);
    const ordinary = ready.filter(({ isIsolated }) => !isIsolated);
    if (holdsSuspect && suspect.length > 0) countEvent(this.#state, 'suspectWithheld');
    const runsAlone = hasFeature(version, 'jobControl') && !hasFeature(version, 'crashCount');
    if (!runsAlone) return holdsSuspect ? ordinary : [...suspect, ...ordinary];
    if (holdsSuspect) return [];
    if (suspect.length === 0) return ordinary;
    return held.length === 0 ? suspect : [];
  }

  /** Ends the deliveries of the removed jobs that a settlement names, and returns their IDs. */
  settleRemoved({ queue: name = '', claim, ids = [] }: QueueRequest): number[] {
    const runs = this.#listRuns(this.#state.queues.get(name) ?? createQueue(), Number(claim));
    return endRemoved(runs.filter(({ job }) => ids.includes(job.id)));
  }

  #settle(queue: ModelQueue, request: QueueRequest): ReplyFields {
    const removed = this.settleRemoved(request);
    return { ...this.#settleOthers(queue, request), ...(removed.length > 0 && { removed }) };
  }

  #settleOthers(queue: ModelQueue, request: QueueRequest): ReplyFields {
    const lost = new Set(request.ids);
    const runs = this.#listRuns(queue, Number(request.claim)).filter(({ job }) =>
      lost.delete(job.id),
    );
    if (request.op === 'queue.ack') {
      const unstored = complete(queue, runs.map(stop), request);
      return { lost: [...lost], ...(unstored.length > 0 && { unstored }) };
    }
    for (const run of runs) release(stop(run), request);
    const isReturned = request.as === 'unused' && !request.delay;
    if (!isReturned && runs.length > 0) trimDeadLetters(this.#state, queue);
    return { lost: [...lost] };
  }
}

function stop(run: Run): Run {
  run.job.holder = null;
  return run;
}

function toTakenJob(job: ModelJob, hasRuns: boolean): TakenJob {
  const { id, attempts, value, publishedAt, key, group, maxAttempts, crashes } = job;
  return {
    id,
    attempt: attempts,
    value,
    ...(publishedAt !== null && { publishedAt }),
    ...(key !== null && { key }),
    ...(group !== null && { group }),
    ...(maxAttempts !== null && { maxAttempts }),
    ...(crashes > 0 && { crashes }),
    ...(hasRuns && { delivery: attempts + job.spared }),
    ...(hasRuns && job.repeat && { tickAt: Number(tickOf(job)) }),
  };
}

function setPaused(state: ModelState, queue: ModelQueue, request: QueueRequest): ReplyFields {
  const paused = request.op === 'queue.pause';
  const until = state.now + (request.for ?? Number.POSITIVE_INFINITY);
  if (request.group === undefined) queue.paused = paused;
  else pauseGroup(state, queue, request.group, paused ? until : null);
  return { paused };
}

function configure(state: ModelState, queue: ModelQueue, request: QueueRequest): ReplyFields {
  if (queue.options.keepDead?.age === undefined) queue.ageLimitedAt = estimateWallClock(state) ?? 0;
  const {
    maxAttempts,
    maxBytes,
    backoff,
    keepDead = {},
    keepCompleted,
    redeliver,
    maxRunningPerGroup,
    rateLimitPerGroup,
    deadLetterQueue,
  } = { ...queue.options, ...request };
  const isLimited = keepDead.count !== undefined || keepDead.age !== undefined;
  const options = {
    maxAttempts,
    maxBytes,
    backoff,
    ...(isLimited && { keepDead }),
    ...(keepCompleted && keepCompleted.count !== 0 && { keepCompleted }),
    ...(redeliver && { redeliver }),
    ...(maxRunningPerGroup && { maxRunningPerGroup }),
    ...(rateLimitPerGroup?.count && { rateLimitPerGroup }),
    ...(deadLetterQueue && { deadLetterQueue }),
  };
  configureGates(state, queue, options);
  if (request.keepDead) trimDeadLetters(state, queue);
  configureLimits(queue, request);
  return { ...queue.options, ...queue.limits };
}
