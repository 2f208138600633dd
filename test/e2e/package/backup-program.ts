/** The README's node as a service, which publishes a job for each request and prints each job. */
import { createServer } from 'node:http';
import { startNode } from 'raftmq/node';

const [data = '.raftmq', port] = process.argv.slice(2);
const node = await startNode({ data });
await node.ready;
const emails = node.client.queue<string>('emails');
const server = createServer(async (request, response) => {
  const to = new URL(`${request.url}`, 'http://localhost').searchParams.get('to') ?? '';
  // The first job runs at once. The second stays in the queue, so that a backup must contain it.
  await Promise.all([emails.publish(to), node.client.queue('archive').publish(to)]);
  response.writeHead(202).end();
});
const worker = emails.work(({ value }) => console.log(`sent to ${value}`));
server.listen(Number(port), '127.0.0.1', () => console.log('listening'));
process.once('SIGTERM', async () => {
  server.close();
  await worker.close();
  await node.stop();
});
