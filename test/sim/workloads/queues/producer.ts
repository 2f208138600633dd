import { type Queue, RaftmqError } from '../../../../lib/client/client.ts';
import { WALL_TOLERANCE_MS } from '../../../../lib/raft/log-clock.ts';
import { ignoreRequestError, type LibraryProcess } from '../../library/process.ts';
import { QUEUE, type QueueContext } from './context.ts';

/** Few keys, so that the producers repeat their own and each other's. */
const ONCE_KEYS = 5;

/** Publishes jobs, reads the counts and retries dead letters, until the queue is being drained. */
export async function runProducer(context: QueueContext, process: LibraryProcess): Promise<void> {
  const { sim, options, ttlMs } = context;
  const { prng } = process;
  const client = process.connect();
  const queue = client.queue(QUEUE);
  await process.insist(() => queue.configure(options));
  for (;;) {
    await process.sleep(sim.plan.settings.electionMsMax / ttlMs);
    if (context.isDraining) return;
    const roll = prng.between(0, 1);
    // The library sends the jobs of concurrent calls as one batch.
    const publishes = (): Promise<void>[] =>
      Array.from({ length: prng.integer(1, 3) }, () => publish(context, process, queue));
    if (roll < 0.75) await Promise.all(publishes());
    else if (roll < 0.85) await retryDead(context, queue).catch(ignoreRequestError);
    else await queue.info().catch(ignoreRequestError);
  }
}

async function publish(
  { checker, ttlMs }: QueueContext,
  { prng, host }: LibraryProcess,
  queue: Queue,
): Promise<void> {
  const delayMs = prng.happens(0.25) ? prng.integer(1, ttlMs) : undefined;
  const once = prng.happens(0.2) ? `once${prng.integer(1, ONCE_KEYS)}` : undefined;
  const unique = !once && prng.happens(0.1) ? 'unique' : undefined;
  const priority = prng.happens(0.15) ? prng.integer(1, 9) : undefined;
  const hasTime = delayMs !== undefined && prng.happens(0.3);
  const time = hasTime ? { at: host.clock.wall() + delayMs } : { delayMs };
  // A time is only as exact as the cluster's estimate of the wall clock.
  const value = checker.createValue(
    Math.max(0, (delayMs ?? 0) - (hasTime ? WALL_TOLERANCE_MS : 0)),
  );
  // The abort finds the job waiting for its batch, in flight or published.
  const aborted = prng.happens(0.1) ? new AbortController() : undefined;
  if (aborted) host.clock.after(prng.pick([0, 0.01, 0.1]) * ttlMs, () => aborted.abort());
  const options = { ...time, once, priority, unique, signal: aborted?.signal };
  try {
    const { id, added } = await queue.publish(value, options);
    if (added || !unique) checker.onPublished({ id, value }, once);
  } catch (reason) {
    if (!(reason instanceof RaftmqError)) throw reason;
    if (reason.outcome === 'rejected') checker.onRejected(value);
  }
}

async function retryDead({ sim }: QueueContext, queue: Queue): Promise<void> {
  const { retried } = await queue.retryDead();
  sim.checker.coverage.deadLetterRetried += retried;
}
