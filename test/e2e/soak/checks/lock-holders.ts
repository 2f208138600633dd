import type { Lock } from '../../../../lib/client/client.ts';

type Holder = Pick<Lock, 'fence' | 'key' | 'state'>;

/** Checks that a lock has one holder at a time, and that its fences increase. */
export class LockHolders {
  #last: Holder | null = null;

  /** Returns what is wrong with a lock that was just acquired, or null. */
  acquire(lock: Holder): string | null {
    // A lock can be lost before its caller runs, and another may then have acquired it already.
    if (lock.state !== 'holding') return null;
    const last = this.#last;
    this.#last = lock;
    if (last?.state === 'holding') return `${lock.key} and ${last.key} hold the same lock`;
    if (last && lock.fence <= last.fence) return `fence ${lock.fence} followed fence ${last.fence}`;
    return null;
  }
}
