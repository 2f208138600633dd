import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { Subscriber, XSubscriber } from 'zeromq';
import { type AdminSources, adminRoutes } from '../../../lib/server/http/routes.ts';
import { openHttp } from '../../../lib/server/http/server.ts';
import { TransportError } from '../../../lib/util/errors.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import {
  addresses,
  eventually,
  open,
  openAll,
  reader,
  text,
  withTimeout,
} from './network-fixture.ts';
import { shakeHands } from './zmtp.ts';

const BODY = Buffer.from('body');

test('an event reaches who subscribed to a prefix of its topic', async (t) => {
  const all = await addresses(1);
  const node = await open(t, all);
  const subscriber = subscribed(t, all[0]?.events ?? '', 'kv.orders/');
  await eventually(() => node.hasSubscriber('kv.orders/1'), 'the subscription did not arrive');
  node.publish('kv.other', BODY);
  node.publish('kv.orders/é', BODY);
  t.deepEqual(text(await withTimeout(subscriber.receive(), 'no event')), ['kv.orders/é', 'body']);
});

test('nothing is wanted while nobody is there to want it, but beats', async (t) => {
  const all = await addresses(1);
  const node = await open(t, all);
  t.false(node.hasSubscriber('kv.a'));
  const [one, two] = [0, 1].map(() => subscribed(t, all[0]?.events ?? '', 'kv.'));
  await eventually(() => node.hasSubscriber('kv.a'), 'the subscription did not arrive');
  t.false(node.hasSubscriber('raft.role'));
  one?.subscribe('raft.');
  await eventually(() => node.hasSubscriber('raft.role'), 'the subscription did not arrive');
  one?.close();
  await eventually(() => !node.hasSubscriber('raft.role'), 'who left is still there');
  t.true(node.hasSubscriber('kv.a'), 'the other is still there');
  two?.unsubscribe('kv.');
  await eventually(() => !node.hasSubscriber('kv.a'), 'the cancelled subscription is still there');
  t.true(node.hasSubscriber('raft.heartbeat'));
});

test('a subscriber that reads nothing loses events; nobody waits for it', async (t) => {
  const all = await addresses(1);
  const node = await open(t, all);
  const stuck = await shakeHands(t, all[0]?.events ?? '', 'SUB');
  stuck.pause();
  stuck.write(Buffer.from([0, 4, 1, ...Buffer.from('kv.')]));
  const reading = subscribed(t, all[0]?.events ?? '', 'kv.', 'end');
  await eventually(
    () => node.hasSubscriber('kv.a') && node.hasSubscriber('end'),
    'no subscriptions',
  );
  const large = Buffer.alloc(4 << 10);
  let read = 0;
  let last = '';
  const done = (async () => {
    for await (const [topic] of reading) {
      last = String(topic);
      if (last === 'end') return;
      read++;
    }
  })();
  const count = 10_000;
  for (let i = 0; i < count; i++) {
    node.publish('kv.a', large);
    // as many as a node would publish in one go, then the other gets the time to read them
    if (i % 50 === 49) await eventually(() => read > i - 500, 'the other waits');
  }
  node.publish('end', BODY);
  await withTimeout(done, 'the other waits');
  t.is(read, count, 'who keeps up loses nothing');
});

test('subscriptions that no topic could match, and messages from below, are ignored', async (t) => {
  const all = await addresses(1);
  const node = await open(t, all);
  const strange = new XSubscriber({ linger: 0 });
  t.teardown(() => strange.close());
  strange.connect(all[0]?.events ?? '');
  await strange.send('neither a subscription nor a cancellation');
  await strange.send(['a message', 'of two frames']);
  await strange.send(Buffer.concat([Buffer.from([1]), Buffer.alloc(2000, 'x')]));
  await strange.send('\x01done');
  await eventually(() => node.hasSubscriber('done'), 'the last one did not arrive');
  t.false(node.hasSubscriber('kv.a'));
  t.false(node.hasSubscriber('x'.repeat(2000)));
});

test('beats of all peers arrive, and only beats', async (t) => {
  const [one, two, three] = await openAll(t, await addresses(3));
  const beats = reader((one as NonNullable<typeof one>).heartbeats);
  const heard = new Set<string>();
  // a subscription is on its way for a while, and nobody tells when it has arrived
  const timer = setInterval(() => {
    for (const [id, node] of [two, three].entries()) {
      node?.publish('raft.role', Buffer.from('no beat'));
      node?.publish('raft.heartbeat', Buffer.from(`of ${id + 2}`));
    }
  }, 5);
  t.teardown(() => clearInterval(timer));
  while (heard.size < 2) heard.add(text(await beats.next()).join(' '));
  t.deepEqual([...heard].sort(), ['raft.heartbeat of 2', 'raft.heartbeat of 3']);
});

