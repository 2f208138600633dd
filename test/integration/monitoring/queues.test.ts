import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { createInterface } from 'node:readline';
import test, { type ExecutionContext } from 'ava';
import { connect } from '../../../lib/client/client.ts';
import type { QueueListing } from '../../../lib/protocol/dashboard-events.ts';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { createConfig } from '../../../streams/index.ts';
import { runNode } from '../../../streams/startup/run-node.ts';
import { logIn, requestLink } from '../../support/dashboard.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually, until } from '../../support/wait.ts';

const NAME = 'a "b" \\ é';
const LABEL = 'queue="a \\"b\\" \\\\ é"';

async function start(t: ExecutionContext, runtime: string) {
  const node = await freeAddress(1);
  const config = createConfig({ data: temporaryDirectory(t), nodes: [node], runtime });
  const running = await runNode(config, 1, SILENT);
  t.teardown(() => running.stop());
  const client = connect({ endpoints: [node.client], timeoutMs: 60_000 });
  t.teardown(() => client.close());
  await eventually(() => client.request('queue.list'));
  /** Returns the value of each time series, from a scrape that includes the queues. */
  const scrape = (): Promise<Record<string, number>> =>
    eventually(async () => {
      const text = await (await fetch(`${node.http}/metrics`)).text();
      const series = [...text.matchAll(/^(raftmq_.*) (\S+)$/gm)];
      const values = Object.fromEntries(series.map(([, name, value]) => [name, Number(value)]));
      return 'raftmq_queues' in values && values;
    });
  return { client, scrape, http: node.http, login: await logIn(await requestLink(client)) };
}

/** Opens the dashboard's event stream, and collects the queue listings in it. */
async function watchListings(t: ExecutionContext, http: string, headers = {}) {
  const request = get(`${http}/live`, { headers, agent: false });
  const [input] = (await once(request, 'response')) as [IncomingMessage];
  t.teardown(() => request.destroy());
  t.is(input.statusCode, 200);
  const listings: QueueListing[] = [];
  createInterface({ input })
    .on('error', () => {})
    .on('line', (line) => {
      if (line.startsWith('data: {"queues"')) listings.push(JSON.parse(line.slice(6)).queues);
    });
  return listings;
}

test('held jobs and unforwarded letters count in the metrics that the alerts use', async (t) => {
  const { client, scrape, http, login } = await start(t, 'async');
  const listings = await watchListings(t, http, login);
  const call = (op: string, args = {}) => client.request(`queue.${op}`, { queue: 'q', ...args });
  await client.queue('failed').configure({ maxBytes: 1 });
  await client.queue('q').configure({ deadLetterQueue: 'failed', keepDead: { count: 0 } });
  const ids = (await call('publish', { values: [1, 2, 3], group: 'g' }))['ids'] as number[];
  const { lease } = await client.request('lease.grant', { ttl: 600_000 });
  const { claim } = await call('take', { lease });
  await call('release', { claim, ids: ids.slice(0, 1), as: 'dead' });
  await call('take', { lease });

  const values = await scrape();
  t.like(values, {
    'raftmq_queue_jobs{queue="q",state="ready"}': 1,
    'raftmq_queue_jobs{queue="q",state="dead"}': 1,
    'raftmq_queue_held_jobs{queue="q"}': 1,
    'raftmq_queue_startable_jobs{queue="q"}': 0,
  });
  const age = 'raftmq_queue_oldest_age_seconds{queue="q"}';
  await eventually(async () => Number((await scrape())[age]) > Number(values[age]));
  await eventually(() => listings.at(-1)?.rows[0]?.ready === 1);
  t.like(listings.at(-1), { rows: [{ queue: 'q', held: 1, unforwarded: 1 }] });
});

