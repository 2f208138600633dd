/** A user's service, which `npm run check -- package` runs under Yarn until the key `stop` is written. */
import { connect } from 'raftmq';
import { startNode } from 'raftmq/node';

const node = await startNode({ data: '.raftmq', http: process.argv[2] });
await node.ready;
const client = connect({ data: '.raftmq' });
// This much data makes the database sync its file in the background.
for (let i = 0; i < 40; i += 1) await client.put(`large/${i}`, Buffer.alloc(1_000_000, i));
await client.queue('emails').publish('ada');
for await (const job of node.client.queue<string>('emails').jobs()) {
  await job.ack();
  console.log(`sent to ${job.value}`);
  break;
}
for await (const _ of client.watch({ key: 'stop', since: 0 })) break;
await client.close();
await node.stop();
