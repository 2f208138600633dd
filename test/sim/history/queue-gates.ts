/** The pause and the rate limit of a group in the reference model (queue-model.ts), after docs/queue-groups.md. */
import {
  countEvent,
  type GroupGate,
  listInState,
  type ModelJob,
  type ModelQueue,
  type ModelState,
  stateOf,
  waitsForTurn,
} from './queue-state.ts';

const OPEN_GATE: GroupGate = { pausedUntil: 0, deliveredAt: [], vacancies: 0, vacatedAt: 0 };

export function isGroupPaused({ now }: ModelState, queue: ModelQueue, group: string): boolean {
  return findGate(queue, group).pausedUntil > now;
}

/** Returns whether the rate limit, and no pause, holds a job of a group back. */
export function isGroupLimited(state: ModelState, queue: ModelQueue, group: string): boolean {
  const isClosed = countAllowed(state, queue, group) === 0;
  return (
    isClosed && !isGroupPaused(state, queue, group) && listGated(state, queue, group).length > 0
  );
}

/** Pauses a group until a time, unless it is paused for longer, or with null, resumes it. */
export function pauseGroup(
  state: ModelState,
  queue: ModelQueue,
  group: string,
  until: number | null,
): void {
  const { pausedUntil } = findGate(queue, group);
  if (until === null ? pausedUntil === 0 : until <= Math.max(pausedUntil, state.now)) return;
  updateGate(queue, group, { pausedUntil: until ?? 0 });
  moveJobs(state, queue, group);
}

/** Holds a ready job that has a turn if its group may start none, or if earlier jobs wait for that. */
export function passGate(state: ModelState, queue: ModelQueue, job: ModelJob): void {
  const { group, membership } = job;
  if (group === null || !membership || waitsForTurn(job) || stateOf(job, state.now) !== 'ready')
    return;
  if (countAllowed(state, queue, group) > 0 && listGated(state, queue, group).length === 0) return;
  job.membership = { ...membership, isGated: true };
  job.turnAt = null;
  countEvent(state, 'jobGated');
}

/** Notes that a turn has ended. If the rate allows it, the next clock entry releases another job. */
export function vacateGate(state: ModelState, queue: ModelQueue, group: string): void {
  if (countAllowed(state, queue, group) === 0 || !queue.options.rateLimitPerGroup) return;
  if (listGated(state, queue, group).length === 0) return;
  updateGate(queue, group, {
    vacancies: findGate(queue, group).vacancies + 1,
    vacatedAt: state.now,
  });
}

/** Omits the jobs beyond the rate of their groups from the first `limit` that a take gets. */
export function skipLimitedJobs(
  state: ModelState,
  queue: ModelQueue,
  jobs: readonly ModelJob[],
  limit: number,
): readonly ModelJob[] {
  const kept: ModelJob[] = [];
  for (const job of jobs) {
    const earlier = kept.filter(({ group }) => group === job.group).length;
    const isFree = job.group === null || kept.length >= limit;
    if (isFree || earlier < countAllowed(state, queue, job.group as string)) kept.push(job);
  }
  return kept;
}

/** Counts the deliveries of a take, whose jobs are running. */
export function countDeliveries(
  state: ModelState,
  queue: ModelQueue,
  jobs: readonly ModelJob[],
): void {
  for (const { group } of queue.options.rateLimitPerGroup ? jobs : []) {
    if (group === null) continue;
    updateGate(queue, group, { deliveredAt: [...listPeriod(state, queue, group), state.now] });
    if (countAllowed(state, queue, group) === 0) moveJobs(state, queue, group);
  }
}

/** Ends the pauses and periods whose time has come, in the order of those times. */
export function openGates(state: ModelState, queue: ModelQueue): void {
  const findEnd = (group: string): number => {
    const { pausedUntil, deliveredAt, vacancies, vacatedAt } = findGate(queue, group);
    const periodEnd = Number(deliveredAt[0]) + Number(queue.options.rateLimitPerGroup?.period);
    return pausedUntil || (vacancies > 0 ? vacatedAt + 1 : periodEnd);
  };
  const due = listGroups(queue).filter((group) => findEnd(group) <= state.now);
  for (const group of due.sort((a, b) => findEnd(a) - findEnd(b))) {
    const { pausedUntil, deliveredAt, vacancies } = findGate(queue, group);
    const hasEnded = pausedUntil > 0 || deliveredAt.length > listPeriod(state, queue, group).length;
    moveJobs(state, queue, group, hasEnded ? Number.POSITIVE_INFINITY : vacancies);
  }
}

/** Gives a queue new settings. The rate limit applies to the periods that have not ended. */
export function configureGates(
  state: ModelState,
  queue: ModelQueue,
  options: ModelQueue['options'],
): void {
  const before = JSON.stringify(queue.options.rateLimitPerGroup);
  for (const group of listGroups(queue))
    updateGate(queue, group, { deliveredAt: listPeriod(state, queue, group) });
  queue.options = options;
  if (JSON.stringify(queue.options.rateLimitPerGroup) === before) return;
  for (const group of listGroups(queue)) moveJobs(state, queue, group);
}

/** Holds the ready jobs of a group that may start none. Otherwise it releases as many as the rate allows. */
function moveJobs(
  state: ModelState,
  queue: ModelQueue,
  group: string,
  countMax = Number.POSITIVE_INFINITY,
): void {
  const pausedUntil = isGroupPaused(state, queue, group) ? findGate(queue, group).pausedUntil : 0;
  updateGate(queue, group, {
    pausedUntil,
    deliveredAt: listPeriod(state, queue, group),
    vacancies: 0,
  });
  const allowed = countAllowed(state, queue, group);
  for (const job of allowed === 0 ? queue.jobs.values() : [])
    if (job.group === group && !job.awaitsKey) passGate(state, queue, job);
  for (const job of listGated(state, queue, group).slice(0, Math.min(allowed, countMax))) {
    job.membership &&= { ...job.membership, isGated: false };
    job.turnAt = state.now;
    job.place = [state.lastJobId, ++state.lastPlace];
    countEvent(state, 'gateOpened');
  }
}

function countAllowed(state: ModelState, queue: ModelQueue, group: string): number {
  if (isGroupPaused(state, queue, group)) return 0;
  const count = queue.options.rateLimitPerGroup?.count ?? Number.POSITIVE_INFINITY;
  return Math.max(0, count - listPeriod(state, queue, group).length);
}

/** Returns the times of the deliveries of the current period, or none if the last one has ended. */
function listPeriod({ now }: ModelState, queue: ModelQueue, group: string): readonly number[] {
  const { deliveredAt } = findGate(queue, group);
  const period = Number(queue.options.rateLimitPerGroup?.period);
  return now - (deliveredAt[0] ?? now) < period ? deliveredAt : [];
}

function listGated({ now }: ModelState, queue: ModelQueue, group: string): ModelJob[] {
  if (!queue.gates.has(group)) return [];
  return listInState(queue, 'ready', now).filter(
    (job) => job.group === group && job.membership?.isGated,
  );
}

/** Returns the groups that have had a pause or a period, in the order of their names. */
export function listGroups({ gates }: ModelQueue): string[] {
  return [...gates.keys()].sort((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
}

function findGate({ gates }: ModelQueue, group: string): GroupGate {
  return gates.get(group) ?? OPEN_GATE;
}

function updateGate(queue: ModelQueue, group: string, changes: Partial<GroupGate>): void {
  queue.gates = new Map(queue.gates).set(group, { ...findGate(queue, group), ...changes });
}
