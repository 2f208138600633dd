import { once } from 'node:events';
import http2 from 'node:http2';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { HttpCaller } from '../../support/http-caller.ts';
import { eventually } from '../../support/wait.ts';
import { fail, interceptOnce, startGateway } from './fixture.ts';

async function startWorker(t: ExecutionContext, settings = {}) {
  const fixture = await startGateway(t, { settings });
  const { root, counts } = fixture;
  const { lease } = await root.ok('lease.grant', { ttl: 600_000 });
  const take = (serial: number, options = {}) =>
    root.call('queue.take', { queue: 'q', lease, serial, wait: 25_000 }, options);
  const controller = new AbortController();
  const hangUp = async () => {
    controller.abort();
    await eventually(() => counts.closed === counts.requests);
  };
  return {
    ...fixture,
    lease,
    take,
    hangUp,
    signal: controller.signal,
    queue: fixture.client.queue('q'),
  };
}

test('a take keeps waiting, and a repeated serial returns the same claim', async (t) => {
  const { take, queue, root, ownClient } = await startWorker(t);
  const taking = take(1);
  for (let i = 0; i < 2; i++) await interceptOnce(ownClient, 'queue.take');
  await queue.publish('job');
  const { claim, jobs } = (await taking).json;
  t.like(jobs, [{ value: 'job', attempt: 1 }]);
  t.like((await take(1)).json, { claim, jobs });
  t.deepEqual((await root.ok('queue.ack', { queue: 'q', claim, ids: [jobs[0].id] })).lost, []);
});

test('a job returns unused after a hang-up, and a later repeat does not get it', async (t) => {
  const { take, queue, ownClient, hangUp, signal } = await startWorker(t);
  await queue.publish('job', { maxAttempts: 1 });
  void interceptOnce(ownClient, 'queue.take', (send) => send().finally(hangUp));
  const releasing = interceptOnce(ownClient, 'queue.release');
  await t.throwsAsync(take(1, { signal }));
  await releasing;
  t.deepEqual((await take(1)).json.jobs, []);
  t.like((await take(2)).json.jobs, [{ value: 'job', attempt: 1 }]);
});

test('an interrupted take keeps a job that another gateway has delivered', async (t) => {
  const { take, queue, ownClient, gateway, addGateway, root, lease } = await startWorker(t);
  const other = new HttpCaller(await addGateway(), root.token);
  await root.ok('queues/q/jobs', 1);
  void interceptOnce(ownClient, 'queue.take', (send) =>
    send().finally(async () => {
      t.like(await other.ok('queue.take', { queue: 'q', lease, serial: 1 }), {
        jobs: [{ value: 1 }],
      });
      void gateway.close();
    }),
  );
  t.like((await take(1)).json, { code: 'SHUTTING_DOWN', outcome: 'unknown' });
  t.like(await queue.info(), { ready: 0, running: 1 });
});

test('a job stays with its lease after a hang-up, if the outcome of the take is unknown', async (t) => {
  const { take, queue, ownClient, hangUp, signal, log } = await startWorker(t);
  await queue.publish('job');
  void interceptOnce(ownClient, 'queue.take', (send) =>
    send()
      .then(hangUp)
      .then(() => fail('TIMEOUT', 'unknown')),
  );
  await t.throwsAsync(take(1, { signal }));
  await eventually(() => log.some(({ event }) => event === 'gateway.unreleased'));
  t.like((await take(1)).json.jobs, [{ value: 'job', attempt: 1 }]);
});

