// biome-ignore-all lint/suspicious/noThenProperty: `then` is a branch of a transaction.
import test from 'ava';
import { Dealer } from 'zeromq';
import { unpackMap } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { eventually } from '../../support/wait.ts';
import { startGateway } from './fixture.ts';

const queue = 'q';

type Job = { readonly id: number; readonly value: unknown; readonly group?: string };
type Taken = { readonly claim: number; readonly jobs: readonly Job[] };

function summarize({ jobs }: Pick<Taken, 'jobs'>): string {
  return jobs.map(({ value, group }) => `${group ?? '-'}${value}`).join(' ');
}

test('a worker gets one job of each group at a time, in order', async (t) => {
  const { root, addToken } = await startGateway(t);
  const [publisher, worker] = [addToken('in', 'publish:q'), addToken('out', 'work:q')];
  await publisher.ok('queues/q/jobs?group=a', 1);
  await publisher.ok('queue.publish', { queue, values: [2, 3, 4], groups: ['a', 'b', null] });
  await publisher.ok('txn', { then: [{ op: 'queue.publish', queue, values: [5], group: 'a' }] });
  const { lease } = await worker.ok('lease.grant', { ttl: 600_000 });
  const take = (serial: number): Promise<Taken> =>
    worker.ok('queue.take', { queue, lease, serial, limit: 10, wait: 25_000 });
  const first = await take(1);
  t.is(summarize(first), 'a1 b3 -4');
  t.like(await root.ok('queue.info', { queue }), { ready: 2, held: 2, running: 3 });

  const page = await root.ok('queue.jobs', { queue, group: 'a', limit: 2 });
  t.like(page.jobs, [{ state: 'running' }, { value: 2, state: 'ready', held: true }]);
  t.is(summarize(await root.ok('queue.jobs', { queue, group: 'a', after: page.next })), 'a5');

  const second = take(2);
  await worker.ok('queue.ack', { queue, claim: first.claim, ids: [first.jobs[0]?.id] });
  t.is(summarize(await second), 'a2');
});

test('a worker waits for the removal of its job, whose group continues when it is settled', async (t) => {
  const { root, addToken } = await startGateway(t);
  const worker = addToken('out', 'work:q');
  const { ids } = await root.ok('queue.publish', { queue, values: [1, 2], group: 'a' });
  const { lease } = await worker.ok('lease.grant', { ttl: 600_000 });
  const take = (serial: number): Promise<Taken> =>
    worker.ok('queue.take', { queue, lease, serial });
  const [{ claim }, job] = [await take(1), { queue, ids: [ids[0]] }];
  t.like(await worker.ok('queue.lost', { ...job, lease, wait: 50 }), { lost: [], removals: 0 });
  const lost = worker.ok('queue.lost', { ...job, lease, wait: 25_000 });
  await root.ok('queue.remove', job);
  t.like(await lost, { lost: job.ids, removals: 1 });
  t.is(summarize(await take(2)), '');
  t.like(await worker.ok('queue.ack', { ...job, claim }), { lost: job.ids, removed: job.ids });
  t.is(summarize(await take(2)), 'a2');
});

test('a manager lists, pauses and purges one group, and a null group widens nothing', async (t) => {
  const { addToken } = await startGateway(t);
  const [manager, group] = [addToken('manager', 'manage:q'), 'a'];
  await manager.ok('queue.publish', { queue, values: [1, 2, 3], groups: ['a', 'a', 'b'] });
  for (const op of ['queue.purge', 'queue.retry', 'queue.pause', 'queue.resume'])
    for (const unset of [null, ''])
      t.is((await manager.call(op, { queue, group: unset })).status, 400, op);
  await manager.ok('queue.pause', { queue, group });
  t.like(await manager.ok('queue.info', { queue, group }), { ready: 2, paused: true });
  const first = await manager.ok('queue.groups', { queue, limit: 1 });
  t.like(first.groups, [{ group, ready: 2, paused: true }]);
  t.like(await manager.ok('queue.groups', { queue, from: first.next }), {
    groups: [{ group: 'b' }],
    next: null,
  });
  t.like(await manager.ok('queue.purge', { queue, group }), { purged: 2 });
  await manager.ok('queue.resume', { queue, group });
  t.like(await manager.ok('queue.info', { queue }), { ready: 1, paused: false });
  const rateLimitPerGroup = { count: 1, period: 1000 };
  t.like(await manager.ok('queue.configure', { queue, rateLimitPerGroup }), { rateLimitPerGroup });
  t.false(
    'rateLimitPerGroup' in
      (await manager.ok('queue.configure', { queue, rateLimitPerGroup: null })),
  );
});

