/**
 * Uses a distributed lock so that only one process at a time runs a job.
 *
 *     RAFTMQ_ENDPOINTS=tcp://127.0.0.1:7201 node dist/examples/lock.js
 */
import { connect } from 'raftmq';

process.stdout.on('error', () => {}); // A reader such as `head` may close the pipe early.

const { RAFTMQ_ENDPOINTS = 'tcp://127.0.0.1:7201,tcp://127.0.0.1:7202' } = process.env;
const client = connect({ endpoints: RAFTMQ_ENDPOINTS.split(',') });

const lock = await client.lock('reports', { ttlMs: 5000 });
try {
  for (let page = 1; page <= 3; page++) {
    // The lock may have expired if this process was paused or could not reach the cluster.
    lock.signal.throwIfAborted();
    console.log(`writing page ${page} with fence ${lock.fence}`);
  }
} finally {
  await lock.release();
  await client.close();
}
