import { setTimeout as sleep } from 'node:timers/promises';

const TIMEOUT_MS = 180_000;
const PAUSE_MS = 100;

/** Repeats `attempt` until it succeeds. After three minutes, it throws the last error. */
export async function retry<Result>(attempt: () => Promise<Result>): Promise<Result> {
  const deadline = performance.now() + TIMEOUT_MS;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > deadline) throw error;
    }
    await sleep(PAUSE_MS);
  }
}
