import test, { type ExecutionContext } from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { start } from './client-fixture.ts';
import { type FakeNode, type FakeReply, type FakeRequest, fakeErrorReply } from './fake-node.ts';

type Cluster = {
  readonly client: Client;
  readonly leader: FakeNode;
  readonly followers: readonly FakeNode[];
  /** What followers say of themselves besides who they are. */
  readonly told: FakeReply;
  /** Whether followers answer for themselves, once they are asked for a quorum. */
  isSilent: boolean;
  /** What the leader was asked to read, and whom each read named. */
  reads(): readonly unknown[];
};

/** Three nodes that can be named in a `quorum`, by ten times their ids; the client knows all of that. */
async function cluster(t: ExecutionContext, quorumIds = [10, 20, 30]): Promise<Cluster> {
  const { nodes, client } = await start(t, 3);
  const [leader, ...followers] = nodes as [FakeNode, ...FakeNode[]];
  const members = nodes.map(({ id, endpoint }) => ({ id, client: endpoint, role: 'voter' }));
  const told: { [member: string]: unknown } = {};
  const reads = () => leader.requests.filter(({ op }) => op === 'get').map(({ quorum }) => quorum);
  const made = { client, leader, followers, told, isSilent: false, reads };
  const answer = (node: FakeNode, { op, quorum }: FakeRequest) => {
    if (op === 'members') return { ok: true, members, joint: false, index: 1, committed: true };
    if (op === 'get' && quorum) return { ok: true, found: false, at: 0, term: 1 };
    if (op !== 'status') return undefined;
    if (made.isSilent && node !== leader) return 'silent';
    const quorumId = quorumIds[node.id - 1];
    const known = { node: node.id, cluster: 'fake', term: 1, leader: 1, membersIndex: 1 };
    return { ok: true, ...known, ...(quorumId && { quorumId }), ...(node !== leader && told) };
  };
  for (const node of nodes) node.behaviour = (request) => answer(node, request);
  return made;
}

/** Until the client knows who leads, who votes and how each is named. */
async function settled(made: Cluster): Promise<Cluster> {
  const { client, leader, reads } = made;
  while (reads().at(-1) === undefined) await client.get('settled');
  leader.requests.length = 0;
  return made;
}

test('a lone read takes one trip: the client asks a quorum itself who leads', async (t) => {
  const { client, reads } = await settled(await cluster(t));
  t.deepEqual(await client.get('a'), { ok: true, found: false, at: 0 });
  const [named] = reads() as [number[]];
  t.is(reads().length, 1);
  t.true(named.length === 1 && [20, 30].includes(named[0] as number));
});

const isAskedAnew = test.macro({
  title: (_, what) => `a read is asked anew, and the leader sees to it, if ${what}`,
  async exec(t, _: string, change: (made: Cluster) => void) {
    const made = await settled(await cluster(t));
    made.leader.store.cells.set('a', { value: 'newer', rev: 1, created: 1, version: 1 });
    change(made);
    t.like(await made.client.get('a'), { value: 'newer' });
    const [first, second, ...more] = made.reads();
    t.true(Array.isArray(first));
    t.deepEqual([second, more], [undefined, []]);
  },
});

test(isAskedAnew, 'another node knows of a later term', ({ told }) => {
  Object.assign(told, { term: 2 });
});
test(isAskedAnew, 'the disk of another node was replaced', ({ told }) => {
  Object.assign(told, { quorumId: 99 });
});
test(isAskedAnew, 'another node does not answer soon', (made) => {
  made.isSilent = true;
});
test(isAskedAnew, 'another node refuses to tell', ({ followers }) => {
  for (const node of followers)
    node.behaviour = ({ op }) => (op === 'status' ? fakeErrorReply('BUSY') : undefined);
});

test('after another node was late the leader sees to it at once', async (t) => {
  const made = await settled(await cluster(t));
  made.isSilent = true;
  await made.client.get('a');
  await made.client.get('a');
  const [first, ...others] = made.reads();
  t.true(Array.isArray(first));
  t.deepEqual(others, [undefined, undefined]);
});

test('many reads at once leave it to the leader, and so do those that say how fresh they must be', async (t) => {
  const { client, reads } = await settled(await cluster(t));
  await Promise.all(Array.from({ length: 20 }, (_, i) => client.get(`a${i}`)));
  await client.get('a', { read: 'stale' });
  await client.get('a', { read: 'lease' });
  t.deepEqual(reads(), Array(22).fill(undefined));
});

test('nodes that are in no quorum, such as older ones, are not named', async (t) => {
  const { client, leader, reads } = await cluster(t, [10, 0, 0]);
  await leader.nextRequest('members');
  for (let i = 0; i < 20; i += 1) await client.get('a');
  t.deepEqual(reads(), Array(20).fill(undefined));
});

test('a client that is closed while it hears from a quorum fails the read', async (t) => {
  const made = await settled(await cluster(t));
  made.isSilent = true;
  const read = made.client.get('a');
  await made.leader.nextRequest('get');
  await made.client.close();
  await t.throwsAsync(read, { message: /closed/ });
});
