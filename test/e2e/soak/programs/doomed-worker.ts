/**
 * A worker that fails the first attempt of each job and never finishes the second. It notifies its
 * parent when it holds JOBS such jobs, and waits to be killed.
 *
 *     doomed-worker.js ENDPOINTS QUEUE JOBS
 */
import { connect, type Job } from '../../../../lib/client/client.ts';

const TTL_MS = 2000;

const [endpoints = '', queue = '', jobs] = process.argv.slice(2);
const concurrency = Number(jobs);
process.once('disconnect', () => process.exit(1));
let held = 0;

async function run({ attempt, signal }: Job): Promise<void> {
  if (attempt === 1) throw new Error('the first attempt fails');
  // A fault has ended the lease, so the parent can no longer predict the crashes of the jobs.
  signal.addEventListener('abort', () => process.exit(0));
  held += 1;
  if (held === concurrency) process.send?.('full');
  await new Promise(() => {});
}

const options = { concurrency, ttlMs: TTL_MS, onError: (): void => {} };
connect({ endpoints: endpoints.split(',') })
  .queue(queue)
  .work(run, options);
