import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../../../lib/client/client.ts';
import { logEvent, WRITE_PREFIX } from './protocol.ts';

const INTERVAL_MS = 500;
/** A takeover can wait for a blocked process and a busy computer, so only a hang exceeds this. */
const TIMEOUT_MS = 60_000;

let runs = 0;

/**
 * Increments a key of its own until `signal` aborts. No fault of another process may fail a call. A
 * process that loses its own node has a closed client, and starts again with a new key.
 */
export async function countWrites(client: Client, signal: AbortSignal): Promise<void> {
  const key = `${WRITE_PREFIX}${process.pid}/${++runs}`;
  while (!signal.aborted) {
    const startedAt = Date.now();
    try {
      const { value } = await client.increment(key, 1, { timeoutMs: TIMEOUT_MS });
      logEvent('host.wrote', { key, count: value, startedAt });
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      if (code !== 'CLOSED') logEvent('host.write-failed', { key, code, reason: message });
      return;
    }
    await sleep(INTERVAL_MS, undefined, { signal }).catch(() => {});
  }
}
