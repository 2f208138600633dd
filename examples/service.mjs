import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { startNode } from 'raftmq/node';

const { PORT = '8081', MEMBERS, ID, DASHBOARD } = process.env;

// Until the service has started, a signal just ends it. The handlers stay installed, because npm and
// `node --watch` deliver Ctrl-C twice, and because the first process of a container has no default.
let onSignal = () => process.exit(0);
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => onSignal());

// In a new directory and without MEMBERS, the node is a cluster of its own. Replicas
// authenticate each other with RAFTMQ_SECRET, which startNode reads.
const node = await startNode({
  data: '.raftmq',
  shared: true,
  ...(MEMBERS && { members: JSON.parse(MEMBERS), autoJoin: true }),
  id: ID ? Number(ID) : undefined,
  http: DASHBOARD,
});
await node.ready;

const emails = node.client.queue('emails');

// Returning acknowledges a job. Throwing retries it after a delay, on any replica.
emails.work(async ({ value, attempt, signal }) => {
  console.log(`sending to ${value.to}, attempt ${attempt}`);
  await sleep(500, undefined, { signal }); // This stands for the mail server.
  if (value.to.startsWith('flaky') && attempt === 1) throw new Error('the mail server is busy');
  console.log(`sent to ${value.to}`);
});

// The cluster stores this monthly job. Its key keeps it to one, however many replicas publish it.
await emails.publish({ to: 'team@example.com' }, { key: 'digest', repeat: { cron: '0 8 1 * *' } });

// The lock lets only one replica at a time write the report.
async function writeReport() {
  const lock = await node.client.tryLock('report');
  if (lock === null) return [409, { error: 'a report is being written' }];
  try {
    await sleep(2000, undefined, { signal: lock.signal }); // This stands for the work.
    const { acknowledged } = await emails.info();
    return [200, { sent: acknowledged }];
  } finally {
    await lock.release();
  }
}

async function handle({ method, url }) {
  const [path, query] = url.split('?');
  const to = new URLSearchParams(query).get('to');
  if (method === 'POST' && path === '/emails' && to) return [202, await emails.publish({ to })];
  if (method === 'POST' && path === '/report') return await writeReport();
  return [404, { error: 'use POST /emails?to=ADDRESS or POST /report' }];
}

const server = createServer(async (request, response) => {
  const [status, body] = await handle(request).catch((error) => [503, { error: error.message }]);
  response.writeHead(status, { 'content-type': 'application/json' });
  response.end(`${JSON.stringify(body)}\n`);
});
server.listen(PORT, '127.0.0.1', () => console.log(`node ${node.id} is listening on port ${PORT}`));

await new Promise((resolve) => {
  onSignal = resolve;
});
// Finish the requests first, because they need the node. It then waits for the running jobs.
await new Promise((resolve) => server.close(resolve));
await node.stop();
console.log(`node ${node.id} has stopped`);
