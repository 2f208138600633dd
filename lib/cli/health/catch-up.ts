import { setTimeout as sleep } from 'node:timers/promises';
import type { Status } from '../../client/common/operations.ts';
import { tryStatus } from '../connection-options.ts';
import { listReached } from './report.ts';
import {
  compareKnowledge,
  isReached,
  readCondition,
  type Survey,
  type Surveyor,
} from './survey.ts';

const POLL_MS = 50;
/** The checks that fail while a member is catching up. */
const LAG_CHECKS: ReadonlySet<string> = new Set(['database', 'replication']);

type CatchUp = {
  /** The survey, with the latest status of each member. */
  readonly survey: Survey;
  /** The problem of each member that has not applied what was committed at the start. */
  readonly lagging: ReadonlyMap<number, string>;
};

/**
 * Waits until the members have applied what is committed now, or until `deadline`. After a test
 * write, only a member to which the leader really replicates can pass. That finds a stalled disk in
 * an idle cluster.
 */
export async function waitForCatchUp(
  surveyor: Surveyor,
  survey: Survey,
  deadline: number,
): Promise<CatchUp> {
  const nodes = listReached(survey).toSorted(compareKnowledge);
  const statuses = new Map(nodes.map(({ endpoint, status }) => [endpoint, status]));
  const refresh = async (endpoint: string): Promise<void> => {
    const timeoutMs = Math.max(POLL_MS, Math.ceil(deadline - performance.now()));
    const status = await tryStatus(surveyor.client(endpoint), timeoutMs);
    if (status !== null) statuses.set(endpoint, status);
  };
  if (nodes[0]) await refresh(nodes[0].endpoint);
  const commit = Math.max(0, ...[...statuses.values()].map((status) => status.commit));
  const isBehind = (status: Status): boolean =>
    status.applied < commit ||
    readCondition(status, [...statuses.values()]).some(({ check }) => LAG_CHECKS.has(check));
  const waits = nodes.map(async ({ endpoint }) => {
    for (;;) {
      await refresh(endpoint);
      if (![...statuses.values()].some(isBehind) || performance.now() + POLL_MS > deadline) return;
      await sleep(POLL_MS);
    }
  });
  await Promise.all(waits);
  const members = survey.members.map(({ member, contact }) => {
    const status = isReached(contact) && statuses.get(contact.endpoint);
    return { member, contact: status ? { ...contact, status } : contact };
  });
  const behind = [...statuses.values()].filter(({ applied }) => applied < commit);
  const lagging = behind.map(({ node, applied }) => {
    return [node, `behind: applied ${applied} of ${commit} committed entries`] as const;
  });
  return { survey: { ...survey, members }, lagging: new Map(lagging) };
}
