/** Chooses how to purge a queue, and keeps or counts its repeating jobs. */

import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import { JOBS_PER_OPERATION_MAX } from '../../../protocol/client/queue-operations.ts';
import { purgeCompleted } from '../completed/completed-retention.ts';
import type { Job } from '../job.ts';
import { findRunning, findWaiting, parseCursor } from '../listing/job-positions.ts';
import { countJobs, type Queue } from '../queue.ts';
import type { QueueDatabase, QueueStore } from '../store.ts';
import { LANES } from '../tables/list-rows.ts';
import { countState, purgeAll, purgeState, removeRunning } from './removal.ts';

type Purge = ParsedOperation<'queue.purge'>;
type Purged = {
  readonly purged: number;
  readonly remaining?: number;
  readonly next?: string | null;
  readonly repeating?: number;
};

/** Ready jobs come last, because a delayed job can become ready between two pages. */
const WAITING_LANES = [...LANES.dead, ...LANES.delayed, ...LANES.ready];
const LAST_PAGE = { remaining: 0, next: null };

export function purge(database: QueueDatabase, command: Purge): Purged {
  const [{ queues }, { state, keepRepeating }] = [database, command];
  const queue = queues.catalog.find(command.queue);
  if (state === 'completed') {
    const purged = queue ? purgeCompleted(queues, queue) : 0;
    return keepRepeating ? { purged, ...LAST_PAGE } : { purged, remaining: 0 };
  }
  if (keepRepeating)
    return queue ? purgeOthers(queues, queue, state, command.after) : { purged: 0, ...LAST_PAGE };
  if (queue === null) return state ? { purged: 0, remaining: 0 } : { purged: 0 };
  const before = queue.repeating;
  const result = state ? purgeState(queues, queue, state) : { purged: purgeAll(database, queue) };
  return before > queue.repeating ? { ...result, repeating: before - queue.repeating } : result;
}

/** Examines one page of jobs. It needs a cursor, because the repeating ones can fill any number of pages. */
function purgeOthers(
  queues: QueueStore,
  queue: Queue,
  state: Exclude<Purge['state'], 'completed'>,
  after: string | null,
): Purged {
  const [cursor, limit] = [parseCursor(after), JOBS_PER_OPERATION_MAX];
  const found =
    state === 'running'
      ? findRunning(queues, queue, cursor, limit)
      : findWaiting(queues, queue, state ? LANES[state] : WAITING_LANES, cursor, limit);
  const others = found.filter(({ job }) => !repeats(queues, job));
  const [before, ids] = [countJobs(queue), new Set(others.map(({ job }) => job.id))];
  for (const claim of new Set(others.flatMap((it) => it.claim ?? [])))
    removeRunning(queues, queue, claim, ids);
  // A job with a key has a row of its own, so no row has jobs of both kinds.
  for (const row of new Set(others.flatMap((it) => it.row ?? []))) {
    queues.lists.remove(queue, row);
    queues.discard(queue, [row.run]);
  }
  queues.touch(queue);
  const completed = state === null ? purgeCompleted(queues, queue) : 0;
  const [purged, last] = [before - countJobs(queue) + completed, found.at(-1)];
  const remaining = state ? countState(queue, state) : countJobs(queue) - queue.running;
  if (!last || found.length < limit || remaining === 0) return { purged, ...LAST_PAGE };
  return { purged, remaining, next: last.position.toString('hex') };
}

function repeats({ keys }: QueueStore, { id, extras }: Job): boolean {
  const entry = extras.hasKey ? keys.read(id) : null;
  return (entry?.repeat ?? entry?.successor?.repeat) != null;
}
