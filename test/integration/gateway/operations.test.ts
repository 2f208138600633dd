// biome-ignore-all lint/suspicious/noThenProperty: `then` is a branch of a transaction.
import { text } from 'node:stream/consumers';
import { Validator } from '@seriousme/openapi-schema-validator';
import test from 'ava';
import { createHttpHandler } from '../../../lib/gateway/index.ts';
import { OFFERED_OPERATIONS } from '../../../lib/gateway/operation.ts';
import { OPERATIONS } from '../../../lib/protocol/client/operations.ts';
import { ERROR_CODES, type ErrorCode } from '../../../lib/protocol/client/request.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { HttpCaller } from '../../support/http-caller.ts';
import { fail, interceptOnce, listen, startGateway } from './fixture.ts';

for (const rawValues of [false, true]) {
  test(`values keep their JSON, with rawValues ${rawValues}`, async (t) => {
    const { root, client } = await startGateway(t, { rawValues });
    for (const value of [
      '[18446744073709551615,-9223372036854775808,9007199254740993,1.5,1e+300,-0.0]',
      '9007199254740993',
      '{"__proto__":{"a":1},"constructor":"x","toJSON":1,"lease":"1.x","value":{"$bytes":"?"}}',
      '"12345678901234567890 \\n 😀 <b>"',
      'null',
    ]) {
      await root.ok('put', `{"key":"a","value":${value}}`);
      const { id } = await root.ok('queues/q/jobs', value);
      for (const [op, body] of Object.entries({
        get: { key: 'a' },
        txn: { then: [{ op: 'range', prefix: 'a' }] },
        cas: { key: 'a', expect: { absent: true }, value: 1 },
        'queue.get': { queue: 'q', job: id },
      })) {
        const reply = (await root.call(op, body)).text;
        t.true(reply.includes(`":${value}`), `${op}: ${reply}`);
      }
    }
    const typed = {
      $map: [
        [1, { $bytes: 'AQI=' }],
        [2, { $timestamp: '2030-01-31T12:00:00Z' }],
      ],
    };
    await root.ok('txn?typed', { then: [{ op: 'put', key: 'b', value: typed }] });
    t.deepEqual((await client.get<Map<number, unknown>>('b')).value?.get(1), Buffer.of(1, 2));
    t.deepEqual((await root.ok('get?typed', { key: 'b' })).value, typed);
    t.deepEqual((await root.ok('get', { key: 'b' })).value.$map[1], [
      2,
      '2030-01-31T12:00:00.000Z',
    ]);
    t.like(await root.ok('cas?typed', { key: 'b', expect: { value: typed }, value: 1 }), {
      swapped: true,
    });
    t.like(await root.ok('expire', { key: 'b', ttl: null }), { found: true });
  });
}

test('the jobs route takes its options from the query and Idempotency-Key', async (t) => {
  const { root } = await startGateway(t);
  const publish = () =>
    root.ok(
      'queues/a%2F%C3%A9/jobs?priority=5&delay=60000',
      { to: 'ada' },
      { headers: { 'Idempotency-Key': 'k' } },
    );
  const { id, added } = await publish();
  t.true(added);
  t.deepEqual(await publish(), { id, added: false });
  t.like((await root.ok('queue.get', { queue: 'a/é', job: id })).job, {
    priority: 5,
    state: 'delayed',
    value: { to: 'ada' },
  });
  await root.ok('queues/q/jobs?key=007&cron=0+3+*+*+*&timeZone=Europe/Oslo', 1);
  t.deepEqual((await root.ok('queue.get', { queue: 'q', key: '007' })).job.repeat, {
    cron: '0 3 * * *',
    timeZone: 'Europe/Oslo',
  });
});

