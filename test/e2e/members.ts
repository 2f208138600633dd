import { setTimeout as pause } from 'node:timers/promises';
import { type Client, type MembersResult, RaftmqError } from '../../lib/client/client.ts';
import { retryUntilDone } from './cluster.ts';

/** Only a hang exceeds it. */
const TIMEOUT_MS = 40_000;
const POLL_INTERVAL_MS = 20;

/**
 * Asks again and again until the answer is as it is to be; none counts as one that is not.
 *
 * @param what completes the sentence "it never …".
 */
export async function until<T>(
  description: string,
  request: () => Promise<T>,
  predicate: (reply: T) => boolean,
): Promise<T> {
  const deadlineMs = performance.now() + TIMEOUT_MS;
  for (;;) {
    const reply = await orNull(request());
    if (reply !== null && predicate(reply)) return reply;
    if (performance.now() > deadlineMs)
      throw new Error(`it never ${description}: ${JSON.stringify(reply)}`);
    await pause(POLL_INTERVAL_MS);
  }
}

/** Null in place of an error that a cluster answers with, or does not answer. */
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

/** Resolves once exactly these vote, nobody learns, and no change is under way. */
export function untilVoters(client: Client, ids: readonly number[]): Promise<MembersResult> {
  const wanted = [...ids].sort().join();
  return untilMembers(client, `had the voters ${wanted}`, ({ members, joint, committed }) => {
    const voters = members.filter(({ role }) => role === 'voter').map(({ id }) => id);
    const isSame = voters.sort().join() === wanted && voters.length === members.length;
    return isSame && !joint && committed;
  });
}

/** Resolves once the leader has written down which process the member is. */
export async function untilPinned(client: Client, id: number): Promise<void> {
  await untilMembers(client, `knew the process of node ${id}`, ({ members }) =>
    members.some((member) => member.id === id && member.incarnation !== null),
  );
}

/** Makes a change until it is made. Asking twice for the same members does no harm. */
export async function untilChanged(change: () => Promise<unknown>): Promise<void> {
  await retryUntilDone(() =>
    change().catch((reason) => {
      if (!(reason instanceof RaftmqError) || reason.code !== 'NOT_A_MEMBER') throw reason;
    }),
  );
}
