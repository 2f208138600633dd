import { RaftmqError } from '../../../client/error.ts';
import { sleep } from '../../../client/recipes/clock.ts';
import { ignoreRequestError } from '../recipe-client.ts';
import { QUEUE, type QueueContext } from './context.ts';
import type { SimQueueClient } from './queue-client.ts';

/** Few keys, so that the producers repeat their own and each other's. */
const ONCE_KEYS = 5;

/** Publishes jobs, reads the counts and retries dead letters, until the queue is being drained. */
export async function runProducer(context: QueueContext, client: SimQueueClient): Promise<void> {
  const { sim, options } = context;
  const { host, prng } = client;
  await client.insist('queue.configure', { queue: QUEUE, ...options });
  for (;;) {
    await sleep(host.clock, prng.between(0, sim.plan.settings.electionMsMax));
    if (context.isDraining) return;
    const roll = prng.between(0, 1);
    if (roll < 0.75) await publish(context, client);
    else if (roll < 0.85) await retryDead(context, client).catch(ignoreRequestError);
    else await client.request('queue.info', { queue: QUEUE }).catch(ignoreRequestError);
  }
}

async function publish({ checker, ttlMs }: QueueContext, client: SimQueueClient): Promise<void> {
  const { prng } = client;
  const delay = prng.happens(0.25) ? prng.integer(1, ttlMs) : undefined;
  const once = prng.happens(0.2) ? `once${prng.integer(1, ONCE_KEYS)}` : undefined;
  const values = checker.createValues(prng.integer(1, 3), delay ?? 0);
  try {
    const { ids } = await client.request('queue.publish', { queue: QUEUE, values, delay, once });
    checker.onPublished(values, ids as readonly number[], once);
  } catch (reason) {
    if (!(reason instanceof RaftmqError)) throw reason;
    if (reason.outcome === 'rejected') checker.onRejected(values);
  }
}

async function retryDead({ sim }: QueueContext, client: SimQueueClient): Promise<void> {
  const { retried } = await client.request('queue.retry', { queue: QUEUE });
  sim.checker.coverage.deadLetterRetried += Number(retried);
}
