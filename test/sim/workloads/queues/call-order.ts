/** Checks that the calls of one client on a queue take effect in their order, although it awaits none. */
import type { Queue } from '../../../../lib/client/client.ts';
import { invariant } from '../../../../lib/sim/violation.ts';
import { ignoreRequestError, type LibraryProcess } from '../../library/process.ts';
import type { QueueContext } from './context.ts';

/** This queue has no workers. */
const QUEUE = 'ordered';
const PUBLISHES = 4;

export async function runOrderedCalls(
  context: QueueContext,
  process: LibraryProcess,
): Promise<void> {
  const queue = process.connect().queue(QUEUE);
  for (let round = 0; !context.isDraining; round += 1) {
    if (process.prng.happens(0.5)) await checkPublishes(process, queue);
    else await checkCallsForKey(queue, `key ${round}`).catch(ignoreRequestError);
    await process.sleep(1);
  }
}

/** The IDs show the order in the queue, from which `QueueModel` predicts the order of delivery. */
async function checkPublishes(process: LibraryProcess, queue: Queue): Promise<void> {
  const calls: Promise<{ readonly id: number } | null>[] = [];
  for (let i = 0; i < PUBLISHES; i += 1) {
    calls.push(queue.publish(i).catch(ignoreRequestError));
    if (process.prng.happens(0.5)) await process.sleep(1 / 16);
  }
  const ids = (await Promise.all(calls)).flatMap((result) => result?.id ?? []);
  invariant(
    ids.every((id, i) => id > (ids[i - 1] ?? 0)),
    `successive publishes of one client got the IDs ${ids.join(', ')}`,
  );
}

async function checkCallsForKey(queue: Queue, key: string): Promise<void> {
  const [{ id }, before, , after] = await Promise.all([
    queue.publish(0, { key }),
    queue.get({ key }),
    queue.remove({ key }),
    queue.get({ key }),
  ]);
  invariant(before?.id === id, `a get missed the job that its client had published with ${key}`);
  invariant(!after, `a get found the job with ${key}, which its client had removed`);
}
