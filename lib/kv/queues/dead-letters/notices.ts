/**
 * Publishes the notices of dead letters to the `deadLetterQueue` (docs/queues.md#dead-letter-queues).
 *
 * A death cannot be rejected, so a notice is published with it only if there is room: in the other queue,
 * and in the space that the leader has allowed. Otherwise the letter is unforwarded. `keepDead` then
 * ignores it, until the leader finds room and logs `queue.forward`. If `keepDead` would have removed the letter
 * by then, its space counts as room. Otherwise, letters that fill a cluster would hold back their own notices.
 */

import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import { removeFrames } from '../../../protocol/client/queue-operations.ts';
import { packPortable } from '../../../protocol/msgpack/encode.ts';
import { Raw } from '../../../protocol/msgpack/raw.ts';
import type {
  NoticeLimits,
  NoticeObstacle,
  NoticeScan,
  Unforwarded,
} from '../../../storage/queue-hooks.ts';
import { groupOf, JOB_BYTES, type Job, setExtras } from '../job.ts';
import { createJob, storeJobs } from '../publish/new-jobs.ts';
import { countStoredBytes, NEW_QUEUE, type Queue, UNSTORED_FIELDS } from '../queue.ts';
import { trimCompleted } from '../retention/completed-retention.ts';
import { isBeyondKeepDead, TRIM_SLACK, trimDeadLetters } from '../retention/dead-retention.ts';
import { discard } from '../retention/discard.ts';
import { dueAfter } from '../runs/scheduling.ts';
import { allocateJobIds, type QueueDatabase, type QueueStore, readWallTime } from '../store.ts';
import { findCreationError } from '../tables/catalog.ts';
import { estimateWork } from '../tables/completed-jobs.ts';
import { countReasonBytes, type ListRow } from '../tables/list-rows.ts';
import { rowKey } from '../tables/rows.ts';

/** The work of one `queue.forward`, in the units of `estimateWork`. */
const FORWARDS_PER_ENTRY = 256;
const UNLIMITED = Number.POSITIVE_INFINITY;

/** What a new queue counts against the quota, besides its name. */
const QUEUE_BYTES = countStoredBytes({ ...NEW_QUEUE, name: '', ...UNSTORED_FIELDS });

/** The notice of a job, and its size, both without the value. */
type Draft = { readonly run: Job; readonly fields: object; readonly shortBytes: number };
/** An unforwarded letter with its stored size. `notices` is 0 unless it is a stand-in (run-end.ts). */
type Letter = Draft & { readonly storedBytes: number; readonly notices: number };
/** A notice for which there is room. `cost` is what it adds to the stored data at most. */
type Plan = { readonly hasValue: boolean; readonly bytes: number; readonly cost: number };

/** Sets or removes the setting. The caller must touch the queue. */
export function setDeadLetterQueue(
  { index }: QueueStore,
  queue: Queue,
  name: string,
  owner: number | null,
): void {
  if (name === queue.deadLetterQueue) return;
  queue.noticeOwner = name === '' ? 0 : (owner ?? 0);
  const key = rowKey('deadLetterQueue', [queue.id]);
  if (name === '') index.remove(key);
  else index.put(key, Buffer.from(name));
  queue.deadLetterQueue = name;
}

/** Publishes the notice of a job that has just died, if it needs one. Returns false if there is no room. */
export function publishNotice(
  database: QueueDatabase,
  queue: Queue,
  job: Job,
  reason: string,
): boolean {
  if (queue.deadLetterQueue === '' || job.extras.isNotice) return true;
  const { queues } = database;
  // A dry run must not count the notice, or the leader would reject the death for it.
  const room = queues.isFork ? 0 : readNoticeRoom(queues);
  const draft = draftNotice(queues, queue, job, reason);
  const plan = planNotice(queues, queue, draft, { room, bytesMax: null });
  if (typeof plan === 'string') return false;
  addNotice(database, queue, draft, plan);
  if (room !== UNLIMITED) queues.catalog.counters.noticeRoom -= plan.cost;
  return true;
}

