import { attempt } from './attempt.ts';

/** The threads that still run. Their lookups cannot be seen from the main thread. */
export const RUNNING_THREADS = new Set<object>();

/**
 * Exits without waiting for DNS. `process.exit` waits for each name lookup, which nothing can cancel,
 * but replacing the program ends their threads. That happens after the other `exit` listeners.
 */
export function exitNow(code: number): never {
  process.on('exit', () => {
    const isLookingUp = process.getActiveResourcesInfo().includes('GetAddrInfoReqWrap');
    if (!isLookingUp && RUNNING_THREADS.size === 0) return;
    attempt(() => process.execve?.(process.execPath, ['node', '-e', `process.exit(${code})`], {}));
  });
  process.exit(code);
}
