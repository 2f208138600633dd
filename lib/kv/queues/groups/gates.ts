/**
 * The pause and the rate limit of a group (docs/queue-groups.md). Either closes the group's gate, which
 * stands between a turn and the ready jobs, so the rules of turns do not depend on them:
 *
 *     has a turn ─┬─ the gate is open ──────────────────────► ready ─► claim
 *                 └─ otherwise ─► held at the gate ─► it opens ─┘
 *
 * A gate that closes takes the group's ready jobs back. If they are too many for one entry, takes
 * move them as they meet them. A gate that opens releases only as many jobs as the rate allows.
 */

import type { QueueSummary } from '../../../protocol/client/queue-fields.ts';
import type { RateLimit } from '../../../protocol/client/queue-operations.ts';
import { groupOf, type Job, sliceRun } from '../job.ts';
import type { Queue } from '../queue.ts';
import type { QueueDatabase } from '../store.ts';
import type { Gate } from '../tables/group-gates.ts';
import { type Details, GATED, type HeldPlace, readHeldPlace } from '../tables/list-rows.ts';

/** The end of a pause without a time, and the number of jobs that a gate without a limit allows. */
export const ENDLESS = 2 ** 48 - 1;
/** Periods for which no job waits are forgotten at multiples of this, so that they share clock entries. */
const FORGET_STEP_MS = 10_000;
const SAMPLED_GROUPS = 32;

type Limit = Pick<QueueSummary, 'limitedBy'>;

/** Returns a group's gate without the pause and the period that have ended. */
export function readGate({ queues, now }: QueueDatabase, queue: Queue, group: string): Gate {
  const stored = queue.gateBytes > 0 ? queues.gates.find(queue.id, group) : null;
  const gate = stored ?? queues.gates.create(queue.id, group);
  if (gate.pausedUntil > 0 && gate.pausedUntil <= now)
    Object.assign(gate, { pausedUntil: 0, owed: ENDLESS });
  // A longer period applies only to the periods that have not ended.
  const periodEnd = gate.periodStart + queue.groupRatePeriod;
  if (gate.deliveries > 0 && Math.min(gate.periodEnd, periodEnd) <= now)
    Object.assign(gate, { deliveries: 0, owed: ENDLESS });
  return gate;
}

/** Returns the number of jobs that a group may start. */
export function countAdmitted({ groupRateCount }: Queue, gate: Gate): number {
  if (gate.pausedUntil > 0) return 0;
  return groupRateCount === 0 ? ENDLESS : Math.max(0, groupRateCount - gate.deliveries);
}

/** Names the rate limit if it is holding a job of the group back. */
export function describeGroupLimit(database: QueueDatabase, queue: Queue, group: string): Limit {
  const gate = readGate(database, queue, group);
  const isLimited = gate.pausedUntil === 0 && countAdmitted(queue, gate) === 0;
  return isLimited && listGated(database, queue, gate, 1).length > 0
    ? { limitedBy: 'rateLimitPerGroup' }
    : {};
}

/** Does the same for a whole queue. It gives up after a number of groups whose jobs a pause holds back. */
export function describeGroupLimits(database: QueueDatabase, queue: Queue): Limit {
  const mayHold = queue.groupRateCount > 0 && queue.paused === 0;
  for (let from = 0, left = mayHold ? SAMPLED_GROUPS : 0; left > 0; left -= 1) {
    const [row] = database.queues.lists.listGated(queue, from, 1, GATED);
    if (!row) break;
    const limit = describeGroupLimit(database, queue, groupOf(row.run) as string);
    if (limit.limitedBy) return limit;
    from = readHeldPlace(row.key)[1] + 1;
  }
  return {};
}

/** Lets a job that has a turn pass, and returns null. If it must wait, it returns the job's place at the gate. */
export function passGate(database: QueueDatabase, queue: Queue, group: string): HeldPlace | null {
  if (queue.gateBytes === 0) return null;
  const gate = readGate(database, queue, group);
  const isOpen = countAdmitted(queue, gate) > 0;
  if (isOpen && listGated(database, queue, gate, 1).length === 0) return null;
  if (gate.isHolding === 0) saveGate(database, queue, { ...gate, isHolding: 1 });
  return [GATED, database.queues.groups.open(gate).number];
}

/** Adds a job that has a turn, and is in no list, to those at its gate. The caller must save the gate. */
export function holdAtGate(
  { queues }: QueueDatabase,
  queue: Queue,
  gate: Gate,
  job: Job,
  details: Details,
): void {
  queues.lists.addHeld(queue, job, [GATED, queues.groups.open(gate).number], details);
  gate.isHolding = 1;
  queues.touch(queue);
}

/**
 * Lets an open gate replace a job that has left its group, and may not have used the rate. The next clock
 * entry releases it, because a purge must not see the rows of its page move.
 */
export function refillGate(database: QueueDatabase, queue: Queue, group: string): void {
  const gate = readGate(database, queue, group);
  if (gate.isHolding === 1 && countAdmitted(queue, gate) > 0)
    saveGate(database, queue, { ...gate, owed: gate.owed + 1 });
}

