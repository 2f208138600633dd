// biome-ignore-all lint/suspicious/noThenProperty: `then` is a branch of a transaction.
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import test from 'ava';
import { createHttpHandler } from '../../../lib/gateway/index.ts';
import { ProblemLog } from '../../../lib/gateway/reload.ts';
import { createLogger, SILENT } from '../../../lib/util/logger.ts';
import { HttpCaller } from '../../support/http-caller.ts';
import { eventually } from '../../support/wait.ts';
import { formatHead, interceptOnce, listen, sendRaw, startGateway } from './fixture.ts';

test('a request without a valid token gets 401 before it has sent its body', async (t) => {
  const { port, root, file } = await startGateway(t);
  const { sha256 } = JSON.parse(readFileSync(file, 'utf8')).tokens[0];
  for (const token of ['', sha256, `${root.token}x`]) {
    const connection = sendRaw(
      t,
      port,
      formatHead(
        new HttpCaller(port, token),
        `POST /v1/put?token=${root.token}`,
        'Content-Length: 99',
      ),
    );
    await eventually(() => connection.received.includes('"UNAUTHORIZED"'));
    t.regex(connection.received, /^HTTP\/1.1 401 .*WWW-Authenticate: Bearer.*Connection: close/s);
  }
});

test('each grant allows its own operations, and no others', async (t) => {
  const { addToken } = await startGateway(t);
  const [key, queue] = [{ key: 'a' }, { queue: 'a' }];
  const claim = { ...queue, claim: 1, ids: [1] };
  const managed = 'configure retry purge pause resume delete info dead'.split(' ');
  const requests: (readonly [string, unknown, string])[] = [
    ['get', key, 'read write'],
    ['range', { from: 'a', to: 'b' }, 'read write'],
    ['changes', { since: 0, prefix: 'a' }, 'read write'],
    ['watch?prefix=a', undefined, 'read write'],
    ['put', { ...key, value: 1 }, 'write'],
    ['cas', { ...key, expect: { rev: 1 }, value: 1 }, 'write'],
    ['expire', { ...key, ttl: null }, 'write'],
    ...['increment', 'delete'].map((op) => [op, key, 'write'] as const),
    ['delete.range', { prefix: 'a' }, 'write'],
    ['txn', { else: [{ op: 'delete', ...key }] }, 'write'],
    ['txn', { if: [{ ...key, expect: { absent: true } }] }, 'read write'],
    ['lease.grant', { ttl: 9000 }, 'write work manage'],
    ['queues/a/jobs', 1, 'publish manage'],
    ['queue.ack', claim, 'work manage'],
    ['queue.release', { ...claim, as: 'dead' }, 'work manage'],
    ...managed.map((op) => [`queue.${op}`, queue, 'manage'] as const),
    ...['queue.get', 'queue.remove'].map((op) => [op, { ...queue, ...key }, 'manage'] as const),
    ['queue.jobs', { ...queue, state: 'ready' }, 'manage'],
    ['channel.send', { channel: 'a', values: [1] }, 'send'],
    ['channels/a', undefined, 'subscribe'],
    ...['watch', 'watch?prefix=', 'channels/ab'].map((path) => [path, undefined, ''] as const),
    ...['lease.list', 'queue.list', 'range', 'queues/ab/jobs'].map(
      (path) => [path, {}, ''] as const,
    ),
  ];
  for (const kind of ['read', 'write', 'publish', 'work', 'manage', 'send', 'subscribe']) {
    const caller = addToken(kind, `${kind}:a`);
    for (const [path, body, allowed] of requests) {
      const response = await caller.open(path, body);
      t.is(response.destroy().statusCode, allowed.includes(kind) ? 200 : 403, `${kind}: ${path}`);
    }
  }
});

