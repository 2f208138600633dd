import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { Subscriber, XSubscriber } from 'zeromq';
import { type AdminSources, adminRoutes } from '../../../lib/server/http/routes.ts';
import { openHttp } from '../../../lib/server/http/server.ts';
import { TransportError } from '../../../lib/util/errors.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { eventually, withTimeout } from '../../support/wait.ts';
import { addresses, open, openAll, reader, text } from './network-fixture.ts';
import { dialAndHandshake } from './zmtp.ts';

const BODY = Buffer.from('body');

test('an event reaches a subscriber of a prefix of its topic', async (t) => {
  const nodes = await addresses(1);
  const node = await open(t, nodes);
  const subscriber = createSubscriber(t, nodes[0]?.events ?? '', 'kv.orders/');
  await eventually(() => node.hasSubscriber('kv.orders/1'), 'the subscription did not arrive');
  node.publish('kv.other', BODY);
  node.publish('kv.orders/é', BODY);
  t.deepEqual(text(await withTimeout(subscriber.receive(), 'no event')), ['kv.orders/é', 'body']);
});

test('hasSubscriber follows the subscriptions, and is always true for heartbeats', async (t) => {
  const nodes = await addresses(1);
  const node = await open(t, nodes);
  t.false(node.hasSubscriber('kv.a'));
  const [one, two] = [0, 1].map(() => createSubscriber(t, nodes[0]?.events ?? '', 'kv.'));
  await eventually(() => node.hasSubscriber('kv.a'), 'the subscription did not arrive');
  t.false(node.hasSubscriber('raft.role'));
  one?.subscribe('raft.');
  await eventually(() => node.hasSubscriber('raft.role'), 'the subscription did not arrive');
  one?.close();
  await eventually(
    () => !node.hasSubscriber('raft.role'),
    'the subscription of the closed socket remains',
  );
  t.true(node.hasSubscriber('kv.a'), 'the second subscriber remains');
  two?.unsubscribe('kv.');
  await eventually(() => !node.hasSubscriber('kv.a'), 'the cancelled subscription remains');
  t.true(node.hasSubscriber('raft.heartbeat'));
});

test('a subscriber that does not read does not block the others', async (t) => {
  const nodes = await addresses(1);
  const node = await open(t, nodes);
  const stuck = await dialAndHandshake(t, nodes[0]?.events ?? '', 'SUB');
  stuck.pause();
  stuck.write(Buffer.from([0, 4, 1, ...Buffer.from('kv.')]));
  const healthySubscriber = createSubscriber(t, nodes[0]?.events ?? '', 'kv.', 'end');
  await eventually(
    () => node.hasSubscriber('kv.a') && node.hasSubscriber('end'),
    'no subscriptions',
  );
  const large = Buffer.alloc(4 << 10);
  let receivedCount = 0;
  let lastTopic = '';
  const done = (async () => {
    for await (const [topic] of healthySubscriber) {
      lastTopic = String(topic);
      if (lastTopic === 'end') return;
      receivedCount++;
    }
  })();
  const count = 10_000;
  for (let i = 0; i < count; i++) {
    node.publish('kv.a', large);
    // Publish a realistic burst, then let the healthy subscriber catch up.
    if (i % 50 === 49)
      await eventually(() => receivedCount > i - 500, 'the healthy subscriber stalled');
  }
  node.publish('end', BODY);
  await withTimeout(done, 'the healthy subscriber stalled');
  t.is(receivedCount, count, 'the healthy subscriber loses nothing');
});

test('the event port ignores oversized subscriptions and other XSUB messages', async (t) => {
  const nodes = await addresses(1);
  const node = await open(t, nodes);
  const xsub = new XSubscriber({ linger: 0 });
  t.teardown(() => xsub.close());
  xsub.connect(nodes[0]?.events ?? '');
  await xsub.send('neither a subscription nor a cancellation');
  await xsub.send(['a message', 'of two frames']);
  await xsub.send(Buffer.concat([Buffer.from([1]), Buffer.alloc(2000, 'x')]));
  await xsub.send('\x01done');
  await eventually(() => node.hasSubscriber('done'), 'the last subscription did not arrive');
  t.false(node.hasSubscriber('kv.a'));
  t.false(node.hasSubscriber('x'.repeat(2000)));
});

test('a node receives the heartbeats and roles of all peers, and no other events', async (t) => {
  const [one, two, three] = await openAll(t, await addresses(3));
  const heartbeats = reader((one as NonNullable<typeof one>).heartbeats);
  const received = new Set<string>();
  // A subscriber cannot know when its subscription has arrived, so publish repeatedly.
  const timer = setInterval(() => {
    for (const [id, node] of [two, three].entries()) {
      node?.publish('raft.leader', Buffer.from('not a heartbeat'));
      node?.publish('raft.role', Buffer.from('changed'));
      node?.publish('raft.heartbeat', Buffer.from(`of ${id + 2}`));
    }
  }, 5);
  t.teardown(() => clearInterval(timer));
  while (received.size < 3) received.add(text(await heartbeats.next()).join(' '));
  t.deepEqual([...received].sort(), [
    'raft.heartbeat of 2',
    'raft.heartbeat of 3',
    'raft.role changed',
  ]);
});

