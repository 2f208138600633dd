/**
 * Elects one leader among several processes. Another process takes over when the leader exits.
 *
 *     RAFTMQ_ENDPOINTS=tcp://127.0.0.1:7201 node dist/examples/elect.js
 */
import { connect } from 'raftmq';

process.stdout.on('error', () => {}); // A reader such as `head` may close the pipe early.

const { RAFTMQ_ENDPOINTS = 'tcp://127.0.0.1:7201,tcp://127.0.0.1:7202' } = process.env;
const client = connect({ endpoints: RAFTMQ_ENDPOINTS.split(',') });
const election = client.election<string>('reports');

const leadership = await election.campaign(`process ${process.pid}`, { ttlMs: 5000 });
console.log('leader:', (await election.leader())?.value);
const workTimer = setInterval(() => console.log('working'), 100);
leadership.signal.addEventListener('abort', () => clearInterval(workTimer));

setTimeout(async () => {
  await election.resign();
  await client.close();
}, 500);
