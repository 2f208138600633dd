// biome-ignore-all lint/suspicious/noThenProperty: `then` is a branch of a transaction.
import { Ajv2020 } from 'ajv/dist/2020.js';
import test, { type ExecutionContext } from 'ava';
import { OFFERED_OPERATIONS } from '../../../lib/gateway/operation.ts';
import { Prng } from '../../../lib/sim/prng.ts';
import { startGateway } from './fixture.ts';
import { generateRequest, type Knowledge } from './random-requests.ts';

/** Returns a caller that fails the test unless a reply has exactly the fields that are described. */
async function startCheckedGateway(t: ExecutionContext) {
  const { root } = await startGateway(t, { rawValues: true });
  const description = JSON.parse((await root.call('openapi.json')).text, (_, part) =>
    part?.properties ? { ...part, additionalProperties: false } : part,
  );
  const ajv = new Ajv2020({ strict: false, validateFormats: false }).addSchema(description, 'api');
  const matches = (pointer: string, value: unknown) =>
    ajv.validate(`api#/${pointer}/content/application~1json/schema`, value);
  const locate = (route: string) => `paths/~1v1~1${route.replaceAll('/', '~1')}/post`;
  const call = async (path: string, body: unknown, route = path.replace(/\?.*/, '')) => {
    const { status, json, text } = await root.call(path, body);
    const pointer =
      status === 200 ? `${locate(route)}/responses/200` : 'components/responses/Error';
    if (!matches(pointer, json)) t.fail(`${path} returned ${text}${JSON.stringify(ajv.errors)}`);
    return json;
  };
  const accepts = (op: string, body: unknown) => matches(`${locate(op)}/requestBody`, body);
  return { call, accepts, description };
}

test('the replies to random requests match the description, for every operation', async (t) => {
  const { call } = await startCheckedGateway(t);
  const knowledge: Knowledge = { random: new Prng(1), leases: [], claims: [1], ids: [1] };
  const untested = new Set(OFFERED_OPERATIONS.keys());
  for (let i = 0; i < 600 || (untested.size > 0 && i < 5000); i++) {
    if (knowledge.leases.length === 0)
      knowledge.leases.push((await call('lease.grant', { ttl: 3_600_000 })).lease);
    const [op, body] = generateRequest(knowledge);
    const { ok, claim, ids } = await call(op + knowledge.random.pick(['', '?typed']), body);
    if (ok) untested.delete(op);
    if (op === 'lease.revoke') knowledge.leases = [];
    if (claim) knowledge.claims = [claim];
    if (ids) knowledge.ids = ids;
    // Only a queue that keeps completed jobs has results.
    if (ids)
      await call('queue.configure', {
        queue: (body as { queue: string }).queue,
        keepCompleted: {},
      });
  }
  t.deepEqual([...untested], []);
});

test('the optional fields of keys, queues and jobs match the description', async (t) => {
  const { call, accepts } = await startCheckedGateway(t);
  const run = async (op: string, body: object) => {
    const reply = await call(op, body);
    t.deepEqual([accepts(op, body), reply.ok], [true, true], `${op}: ${reply.message}`);
    return reply;
  };
  const { lease } = await run('lease.grant', { ttl: 3_600_000 });
  await run('txn', { then: ['a', 'b'].map((key) => ({ op: 'put', key, value: 1, lease })) });
  await run('get', { key: 'a', withTtl: true });
  await run('changes', { since: 0, withLeases: true });
  await run('increment', { key: 'n', ttl: 60_000 });
  t.true((await call('increment?typed', '{"key":"n","by":9007199254740993}')).ok);
  const queue = 'q';
  await run('queue.configure', { queue, keepDead: { count: 9, age: 1e9 }, redeliver: true });
  await run('queue.publish', {
    queue,
    values: [1],
    key: 'k',
    repeat: { every: 1 },
    maxAttempts: 2,
  });
  await run('queue.take', { queue, lease, serial: 1, worker: 'w', wait: 25_000 });
  const repeat = { cron: '0 0 29 2 *', timeZone: 'UTC' };
  for (const key of ['k', 'later'])
    await run('queue.publish', { queue, values: [2], key, repeat, replace: true });
  t.truthy((await run('queue.get', { queue, key: 'k' })).job.replacement);
  const { id } = await call('queues/q/jobs?key=dead', 3, 'queues/{name}/jobs');
  const { claim } = await run('queue.take', { queue, lease, serial: 2 });
  await run('queue.release', { queue, claim, ids: [id], as: 'dead', reason: 'failed' });
  for (const state of ['running', 'delayed', 'dead'])
    t.is((await run('queue.jobs', { queue, state })).jobs.length, 1);
  await run('queue.jobs', { queue, repeating: true, limit: 1 });
  for (const op of ['queue.info', 'queue.dead', 'queue.retry']) await run(op, { queue });
  for (const keepRepeating of [true, false]) await run('queue.purge', { queue, keepRepeating });
  await run('queue.configure', { queue, keepCompleted: { count: 9, age: 1e9 } });
  const { ids } = await run('queue.publish', { queue, values: [4, 5] });
  const held = {
    queue,
    claim: (await run('queue.take', { queue, lease, serial: 3, limit: 2 })).claim,
  };
  await run('queue.progress', { ...held, job: ids[0], value: 50 });
  await run('queue.ack', {
    ...held,
    ids,
    results: [
      { id: ids[0], value: 1 },
      { id: ids[1], error: 'too large' },
    ],
  });
  t.like(await run('queue.lost', { queue, lease, ids }), { lost: ids });
  t.like(await run('queue.result', { queue, job: ids[0] }), { value: 1 });
  t.is((await run('queue.jobs', { queue, state: 'completed' })).jobs.length, 2);
  for (const [serial, outcome, field] of [
    [10, { value: 1 }, 'result'],
    [11, { error: 'none' }, 'error'],
  ] as const) {
    const published = call('queues/q/jobs?wait=25000', 1, 'queues/{name}/jobs');
    const {
      claim,
      jobs: [{ id }],
    } = await run('queue.take', { queue, lease, serial, wait: 25_000 });
    await run('queue.ack', { queue, claim, ids: [id], results: [{ id, ...outcome }] });
    t.truthy((await published)[field]);
  }
});