test('a worker may pause a group for a time, but cannot end or shorten a pause', async (t) => {
  const { root, addToken } = await startGateway(t);
  const [worker, group] = [addToken('out', 'work:q'), 'a'];
  await root.ok('queue.publish', { queue, values: [1], group });
  for (const [op, body] of [
    ['queue.pause', { queue }],
    ['queue.pause', { queue, group }],
    ['queue.pause', { queue, group, for: null }],
    ['queue.pause', { queue: 'other', group, for: 1 }],
    ['queue.resume', { queue, group }],
    ['queue.purge', { queue, group }],
    ['queue.retry', { queue, group }],
    ['queue.groups', { queue }],
    ['queue.info', { queue, group }],
  ] as const)
    t.is((await worker.call(op, body)).status, 403, JSON.stringify([op, body]));
  t.is((await worker.call('queue.pause', { queue, for: 1 })).status, 400);
  const timed = { queue, group, for: 600_000 };
  t.is((await addToken('in', 'publish:q').call('queue.pause', timed)).status, 403);
  t.like(await root.ok('queue.info', { queue }), { held: 0, paused: false });

  await worker.ok('queue.pause', timed);
  await worker.ok('queue.pause', { ...timed, for: 0 });
  t.like(await root.ok('queue.info', { queue, group }), { paused: true });
});

test('a plain socket gets one job of each group at a time, in order', async (t) => {
  const { cluster } = await startGateway(t);
  const socket = new Dealer({ linger: 0, receiveTimeout: 30_000 });
  t.teardown(() => socket.close());
  socket.connect(`${cluster.config.nodes[0]?.client}`);
  let id = 0;
  const call = async <Reply>(op: string, args: object): Promise<Reply> => {
    await socket.send(pack({ id: ++id, op, ...args }));
    return unpackMap((await socket.receive())[0] as Buffer) as Reply;
  };
  await call('queue.publish', { queue, values: [1, 2, 3], groups: ['a', 'a', 'b'] });
  const { lease } = await call<{ lease: number }>('lease.grant', { ttl: 600_000 });
  const take = () => call<Taken>('queue.take', { queue, lease, limit: 10 });
  const first = await take();
  t.deepEqual([first, await take()].map(summarize), ['a1 b3', '']);
  await call('queue.ack', { queue, claim: first.claim, ids: [first.jobs[0]?.id] });
  t.is(summarize(await take()), 'a2');
});

test('a publish with keys adds only the jobs whose keys are free', async (t) => {
  const { root } = await startGateway(t);
  const { id } = await root.ok('queues/q/jobs?key=a', 1);
  const body = { queue, values: [2, 3, 4], keys: ['a', 'b', null], group: 'g' };
  t.like(await root.ok('queue.publish', body), { ids: [id], added: true, existing: [0] });
  t.is(summarize(await root.ok('queue.jobs', { queue, state: 'ready' })), '-1 g3 g4');
});

