/** Runs the manual's readiness check for a worker. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { type Client, connect, type Worker } from '../../../lib/client/client.ts';
import { testCluster } from '../../../lib/testing/index.ts';
import { eventually } from '../../support/wait.ts';
import { findCodeBlocks } from './code-blocks.ts';

const PAGE = 'docs/queues.md';

async function startService(t: ExecutionContext, client: Client) {
  const blocks = findCodeBlocks(PAGE, readFileSync(PAGE, 'utf8'));
  const printed = blocks.find(({ code }) => code.includes('/readyz'))?.code ?? '';
  const names = {
    client,
    createServer,
    emails: client.queue('emails'),
    process: { env: { PORT: '0' } },
    send: () => {},
  };
  const body = `${printed.replace(/^import .*/, '')}\nreturn { server, worker };`;
  const run = new Function(...Object.keys(names), body);
  const { server, worker }: { server: Server; worker: Worker } = run(...Object.values(names));
  t.teardown(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/readyz`;
  const probe = async () => (await fetch(url, { method: 'HEAD' })).status;
  const untilStatus = (status: number) => eventually(async () => (await probe()) === status);
  return { worker, probe, untilStatus };
}

test.serial('a service is ready with a cluster, until its worker has closed', async (t) => {
  await using cluster = await testCluster({ size: 1 });
  const { worker, probe, untilStatus } = await startService(t, cluster.client);
  await untilStatus(200);
  await worker.close();
  t.is(cluster.client.state, 'ready');
  t.is(await probe(), 503);
});

test.serial('a service is not ready until its cluster has started', async (t) => {
  await using cluster = await testCluster({ size: 1 });
  await cluster.stop(1);
  await using client = connect({ endpoints: cluster.endpoints });
  const { probe, untilStatus } = await startService(t, client);
  t.is(await probe(), 503);
  await eventually(() => client.state === 'unavailable');
  t.is(await probe(), 503);
  await cluster.start(1);
  await untilStatus(200);
});

test.serial('a service is not ready without a quorum, and takes jobs after that', async (t) => {
  await using cluster = await testCluster({ size: 3 });
  const { untilStatus } = await startService(t, cluster.client);
  await untilStatus(200);
  const leader = await cluster.leader();
  const followers = [1, 2, 3].filter((id) => id !== leader.id);
  for (const id of followers) await cluster.stop(id);
  await untilStatus(503);
  for (const id of followers) await cluster.start(id);
  await untilStatus(200);
  const emails = cluster.client.queue('emails');
  await emails.publish({ to: 'ada@example.com' });
  await emails.idle();
  t.like(await emails.info(), { acknowledged: 1 });
});
