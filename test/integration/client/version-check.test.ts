import test, { type ExecutionContext } from 'ava';
import { probeCommit } from '../../../lib/cli/health/probe.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { eventually } from '../../support/wait.ts';
import { expectError, start } from './client-fixture.ts';
import { type FakeNode, fakeErrorReply } from './fake-node.ts';

const SHORT = { timeoutMs: 1000 };

/** Starts a node that would serve every request, although its cluster is at version 9. */
async function startOldCluster(t: ExecutionContext) {
  const { nodes, client } = await start(t, 1, { session: true, timeoutMs: 60_000 });
  const node = nodes[0] as FakeNode;
  node.store.clusterVersion = 9;
  await client.status();
  const listOps = (): string[] =>
    node.requests.map(({ op }) => op).filter((op) => op !== 'members');
  return { node, client, listOps };
}

test('below the required version, calls are not sent, and fail with the remedy', async (t) => {
  const { client, listOps } = await startOldCluster(t);
  const calls = [
    client.put('k', 1, SHORT),
    client.get('k', SHORT),
    client.get('other', { read: 'stale', ...SHORT }),
    client.update('n', () => 1, SHORT),
    client.grantLease(60_000, SHORT),
    client.queue('q').info(SHORT),
    client.queue('q').publish(1, SHORT),
    client.request('custom', {}, SHORT),
  ];
  // A wait that has reached its own limit has one code, whatever has delayed it.
  const waits = [client.queue('q').idle(SHORT), client.lock('l', SHORT)];
  const errors = await Promise.all([...calls, ...waits].map((call) => expectError(t, call)));
  for (const [i, error] of errors.entries()) {
    t.like(error, { code: i < calls.length ? 'NOT_READY' : 'TIMEOUT', outcome: 'rejected' });
    t.regex(
      `${error?.message}`,
      /is at version 9, but this client needs version 10; start every member/,
    );
  }
  t.deepEqual(listOps(), []);
});

test('a cluster without a leader is not reported as too old', async (t) => {
  const { node, client } = await startOldCluster(t);
  node.store.leader = null;
  t.like(await expectError(t, client.get('k', SHORT)), { code: 'NO_LEADER' });
});

test('the requests of operators pass the calls that wait for the version', async (t) => {
  const { node, client, listOps } = await startOldCluster(t);
  node.behaviour = ({ op }) => (/^member\.|snapshot|txn/.test(op) ? { ok: true } : undefined);
  const waiting = expectError(t, client.put('k', 1));
  await Promise.all([client.members(), client.removeMember(2), client.snapshot()]);
  t.deepEqual(await probeCommit(client, 60_000, true), { method: 'write', error: null });
  t.deepEqual(listOps(), ['member.remove', 'snapshot', 'get', 'txn']);
  await client.close();
  t.like(await waiting, { code: 'CLOSED', outcome: 'rejected' });
});

test('waiting calls take effect in their order once the version is raised', async (t) => {
  const { node, client, listOps } = await startOldCluster(t);
  const calls = Promise.all([client.put('k', 1), client.put('k', 2), client.get('k')]);
  await eventually(() => node.store.sessions.size > 0);
  t.deepEqual(listOps(), []);
  node.store.clusterVersion = NEWEST_VERSION;
  t.like(await calls, [{ rev: 1 }, { rev: 2 }, { value: 2 }]);
});

test('a request is resent only if a node rejects a version that the cluster has enabled', async (t) => {
  const { nodes, client } = await start(t, 1, { timeoutMs: 60_000 });
  const errors = [NEWEST_VERSION + 1, NEWEST_VERSION].map((requiresVersion) => ({
    ...fakeErrorReply('BAD_REQUEST'),
    requiresVersion,
  }));
  (nodes[0] as FakeNode).behaviour = ({ op }) => (op === 'get' ? errors.shift() : undefined);
  t.like(await expectError(t, client.get('k')), { code: 'BAD_REQUEST' });
  t.like(await client.get('k'), { found: false });
  t.deepEqual(errors, []);
});
