/** A user's service, which `npm run check -- package` runs under file watchers. It handles one job and keeps running. */
import { startNode } from 'raftmq/node';

const node = await startNode({ data: 'data' });
await node.ready;
const emails = node.client.queue<number>('emails');
await emails.publish(process.pid, { timeoutMs: 60_000 });
await new Promise<void>((resolve) =>
  emails.work(({ value }) => {
    if (value === process.pid) resolve();
  }),
);
console.log('handled a job');
