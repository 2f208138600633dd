import type { RaftmqError } from '../../common/error.ts';
import type { JoinResult, RecipeEnvironment } from '../leases/environment.ts';
import { KeepAliveLease, type LeaseClient } from '../leases/keep-alive-lease.ts';

export type JoinSpec = {
  readonly prefix: string;
  readonly value: unknown;
  readonly ttlMs: number;
  /** Whether to wait behind an older key. If false, the contender gives up instead. */
  readonly waits: boolean;
};

type JoinListener = {
  /** Called at each timeout of the request, which is resent until its outcome is known. */
  readonly onOverdue: (error: RaftmqError) => void;
  /** Called with a lease that has a key, but could not be kept alive. */
  readonly onUnusable: (lease: number) => void;
};

const TAKEN = new Error('the lock is taken');

/**
 * Gets a lease, a key and the keys ahead of it with one `lock.join`.
 * @returns Null if the contender does not wait and the lock is taken.
 */
export async function joinAtOnce(
  { client, clock }: RecipeEnvironment,
  { prefix, value, ttlMs, waits }: JoinSpec,
  { onOverdue, onUnusable }: JoinListener,
): Promise<{ readonly lease: KeepAliveLease; readonly result: JoinResult } | null> {
  let result: JoinResult | undefined;
  const requests: LeaseClient = {
    renewals: client.renewals,
    async grantLease(ttl) {
      const args = { prefix, value, ttl, ifFree: !waits };
      result = (await client.request('lock.join', args, { onOverdue })) as JoinResult;
      if (result.lease === undefined) throw TAKEN;
      return { ...result, lease: result.lease, ttl };
    },
    renewLease: (lease, options) => client.renewLease(lease, options),
    revokeLease: (lease, options) => client.revokeLease(lease, options),
  };
  try {
    const lease = await KeepAliveLease.open(requests, ttlMs, {}, clock);
    return { lease, result: result as JoinResult };
  } catch (reason) {
    if (reason === TAKEN) return null;
    if (result?.lease !== undefined) onUnusable(result.lease);
    throw reason;
  }
}
