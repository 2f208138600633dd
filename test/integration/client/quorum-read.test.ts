import test, { type ExecutionContext } from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { eventually } from '../../support/wait.ts';
import { CLOCK, start } from './client-fixture.ts';
import { type FakeNode, type FakeReply, type FakeRequest, fakeErrorReply } from './fake-node.ts';

type Cluster = {
  readonly client: Client;
  readonly leader: FakeNode;
  readonly followers: readonly FakeNode[];
  /** Fields that override the followers' status replies. */
  readonly statusOverrides: FakeReply;
  /** Whether followers ignore status requests. */
  isSilent: boolean;
  /** Returns the `quorum` argument of each read that the leader received. */
  reads(): readonly unknown[];
};

/**
 * Starts three voters that support quorum reads. By default, each quorum ID is ten times the node
 * ID.
 */
async function startVoters(t: ExecutionContext, quorumIds = [10, 20, 30]): Promise<Cluster> {
  // A follower has only a few milliseconds to reply, so it gets longer unless it is meant to be late.
  const clock = { ...CLOCK };
  const { nodes, client } = await start(t, 3, {}, clock);
  clock.after = (ms, ...rest) => CLOCK.after(fixture.isSilent ? ms : Math.max(ms, 500), ...rest);
  const [leader, ...followers] = nodes as [FakeNode, ...FakeNode[]];
  const members = nodes.map(({ id, endpoint }) => ({ id, client: endpoint, role: 'voter' }));
  const statusOverrides: { [field: string]: unknown } = {};
  const reads = () => leader.requests.filter(({ op }) => op === 'get').map(({ quorum }) => quorum);
  const fixture = { client, leader, followers, statusOverrides, isSilent: false, reads };
  const reply = (node: FakeNode, { op, quorum }: FakeRequest) => {
    if (op === 'members') return { ok: true, members, joint: false, index: 1, committed: true };
    if (op === 'get' && quorum) return { ok: true, found: false, at: 0, term: 1 };
    if (op !== 'status') return undefined;
    if (fixture.isSilent && node !== leader) return 'silent';
    const quorumId = quorumIds[node.id - 1];
    const statusFields = {
      clusterVersion: node.store.clusterVersion,
      node: node.id,
      cluster: 'fake',
      term: 1,
      leader: 1,
      membersIndex: 1,
    };
    return {
      ok: true,
      ...statusFields,
      ...(quorumId && { quorumId }),
      ...(node !== leader && statusOverrides),
    };
  };
  for (const node of nodes) node.behaviour = (request) => reply(node, request);
  return fixture;
}

/** Sends reads until the client has learned enough to use quorum reads. */
async function warmUp(fixture: Cluster): Promise<Cluster> {
  const { client, leader, reads } = fixture;
  await eventually(async () => {
    await client.get('settled');
    return reads().at(-1) !== undefined;
  });
  leader.requests.length = 0;
  return fixture;
}

test('a single read takes one round trip because the client checks the quorum itself', async (t) => {
  const { client, reads } = await warmUp(await startVoters(t));
  t.deepEqual(await client.get('a'), { ok: true, found: false, at: 0 });
  const [quorum] = reads() as [number[]];
  t.is(reads().length, 1);
  t.true(quorum.length === 1 && [20, 30].includes(quorum[0] as number));
});

const isResent = test.macro({
  title: (_, condition) => `a quorum read is resent as an ordinary read if ${condition}`,
  async exec(t, _: string, change: (fixture: Cluster) => void) {
    const fixture = await warmUp(await startVoters(t));
    fixture.leader.store.cells.set('a', { value: 'newer', rev: 1, created: 1, version: 1 });
    change(fixture);
    t.like(await fixture.client.get('a'), { value: 'newer' });
    const [first, second, ...more] = fixture.reads();
    t.true(Array.isArray(first));
    t.deepEqual([second, more], [undefined, []]);
  },
});

test(isResent, 'a follower reports a later term', ({ statusOverrides }) => {
  Object.assign(statusOverrides, { term: 2 });
});
test(isResent, "a follower's disk was replaced", ({ statusOverrides }) => {
  Object.assign(statusOverrides, { quorumId: 99 });
});
test(isResent, 'a follower does not reply in time', (fixture) => {
  fixture.isSilent = true;
});
test(isResent, 'a follower returns an error', ({ followers }) => {
  for (const node of followers)
    node.behaviour = ({ op }) => (op === 'status' ? fakeErrorReply('BUSY') : undefined);
});

test('quorum reads are suspended after a follower was late', async (t) => {
  const fixture = await warmUp(await startVoters(t));
  fixture.isSilent = true;
  await fixture.client.get('a');
  await fixture.client.get('a');
  const [first, ...others] = fixture.reads();
  t.true(Array.isArray(first));
  t.deepEqual(others, [undefined, undefined]);
});

test('large batches, stale reads and lease reads do not use quorum reads', async (t) => {
  const { client, reads } = await warmUp(await startVoters(t));
  await Promise.all(Array.from({ length: 20 }, (_, i) => client.get(`a${i}`)));
  await client.get('a', { read: 'stale' });
  await client.get('a', { read: 'lease' });
  t.deepEqual(reads(), Array(22).fill(undefined));
});

test('quorum reads are not used when followers have no quorum ID', async (t) => {
  const { client, leader, reads } = await startVoters(t, [10, 0, 0]);
  await leader.nextRequest('members');
  for (let i = 0; i < 20; i += 1) await client.get('a');
  t.deepEqual(reads(), Array(20).fill(undefined));
});

test('closing the client during a quorum check fails the read', async (t) => {
  const fixture = await warmUp(await startVoters(t));
  fixture.isSilent = true;
  const read = fixture.client.get('a');
  await fixture.leader.nextRequest('get');
  await fixture.client.close();
  await t.throwsAsync(read, { message: /closed/ });
});