test('naming a dead letter queue needs the grant to publish to it', async (t) => {
  const { root, addToken } = await startGateway(t);
  const owner = addToken('owner', 'manage:q', 'publish:failed/*', 'work:other');
  const settings = { queue, maxAttempts: 1, deadLetterQueue: 'other' };
  for (const deadLetterQueue of ['other', 'failed', 'qq']) {
    const { status, json } = await owner.call('queue.configure', { ...settings, deadLetterQueue });
    t.is(status, 403);
    t.true(json.message.endsWith(`it needs the grant publish:${deadLetterQueue}`), json.message);
  }
  const step = await owner.call('txn', { then: [{ op: 'queue.configure', ...settings }] });
  t.is(step.status, 400, 'queue.configure is not a step');
  t.is((await addToken('sender', 'publish:*').call('queue.configure', settings)).status, 403);
  t.deepEqual((await root.ok('queue.list', {})).queues, []);

  await owner.ok('queue.configure', { queue, deadLetterQueue: 'failed/q' });
  const { id } = await owner.ok('queues/q/jobs?group=g&key=k', 1);
  const { lease } = await owner.ok('lease.grant', { ttl: 600_000 });
  const { claim } = await owner.ok('queue.take', { queue, lease, serial: 1 });
  await owner.ok('queue.release', { queue, claim, ids: [id], as: 'dead', reason: 'no' });
  const [notice] = await eventually(async () => {
    const { jobs } = await root.ok('queue.jobs', { queue: 'failed/q', state: 'ready' });
    return jobs.length > 0 && jobs;
  });
  const expected = { queue, id, key: 'k', group: 'g', attempts: 1, reason: 'no', value: 1 };
  t.deepEqual(notice.value, expected);
});

test('changing other settings or removing one needs no grant for the other queue', async (t) => {
  const { root, addToken } = await startGateway(t);
  const manager = addToken('manager', 'manage:q');
  await root.ok('queue.configure', { queue, deadLetterQueue: 'failed' });
  const settings = { maxRunningPerGroup: 2, deadLetterQueue: 'failed' };
  t.like(await manager.ok('queue.configure', { queue, maxRunningPerGroup: 2 }), settings);
  for (const name of Object.keys(settings)) {
    await manager.ok('queue.configure', { queue, [name]: null });
    t.false(name in (await root.ok('queue.info', { queue })));
  }
});

test('a wrong option gets a clear error and changes nothing', async (t) => {
  const { root } = await startGateway(t);
  const jobs = { queue, values: [1, 2] };
  const headers = { 'Idempotency-Key': 'k' };
  for (const [problem, path, body, options] of [
    [/group must have 1 to 1024 bytes/, 'queues/q/jobs?group=', 1],
    [/unknown query parameter "groups"/, 'queues/q/jobs?groups=a', 1],
    [/unknown query parameter "keys"/, 'queues/q/jobs?keys=a', 1],
    [/cannot be replaced/, 'queues/q/jobs?group=a&key=k&replace', 1],
    [/group must be/, 'queue.publish', { ...jobs, group: 7 }],
    [/groups must be/, 'queue.publish', { ...jobs, groups: ['a', 7] }],
    [/groups has 1 items?, but values has 2/, 'queue.publish', { ...jobs, groups: ['a'] }],
    [/either group or groups/, 'queue.publish', { ...jobs, group: 'a', groups: ['a', 'b'] }],
    [/Idempotency-Key .* keys/, 'queue.publish', { ...jobs, keys: ['a', 'b'] }, { headers }],
    [/omit group or state/, 'queue.jobs', { queue, group: 'a', state: 'completed' }],
    [/maxRunningPerGroup must be/, 'queue.configure', { queue, maxRunningPerGroup: -1 }],
    [/deadLetterQueue must be/, 'queue.configure', { queue, backoff: 1, deadLetterQueue: ['a'] }],
    [/names the queue itself/, 'queue.configure', { queue, backoff: 1, deadLetterQueue: queue }],
  ] as const) {
    const { status, json } = await root.call(path, body, options);
    t.is(status, 400, path);
    t.regex(json.message, problem);
  }
  const { json } = await root.call('queue.forward', { room: 0 });
  t.regex(json.message, /does not offer queue.forward/);
  t.deepEqual((await root.ok('queue.list', {})).queues, []);
});