export function readNoticeRoom({ catalog }: QueueStore): number {
  return catalog.counters.noticeRoom === 0 ? UNLIMITED : catalog.counters.noticeRoom - 1;
}

/** Forwards the dead letters that fit now, the oldest of each queue first. Later deaths get half of the room that is left. */
export function forwardNotices(
  database: QueueDatabase,
  command: ParsedOperation<'queue.forward'>,
): { readonly forwarded: number } {
  const { queues } = database;
  const wallTime = readWallTime(database);
  let [{ room }, budget, forwarded] = [command, FORWARDS_PER_ENTRY, 0];
  const named = command.queues?.flatMap((name) => (name && queues.catalog.find(name.text)) ?? []);
  const { unforwarded } = queues.catalog.totals;
  for (const queue of named ?? [...unforwarded.keys()].sort((a, b) => a.id - b.id)) {
    const before = budget;
    while (budget > 0 && queue.unforwarded > 0) {
      const row = findOldest(queues, queue);
      const letter = readLetter(queues, queue, row);
      const { plan, freed } = planLetter(queues, queue, letter, { ...command, room }, wallTime);
      if (typeof plan === 'string') break;
      if (plan) addNotice(database, queue, letter, plan);
      if (plan && letter.notices > 1) {
        const { keys } = queues;
        keys.update(queue, row.run.id, keys.read(row.run.id), { notices: letter.notices - 1 });
      } else {
        queues.lists.remove(queue, row);
        setExtras(row.run, { isUnforwarded: false });
        if (freed + letter.notices > 0) discard(database, queue, [row.run]);
        else queues.lists.add(queue, 'dead', row.run, row.details);
      }
      room -= Math.max(0, (plan?.cost ?? 0) - freed);
      budget -= estimateWork(1, row.run.bytes);
      forwarded += plan ? 1 : 0;
    }
    if (budget === before) continue;
    trimDeadLetters(database, queue, before - budget + TRIM_SLACK);
    queues.touch(queue);
  }
  queues.catalog.counters.noticeRoom = Math.floor(room / 2) + 1;
  queues.noticeUpdates += 1;
  return { forwarded };
}

/** The oldest unforwarded letter of each queue, until that queue changes. Only the leader uses this cache. */
const LETTERS = new WeakMap<object, Letter>();

/** Finds the queues whose oldest notices fit together, and why the others wait. It reads only queues that have changed. */
export function scanUnforwarded(
  queues: QueueStore,
  limits: NoticeLimits,
  wallMs: number,
): NoticeScan {
  const fitting: string[] = [];
  const blocked: Partial<Record<NoticeObstacle, Unforwarded>> = {};
  const [left, reserved] = [{ ...limits }, new Map<string, number>()];
  let reads = 0;
  for (const [queue, state] of queues.catalog.totals.unforwarded) {
    const { name, deadLetterQueue: target, unforwarded: count } = queue;
    if (fitting.length === FORWARDS_PER_ENTRY) break;
    if (!LETTERS.has(state)) {
      if (++reads > FORWARDS_PER_ENTRY) break;
      LETTERS.set(state, readLetter(queues, queue, findOldest(queues, queue)));
    }
    const letter = LETTERS.get(state) as Letter;
    const taken = reserved.getOrInsert(target, 0);
    const { plan, freed } = planLetter(queues, queue, letter, left, wallMs, taken);
    if (typeof plan === 'string') {
      blocked[plan] ??= { queue: name, target, count, queues: 0 };
      blocked[plan].queues += 1;
      continue;
    }
    fitting.push(name);
    reserved.set(target, taken + (plan?.bytes ?? 0));
    left.room -= Math.max(0, (plan?.cost ?? 0) - freed);
  }
  return { fitting, blocked, targets: reserved, isPartial: reads > FORWARDS_PER_ENTRY };
}

