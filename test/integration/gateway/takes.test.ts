import test, { type ExecutionContext } from 'ava';
import { eventually } from '../../support/wait.ts';
import { fail, interceptOnce, startGateway } from './fixture.ts';

async function startWorker(t: ExecutionContext) {
  const fixture = await startGateway(t);
  const { root, counts } = fixture;
  const { lease } = await root.ok('lease.grant', { ttl: 600_000 });
  const take = (serial: number, options = {}) =>
    root.call('queue.take', { queue: 'q', lease, serial, wait: 25_000 }, options);
  const controller = new AbortController();
  const hangUp = async () => {
    controller.abort();
    await eventually(() => counts.closed === counts.requests);
  };
  return { ...fixture, take, hangUp, signal: controller.signal, queue: fixture.client.queue('q') };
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

for (const isKnown of [true, false]) {
  test(`a job returns unused after a hang-up, if the outcome is ${isKnown ? 'known' : 'unknown'}`, async (t) => {
    const { take, queue, ownClient, hangUp, signal } = await startWorker(t);
    await queue.publish('job');
    void interceptOnce(ownClient, 'queue.take', async (send) => {
      const result = await send();
      await hangUp();
      return isKnown ? result : await fail('TIMEOUT', 'unknown');
    });
    let repeated: ReturnType<typeof take> | undefined;
    const releasing = interceptOnce(ownClient, 'queue.release', async (send) => {
      repeated = take(1);
      await Promise.race([repeated, new Promise((resolve) => setTimeout(resolve, 300))]);
      return await send();
    });
    await t.throwsAsync(take(1, { signal }));
    await releasing;
    t.deepEqual(
      (await repeated)?.json.jobs,
      [],
      'a repeated serial must not get a job that is being released',
    );
    t.like((await take(2)).json.jobs, [{ value: 'job', attempt: 1 }]);
  });
}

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