test('a mistake gets its status and a message that names it', async (t) => {
  const { root, client } = await startGateway(t);
  const { lease } = await root.ok('lease.grant', { ttl: 60_000 });
  await root.ok('lease.revoke', { lease });
  await root.ok('queue.configure', { queue: 'full', maxBytes: 1 });
  const nest = (depth: number) => '['.repeat(depth) + ']'.repeat(depth);
  for (const [path, body, status, message] of [
    ['put', "{'key':1}", 400, /not valid JSON: Expected property name .* column 2/],
    ['put', '{"key":"a","key":"b","value":1}', 400, /duplicate field/],
    ['put', Buffer.from('{"key":"\xe9"}', 'latin1'), 400, /UTF-8/],
    ['put', '{"key":"\\ud800","value":1}', 400, /surrogate/],
    ['put', [], 400, /JSON object/],
    ['put', { key: 'a' }, 400, /value is missing/],
    ['put', { key: 'a', value: 1, session: null }, 400, /unknown argument "session"/],
    ['put', { key: 'a', value: 1, timeout: 0 }, 400, /timeout must be/],
    ['put?typed', { key: 'a', value: { $byte: '' } }, 400, /did you mean \$bytes/],
    ['put', { key: 'a', value: 'x'.repeat(1_100_000) }, 413, /limit/],
    ['put', undefined, 405, /requires POST/],
    ['get', { key: 'a', op: 'delete' }, 400, /unknown argument "op"/],
    ['get', { key: 'a', quorum: [1] }, 400, /unknown argument "quorum"/],
    ['channel.send', { channel: 'c', values: [1], sender: 1, number: 1 }, 400, /"sender"/],
    ['delete.range', '', 400, /no bounds/],
    ['queue.publsh', {}, 404, /did you mean \/v1\/queue\.publish/],
    ['member.remove', { node: 1 }, 404, /does not offer/],
    ['queues/q/jobs', '', 400, /body is empty/],
    ['queues/q/jobs', nest(600), 400, /nested/],
    ['queues/q/jobs', nest(50_000), 400, /nested/],
    ['queues/q/jobs', '9'.repeat(9000), 400, /^.{1,2000}as a string$/],
    ['queues/q/jobs?queue=other', 1, 400, /unknown query parameter "queue"/],
    ['queues/q/jobs?delay=5s', 1, 400, /integer/],
    ['queues/q/jobs?key=a&key=b', 1, 400, /repeated/],
    ['queues/%ff/jobs', 1, 400, /percent-encoded/],
    ['queues/full/jobs', '"large"', 429, /maxBytes/],
    ['queue.take', { queue: 'q', lease }, 400, /serial is missing/],
    ['queue.take', { queue: 'q', lease, serial: 1, wait: 9000 }, 410, /lease/],
    ['txn', { then: [{ op: 'queue.ack', queue: 'q', claim: 1, ids: [1] }] }, 409, /job/],
  ] as const) {
    const reply = await root.call(path, body);
    t.like(reply, { status, json: { ok: false, outcome: 'rejected' } }, `${path}: ${reply.text}`);
    t.regex(reply.json.message, message);
  }
  t.is((await root.call('put', {}, { headers: { 'Content-Encoding': 'gzip' } })).status, 415);
  t.is(await client.count(), 0);
});

test('the status is 504 exactly if the outcome is unknown', async (t) => {
  const { root, ownClient, log } = await startGateway(t);
  for (const code of Object.keys(ERROR_CODES) as ErrorCode[]) {
    for (const outcome of ['rejected', 'unknown'] as const) {
      void interceptOnce(ownClient, 'delete', () => fail(code, outcome));
      const { status, json, headers } = await root.call('delete', { key: 'a' });
      t.like(json, { code, outcome });
      t.is(status === 504, outcome === 'unknown');
      t.is('retry-after' in headers, status === 429 || status === 503);
    }
  }
  void interceptOnce(ownClient, 'delete', () => Promise.reject(new TypeError('a bug')));
  t.like(await root.call('delete', { key: 'a' }), { status: 504, json: { outcome: 'unknown' } });
  t.like(log.at(-1), { level: 'error', event: 'gateway.failed' });
});

