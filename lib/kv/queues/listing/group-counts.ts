/** The reads that count the jobs of groups. */

import type { ParsedOperation } from '../../../protocol/client/operations.ts';
import type { WireGroup } from '../../../protocol/client/queue-fields.ts';
import { readGate } from '../groups/gates.ts';
import type { Queue } from '../queue.ts';
import type { QueueDatabase } from '../store.ts';
import { sortNames } from '../tables/name-index.ts';

type GroupPage = {
  readonly groups: readonly Omit<WireGroup, 'dead'>[];
  readonly next: string | null;
};

export function describeGroup(database: QueueDatabase, queue: Queue, name: string): WireGroup {
  const { queues } = database;
  const group = queues.groups.open({ queueId: queue.id, group: name });
  const { turns, purgedTurns, delayedTurns, held, delayed, dead } = group;
  const running = queues.groups.countRunning(group);
  const ready = turns - purgedTurns - running - delayedTurns + held;
  const paused = readGate(database, queue, name).pausedUntil > 0;
  return { group: name, ready, delayed, running, paused, dead };
}

/** Returns one page of groups, which a purge can make short. `next` is the `from` of the next page, or null. */
export function listGroups(
  database: QueueDatabase,
  command: ParsedOperation<'queue.groups'>,
): GroupPage {
  const [{ queues }, { limit }, prefix] = [database, command, command.prefix ?? ''];
  const queue = queues.catalog.find(command.queue);
  const from = sortNames([command.from ?? '', prefix]).at(-1) as string;
  if (queue === null) return { groups: [], next: null };
  const withJobs = queues.groups.listNames(queue.id, from, limit + 1);
  const paused = queues.gates.list('pausedGroup', queue.id, from, limit + 1);
  const names = sortNames(new Set([...withJobs, ...paused])).filter((name) =>
    name.startsWith(prefix),
  );
  const groups = names.slice(0, limit).flatMap((name) => {
    const { dead, ...group } = describeGroup(database, queue, name);
    return group.paused || group.ready + group.delayed + group.running + dead > 0 ? group : [];
  });
  return { groups, next: names[limit] ?? null };
}
