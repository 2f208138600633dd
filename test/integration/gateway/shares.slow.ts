// biome-ignore-all lint/suspicious/noThenProperty: `then` is a branch of a transaction.
import { readFileSync, writeFileSync } from 'node:fs';
import test from 'ava';
import { HttpCaller } from '../../support/http-caller.ts';
import { eventually } from '../../support/wait.ts';
import { command } from '../cli/command.ts';
import { formatHead, interceptOnce, sendRaw, startGateway } from './fixture.ts';

const LEASE = { ttl: 3_600_000 };
const times = <T>(length: number, create: (i: number) => T) =>
  Array.from({ length }, (_, i) => create(i));

function formatPost(caller: HttpCaller, op: string, fields: object): string {
  const body = JSON.stringify(fields);
  return formatHead(caller, `POST /v1/${op}`, `Content-Length: ${body.length}`) + body;
}

test('the share of leases holds for concurrent requests, a new gateway and a restarted node', async (t) => {
  const { root, addToken, addGateway, cluster, client } = await startGateway(t, {
    settings: { 'client.leases': 16 },
  });
  const replies = await Promise.all(times(40, () => root.call('lease.grant', LEASE)));
  const leases = replies.flatMap(({ json }) => json.lease ?? []);
  t.is(leases.length, 6);
  await cluster.stop(1);
  await cluster.boot(1);
  const again = new HttpCaller(await addGateway(), root.token);
  t.like(await again.call('lease.grant', LEASE), {
    status: 503,
    json: { code: 'BUSY', limit: 'client.leases' },
  });
  await again.ok('lease.revoke', { lease: leases[0] });
  await again.ok('lease.grant', LEASE);
  for (const name of 'abcdef') {
    const caller = addToken(name, 'work:q');
    await Promise.all(times(8, () => caller.call('lease.grant', LEASE)));
  }
  t.is((await client.listLeases()).length, 12);
});

test('a token creates only its share of the queues, with any operation', async (t) => {
  const { root, addToken, removeToken, client, cluster } = await startGateway(t);
  const caller = addToken('tenant', 'manage:t-*', 'publish:named');
  const publish = (queue: string, more = {}) => ({
    op: 'queue.publish',
    queue,
    values: [1],
    ...more,
  });
  for (let i = 0; i < 30; i++)
    await caller.ok('txn', { then: times(125, (j) => publish(`t-${i}-${j}`)) });
  await cluster.stop(1);
  await cluster.boot(1);
  for (const path of ['queues/t-new/jobs', 'queue.configure', 'queue.pause'])
    t.regex((await caller.call(path, { queue: 't-new' })).json.message, /has created 3750/);
  t.is((await caller.call('txn', { else: [publish('t-new', { owner: 1 })] })).status, 400);
  await caller.ok('queue.delete', { queue: 't-0-0' });
  for (const more of [{}, { key: 'k' }]) {
    t.is((await caller.call('txn', { then: [publish('t-a', more), publish('t-b')] })).status, 413);
    t.like(await caller.ok('queue.info', { queue: 't-a' }), { found: false });
  }
  for (const queue of ['t-new', 't-0-1', 'named']) await caller.ok(`queues/${queue}/jobs`, 1);
  await root.ok('queues/other/jobs', 1);
  await client.queue('own').publish(1);
  // The only token has no share, and a token that is added later still gets one.
  removeToken('root');
  await eventually(() => caller.ok('queues/t-alone/jobs', 1));
  await caller.ok('txn', { then: [publish('t-a'), publish('t-b')] });
  t.is((await caller.call('txn', { then: [publish('t-c', { owner: 1 })] })).status, 400);
  await addToken('later', 'publish:*').ok('queues/later/jobs', 1);
  t.is((await caller.call('queues/t-c/jobs', 1)).status, 413);
});

test('waiting callers leave the application room for its takes', async (t) => {
  const { root, client } = await startGateway(t, { settings: { 'client.pendingRequests': 8 } });
  const take = (lease: number, wait: number) =>
    client.request('queue.take', { queue: 'q', lease, wait }, { builtIn: true });
  for (let i = 0; i < 8; i++) {
    const { lease } = await root.ok('lease.grant', LEASE);
    // Unlike the short takes of a gateway, these never free a place.
    take(Number.parseInt(lease, 10), 600_000).catch(() => {});
  }
  t.like(await take((await client.grantLease(LEASE.ttl)).lease, 10), { claim: null });
  const { lease } = await root.ok('lease.grant', LEASE);
  t.like(await root.call('queue.take', { queue: 'q', lease, serial: 1, wait: 20_000 }), {
    status: 503,
    json: { code: 'BUSY', limit: 'client.pendingRequests' },
  });
});

test('a worker renews its lease while other tokens fill the gateway', async (t) => {
  const { root, addToken } = await startGateway(t, { capacity: { requests: 8, bytes: 1 << 20 } });
  const { lease } = await root.ok('lease.grant', LEASE);
  for (const name of 'abcd') {
    const caller = addToken(name, 'read:');
    await Promise.all(times(2, () => caller.stream('watch')));
  }
  t.is((await root.call('lease.keep', { lease })).status, 200);
});

