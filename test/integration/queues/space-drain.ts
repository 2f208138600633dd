import type { ExecutionContext } from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { outcomeOf, range, untilCounts } from './queue-fixture.ts';

const BATCHES_MAX = 1000;
const BATCH_JOBS = 4;

/**
 * Publishes until the cluster has no space, and checks that a worker then runs each job exactly once.
 * Its handler takes a lock, puts a key, and acknowledges with a result and a job for the next stage.
 */
export async function checkBacklogDrains(t: ExecutionContext, client: Client, jobBytes: number) {
  const queue = client.queue<string>('backlog');
  await queue.configure({ maxAttempts: 1 });
  const publish = (): Promise<string> => outcomeOf(queue.publish('x'.repeat(jobBytes)));
  const outcomes: string[] = [];
  while (!outcomes.some((outcome) => outcome !== 'ok') && outcomes.length < BATCHES_MAX) {
    outcomes.push(...(await Promise.all(range(BATCH_JOBS).map(publish))));
  }
  t.deepEqual(new Set(outcomes), new Set(['ok', 'NO_SPACE rejected']));
  const jobs = outcomes.filter((outcome) => outcome === 'ok').length;
  let runs = 0;
  await using _ = queue.work(
    async (job) => {
      runs += 1;
      await using _lock = await client.lock(`lock/${job.id}`);
      await client.put(`progress/${job.id}`, 'started');
      const then = [
        { op: 'put', key: `result/${job.id}`, value: 'done' },
        { op: 'queue.publish', queue: 'next', values: [job.id] },
      ] as const;
      await job.ack({ then });
    },
    { concurrency: 4 },
  );
  t.like(await untilCounts(queue, { acknowledged: jobs }), { dead: 0 });
  t.is(runs, jobs);
  t.like(await client.queue('next').info(), { ready: jobs });
  t.is(await publish(), 'ok');
}
