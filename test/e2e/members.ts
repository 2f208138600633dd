import { setTimeout as pause } from 'node:timers/promises';
import { type Client, type MembersResult, RaftmqError } from '../../lib/client/client.ts';
import { retryUntilDone } from './cluster.ts';

/** A timeout that only a hang exceeds. */
const TIMEOUT_MS = 40_000;
const POLL_INTERVAL_MS = 20;

/**
 * Repeats a request until its reply satisfies `predicate`. Failed requests are retried.
 *
 * @param description Completes the error message "timed out waiting for …".
 */
export async function until<T>(
  description: string,
  request: () => Promise<T>,
  predicate: (reply: T) => boolean,
  timeoutMs = TIMEOUT_MS,
): Promise<T> {
  const deadlineMs = performance.now() + timeoutMs;
  for (;;) {
    const reply = await orNull(request());
    if (reply !== null && predicate(reply)) return reply;
    if (performance.now() > deadlineMs)
      throw new Error(`timed out waiting for ${description}; last reply: ${JSON.stringify(reply)}`);
    await pause(POLL_INTERVAL_MS);
  }
}

/** Resolves to null instead of rejecting with a `RaftmqError`. */
export async function orNull<T>(request: Promise<T>): Promise<T | null> {
  try {
    return await request;
  } catch (reason) {
    if (!(reason instanceof RaftmqError)) throw reason;
    return null;
  }
}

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
