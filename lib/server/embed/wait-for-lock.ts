import { setTimeout as sleep } from 'node:timers/promises';
import {
  createLockedError,
  isLockedHere,
  lockHolder,
  tryAcquireLock,
} from '../../storage/data-dir/lock.ts';
import type { EmbeddedOptions } from './options.ts';

/** The time for the previous process of a reloaded application to finish its graceful shutdown. */
const TIMEOUT_MS = 10_000;
/** A node of the same application is either stopping already, or will never be stopped. */
const OWN_TIMEOUT_MS = 2000;
const WARN_AFTER_MS = 1000;
const POLL_MS = 20;

/**
 * Locks a data directory. It waits for a while, because a reload often overlaps the previous process.
 *
 * @throws {StorageError} LOCKED after the timeout.
 */
export async function waitForLock(
  path: string,
  { logger, signal, shared }: EmbeddedOptions,
): Promise<number> {
  const startedAt = performance.now();
  let hasWarned = false;
  for (;;) {
    signal?.throwIfAborted();
    const lock = tryAcquireLock(path);
    if (lock !== null) return lock;
    const isOwn = isLockedHere(path);
    const waitedMs = performance.now() - startedAt;
    if (waitedMs >= (isOwn ? OWN_TIMEOUT_MS : TIMEOUT_MS)) {
      const option = shared === undefined ? '' : 'pass shared: true to startNode, or ';
      throw createLockedError(path, `. To use the running node, ${option}call connect({ data })`);
    }
    if (waitedMs >= WARN_AFTER_MS && !isOwn && !hasWarned) {
      const holder = lockHolder(path);
      logger.warn('start.waiting', { why: 'lock', path, holder, timeoutMs: TIMEOUT_MS });
      hasWarned = true;
    }
    await sleep(POLL_MS);
  }
}
