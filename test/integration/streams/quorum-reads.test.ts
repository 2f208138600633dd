import test from 'ava';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import {
  ALICE,
  append,
  createNodeFixture,
  get,
  identityOf,
  member,
  put,
} from '../../unit/streams/node-fixture.ts';

const members = [1, 2, 3].map((id) => ({ ...member(id), incarnation: identityOf(id).incarnation }));
const [, QUORUM_ID_2 = 0, QUORUM_ID_3 = 0] = members.map(({ incarnation }) => incarnation);

const found = { value: 1, rev: 1, created: 1, version: 1, at: 1 };

/** Creates a leader that has committed one write, and whose peers have stopped responding. */
async function isolatedLeader(options: Parameters<typeof createNodeFixture>[0] = {}) {
  const node = createNodeFixture({ configuration: { members }, ...options });
  await node.settle();
  await node.becomeLeader();
  await node.request(ALICE, put(1));
  node.peers.isResponding = false;
  return node;
}

test('a leader serves a read immediately, with its term, when the client confirms the quorum', async (t) => {
  const { request, getStatus } = await isolatedLeader();
  const { term } = getStatus();
  t.like((await request(ALICE, get(2, { quorum: [QUORUM_ID_2] })))[0], { id: 2, value: 1, term });
  t.like((await request(ALICE, get(3, { quorum: [QUORUM_ID_3, QUORUM_ID_2] })))[0], {
    id: 3,
    value: 1,
    term,
  });
  const range = encodeRequest(4, 'range', { quorum: [QUORUM_ID_3] });
  t.like((await request(ALICE, range))[0], { id: 4, more: false, term });
  t.like((await request(ALICE, encodeRequest(5, 'status', {})))[0], { quorumId: 11, term });
});

test('a leader confirms its own leadership when the nodes named by the client are not a quorum', async (t) => {
  const { request, advance, peers, network } = await isolatedLeader();
  const nonQuorumReads = [[], [11], [99], [QUORUM_ID_2 + 1, 11]].map((quorum, i) =>
    get(i, { quorum }),
  );
  const stale = get(9, { read: 'stale', quorum: [QUORUM_ID_2] });
  const [first, ...more] = await request(ALICE, ...nonQuorumReads, stale);
  t.deepEqual(first, { id: 9, ok: true, found: true, ...found });
  t.deepEqual(more, []);
  peers.isResponding = true;
  await advance(100);
  const replies = network.takeReplies();
  t.deepEqual(
    replies,
    nonQuorumReads.map((_, id) => ({ id, ok: true, found: true, ...found })),
  );
});

test('a leader confirms its own leadership before it reports that a lease does not exist', async (t) => {
  const { request, advance, peers, network } = await isolatedLeader({
    configuration: { members: members.map((member) => ({ ...member, version: 4 })), version: 4 },
  });
  const read = encodeRequest(2, 'lease.get', { lease: 7, quorum: [QUORUM_ID_2] });
  t.deepEqual(await request(ALICE, read), []);
  peers.isResponding = true;
  await advance(100);
  t.like(network.takeReplies(), [{ id: 2, code: 'LEASE_EXPIRED' }]);
});

test('a quorum read in a joint configuration needs a quorum of both old and new voters', async (t) => {
  const { request, peers, getStatus } = await isolatedLeader();
  peers.isResponding = true;
  peers.isWriting = false;
  await request(ALICE, encodeRequest(2, 'member.remove', { node: 3 }));
  t.deepEqual(getStatus().configuration.outgoing, [1, 2, 3]);
  peers.isResponding = false;
  t.deepEqual(await request(ALICE, get(3, { quorum: [QUORUM_ID_3] })), []);
  t.like((await request(ALICE, get(4, { quorum: [QUORUM_ID_2] })))[0], { id: 4, value: 1 });
});

test('a new leader serves no quorum read until it has committed an entry of its term', async (t) => {
  const { request, becomeLeader, settle, peers, advance, network } = createNodeFixture({
    configuration: { members },
  });
  await settle();
  peers.isWriting = false;
  await becomeLeader();
  t.deepEqual(await request(ALICE, get(1, { quorum: [QUORUM_ID_2] })), []);
  peers.isWriting = true;
  await advance(1000);
  t.deepEqual(network.takeReplies(), [{ id: 1, ok: true, found: false, at: 0 }]);
});

test('a leader serves no quorum read until it has applied all committed entries', async (t) => {
  const { request, stateMachine } = await isolatedLeader();
  const { applied } = stateMachine;
  Object.defineProperty(stateMachine, 'applied', { configurable: true, value: applied - 1 });
  t.deepEqual(await request(ALICE, get(2, { quorum: [QUORUM_ID_2] })), []);
  Object.defineProperty(stateMachine, 'applied', { value: applied });
  t.like((await request(ALICE, get(3, { quorum: [QUORUM_ID_2] })))[0], { id: 3, value: 1 });
});

test('followers and threaded nodes do not serve client-confirmed quorum reads', async (t) => {
  const follower = createNodeFixture({ configuration: { members } });
  await follower.settle();
  follower.peers.send(2, append(1, { index: 0, term: 0 }, [put(0)], 1));
  await follower.settle();
  t.deepEqual(await follower.request(ALICE, get(1, { quorum: [QUORUM_ID_2] })), []);
  const threaded = await isolatedLeader({ isThreaded: true });
  t.deepEqual(await threaded.request(ALICE, get(2, { quorum: [QUORUM_ID_2] })), []);
  const [status] = await threaded.request(ALICE, encodeRequest(3, 'status', {}));
  t.false('quorumId' in (status as object));
});
