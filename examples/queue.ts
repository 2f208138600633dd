/**
 * A durable work queue. Any number of processes can publish and work. A job is retried if its
 * handler throws or its worker dies.
 *
 *     RAFTMQ_ENDPOINTS=tcp://127.0.0.1:7201 node dist/examples/queue.js
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'raftmq';

process.stdout.on('error', () => {}); // A reader such as `head` may close the pipe early.

const { RAFTMQ_ENDPOINTS = 'tcp://127.0.0.1:7201,tcp://127.0.0.1:7202' } = process.env;
const client = connect({ endpoints: RAFTMQ_ENDPOINTS.split(',') });
const emails = client.queue<{ to: string }>('example/emails');

// Until a job has ended, another publish with its key adds no job, so Ada gets one email.
for (const name of ['ada', 'grace', 'edsger', 'ada']) {
  await emails.publish({ to: `${name}@example.com` }, { key: `welcome/${name}` });
}

const worker = emails.work(
  ({ value, attempt }) => {
    // Throwing retries the job after a delay. Returning acknowledges it.
    if (value.to.startsWith('grace') && attempt === 1) throw new Error('the SMTP server is busy');
    console.log(`sent to ${value.to} on attempt ${attempt}`);
  },
  {
    concurrency: 2,
    // Without this option, the worker prints its failures to standard error.
    onError: (error, job) => console.log(`${job?.value.to ?? 'the worker'}: ${error.message}`),
  },
);

// A real worker runs until it receives a signal. This one stops when no work is left.
// It counts the jobs itself, because `idle()` does not wait for a delayed retry.
while (!worker.signal.aborted) {
  const { ready, running, delayed } = await emails.info();
  if (ready + running + delayed === 0) break;
  await sleep(100);
}
await worker.close();
await client.close();