test('a job counts as startable only if no group, pause or limit holds it back', async (t) => {
  const { client, scrape } = await start(t, 'async');
  const { lease } = await client.request('lease.grant', { ttl: 600_000 });
  const periodMs = 600_000;
  const settings = {
    free: {},
    paused: {},
    slots: { maxRunning: 3 },
    full: { maxRunning: 1 },
    rate: { rateLimit: { count: 3, periodMs } },
    spent: { rateLimit: { count: 1, periodMs } },
  };
  for (const [queue, options] of Object.entries(settings)) {
    await client.queue(queue).configure({ maxAttempts: 2, ...options });
    const groups = ['a', 'a', 'b', 'b', null, null, null];
    await client.request('queue.publish', { queue, values: groups.map(() => 1), groups });
    if (queue !== 'rate') await client.request('queue.take', { queue, lease });
  }
  await client.queue('paused').pause();
  const values = await until(
    'the pause',
    scrape,
    (it) => it['raftmq_queue_paused{queue="paused"}'] === 1,
  );
  const read = (metric: string) =>
    Object.keys(settings).map((queue) => values[`raftmq_queue_${metric}_jobs{queue="${queue}"}`]);
  t.deepEqual(read('startable'), [4, 0, 2, 0, 3, 0]);
  t.deepEqual(read('held'), [2, 2, 2, 2, 2, 2]);
});

for (const runtime of ['async', 'threaded']) {
  test(`metrics and the dashboard follow a queue until it is deleted (${runtime})`, async (t) => {
    const { client, scrape, http, login } = await start(t, runtime);
    const ofUser = await watchListings(t, http, login);
    const ofVisitor = await watchListings(t, http);
    const call = (op: string, args = {}) => client.request(`queue.${op}`, { queue: NAME, ...args });
    await call('configure', { maxBytes: 20 });
    const ids = (await call('publish', { values: Array(11).fill(1) }))['ids'] as number[];
    await call('publish', { values: [1, 1], delay: 3_600_000 });
    const { lease } = await client.request('lease.grant', { ttl: 600_000 });
    const { claim } = await call('take', { lease, limit: 7 });
    await call('ack', { claim, ids: ids.slice(0, 3) });
    await call('release', { claim, ids: ids.slice(3, 4), as: 'dead' });
    await t.throwsAsync(call('publish', { values: ['x'.repeat(15)] }), { code: 'QUEUE_FULL' });
    const then = [{ op: 'queue.ack', queue: NAME, claim, ids: ids.slice(0, 1) }];
    await t.throwsAsync(client.request('txn', { then }), { code: 'JOB_LOST' });

    const values = await scrape();
    t.like(values, {
      raftmq_queues: 1,
      [`raftmq_queue_jobs{${LABEL},state="ready"}`]: 4,
      [`raftmq_queue_jobs{${LABEL},state="running"}`]: 3,
      [`raftmq_queue_jobs{${LABEL},state="delayed"}`]: 2,
      [`raftmq_queue_jobs{${LABEL},state="dead"}`]: 1,
      [`raftmq_queue_bytes{${LABEL}}`]: 10,
      [`raftmq_queue_limit_bytes{${LABEL}}`]: 20,
      [`raftmq_queue_published_total{${LABEL}}`]: 13,
      [`raftmq_queue_acknowledged_total{${LABEL}}`]: 3,
      'raftmq_requests_total{op="queue.ack",result="ok"}': 1,
      'raftmq_requests_total{op="queue.publish",result="rejected"}': 1,
      'raftmq_requests_refused_total{code="QUEUE_FULL"}': 1,
      'raftmq_requests_refused_total{code="JOB_LOST"}': 1,
    });
    // The age grows although nothing is written.
    const age = `raftmq_queue_oldest_age_seconds{${LABEL}}`;
    await eventually(async () => Number((await scrape())[age]) > Number(values[age]));
    await eventually(() => ofUser.at(-1)?.rows[0]?.dead === 1);
    const row = { queue: NAME, ready: 4, running: 3, delayed: 2, dead: 1, bytes: 10 };
    t.like(ofUser.at(-1), { count: 1, rows: [row] });

    const look = (headers = {}) =>
      fetch(`${http}/look?${new URLSearchParams({ queue: NAME, job: `${ids[3]}` })}`, {
        method: 'POST',
        headers,
      });
    t.like(await (await look(login)).json(), { jobs: [{ id: ids[3], state: 'dead', value: '1' }] });
    t.is((await look()).status, 403);

    await call('delete');
    // A slow scrape repeats the previous values.
    const remaining = await until('the deletion', scrape, (found) => found['raftmq_queues'] === 0);
    const names = Object.keys(remaining);
    t.deepEqual(
      names.filter((name) => name.startsWith('raftmq_queue_')),
      [],
    );
    await eventually(() => ofUser.at(-1)?.count === 0);
    t.deepEqual(ofVisitor, [], 'a browser that may not see keys gets no queues');
  });
}
