import { setTimeout as sleep } from 'node:timers/promises';
import { isOwnPid, lockHolder } from '../../storage/data-dir/lock.ts';
import type { MemberOptions } from '../peers/join.ts';

/** The time for the previous process of a reloaded application to finish its graceful shutdown. */
const TIMEOUT_MS = 10_000;
/** A node of the same application is either stopping already, or will never be stopped. */
const OWN_TIMEOUT_MS = 2000;
const WARN_AFTER_MS = 1000;
const POLL_MS = 20;

/**
 * Waits until a data directory is unlocked, because a reload often overlaps the previous process.
 * After the timeout it returns, and opening the directory reports the holder.
 */
export async function waitForLock(
  path: string,
  { logger, signal }: Pick<MemberOptions, 'logger' | 'signal'>,
): Promise<void> {
  const startedAt = performance.now();
  let hasWarned = false;
  for (let holder = lockHolder(path); holder !== null; holder = lockHolder(path)) {
    const isOwn = isOwnPid(holder);
    const waitedMs = performance.now() - startedAt;
    if (waitedMs >= (isOwn ? OWN_TIMEOUT_MS : TIMEOUT_MS)) return;
    if (waitedMs >= WARN_AFTER_MS && !isOwn && !hasWarned) {
      logger.warn('start.waiting', { why: 'lock', path, holder, timeoutMs: TIMEOUT_MS });
      hasWarned = true;
    }
    await sleep(POLL_MS);
    signal?.throwIfAborted();
  }
}