test('a lease works only for its token, on every gateway', async (t) => {
  const { addToken, root, client, file } = await startGateway(t);
  const owner = addToken('owner', 'write:a');
  const { lease } = await owner.ok('lease.grant', { ttl: 60_000 });
  await owner.ok('put', { key: 'a', value: 1, lease });
  const { lease: id } = await root.ok('get', { key: 'a' });
  t.is(id, Number.parseInt(lease, 10));
  const [, signature] = (await root.ok('lease.grant', { ttl: 60_000 })).lease.split('.');
  for (const foreign of [lease, id, `${id}`, `${id}.${signature}`]) {
    const step = { key: 'b', value: 1, lease: foreign };
    for (const op of ['lease.keep', 'lease.get', 'lease.revoke'])
      t.is((await root.call(op, { lease: foreign })).status, 403);
    t.is((await root.call('put', step)).status, 403);
    t.is(
      (await root.call('txn', { else: [{ op: 'cas', expect: { rev: 1 }, ...step }] })).status,
      403,
    );
    t.is((await root.call('queue.take', { queue: 'q', serial: 1, lease: foreign })).status, 403);
  }
  await client.put('hidden', 1, { lease: id });
  const handler = createHttpHandler(client, { tokens: file, logger: SILENT });
  t.teardown(handler.close);
  const reply = await new HttpCaller(await listen(t, handler), owner.token).ok('lease.get', {
    lease,
  });
  t.deepEqual([reply.lease, reply.keys], [lease, ['a']]);
});

test('removing a token ends its streams, takes and uploads, and no others', async (t) => {
  const { addToken, removeToken, root, port, ownClient } = await startGateway(t);
  const caller = addToken('old', 'write:', 'work:q', 'subscribe:c');
  const upload = sendRaw(t, port, formatHead(caller, 'POST /v1/put', 'Content-Length: 99'));
  const [streams, kept] = [
    [await caller.stream('watch'), await caller.stream('channels/c')],
    await root.stream('watch'),
  ];
  const { lease } = await caller.ok('lease.grant', { ttl: 60_000 });
  const take = caller.call('queue.take', { queue: 'q', lease, serial: 1, wait: 25_000 });
  await interceptOnce(ownClient, 'queue.take');
  removeToken('old');
  for (const { ended, events } of streams) {
    await ended;
    t.regex(`${events[0]?.event} ${events[0]?.data}`, /^error .*the token old was removed/);
  }
  t.is((await take).status, 401);
  await eventually(() => upload.received.includes(' 401 '));
  t.is((await caller.call('get', { key: 'a' })).status, 401);
  await root.ok('put', { key: 'a', value: 1 });
  await eventually(() => kept.events[0]?.data?.includes('"key":"a"') === true);
});

for (const [problem, damage] of Object.entries({
  damaged: (file: string) => writeFileSync(file, '{'),
  empty: (file: string) => writeFileSync(file, ''),
  missing: rmSync,
})) {
  test(`no token works while the token file is ${problem}`, async (t) => {
    const { root, file, log, gateway } = await startGateway(t);
    const content = readFileSync(file, 'utf8');
    const stream = await root.stream('watch');
    damage(file);
    await stream.ended;
    t.is((await root.call('get', { key: 'a' })).status, 503);
    t.is(gateway.findProblem(), 'the token file is unreadable');
    writeFileSync(file, `\ufeff${content.replaceAll('\n', '\r\n')}`);
    await eventually(() => root.ok('get', { key: 'a' }));
    t.is(log.filter(({ event }) => event === 'gateway.unreadable').length, 1);
  });
}

test("destructive requests are logged with the token's name, and never with the token", async (t) => {
  const { root, log, port } = await startGateway(t);
  await root.ok('put', { key: 'a', value: 1 });
  await root.ok('queue.purge', { queue: 'q' }, { headers: { 'X-Forwarded-For': '192.0.2.7' } });
  t.like(log.at(-1), { address: '127.0.0.1', forwardedFor: '192.0.2.7' });
  await root.ok('queue.pause', { queue: 'q', group: 'g', for: 5 });
  await root.ok('txn', { else: [{ op: 'delete.range', prefix: 'a\n' }] });
  await new HttpCaller(port, `${root.token}x`).call(`get?token=${root.token}`, {});
  t.deepEqual(
    log
      .filter(({ event }) => event === 'gateway.audit')
      .map(({ token, op, args, txn }) => [token, op, args, txn]),
    [
      ['root', 'queue.purge', '{"queue":"q"}', undefined],
      ['root', 'queue.pause', '{"queue":"q","group":"g","for":5}', undefined],
      ['root', 'delete.range', '{"prefix":"a\\n"}', 'else'],
    ],
  );
  t.like(log.at(-1), { event: 'gateway.error', status: 401 });
  t.false(JSON.stringify(log).includes(root.token));
});

test('the problem of a file is logged again for as long as it lasts', (t) => {
  let count = 0;
  const log = new ProblemLog(
    createLogger(() => count++),
    'token',
  );
  log.update('damaged', 0);
  for (const nowMs of [1000, 3_600_000]) log.update(undefined, nowMs);
  log.update(null, 7_200_000);
  t.is(count, 2);
});
