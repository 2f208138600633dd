/**
 * Works on several queues, and prints `start VALUE` before each job.
 *
 *     node crashing-process.js ENDPOINT OPTIONS QUEUE...
 *
 * OPTIONS are those of `work`, as JSON. The job `poison/N/MS` kills the process after MS milliseconds,
 * and `sound/N/MS` succeeds after that time. SIGTERM shuts the process down as a deployment does.
 */
import { writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, type Job } from '../../../lib/client/client.ts';

const [endpoint = '', options = '{}', ...queues] = process.argv.slice(2);
const client = connect({ endpoints: [endpoint], timeoutMs: 30_000 });

async function handle({ value, signal }: Job<string>): Promise<void> {
  writeSync(1, `start ${value}\n`);
  const [kind, , ms] = value.split('/');
  await sleep(Number(ms), null, { signal });
  if (kind === 'poison') process.kill(process.pid, 'SIGKILL');
}

const workers = queues.map((name) => client.queue<string>(name).work(handle, JSON.parse(options)));
process.once('SIGTERM', async () => {
  await Promise.all(workers.map((worker) => worker.close({ waitMs: 50 })));
  await client.close();
});
