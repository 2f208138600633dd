/** Dead letters. This file removes those that exceed `keepDead`, the oldest first, except for the unforwarded ones (notices.ts). */

import type { KeepDead } from '../../../protocol/client/queue-operations.ts';
import type { Queue } from '../queue.ts';
import { type QueueDatabase, type QueueStore, readWallTime } from '../store.ts';
import type { ListRow } from '../tables/list-rows.ts';
import { discard } from './discard.ts';

/** A deadline that has always passed, so that the next clock entry continues the work. */
export const AT_ONCE = 1;
/** The jobs that trimming may examine beyond the new ones, because it has to skip some, or they are smaller. */
export const TRIM_SLACK = 64;

export function setKeepDead(database: QueueDatabase, queue: Queue, { count, age }: KeepDead): void {
  if (queue.keepAge === 0) queue.keepAgeSince = readWallTime(database);
  queue.keepCount = count === null ? 0 : count + 1;
  queue.keepAge = age === null ? 0 : age + 1;
  setDeadline(database.queues, queue, 0);
}

/**
 * Examines up to `budget` dead letters, and returns their number. It sets a deadline for the rest of
 * the work. The caller must touch the queue.
 */
export function trimDeadLetters(database: QueueDatabase, queue: Queue, budget: number): number {
  if (queue.keepCount + queue.keepAge === 0) return 0;
  const [{ queues }, wallMs] = [database, Math.max(AT_ONCE, readWallTime(database))];
  let [used, deadline] = [0, AT_ONCE];
  // The pages grow, because most calls remove one dead letter or none.
  for (let pageSize = 2; deadline === AT_ONCE && used < budget; pageSize *= 2) {
    const isUndated = queue.dead > queue.datedDead;
    const limit = Math.min(pageSize, budget - used);
    const { lists } = queues;
    const rows = isUndated
      ? lists.listDead(queue, queue.undatedFrom, limit)
      : lists.listOldestDead(queue, limit);
    if (rows.length === 0) deadline = 0;
    for (const row of rows) {
      used += 1;
      // Those without a time are older, so the others are skipped until they are gone.
      if (!isUndated || row.run.extras.deathNumber === 0) {
        const expiresAt = findExpiry(queue, row, queue.dead - queue.unforwarded);
        if (expiresAt === 0 || expiresAt > wallMs) {
          deadline = expiresAt;
          break;
        }
        lists.remove(queue, row);
        discard(database, queue, [row.run]);
      }
      if (isUndated) queue.undatedFrom = row.run.id + 1;
    }
  }
  setDeadline(queues, queue, queue.dead === 0 ? 0 : deadline);
  return used;
}

/** Returns whether `keepDead` removes the oldest of `count` dead letters at a time. */
export function isBeyondKeepDead(
  queue: Queue,
  row: Pick<ListRow, 'run'>,
  count: number,
  wallMs: number,
): boolean {
  const expiresAt = findExpiry(queue, row, count);
  return expiresAt > 0 && expiresAt <= Math.max(AT_ONCE, wallMs);
}

/** Returns the time at which the oldest of `count` dead letters must go, or 0 if it may stay. */
function findExpiry(
  queue: Queue,
  { run: { extras } }: Pick<ListRow, 'run'>,
  count: number,
): number {
  if (queue.keepCount > 0 && count >= queue.keepCount) return AT_ONCE;
  if (queue.keepAge === 0) return 0;
  return Math.max(AT_ONCE, (extras.failedAt || queue.keepAgeSince) + queue.keepAge - 1);
}

/** Replaces the deadline of a queue. With 0, it has none. */
export function setDeadline({ wallClock }: QueueStore, queue: Queue, wallAt: number): void {
  wallClock.move(queue.id, 0, queue.trimAt, wallAt);
  queue.trimAt = wallAt;
}