test.serial('the requests of a worker overtake waiting uploads', async (t) => {
  const { root, ownClient } = await startGateway(t);
  const { lease } = await root.ok('lease.grant', LEASE);
  await root.ok('queue.publish', { queue: 'q', values: [1, 2, 3] });
  const value = Buffer.alloc(1_000_000);
  const overtake = async (op: string, body: object) => {
    let uploads: Promise<{ index: number }>[] = [];
    void interceptOnce(ownClient, op, (send) => {
      uploads = times(12, () => ownClient.put('a', value));
      return send();
    });
    const reply = await root.ok(op, body);
    t.true(
      (await Promise.all(uploads)).some(({ index }) => index > reply.index),
      op,
    );
    return reply;
  };
  const { claim, jobs } = await overtake('queue.take', { queue: 'q', lease, serial: 1, limit: 3 });
  const job = (i: number) => ({ queue: 'q', claim, ids: [jobs[i].id] });
  await overtake('lease.keep', { lease });
  await overtake('queue.ack', job(0));
  await overtake('queue.release', { ...job(1), as: 'retry' });
  await overtake('txn', { then: [{ op: 'queue.ack', ...job(2) }] });
});

test.serial('requests do not wait until the uploads of another token are parsed', async (t) => {
  const { root, addToken, ownClient, port, counts } = await startGateway(t);
  const uploader = addToken('uploader', 'write:');
  const { lease } = await root.ok('lease.grant', LEASE);
  const value = 'x'.repeat(300_000);
  const requests = [
    ...times(12, () => formatPost(uploader, 'put', { key: 'upload', value })),
    formatPost(root, 'put', { key: 'other', value }),
    formatPost(root, 'lease.keep', { lease }),
  ];
  const connections = requests.map((text) => sendRaw(t, port, text.slice(0, -1)));
  await eventually(() => counts.requests === 1 + requests.length);
  await root.ok('put', { key: 'earlier', value });
  const order: unknown[] = [];
  const send = ownClient.request.bind(ownClient);
  ownClient.request = (op, args, options) => {
    order.push(args?.['key'] ?? op);
    return send(op, args, options);
  };
  // All bodies end in the same turn of the event loop.
  for (const { socket } of connections) socket.write('}');
  await eventually(() => connections.every(({ received }) => received.startsWith('HTTP/1.1 200')));
  t.deepEqual(order.slice(-6), Array(6).fill('upload'));
});

test('a pipelined request does not overtake the large one before it', async (t) => {
  const { root, port, client } = await startGateway(t);
  const values = ['x'.repeat(20_000), 'last'];
  const text = values.map((value) => formatPost(root, 'put', { key: 'a', value })).join('');
  const connection = sendRaw(t, port, text);
  await eventually(() => connection.received.match(/HTTP\/1.1 200/g)?.length === 2);
  t.like(await client.get('a'), { value: 'last' });
});

test('a waiting worker gets a retryable error when its grants change', async (t) => {
  const { root, file, counts } = await startGateway(t);
  const { lease } = await root.ok('lease.grant', LEASE);
  const taking = root.call('queue.take', { queue: 'q', lease, serial: 1, wait: 25_000 });
  await eventually(() => counts.requests === 2);
  writeFileSync(file, readFileSync(file, 'utf8').replace('send:*', 'send:news'));
  t.is((await taking).status, 503);
});

test('tokens update replaces the grants, and keeps the leases and idempotency keys', async (t) => {
  const { root, file } = await startGateway(t);
  const publish = () => root.ok('queues/q/jobs', 1, { headers: { 'Idempotency-Key': 'order-7' } });
  const [{ id }, { lease }] = [await publish(), await root.ok('lease.grant', LEASE)];
  await command('tokens', 'update', 'root', '--tokens', file, '--allow', 'manage:q').finish();
  await eventually(async () => (await root.call('get', { key: 'a' })).status === 403);
  t.deepEqual(await publish(), { id, added: false });
  await root.ok('lease.keep', { lease });
});

test('an invalid entry stops only its token, at a reload and at a start', async (t) => {
  const { root, addToken, addGateway, gateway, file, port, log } = await startGateway(t);
  const callers = [root, addToken('typo', 'read:a'), addToken('stolen', 'read:')];
  writeFileSync(file, readFileSync(file, 'utf8').replace('read:a', 'raed:a'));
  await command('tokens', 'remove', 'stolen', '--tokens', file).finish();
  const getStatuses = (at: number) =>
    Promise.all(
      callers.map(
        async ({ token }) => (await new HttpCaller(at, token).call('get', { key: 'a' })).status,
      ),
    );
  await eventually(async () => `${await getStatuses(port)}` === '200,503,401');
  t.deepEqual(await getStatuses(await addGateway()), [200, 503, 401]);
  t.true(gateway.hasInvalidTokens);
  t.regex(JSON.stringify(log), /the token typo has an invalid grant/);
  await command('tokens', 'update', 'typo', '--tokens', file, '--allow', 'read:a').finish();
  t.deepEqual(await getStatuses(port), [200, 200, 401]);
  t.false(gateway.hasInvalidTokens);
});
