import type { TestClock } from '../client/platform/test-clock.ts';

/**
 * Runs `skip` while the clients of a cluster rest, and then lets them catch up. Otherwise the result
 * would depend on a race between their requests and the clock entries.
 */
export async function skipWithClients<T>(clock: TestClock, skip: () => Promise<T>): Promise<T> {
  let onSkipped!: () => void;
  const skipped = new Promise<void>((resolve) => {
    onSkipped = resolve;
  });
  let result: T;
  try {
    await Promise.all([...clock.listeners].map((client) => client.prepareForSkip(skipped)));
    result = await skip();
  } finally {
    onSkipped();
  }
  await Promise.all([...clock.listeners].map((client) => client.catchUp()));
  return result;
}