test('a job that was delivered over HTTP/2 stays with its worker, and a cancelled upload adds none', async (t) => {
  const { queue, gateway, root, lease } = await startWorker(t);
  const server = http2.createServer(gateway.handle.bind(gateway) as never).listen(0, '127.0.0.1');
  t.teardown(() => void server.close());
  await once(server, 'listening');
  const session = http2.connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  t.teardown(() => session.destroy());
  await queue.publish('job');
  const body = JSON.stringify({ queue: 'q', lease, serial: 1 });
  const headers = { authorization: `Bearer ${root.token}` };
  const request = session.request({ ':method': 'POST', ':path': '/v1/queue.take', ...headers });
  t.like(await json(request.end(body)), { jobs: [{ value: 'job' }] });
  const controller = new AbortController();
  const upload = { ':method': 'POST', ':path': '/v1/queues/q/jobs', ...headers };
  const closed = new Promise((resolve) =>
    server.once('request', (incoming) =>
      incoming.once('data', () => controller.abort()).once('close', resolve),
    ),
  );
  session
    .request(upload, { signal: controller.signal })
    .on('error', () => {})
    .write('12');
  await closed;
  await root.ok('get', { key: 'a' });
  await gateway.close();
  t.like(await queue.info(), { ready: 0, running: 1 });
});

test('a rejection after an unknown attempt is reported as unknown', async (t) => {
  const { take, ownClient } = await startWorker(t);
  void interceptOnce(ownClient, 'queue.take', () => fail('NO_LEADER', 'rejected'));
  void interceptOnce(ownClient, 'queue.take', () => fail('CONNECTION_LOST', 'unknown'));
  t.like(await take(1), { status: 504, json: { code: 'NO_LEADER', outcome: 'unknown' } });
});

test('closing the gateway ends takes and streams, and finishes a write', async (t) => {
  const { take, root, gateway, ownClient, queue } = await startWorker(t);
  const [stream, taking] = [await root.stream('watch'), take(1)];
  await interceptOnce(ownClient, 'queue.take');
  const publishing = root.call('queues/q/jobs', 1);
  await interceptOnce(ownClient, 'queue.publish', (send) => stream.ended.then(send));
  await Promise.all([gateway.close(), gateway.close()]);
  t.like(await queue.info(), { ready: 1, running: 0 });
  t.like(await publishing, { status: 200, headers: { connection: 'close' } });
  for (const reply of [await taking, await root.call('get', { key: 'a' })]) {
    t.like(reply, { status: 503, json: { code: 'SHUTTING_DOWN', outcome: 'rejected' } });
  }
  t.regex(stream.events[0]?.data ?? '', /SHUTTING_DOWN/);
});

test('a take revokes a lease from before a restore, so that its jobs return', async (t) => {
  const { root, client, ownClient, addGateway } = await startGateway(t);
  const queue = client.queue('q');
  await queue.publish('job');
  const { lease } = await root.ok('lease.grant', { ttl: 600_000 });
  await root.ok('queue.take', { queue: 'q', lease, serial: 1 });
  // To a new gateway, the cluster now has another ID, as after a restore.
  const request = client.request.bind(client);
  client.request = async (op, ...rest) => {
    const result = await request(op, ...rest);
    return op === 'status' ? { ...result, history: Number(result['history']) + 2 ** 40 } : result;
  };
  const restarted = new HttpCaller(await addGateway(), root.token);
  const { status, json } = await restarted.call('queue.take', { queue: 'q', lease, serial: 2 });
  t.is(status, 410);
  t.regex(json.message, /predates a restore/);
  t.like(await ownClient.queue('q').info(), { ready: 1, running: 0 });
});

test('a release at the quota gets a shorter reason, so that the worker continues', async (t) => {
  const { root, client, take, queue } = await startWorker(t, { 'db.quotaBytes': 1 << 20 });
  const { id } = await queue.publish('job', { maxAttempts: 1 });
  const { claim } = (await take(1)).json;
  let key = 0;
  for (const bytes of [100_000, 2000, 50])
    while (await client.put(`${key++}`, 'x'.repeat(bytes)).catch(() => null));
  const reason = 'the mail server rejected the address; '.repeat(20);
  await root.ok('queue.release', { queue: 'q', claim, ids: [id], as: 'retry', reason });
  const job = await queue.get(id);
  t.is(job?.state, 'dead');
  t.regex(job?.reason ?? '', /^the mail server rejected the address.{0,28}$/);
});
