import { setTimeout as sleep } from 'node:timers/promises';
import { RaftmqError } from '../../client/client.ts';
import type { Status } from '../../client/operations.ts';
import { listReached } from './report.ts';
import { compareKnowledge, type Survey, type Surveyor } from './survey.ts';

const POLL_MS = 50;

/**
 * Waits until the members have applied what is committed now, and returns the problem of each one
 * that has not by `deadline`. After a test write, only a member to which the leader really
 * replicates can pass. This relies on no new field, so it also judges nodes of older releases.
 */
export async function findLagging(
  surveyor: Surveyor,
  survey: Survey,
  deadline: number,
): Promise<ReadonlyMap<number, string>> {
  const nodes = listReached(survey).toSorted(compareKnowledge);
  const readStatus = async (endpoint: string): Promise<Status | null> => {
    const timeoutMs = Math.max(POLL_MS, Math.ceil(deadline - performance.now()));
    try {
      return await surveyor.client(endpoint).status({ timeoutMs });
    } catch (reason) {
      if (!(reason instanceof RaftmqError)) throw reason;
      return null;
    }
  };
  const latest = nodes[0] && (await readStatus(nodes[0].endpoint));
  const commit = Math.max(latest?.commit ?? 0, ...nodes.map(({ status }) => status.commit));
  const problems = new Map<number, string>();
  const waits = nodes.map(async ({ endpoint, status: { node, applied: first } }) => {
    for (let applied = first; applied < commit; ) {
      applied = (await readStatus(endpoint))?.applied ?? applied;
      if (applied >= commit) return;
      if (performance.now() + POLL_MS > deadline) {
        return void problems.set(node, `behind: applied ${applied} of ${commit} committed entries`);
      }
      await sleep(POLL_MS);
    }
  });
  await Promise.all(waits);
  return problems;
}
