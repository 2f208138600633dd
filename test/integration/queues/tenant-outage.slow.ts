import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { stripTypeScriptTypes } from 'node:module';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import test from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { testCluster } from '../../../lib/testing/index.ts';
import { eventually } from '../../support/wait.ts';
import { range, untilCounts } from './queue-fixture.ts';

const OUTAGE_MS = 6000;
const JOBS = 100;

/** Starts the worker of the manual's recipe for a 429. */
async function runRecipe(client: Client): Promise<void> {
  const page = await readFile('docs/queue-groups.md', 'utf8');
  const [, code = ''] = /### When a tenant answers 429.*?```ts\n(.*?)```/s.exec(page) ?? [];
  const source = stripTypeScriptTypes(`export default async (client) => {\n${code}}`);
  await (await import(`data:text/javascript,${encodeURIComponent(source)}`)).default(client);
}

test('with the recipe for a 429, an outage of one tenant kills none of its jobs, and stops no other', async (t) => {
  const cluster = await testCluster({ size: 3 });
  t.teardown(() => cluster.close());
  const accepted: string[] = [];
  let [endsAt, refusals] = [Number.POSITIVE_INFINITY, 0];
  const server = createServer(async (request, response) => {
    const body = await text(request);
    if (request.url === '/down' && performance.now() < endsAt) {
      refusals += 1;
      response.writeHead(429, { 'retry-after': '1' });
    } else accepted.push(`${request.url} ${body}`);
    response.end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close().closeAllConnections());

  const queue = cluster.client.queue('calls');
  await runRecipe(cluster.client);
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const publish = (group: string) =>
    range(JOBS).map((i) => queue.publish({ url: `${origin}/${group}`, body: `${i}` }, { group }));
  const startedAt = performance.now();
  await Promise.all([...publish('down'), ...publish('up')]);
  await untilCounts(queue, { acknowledged: JOBS });
  endsAt = Math.max(startedAt + OUTAGE_MS, performance.now());
  await queue.idle();

  t.like(await queue.info(), { acknowledged: 2 * JOBS, dead: 0 });
  t.is(new Set(accepted).size, 2 * JOBS);
  const pauses = Math.ceil((endsAt - startedAt) / 1000) + 1;
  t.true(refusals > 3 && refusals <= 3 * pauses, `${refusals} requests were refused`);
});

test('the recipe also waits for a date in Retry-After, and for an endpoint that is unreachable', async (t) => {
  const cluster = await testCluster({ size: 1 });
  t.teardown(() => cluster.close());
  const requests = { '/date': 0, '/reset': 0 };
  const server = createServer(({ url, socket }, response) => {
    requests[url as keyof typeof requests] += 1;
    const date = new Date(Date.now() + 600_000).toUTCString();
    if (url === '/reset') socket.destroy();
    else response.writeHead(429, { 'retry-after': date }).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close().closeAllConnections());

  const queue = cluster.client.queue('calls');
  await runRecipe(cluster.client);
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  for (const group of Object.keys(requests))
    await queue.publish({ url: `${origin}${group}`, body: '' }, { group });
  // That is more often than the job has attempts.
  await eventually(async () => requests['/reset'] > 4, 'the fifth request', 30_000);

  t.is(requests['/date'], 1);
  t.like(await queue.info(), { dead: 0 });
});
