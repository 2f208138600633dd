/**
 * A service that sets no option, for rolling.alone.ts. It prints each job that it publishes, starts and
 * finishes. Whatever goes wrong appears on standard error.
 */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect, type RaftmqError } from '../../../lib/client/client.ts';
import { type ReplicateOptions, startNode } from '../../../streams/index.ts';

export type ServiceOptions = ReplicateOptions | { readonly endpoints: readonly string[] };

const JOB_MS = 400;
const PUBLISH_INTERVAL_MS = 200;
const HOUR_MS = 3_600_000;

const options: ServiceOptions = JSON.parse(String(process.argv[2]));
const terminated = once(process, 'SIGTERM');
let isStopping = false;

function report(error: unknown): void {
  if (!isStopping || (error as RaftmqError).code !== 'CLOSED') console.error(String(error));
}

async function open(): Promise<{ client: Client; stop(): Promise<void> }> {
  if ('endpoints' in options) {
    const client = connect(options);
    return { client, stop: () => client.close() };
  }
  const node = await startNode(options);
  await node.ready;
  return node;
}

const { client, stop } = await open();
const emails = client.queue<string>('emails');
emails.work(
  async ({ value, signal }) => {
    console.log(`started ${value}`);
    await sleep(JOB_MS, null, { signal });
    await client.put(`sent/${value}`, true);
    console.log(`finished ${value}`);
  },
  { concurrency: 8, onError: report },
);
for (const name of ['imports', 'exports']) client.queue(name).work(() => {}, { onError: report });

const reports = client.queue('reports');
await reports.configure({ keepCompleted: { count: 1 } });
reports.result((await reports.publish(1, { delayMs: HOUR_MS })).id).catch(report);
client.watch({ prefix: 'sent/' }).subscribe({ next() {}, error: report });
// A channel is not logged, so it reports a gap for each node that it may have missed messages of.
const news = client.channel('news');
news.subscribe({ onGap() {} }).subscribe({ next() {}, error: report });
// One process holds each of these until it stops, and the others wait.
for (const holding of [client.lock('cron'), client.election('router').campaign(process.pid)])
  holding.then(({ signal }) => once(signal, 'abort').then(() => report(signal.reason)), report);

async function publish(): Promise<void> {
  for (let i = 0; !isStopping; i += 1) {
    const value = `${process.pid}-${i}`;
    await emails.publish(value).then(() => console.log(`published ${value}`), report);
    await news.send(value).catch(report);
    await sleep(PUBLISH_INTERVAL_MS);
  }
}

const publishing = publish();
console.log('ready');
await terminated;
isStopping = true;
await publishing;
await stop();
