import test from 'ava';
import { formatVersionError } from '../../../lib/protocol/client/operations.ts';
import { start } from '../client/client-fixture.ts';
import { type FakeNode, type FakeReply, fakeErrorReply } from '../client/fake-node.ts';

const VERSION_ERROR = formatVersionError('this operation', 5, 4);

/** Lets a node of a cluster reject two takes with `message`, and then deliver a job. */
function rejectTwice(node: FakeNode, message: string, clusterVersion = 5): void {
  const takes: FakeReply[] = [
    fakeErrorReply('BAD_REQUEST', message),
    fakeErrorReply('BAD_REQUEST', message),
    { ok: true, claim: 1, jobs: [{ id: 1, attempt: 1, value: 'job' }] },
  ];
  node.behaviour = ({ op }) => {
    if (op === 'queue.take') return takes.shift() ?? 'silent';
    if (op.startsWith('lease.')) return { ok: true, lease: 1, ttl: 30_000 };
    const status = { ok: true, node: 1, cluster: 'fake', role: 'leader', term: 1, leader: 1 };
    return op === 'status' ? { ...status, clusterVersion } : undefined;
  };
}

test('a consumer outlasts a node that has not received the upgrade yet', async (t) => {
  const { nodes, client } = await start(t, 1);
  rejectTwice(nodes[0] as FakeNode, VERSION_ERROR);
  await client.status();
  t.like(await client.queue('q').jobs().next(), { value: { value: 'job' } });
});

test('a consumer outlasts a node that does not accept the name of a worker yet', async (t) => {
  const { nodes, client } = await start(t, 1);
  rejectTwice(nodes[0] as FakeNode, formatVersionError('worker', 7, 6), 7);
  t.like(await client.queue('q').jobs().next(), { value: { value: 'job' } });
});

test('a consumer stops if its take is invalid for another reason', async (t) => {
  const { nodes, client } = await start(t, 1);
  rejectTwice(nodes[0] as FakeNode, 'limit is out of range');
  await client.status();
  await t.throwsAsync(client.queue('q').jobs().next(), { code: 'BAD_REQUEST' });
});