function createSubscriber(
  t: { teardown(end: () => void): void },
  endpoint: string,
  ...prefixes: readonly string[]
): Subscriber {
  const subscriber = new Subscriber({ linger: 0 });
  t.teardown(() => subscriber.close());
  subscriber.connect(endpoint);
  subscriber.subscribe(...prefixes);
  return subscriber;
}

const LEADER_STATUS = { node: 1, cluster: 'local', role: 'leader', term: 3, leader: 1, commit: 9 };

const SOURCES: AdminSources = {
  status: () => LEADER_STATUS,
  healthy: () => true,
  metrics: async () => ({}),
  live: () => [{ name: 'loop', failure: null }],
  ready: () => [],
};

async function startHttpServer(
  t: ExecutionContext,
  sources: Partial<AdminSources> = {},
): Promise<string> {
  const server = await openHttp(
    'http://127.0.0.1:0',
    adminRoutes({ ...SOURCES, ...sources }),
    SILENT,
  );
  t.teardown(server.close);
  return server.address;
}

test('/health returns 200 while the node knows a leader, and 503 otherwise', async (t) => {
  let healthy = true;
  const address = await startHttpServer(t, { healthy: () => healthy });
  const okReply = await fetch(`${address}/health`);
  t.is(okReply.status, 200);
  t.deepEqual(await okReply.json(), { healthy: true, node: 1, role: 'leader', term: 3, leader: 1 });
  healthy = false;
  const errorReply = await fetch(`${address}/health`);
  t.is(errorReply.status, 503);
  t.like(await errorReply.json(), { healthy: false, node: 1 });
});

test('/status returns the same fields as the status operation', async (t) => {
  const address = await startHttpServer(t);
  const reply = await fetch(`${address}/status?pretty=1`);
  t.is(reply.headers.get('content-type'), 'application/json');
  t.deepEqual(await reply.json(), LEADER_STATUS);
});

test('/readyz and /livez report whether all checks pass, with the reason for a failure', async (t) => {
  const ready = [
    { name: 'disk', failure: null },
    { name: 'leader', failure: 'there is none' },
  ];
  const address = await startHttpServer(t, { ready: () => ready });
  const get = async (path: string) => {
    const reply = await fetch(address + path);
    return [reply.status, await reply.text()];
  };
  const failureReport = '[+]disk ok\n[-]leader failed: there is none\nreadyz check failed\n';
  t.deepEqual(await get('/readyz'), [503, failureReport]);
  t.deepEqual(await get('/readyz?exclude=leader'), [200, 'ok']);
  t.deepEqual(await get('/livez'), [200, 'ok']);
  t.deepEqual(await get('/livez?verbose'), [200, '[+]loop ok\nlivez check passed\n']);
});

test('the HTTP server returns 404 for other paths and 405 for other methods', async (t) => {
  const address = await startHttpServer(t);
  t.is((await fetch(`${address}/`)).status, 404);
  const posted = await fetch(`${address}/status`, { method: 'POST', body: 'x' });
  t.is(posted.status, 405);
  t.is(posted.headers.get('allow'), 'GET, HEAD');
  t.is((await fetch(`${address}/health`, { method: 'HEAD' })).status, 200);
});

test('an HTTP port in use causes a TransportError with the address and the setting', async (t) => {
  const address = await startHttpServer(t);
  const error = await t.throwsAsync(openHttp(address, adminRoutes(SOURCES), SILENT), {
    instanceOf: TransportError,
  });
  t.regex(
    error.message,
    new RegExp(`cannot listen on ${address} .*\`http\`.*: the port is in use`),
  );
});

test('the HTTP server closes a connection whose request never completes', async (t) => {
  const { address, close } = await openHttp(
    'http://127.0.0.1:0',
    adminRoutes(SOURCES),
    SILENT,
    200,
  );
  t.teardown(close);
  const partialRequests = [
    '',
    'GET /health HT',
    'GET /health HTTP/1.1\r\nhost: a\r\ncontent-length: 9\r\n\r\n1',
  ];
  const closed = partialRequests.map(async (text) => {
    const client = connect(Number(new URL(address).port), '127.0.0.1', () => client.write(text));
    // The close is a reset if the text arrives only after the server's timeout.
    await once(client.resume(), 'close').catch((error) => t.regex(error.code, /ECONNRESET|EPIPE/));
  });
  const timeout = setTimeout(10_000, 'not closed', { ref: false });
  t.is(await Promise.race([Promise.all(closed).then(() => 'closed'), timeout]), 'closed');
});

test('closing the HTTP server does not wait for idle or incomplete connections', async (t) => {
  const server = await openHttp('http://127.0.0.1:0', adminRoutes(SOURCES), SILENT);
  const idle = connect(Number(new URL(server.address).port), '127.0.0.1');
  idle.on('error', () => {}); // The server is expected to close the connection mid-request.
  const connected = new Promise((resolve) => idle.once('connect', resolve));
  await connected;
  idle.write('GET /status HTTP/1.1\r\nHost: x\r\n');
  const disconnected = new Promise((resolve) => idle.once('close', resolve));
  await fetch(`${server.address}/status`);
  await server.close();
  await disconnected;
  await t.throwsAsync(fetch(`${server.address}/status`));
});
