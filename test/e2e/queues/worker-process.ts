/**
 * Works on a queue, and prints `finished ID VALUE` before it acknowledges a job.
 *
 *     node worker-process.js ENDPOINT QUEUE TTL_MS
 *
 * The job `throw` throws, and `kill` kills the process. The job `block` blocks the event loop until
 * a byte arrives on standard input, and then tries to acknowledge with a write.
 */
import { readSync, writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, type Job } from '../../../lib/client/client.ts';
import { outcomeOf } from '../../integration/queues/queue-fixture.ts';

const [endpoint = '', queue = '', ttlMs] = process.argv.slice(2);
const client = connect({ endpoints: [endpoint], timeoutMs: 30_000 });

async function block(job: Job<string>): Promise<void> {
  writeSync(1, 'blocking\n');
  readSync(0, Buffer.alloc(1));
  const { aborted } = job.signal;
  const then = [{ op: 'put', key: 'result', value: 'late' }] as const;
  writeSync(1, `resumed: aborted ${aborted}, ack ${await outcomeOf(job.ack({ then }))}\n`);
}

async function handle(job: Job<string>): Promise<void> {
  if (job.value === 'block') return await block(job);
  if (job.value === 'throw') throw new Error('this job always fails');
  if (job.value === 'kill') process.kill(process.pid, 'SIGKILL');
  await sleep(10);
  writeSync(1, `finished ${job.id} ${job.value}\n`);
}

client.queue<string>(queue).work(handle, { concurrency: 4, ttlMs: Number(ttlMs) });