/** Pauses a group until a time, unless it is paused for longer. With null, it ends any pause. */
export function setPause(
  database: QueueDatabase,
  queue: Queue,
  group: string,
  end: number | null,
): void {
  const gate = readGate(database, queue, group);
  if (end === null ? !gate.pausedUntil : end <= Math.max(gate.pausedUntil, database.now)) return;
  applyGate(database, queue, { ...gate, pausedUntil: end ?? 0, owed: ENDLESS });
}

/** Sets the rate limit, or removes it if `count` is 0. As with `rateLimit`, the current periods continue. */
export function setGroupRate(database: QueueDatabase, queue: Queue, limit: RateLimit): void {
  if (queue.groupRateCount === limit.count && queue.groupRatePeriod === limit.period) return;
  queue.groupRateCount = limit.count;
  queue.groupRatePeriod = limit.period;
  if (queue.gateBytes > 0) sweepGates(database, queue.id, '');
}

/** Opens and forgets the gates whose time has come, as far as one entry may. */
export function advanceGates(database: QueueDatabase): void {
  const { gates } = database.queues;
  while (gates.steps > 0) {
    const due = gates.findDue(database.now);
    if (due === null) return;
    if ('from' in due) sweepGates(database, due.queueId, due.from);
    else updateGate(database, due.queueId, due.group, 0);
  }
}

/** Updates a page of the gates of a queue that has a new limit or has been deleted. Clock entries do the rest. */
export function sweepGates(database: QueueDatabase, queueId: number, from: string): void {
  const { gates } = database.queues;
  for (const group of gates.list('gate', queueId, from, Math.max(0, gates.steps) + 1)) {
    if (gates.steps <= 0) return gates.setSweep(queueId, group);
    updateGate(database, queueId, group, ENDLESS);
  }
  gates.setSweep(queueId, null);
  gates.steps -= 1;
}

function updateGate(database: QueueDatabase, queueId: number, group: string, owed: number): void {
  const { catalog, gates } = database.queues;
  const queue = catalog.findById(queueId);
  const gate = queue && readGate(database, queue, group);
  if (gate) applyGate(database, queue, { ...gate, owed: Math.max(gate.owed, owed) });
  else gates.save(gates.create(queueId, group));
  gates.steps -= 1;
}

/** Moves the jobs of a group to the side of its gate on which they belong, and stores the gate. */
function applyGate(database: QueueDatabase, queue: Queue, gate: Gate): void {
  if (countAdmitted(queue, gate) === 0) recallReadyJobs(database, queue, gate);
  else releaseJobs(database, queue, gate);
  saveGate(database, queue, gate);
}

/** @param running A number of jobs of the group that are known to be running. */
export function recallReadyJobs(
  database: QueueDatabase,
  queue: Queue,
  gate: Gate,
  running = 0,
): void {
  const { groups, gates, lists } = database.queues;
  const group = groups.open(gate);
  if (group.turns <= running || group.turns > gates.steps) return;
  gates.steps -= group.turns;
  for (const id of groups.listTurns(group, 0, group.turns)) {
    const row = database.queues.findRow(queue, id);
    if (row?.list !== 'ready' && row?.list !== 'isolated') continue;
    lists.removeJob(queue, row, id);
    holdAtGate(database, queue, gate, sliceRun(row.run, id - row.run.id, 1), row.details);
  }
}

function releaseJobs(database: QueueDatabase, queue: Queue, gate: Gate): void {
  const { queues, now } = database;
  const owed = Math.min(gate.owed, countAdmitted(queue, gate));
  const count = Math.min(owed, Math.max(0, queues.gates.steps));
  const rows = listGated(database, queue, gate, count + 1);
  for (const row of rows.slice(0, count)) {
    queues.lists.remove(queue, row);
    queues.lists.addLast(queue, row.run, row.details, now);
    queues.touch(queue);
  }
  queues.gates.steps -= Math.min(count, rows.length);
  gate.isHolding = Number(rows.length > count);
  // A job that still waits for its key does not use the rate.
  gate.owed = owed - count + rows.slice(0, count).filter(({ run }) => run.extras.awaitsKey).length;
}

function listGated({ queues }: QueueDatabase, queue: Queue, gate: Gate, limit: number) {
  if (gate.isHolding === 0) return [];
  return queues.lists.listGated(queue, queues.groups.open(gate).number, limit);
}

/** Stores a gate with the time at which it next needs a clock entry. */
export function saveGate({ queues, now }: QueueDatabase, queue: Queue, gate: Gate): void {
  const owed = gate.isHolding * Math.min(gate.owed, countAdmitted(queue, gate));
  const periodEnd = gate.deliveries > 0 ? gate.periodStart + queue.groupRatePeriod : 0;
  const step = gate.isHolding === 1 ? 1 : FORGET_STEP_MS;
  const next = owed > 0 ? now + 1 : Math.ceil(periodEnd / step) * step;
  const dueAt = gate.pausedUntil === ENDLESS ? 0 : gate.pausedUntil || next;
  queues.gates.save({ ...gate, owed, periodEnd, dueAt });
}
