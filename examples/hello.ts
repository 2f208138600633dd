/**
 * Writes a value, reads it back, and increments a counter.
 *
 *     RAFTMQ_ENDPOINTS=tcp://127.0.0.1:7201 node dist/examples/hello.js
 */
import { connect } from 'raftmq';

process.stdout.on('error', () => {}); // A reader such as `head` may close the pipe early.

const { RAFTMQ_ENDPOINTS = 'tcp://127.0.0.1:7201,tcp://127.0.0.1:7202' } = process.env;
const client = connect({ endpoints: RAFTMQ_ENDPOINTS.split(',') });

await client.put('greeting', { text: 'hello', from: process.pid });
const { value, rev } = await client.get<{ text: string }>('greeting');
console.log(`${value?.text}, at rev ${rev}`);
// `update` retries on a conflict, so concurrent increments are not lost.
console.log('greetings:', await client.update<number>('greetings', (count = 0) => count + 1));

await client.close();
