import test, { type ExecutionContext } from 'ava';
import { interceptOnce, startGateway } from './fixture.ts';

const queue = 'q';

async function startQueue(t: ExecutionContext, options: Parameters<typeof startGateway>[1] = {}) {
  const fixture = await startGateway(t, options);
  await fixture.root.call('queue.configure', { queue, keepCompleted: { count: 10 } });
  const worker = fixture.addToken('worker', 'work:q');
  const { lease } = (await worker.call('lease.grant', { ttl: 600_000 })).json;
  let serial = 0;
  const take = async () => {
    const { claim, jobs } = (
      await worker.call('queue.take', { queue, lease, serial: ++serial, limit: 10, wait: 25_000 })
    ).json;
    return { claim, job: jobs[0].id };
  };
  return { ...fixture, worker, take };
}

for (const rawValues of [false, true]) {
  test(`results and progress keep their types over HTTP, with rawValues ${rawValues}`, async (t) => {
    const { root, worker, take } = await startQueue(t, { rawValues });
    const value = {
      lease: 'x',
      bytes: { $bytes: 'AP8=' },
      big: { $uint64: '18446744073709551615' },
    };
    const published = root.call('queues/q/jobs?wait=25000&typed', 1);
    const { claim, job } = await take();
    await worker.call('queue.progress?typed', { queue, claim, job, value });
    t.deepEqual((await root.call('queue.get?typed', { queue, job })).json.job.progress, value);
    await worker.call('queue.ack?typed', {
      queue,
      claim,
      ids: [job],
      results: [{ id: job, value }],
    });
    t.deepEqual((await published).json, { id: job, added: true, completed: true, result: value });
    t.like((await root.call('queue.result?typed', { queue, job })).json, {
      completed: true,
      value,
    });
    const { text } = await root.call('queue.jobs', { queue, state: 'completed', reverse: true });
    t.true(
      text.includes('"result":{"lease":"x","bytes":{"$bytes":"AP8="},"big":18446744073709551615}'),
      text,
    );
  });
}

test('a result needs the grant for reading its job, and a rejected wait publishes nothing', async (t) => {
  const { root, client, addToken } = await startQueue(t);
  const other = addToken('other', 'publish:q', 'work:q', 'manage:r');
  for (const [caller, path, body, status, pattern] of [
    [other, 'queue.result', { queue, job: 1 }, 403, /manage:q/],
    [other, 'queue.promote', { queue, ids: [1] }, 403, /manage:q/],
    [other, 'queues/q/jobs?wait=1', 1, 403, /manage:q/],
    [root, 'queues/q/jobs?wait=1&key=k&every=1000', 1, 400, /repeating/],
    [root, 'queues/q/jobs?wait=999999999', 1, 400, /wait/],
    [root, 'queues/r/jobs?wait=1', 1, 400, /keepCompleted/],
  ] as const) {
    const reply = await caller.call(path, body);
    t.is(reply.status, status, path);
    t.regex(reply.json.message, pattern);
  }
  t.deepEqual(
    (await client.queues()).map(({ published }) => published),
    [0],
  );
});

test('a publish that waits in vain still reports its job', async (t) => {
  const { root, worker, take, addToken, removeToken, ownClient, gateway } = await startQueue(t);
  const publish = async (wait: number) =>
    (await root.call(`queues/q/jobs?once=k&wait=${wait}`, 1)).json;
  const pending = await publish(1);
  const { claim, job } = await take();
  t.deepEqual(pending, { id: job, added: true, completed: false });

  const isWaiting = interceptOnce(ownClient, 'queue.result');
  const denied = addToken('removed', 'manage:q').call('queue.result', { queue, job, wait: 25_000 });
  await isWaiting;
  removeToken('removed');
  t.is((await denied).status, 401);

  const failed = publish(25_000);
  await worker.call('queue.release', { queue, claim, ids: [job], as: 'dead', reason: 'bounced' });
  t.like(await failed, { id: job, added: false, completed: false, error: { code: 'JOB_FAILED' } });
  t.regex((await failed).error.message, /bounced/);
  t.is((await root.call('queue.result', { queue, job })).status, 409);

  const isPublished = interceptOnce(ownClient, 'queue.result');
  const stopped = root.call('queues/q/jobs?wait=25000', 2);
  await isPublished;
  await gateway.close();
  t.like(await stopped, { status: 200, json: { added: true, completed: false } });
  t.regex((await stopped).json.error.message, /is stopping; continue with queue.result/);
});

test('null removes a limit or the history of a queue', async (t) => {
  const { root } = await startQueue(t);
  await root.ok('queue.configure', { queue, rateLimit: { count: 1, period: 9 }, maxRunning: 1 });
  for (const name of ['rateLimit', 'maxRunning', 'keepCompleted']) {
    t.truthy((await root.ok('queue.info', { queue }))[name]);
    t.is((await root.ok('queue.configure', { queue, [name]: null }))[name], undefined);
  }
});

test('a result that is too large costs neither its job nor the other results', async (t) => {
  const { root, worker, take } = await startQueue(t);
  const { ids } = (await root.call('queue.publish', { queue, values: [1, 2] })).json;
  const results = ['small', 'x'.repeat(1_500_000)].map((value, i) => ({ id: ids[i], value }));
  const { json } = await worker.call('queue.ack', {
    queue,
    claim: (await take()).claim,
    ids,
    results,
  });
  t.deepEqual([json.lost, json.unstored], [[], [ids[1]]]);
  const { jobs } = (await root.call('queue.jobs', { queue, state: 'completed' })).json;
  t.is(jobs[0].result, 'small');
  t.regex(jobs[1].resultError, /too large/);
});

test('a wait for a result survives the loss of the leader', async (t) => {
  const { root, cluster, client, ownClient } = await startQueue(t, { nodes: 3 });
  const isWaiting = interceptOnce(ownClient, 'queue.result');
  const published = root.call('queues/q/jobs?wait=25000', 7);
  await isWaiting;
  await cluster.stop(Number((await client.status()).leader));
  client.queue(queue).work((job) => job.value);
  t.like((await published).json, { completed: true, result: 7 });
});
