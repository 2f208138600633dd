import test, { type ExecutionContext } from 'ava';
import type { ClientOptions } from '../../../lib/client/client.ts';
import { SendWindow } from '../../../lib/client/requests/send-window.ts';
import { SESSION_WINDOW } from '../../../lib/protocol/client/request.ts';
import { eventually } from '../../support/wait.ts';
import { expectError, start } from './client-fixture.ts';
import { type FakeNode, fakeErrorReply } from './fake-node.ts';

/** Starts a node that serves leases and reads, and never replies to a put of the key `stuck`. */
async function startStuck(t: ExecutionContext, options: Partial<ClientOptions> = {}) {
  const { nodes, client } = await start(t, 1, { session: true, timeoutMs: 100_000, ...options });
  const [node] = nodes as [FakeNode];
  node.behaviour = ({ op, key }) => {
    if (op.startsWith('lease.')) return { ok: true, lease: 7, ttl: 3000 };
    return key === 'stuck' ? 'silent' : undefined;
  };
  await client.put('warm', 1);
  const flood = (count: number, value: unknown = 1): void => {
    for (let i = 0; i < count; i += 1) client.put('stuck', value).catch(() => {});
  };
  return { node, client, flood };
}

const BACKLOGS = {
  pendingMax: [{ pendingMax: 8 }, 8, 1],
  pendingBytesMax: [{ pendingBytesMax: 1000 }, 1, 'x'.repeat(1000)],
  'a full session window': [{}, 2 * SESSION_WINDOW, 1],
  'the limit on bytes in flight': [{}, 8, Buffer.alloc(1 << 20)],
} as const;

for (const [name, [options, count, value]] of Object.entries(BACKLOGS)) {
  test(`renewals, releases and watches are not held up by ${name}`, async (t) => {
    const { node, client, flood } = await startStuck(t, options);
    const lease = await client.lease(3000);
    flood(count, value);
    t.like(await node.nextRequest('lease.keep'), { lease: 7, seq: undefined });
    t.is(await client.watch().ready, 1);
    await Promise.all([node.nextRequest('lease.revoke'), lease.close()]);
  });
}

test('a lease holds a write back behind large puts, but not behind small ones', async (t) => {
  const { client, flood } = await startStuck(t);
  await client.lease(3000);
  flood(400, 'x'.repeat(100));
  await client.put('next', 1, { timeoutMs: 30_000 });
  flood(100, 'x'.repeat(2048));
  const error = await expectError(t, client.put('late', 1, { timeoutMs: 100 }));
  t.like(error, { code: 'TIMEOUT', outcome: 'rejected' });
});

test('a lease does not hold a write back behind a burst of gets', async (t) => {
  const { client } = await startStuck(t);
  await client.lease(3000);
  for (let i = 0; i < 500; i += 1) client.get('stuck').catch(() => {});
  t.like(await client.put('next', 1, { timeoutMs: 30_000 }), { rev: 2 });
});

test('a renewal takes another connection if the node rejects it as busy', async (t) => {
  const { node, client } = await startStuck(t);
  await client.lease(3000);
  const { behaviour, route } = node;
  let renewed: unknown;
  node.behaviour = (request) => {
    if (request.op === 'lease.keep' && node.route === route) return fakeErrorReply('BUSY');
    if (request.op === 'lease.keep') renewed = request['lease'];
    return behaviour(request);
  };
  await eventually(() => renewed !== undefined);
  t.is(renewed, 7);
});

test('a request that times out behind a backlog does not blame the cluster', async (t) => {
  const { client, flood } = await startStuck(t);
  flood(SESSION_WINDOW);
  const error = await expectError(t, client.put('late', 1, { timeoutMs: 100 }));
  t.like(error, { code: 'TIMEOUT', outcome: 'rejected' });
  t.regex(error?.message ?? '', /waited behind a backlog/);
});

/** Returns the longest wait at a node that serves a saturating client in order, at `costMs` each. */
function findLongestWait(window: SendWindow, costMs: number, startMs = 0) {
  const sentAt: number[] = [];
  let [longestMs, mostInFlight] = [0, 0];
  for (let now = startMs; now < startMs + 5000; now += costMs) {
    window.onLeaseRenewed(8192, now);
    while (sentAt.length < 5000 && window.capacity(sentAt.length, now) >= 1) sentAt.push(now);
    window.onSent(sentAt.length);
    mostInFlight = Math.max(mostInFlight, sentAt.length);
    const sentAtMs = sentAt.shift() as number;
    window.onReply(sentAtMs, now + costMs);
    longestMs = Math.max(longestMs, now + costMs - sentAtMs);
  }
  return { longestMs, mostInFlight };
}

test('the send window keeps the wait at a node below a third of the TTL', (t) => {
  const window = new SendWindow();
  t.is(window.capacity(10_000, 0), Number.POSITIVE_INFINITY, 'there is no limit without a lease');
  t.is(findLongestWait(window, 0.1).mostInFlight, 5000, 'cheap requests are not limited');
  t.true(findLongestWait(window, 10, 6000).longestMs < 8192 / 3);
  t.is(window.capacity(10_000, 20_000), Number.POSITIVE_INFINITY);
});

test('the send window grows while replies are prompt for the exact TTL of the shortest lease', (t) => {
  const findSize = (...ttls: number[]): number => {
    const window = new SendWindow();
    for (let now = 0; now < 600; now += 200) {
      for (const ttlMs of ttls) window.onLeaseRenewed(ttlMs, now);
      const size = window.capacity(0, now);
      window.onSent(size);
      for (let i = 0; i < size; i++) window.onReply(now, now + 200);
    }
    return window.capacity(0, 600);
  };
  t.deepEqual([findSize(2000), findSize(1100, 2000)], [512, 64]);
});
