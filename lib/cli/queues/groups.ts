/** Shows the groups of a queue, for `raftmq queues` and the shell. */
import type { Client, GroupSummary, Queue } from '../../client/client.ts';
import { explainGroup } from '../../protocol/group-waits.ts';
import { hasFeature } from '../../raft/membership/cluster-version.ts';
import { formatKey } from '../format/reply.ts';
import { formatTable } from '../terminal.ts';

const HEADER = ['GROUP', 'READY', 'RUNNING', 'DELAYED'];

export function formatGroups(groups: readonly GroupSummary[]): readonly string[] {
  return formatTable([HEADER, ...groups.map(toCells)]);
}

/** Returns the counts of a group and the reasons why it waits, or nothing if the cluster keeps no such counts. */
export async function describeGroup(
  client: Client,
  queue: Queue,
  group: string,
): Promise<readonly string[]> {
  if (!hasFeature((await client.status()).clusterVersion ?? 0, 'groupIndex')) return [];
  const [ofQueue, info, [first]] = await Promise.all([
    queue.info(),
    queue.info({ group }),
    Array.fromAsync(queue.list({ group, limit: 1 })),
  ]);
  const table = formatTable([
    [...HEADER, 'DEAD'],
    [...toCells(info), `${info.dead}`],
  ]);
  return [...table, ...explainGroup(info, ofQueue, first)];
}

export async function* listGroups(
  queue: Queue,
  limit: number,
  prefix?: string,
): AsyncIterable<GroupSummary> {
  let count = 0;
  for await (const group of queue.groups({ prefix })) {
    yield group;
    if (++count === limit) return;
  }
}

function toCells({ group, ready, running, delayed, paused }: GroupSummary): readonly string[] {
  return [formatKey(group) + (paused ? ' (paused)' : ''), `${ready}`, `${running}`, `${delayed}`];
}
