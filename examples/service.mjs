import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { startNode } from 'raftmq/node';

const { DATA = '.raftmq', HOST = '127.0.0.1', PORT = '8081', MEMBERS, ID, DASHBOARD } = process.env;

// Until the service has started, a signal just ends it. The handlers stay installed, because npm
// delivers Ctrl-C twice.
let onSignal = () => process.exit(0);
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => onSignal());

// In a new directory and without MEMBERS, the node is a cluster of its own.
const node = await startNode({
  data: DATA,
  shared: true,
  ...(MEMBERS && { members: JSON.parse(MEMBERS), autoJoin: true }),
  id: ID ? Number(ID) : undefined,
  http: DASHBOARD,
});
await node.ready;

const emails = node.client.queue('emails');

// Returning acknowledges a job. Throwing retries it after a delay, on any replica.
async function send({ value: { to, subject }, attempt, signal }) {
  console.log(`sending to ${to}`);
  await sleep(500, undefined, { signal }); // This stands for the mail server.
  if (subject === 'invoice' && attempt === 1) throw new Error('the mail server is busy');
  console.log(`sent to ${to}: ${subject} on attempt ${attempt}`);
}
emails.work(send, { concurrency: 8 });

// The key keeps this monthly job to one, however many replicas publish it.
const digest = { to: 'team@example.com', subject: 'digest' };
await emails.publish(digest, { key: 'digest', repeat: { cron: '0 8 1 * *' } });

// The lock lets only one replica at a time write the report.
async function writeReport() {
  await using lock = await node.client.tryLock('report');
  if (lock === null) return [409, { error: 'a report is being written' }];
  await sleep(2000, undefined, { signal: lock.signal }); // This stands for the work.
  return [200, { sent: (await emails.info()).acknowledged }];
}

async function handle({ method, url }) {
  const [path, query] = url.split('?');
  const { to, subject = 'hello' } = Object.fromEntries(new URLSearchParams(query));
  if (method === 'POST' && path === '/emails' && to) {
    // The group keeps the emails to one address in order.
    return [202, await emails.publish({ to, subject }, { group: to })];
  }
  if (method === 'POST' && path === '/report') return await writeReport();
  return [404, { error: 'use POST /emails?to=ADDRESS&subject=TEXT or POST /report' }];
}

const server = createServer(async (request, response) => {
  const [status, body] = await handle(request).catch((error) => [503, { error: error.message }]);
  response.writeHead(status, { 'content-type': 'application/json' });
  response.end(`${JSON.stringify(body)}\n`);
});
server.listen(PORT, HOST, () => console.log(`node ${node.id} is listening on port ${PORT}`));

await new Promise((resolve) => {
  onSignal = resolve;
});
// Finish the requests first, because they need the node. It then waits for the running jobs.
await new Promise((resolve) => server.close(resolve));
await node.stop();
console.log(`node ${node.id} has stopped`);
