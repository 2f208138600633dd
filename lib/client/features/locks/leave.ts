import { RaftmqError } from '../../common/error.ts';
import type { Arguments } from '../../common/request.ts';
import { supportsLockWait } from '../../compat/versions.ts';
import { retry } from '../../time/retry.ts';
import type { RecipeEnvironment } from '../leases/environment.ts';

/**
 * Deletes an entry's key and revokes its lease. Both are needed: an overwritten key may have no lease,
 * and only a revocation stops a `create` that is still in flight. This keeps trying throughout an
 * outage, because the lease may outlast it, and gives up when the client is closed.
 */
export async function removeEntry(
  { client, clock, stalls }: RecipeEnvironment,
  prefix: string,
  lease: number,
): Promise<void> {
  const key = `${prefix}${lease}`;
  const stall = stalls.track('release', `the removal of the key ${key}`);
  const succeeds = async (op: string, args: Arguments): Promise<boolean> => {
    try {
      await retry(clock, { stall }, () => client.request(op, args));
      return true;
    } catch (reason) {
      // After a permanent error the lease still expires, because it is no longer renewed.
      if (reason instanceof RaftmqError) return false;
      throw reason;
    }
  };
  if (!supportsLockWait(client.clusterVersion)) {
    await Promise.all([succeeds('delete', { key }), succeeds('lease.revoke', { lease })]);
  } else if (!(await succeeds('lease.revoke', { lease, deleteKey: key }))) {
    // The revocation of a lease that has ended has no effect.
    await succeeds('delete', { key });
  }
}
