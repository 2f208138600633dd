/**
 * A job queue for any number of workers. One worker claims each job; if it dies, another takes
 * over.
 *
 *     RAFTMQ_ENDPOINTS=tcp://127.0.0.1:7201 node dist/examples/queue.js
 */
import { connect } from 'raftmq';

const { RAFTMQ_ENDPOINTS = 'tcp://127.0.0.1:7201,tcp://127.0.0.1:7202' } = process.env;
const client = connect({ endpoints: RAFTMQ_ENDPOINTS.split(',') });
const JOBS = 5;

/**
 * Claims the first unclaimed job, or returns null. The claim is released when the lease expires.
 */
async function claimJob(lease: number): Promise<string | null> {
  const { entries } = await client.prefix('queue/jobs/');
  for (const { key } of entries) {
    const claimKey = key.replace('jobs', 'taken');
    const { swapped } = await client.cas(claimKey, { absent: true }, null, { lease });
    // Another worker may have finished the job since it was listed.
    if (swapped && (await client.get(key)).found) return key;
    if (swapped) await client.delete(claimKey);
  }
  return null;
}

async function work(name: string): Promise<void> {
  const lease = await client.lease(5000);
  const watch = client.watch({ prefix: 'queue/' });
  await watch.ready;
  for (;;) {
    const job = await claimJob(lease.id);
    if (job !== null) {
      console.log(`${name} processes ${job}`);
      await client.delete(job);
      await client.delete(job.replace('jobs', 'taken'));
    } else if ((await client.prefix('queue/jobs/')).entries.length === 0) break;
    else await watch.next();
  }
  watch.close();
  await lease.close();
}

for (let job = 1; job <= JOBS; job++) await client.put(`queue/jobs/${job}`, { job });
await Promise.all([work('worker 1'), work('worker 2')]);
await client.close();
