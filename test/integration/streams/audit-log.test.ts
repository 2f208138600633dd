import test from 'ava';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import { encodeForward } from '../../../lib/protocol/peer/envelope.ts';
import type { ClientRoute } from '../../../lib/transport/network.ts';
import { formatLogMessage } from '../../../lib/util/log-messages.ts';
import { createLogger, type LogFields } from '../../../lib/util/logger.ts';
import {
  ALICE,
  BOB,
  createNodeFixture,
  get,
  identityOf,
  put,
} from '../../unit/streams/node-fixture.ts';

const ANN = connection('ann', '10.0.0.1');

function connection(name: string, address: string): ClientRoute {
  const principal = { name, role: 'admin' } as const;
  return { route: Buffer.from(name + address), envelope: [], principal, address };
}

const request = (op: string, args: Record<string, unknown> = {}) => encodeRequest(1, op, args);
const repeat = (count: number, frame: Buffer): Buffer[] => new Array(count).fill(frame);

function createNode(isThreaded: boolean) {
  const events: [string, LogFields][] = [];
  const logger = createLogger((_, event, fields) => {
    if (event.startsWith('audit.')) events.push([event, fields]);
  });
  const configuration = { version: 9 };
  const node = createNodeFixture({ isThreaded, logger, configuration, pendingRequests: 1000 });
  /** Returns the messages that were logged since the last call. */
  const takeLines = (): string[] =>
    events.splice(0).map(([event, fields]) => formatLogMessage(event, fields).text);
  return { ...node, events, takeLines };
}

async function createLeader(isThreaded = false) {
  const node = createNode(isThreaded);
  await node.becomeLeader();
  return node;
}

for (const isThreaded of [false, true]) {
  const runtime = isThreaded ? 'threaded' : 'async';

  test(`${runtime}: administrative and destructive requests are logged, and no others`, async (t) => {
    const node = await createLeader(isThreaded);
    await node.request(
      ANN,
      put(1),
      get(2),
      request('delete', { key: 'delete.range' }),
      request('txn', { else: [{ op: 'put', key: 'k', value: 'delete.range' }] }),
      request('snapshot', { backup: 'read' }),
      request('delete.range', { prefix: 'a/' }),
      request('txn', { else: [{ op: 'delete.range', all: true }] }),
      request('queue.purge', { queue: 'emails' }),
      request('queue.delete', { queue: 'emails' }),
      request('snapshot'),
      request('snapshot', { backup: 'open' }),
      request('defrag', { dropHistory: true }),
      request('member.remove', { node: 3 }),
      request('transfer', { to: 2 }),
    );
    t.like(node.events[1]?.[1], { client: 'ann', address: '10.0.0.1', txn: 'else' });
    t.deepEqual(
      node.takeLines(),
      [
        'delete.range {"prefix":"a/"}',
        'delete.range {"all":true}',
        'queue.purge {"queue":"emails"}',
        'queue.delete {"queue":"emails"}',
        'snapshot {}',
        'snapshot {"backup":"open"}',
        'defrag {"dropHistory":true}',
        'member.remove {"node":3}',
        'transfer {"to":2}',
      ].map((action) => `client ann at 10.0.0.1 requested ${action}`),
    );
  });

  test(`${runtime}: a forwarded request is logged by the follower, not the leader`, async (t) => {
    const frame = request('member.remove', { node: 3 });
    const follower = createNode(isThreaded);
    follower.peers.leader = { id: 2, term: 1 };
    await follower.advance(50);
    await follower.request(ALICE, frame);
    t.is(follower.peers.drain(2, 'Forward').length, 1);
    t.deepEqual(follower.takeLines(), ['a client requested member.remove {"node":3}']);
    const leader = await createLeader(isThreaded);
    for (const frames of encodeForward([{ internalId: 1, frame }], 1, identityOf(2)))
      await leader.receive(frames);
    t.is(leader.peers.drain(2, 'ForwardReply').length, 1);
    t.deepEqual(leader.takeLines(), []);
  });

  test(`${runtime}: a flood hides only itself, and is counted once it has ended`, async (t) => {
    const node = await createLeader(isThreaded);
    const flood = request('member.promote', { node: 9 });
    await node.request(ANN, ...repeat(50, flood));
    t.is(node.takeLines().length, 10);
    await node.request(ANN, request('queue.purge', { queue: 'q' }));
    await node.request(connection('ann', '10.0.0.2'), flood);
    await node.request(connection('ben', '10.0.0.1'), flood);
    await node.request(ALICE, ...repeat(11, flood));
    await node.request(BOB, flood);
    t.is(node.takeLines().length, 14);
    await node.advance(10_000);
    t.deepEqual(node.takeLines(), [
      'did not log 40 more member.promote requests from client ann',
      'did not log 1 more member.promote requests',
    ]);
    await node.request(ANN, flood);
    t.is(node.takeLines().length, 1);
  });
}

test('a client cannot exceed the limit of its key by reconnecting', async (t) => {
  const node = await createLeader();
  const frames = [request('delete.range', { prefix: 'a' })];
  for (let i = 0; i < 150; i++)
    node.network.fromClients.push({ client: { ...ALICE, route: Buffer.from(`${i}`) }, frames });
  await node.settle();
  t.is(node.takeLines().length, 100);
  node.shutdown();
  await node.advance(3000);
  t.like(node.events, [['audit.suppressed', { op: 'delete.range', client: null, count: 50 }]]);
});

test('arguments are escaped and truncated', async (t) => {
  const node = await createLeader();
  const from = '"\n\u001b[2J\u202e{client}';
  await node.request(ANN, request('delete.range', { from, to: 'z'.repeat(1000) }));
  t.deepEqual(node.takeLines(), [
    'client ann at 10.0.0.1 requested delete.range ' +
      String.raw`{"from":"\"\n\u001b[2J\u202e{client}","to":"${'z'.repeat(128)}…"}`,
  ]);
  const invisible = '\u200b'.repeat(300);
  await node.request(ANN, request('delete.range', { from: invisible, to: `${invisible}z` }));
  t.is(String(node.events[0]?.[1]['args']).length, 1025);
});

test('removed jobs, changes to a queue and revoked leases are logged with their arguments', async (t) => {
  const node = await createLeader();
  await node.request(
    ANN,
    request('queue.remove', { queue: 'q', ids: [7, 8] }),
    request('txn', { else: [{ op: 'queue.remove', queue: 'q', key: 'daily' }] }),
    request('queue.configure', { queue: 'q', maxAttempts: 2 }),
    request('queue.retry', { queue: 'q' }),
    request('lease.revoke', { lease: 9 }),
    request('lease.revoke', { lease: 9, deleteKey: 'locks/a/9' }),
  );
  t.deepEqual(
    node.events.map(([, { op, args }]) => `${op} ${args}`),
    [
      'queue.remove {"queue":"q","ids":[7,8]}',
      'queue.remove {"queue":"q","key":"daily"}',
      'queue.configure {"queue":"q","maxAttempts":2}',
      'queue.retry {"queue":"q","from":0}',
      'lease.revoke {"lease":9}',
      'lease.revoke {"lease":9,"deleteKey":"locks/a/9"}',
    ],
  );
  node.running.stop();
});