test('the fields of groups and dead letter queues match the description', async (t) => {
  const { call, accepts, description } = await startCheckedGateway(t);
  const run = async (op: string, fields: object = {}) => {
    const body = { queue: 'q', ...fields };
    const reply = await call(op, body);
    t.deepEqual([accepts(op, body), reply.ok], [true, true], `${op}: ${reply.message}`);
    return reply;
  };
  await run('queue.configure', { queue: 'failed', maxBytes: 1 });
  await run('queue.configure', { maxRunningPerGroup: 1, deadLetterQueue: 'failed' });
  const labels = { keys: ['k', 'k', null], groups: ['g', null, 'g'] };
  t.like(await run('queue.publish', { values: [1, 2, 3], ...labels }), { existing: [1] });
  await call('queues/q/jobs?group=g', 4, 'queues/{name}/jobs');
  const { lease } = await call('lease.grant', { ttl: 3_600_000 });
  const { claim, jobs } = await run('queue.take', { lease, serial: 1 });
  await run('queue.release', { claim, ids: [jobs[0].id], as: 'dead' });
  t.like(await run('queue.info'), { held: 1, unforwarded: 1 });
  t.like(await run('queue.dead'), { jobs: [{ group: 'g' }] });
  t.like(await run('queue.jobs', { group: 'g' }), { jobs: [{ group: 'g' }, { held: true }] });
  await run('queue.configure', { rateLimitPerGroup: { count: 1, period: 1000 } });
  await run('queue.pause', { group: 'g', for: 1000 });
  t.like(await run('queue.groups', { prefix: 'g' }), { groups: [{ group: 'g' }] });
  for (const op of ['info', 'dead', 'resume', 'retry', 'purge'])
    await run(`queue.${op}`, { group: 'g' });
  await run('queue.configure', {
    rateLimitPerGroup: null,
    maxRunningPerGroup: null,
    deadLetterQueue: null,
  });
  t.false('/v1/queue.forward' in description.paths);
  t.notRegex(JSON.stringify(description.paths['/v1/queues/{name}/jobs']), /"keys"|"groups"/);
});

test('an optional argument may be null, and a required one may not', async (t) => {
  const { call, accepts } = await startCheckedGateway(t);
  for (const [op, body, isValid] of [
    ['expire', { key: 'a', ttl: null, timeout: null }, true],
    ['get', { key: 'a', read: null }, true],
    ['txn', { if: null, then: [{ op: 'put', key: 'a', value: 1, lease: null }] }, true],
    [
      'queue.publish',
      { queue: 'q', values: [1], key: 'k', repeat: { every: 1e6, cron: null } },
      true,
    ],
    ['queue.jobs', { queue: 'q', state: 'ready', after: null }, true],
    ['lease.grant', { ttl: null }, false],
    ['expire', { key: 'a' }, false],
    ['queue.purge', { queue: 'q', state: null }, false],
    ['delete.range', { prefix: null, from: 'a', to: 'b' }, false],
  ] as const)
    t.deepEqual([accepts(op, body), (await call(op, body)).ok], [isValid, isValid], op);
});

test("the description has the gateway's limit on wait, and Idempotency-Key", async (t) => {
  const { accepts, description } = await startCheckedGateway(t);
  const take = (wait: number) => accepts('queue.take', { queue: 'q', lease: '', serial: 1, wait });
  t.deepEqual([take(25_000), take(25_001)], [true, false]);
  const hasHeader = (path: string) =>
    JSON.stringify(description.paths[path]).includes('"Idempotency-Key"');
  t.deepEqual(Object.keys(description.paths).filter(hasHeader), [
    '/v1/queue.publish',
    '/v1/queues/{name}/jobs',
  ]);
});