test('the OpenAPI description is valid, and has every operation except administration', async (t) => {
  const description = await (await startGateway(t)).root.ok('openapi.json');
  t.deepEqual(await new Validator().validate(description), { valid: true });
  for (const [op, { role, touches }] of Object.entries(OPERATIONS)) {
    const needsSession = touches === 'sessions' || op.startsWith('lock.') || op === 'get.logged';
    const isOffered = role !== 'admin' && touches !== 'node' && !needsSession;
    t.deepEqual(
      [`/v1/${op}` in description.paths, OFFERED_OPERATIONS.has(op)],
      [isOffered, isOffered],
      op,
    );
  }
  t.like(description.paths['/v1/queue.take'].post.requestBody.content['application/json'].schema, {
    required: ['queue', 'lease', 'serial'],
    properties: { lease: { type: 'string' }, limit: { maximum: 1000, default: 1 } },
  });
});

test('createHttpHandler explains wrong arguments and a body that was already read', async (t) => {
  const { client, file, root } = await startGateway(t);
  t.throws(() => createHttpHandler({} as never, { tokens: file }), { message: /node\.client/ });
  t.throws(() => createHttpHandler(client, undefined as never), {
    message: /tokens must be the path/,
  });
  t.throws(() => createHttpHandler(client, { tokens: `${file}x` }), {
    message: /raftmq tokens add/,
  });
  t.throws(() => createHttpHandler(client, { tokens: file, cors: true } as never), {
    message: /unknown option cors/,
  });
  const handler = createHttpHandler(client, { tokens: file, logger: SILENT });
  t.teardown(handler.close);
  const port = await listen(
    t,
    (request, response) => void text(request).then(() => handler(request, response)),
  );
  const { status, json } = await new HttpCaller(port, root.token).call('get', { key: 'a' });
  t.is(status, 500);
  t.regex(json.message, /before body parsers/);
});

test('no write ignores Idempotency-Key', async (t) => {
  const { root } = await startGateway(t);
  const options = { headers: { 'Idempotency-Key': 'k' } };
  const job = { queue: 'q', values: [1] };
  for (const added of [true, false])
    t.like(await root.ok('queue.publish', job, options), { added });
  for (const [op, body] of [
    ['queue.publish', { ...job, once: 'other' }],
    ['increment', { key: 'a' }],
    ['channel.send', { channel: 'c', values: [1] }],
  ] as const) {
    const { status, json } = await root.call(op, body, options);
    t.is(status, 400);
    t.regex(json.message, /Idempotency-Key/);
  }
  t.like(await root.ok('get', { key: 'a' }, options), { found: false });
});

test('an Idempotency-Key with another value gets 422 on both routes, and once does not', async (t) => {
  const { root } = await startGateway(t);
  const options = { headers: { 'Idempotency-Key': 'k' } };
  const { id } = await root.ok('queues/q/jobs', { to: 'ada', n: 1 }, options);
  await root.ok('queue.purge', { queue: 'q' });
  for (const [path, body] of [
    ['queues/q/jobs', { to: 'bob', n: 1 }],
    ['queue.publish', { queue: 'q', values: [{ to: 'ada' }, { to: 'bob' }] }],
  ] as const) {
    const { status, json } = await root.call(path, body, options);
    t.deepEqual([status, json.outcome], [422, 'rejected']);
    t.regex(json.message, new RegExp(`published job ${id} with another value`));
  }
  t.deepEqual(await root.ok('queues/q/jobs', { n: 1, to: 'ada' }, options), { id, added: false });
  await root.ok('queues/q/jobs?once=minute-7', 1);
  t.like(await root.ok('queues/q/jobs?once=minute-7', 2), { added: false });
});

test('the error for a missing lease asks for a string', async (t) => {
  const { root } = await startGateway(t);
  t.regex((await root.call('queue.take', { queue: 'q' })).json.message, /pass the string/);
  t.regex((await root.call('lease.keep', { lease: null })).json.message, /pass the string/);
});