function subscribed(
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

const LEADING = { node: 1, cluster: 'local', role: 'leader', term: 3, leader: 1, commit: 9 };

const SOURCES: AdminSources = {
  status: () => LEADING,
  healthy: () => true,
  metrics: async () => ({}),
  live: () => [{ name: 'loop', failure: null }],
  ready: () => [],
};

async function endpoint(t: ExecutionContext, sources: Partial<AdminSources> = {}): Promise<string> {
  const opened = await openHttp(
    'http://127.0.0.1:0',
    adminRoutes({ ...SOURCES, ...sources }),
    SILENT,
  );
  t.teardown(opened.close);
  return opened.address;
}

test('/health is 200 while the node knows a leader, and 503 otherwise', async (t) => {
  let healthy = true;
  const address = await endpoint(t, { healthy: () => healthy });
  const well = await fetch(`${address}/health`);
  t.is(well.status, 200);
  t.deepEqual(await well.json(), { healthy: true, node: 1, role: 'leader', term: 3, leader: 1 });
  healthy = false;
  const ill = await fetch(`${address}/health`);
  t.is(ill.status, 503);
  t.like(await ill.json(), { healthy: false, node: 1 });
});

test('/status shows what the request `status` answers', async (t) => {
  const address = await endpoint(t);
  const reply = await fetch(`${address}/status?pretty=1`);
  t.is(reply.headers.get('content-type'), 'application/json');
  t.deepEqual(await reply.json(), LEADING);
});

test('/readyz says whether all checks pass, and why not', async (t) => {
  const ready = [
    { name: 'disk', failure: null },
    { name: 'leader', failure: 'there is none' },
  ];
  const address = await endpoint(t, { ready: () => ready });
  const told = async (path: string) => {
    const reply = await fetch(address + path);
    return [reply.status, await reply.text()];
  };
  const listed = '[+]disk ok\n[-]leader failed: there is none\nreadyz check failed\n';
  t.deepEqual(await told('/readyz'), [503, listed]);
  t.deepEqual(await told('/readyz?exclude=leader'), [200, 'ok']);
  t.deepEqual(await told('/livez'), [200, 'ok']);
  t.deepEqual(await told('/livez?verbose'), [200, '[+]loop ok\nlivez check passed\n']);
});

test('other paths and methods are told what there is', async (t) => {
  const address = await endpoint(t);
  t.is((await fetch(`${address}/`)).status, 404);
  const posted = await fetch(`${address}/status`, { method: 'POST', body: 'x' });
  t.is(posted.status, 405);
  t.is(posted.headers.get('allow'), 'GET, HEAD');
  t.is((await fetch(`${address}/health`, { method: 'HEAD' })).status, 200);
});

test('a port in use is a TransportError that names the address and the setting', async (t) => {
  const address = await endpoint(t);
  const error = await t.throwsAsync(openHttp(address, adminRoutes(SOURCES), SILENT), {
    instanceOf: TransportError,
  });
  t.regex(
    error.message,
    new RegExp(`cannot listen on ${address} .*\`http\`.*: the port is in use`),
  );
});

test('a client that never ends its request is closed, whatever it has sent', async (t) => {
  const { address, close } = await openHttp(
    'http://127.0.0.1:0',
    adminRoutes(SOURCES),
    SILENT,
    200,
  );
  t.teardown(close);
  const begun = [
    '',
    'GET /health HT',
    'GET /health HTTP/1.1\r\nhost: a\r\ncontent-length: 9\r\n\r\n1',
  ];
  const closed = begun.map(async (text) => {
    const client = connect(Number(new URL(address).port), '127.0.0.1', () => client.write(text));
    client.resume();
    await once(client, 'close');
  });
  const late = setTimeout(10_000, 'not closed', { ref: false });
  t.is(await Promise.race([Promise.all(closed).then(() => 'closed'), late]), 'closed');
});

test('closing does not wait for clients that keep their connection or say nonsense', async (t) => {
  const opened = await openHttp('http://127.0.0.1:0', adminRoutes(SOURCES), SILENT);
  const idle = connect(Number(new URL(opened.address).port), '127.0.0.1');
  idle.on('error', () => {}); // it is closed in mid-sentence, which is the point
  const spoke = new Promise((resolve) => idle.once('connect', resolve));
  await spoke;
  idle.write('GET /status HTTP/1.1\r\nHost: x\r\n');
  const gone = new Promise((resolve) => idle.once('close', resolve));
  await fetch(`${opened.address}/status`);
  await opened.close();
  await gone;
  await t.throwsAsync(fetch(`${opened.address}/status`));
});
