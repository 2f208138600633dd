import { type Client, type MembersResult, RaftmqError } from '../../../lib/client/client.ts';
import { until } from '../../support/wait.ts';
import { retryUntilDone } from './cluster.ts';

function untilMembers(
  client: Client,
  description: string,
  predicate: (members: MembersResult) => boolean,
) {
  return until(description, () => client.members({ timeoutMs: 2000 }), predicate);
}

/** Whether the configuration is committed, is not joint, and has exactly these voters and no learners. */
export function hasVoters(
  { members, joint, committed }: MembersResult,
  ids: readonly number[],
): boolean {
  const isListed = members.every(({ id, role }) => role === 'voter' && ids.includes(id));
  return isListed && members.length === ids.length && !joint && committed;
}

export function untilVoters(client: Client, ids: readonly number[]): Promise<MembersResult> {
  return untilMembers(client, `voters ${ids}`, (members) => hasVoters(members, ids));
}

/** Waits until the leader has recorded the member's incarnation. */
export async function untilPinned(client: Client, id: number): Promise<void> {
  await untilMembers(client, `the incarnation of node ${id}`, ({ members }) =>
    members.some((member) => member.id === id && member.incarnation !== null),
  );
}

/** Retries a membership change until it succeeds. Membership changes are idempotent. */
export async function untilChanged(change: () => Promise<unknown>): Promise<void> {
  await retryUntilDone(() =>
    change().catch((reason) => {
      if (!(reason instanceof RaftmqError) || reason.code !== 'NOT_A_MEMBER') throw reason;
    }),
  );
}