function findOldest({ lists }: QueueStore, queue: Queue): ListRow {
  return lists.listOldestDead(queue, 1, 'unforwarded')[0] as ListRow;
}

function readLetter(queues: QueueStore, queue: Queue, { run, details }: ListRow): Letter {
  const storedBytes = run.bytes + JOB_BYTES + countReasonBytes(details);
  const notices = run.extras.hasKey ? queues.keys.read(run.id).notices : 0;
  const { fields, shortBytes } = draftNotice(queues, queue, run, String(details.reason));
  return { run, fields, shortBytes, storedBytes, notices };
}

/** `plan` is null if the setting has been removed. `freed` is the size of the letter if it goes with its notice. */
function planLetter(
  queues: QueueStore,
  queue: Queue,
  letter: Letter,
  { room, bytesMax }: NoticeLimits,
  wallMs: number,
  reserved = 0,
): { readonly plan: Plan | NoticeObstacle | null; readonly freed: number } {
  if (queue.deadLetterQueue === '') return { plan: null, freed: 0 };
  const { notices, storedBytes } = letter;
  const goes =
    notices > 0 ? notices === 1 : isBeyondKeepDead(queue, letter, queue.unforwarded, wallMs);
  const freed = goes ? storedBytes : 0;
  const plan = planNotice(queues, queue, letter, { room: room + freed, bytesMax }, reserved);
  return { plan, freed };
}

/** The name of the field `value` in msgpack. */
const VALUE_NAME_BYTES = 6;

function draftNotice({ keys }: QueueStore, queue: Queue, run: Job, reason: string): Draft {
  const fields = {
    queue: queue.name,
    id: run.id,
    key: keys.findKey(run) ?? undefined,
    group: groupOf(run) ?? undefined,
    attempts: run.attempts,
    reason: removeFrames(reason),
  };
  return { run, fields, shortBytes: packPortable(fields).length };
}

/** Decides whether a notice fits beside `reserved` bytes of others. It reads no row. */
function planNotice(
  { catalog }: QueueStore,
  { deadLetterQueue: name, noticeOwner: owner }: Queue,
  { run, shortBytes }: Draft,
  { room, bytesMax }: NoticeLimits,
  reserved = 0,
): Plan | NoticeObstacle {
  const target = catalog.find(name);
  if (target === null && findCreationError(catalog, { queue: name, owner })) return 'queues';
  const { bytes: used, maxBytes } = target ?? NEW_QUEUE;
  const fullBytes = shortBytes + VALUE_NAME_BYTES + run.bytes;
  const hasValue = fullBytes <= Math.min(maxBytes, bytesMax ?? UNLIMITED);
  const bytes = hasValue ? fullBytes : shortBytes;
  if (used + reserved + bytes > maxBytes) return 'maxBytes';
  const cost = bytes + JOB_BYTES + (target ? 0 : QUEUE_BYTES + Buffer.byteLength(name));
  return cost <= room ? { hasValue, bytes, cost } : 'space';
}

function addNotice(database: QueueDatabase, queue: Queue, draft: Draft, plan: Plan): void {
  const [{ queues }, { deadLetterQueue: name, noticeOwner: owner }] = [database, queue];
  const target = queues.catalog.find(name) ?? queues.catalog.create(name, owner);
  const value = plan.hasValue ? queues.values.read([draft.run])[0] : undefined;
  const notice = packPortable({ ...draft.fields, value });
  const options = { priority: 0, maxAttempts: 0, publishedAt: readWallTime(database) };
  const model = createJob(allocateJobIds(database, 1), options, null);
  setExtras(model, { isNotice: true });
  storeJobs(database, target, model, [new Raw(notice)], dueAfter(database, 0));
  trimCompleted(database, target, TRIM_SLACK);
  queues.touch(target);
}
