import test from 'ava';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import { ALICE, append, get, identityOf, member, nodeWorld, put } from './node-fixture.ts';

const members = [1, 2, 3].map((id) => ({ ...member(id), incarnation: identityOf(id).incarnation }));
const [, SECOND = 0, THIRD = 0] = members.map(({ incarnation }) => incarnation);

const found = { value: 1, rev: 1, created: 1, version: 1, at: 1 };

/** Server 1 leads, and what it has written is committed; but from now on nobody answers it. */
async function aloneWithItsLead(options: Parameters<typeof nodeWorld>[0] = {}) {
  const node = nodeWorld({ configuration: { members }, ...options });
  await node.quiet();
  await node.lead();
  await node.ask(ALICE, put(1));
  node.peers.answer = false;
  return node;
}

test('who asks a quorum itself hears at once what a leader has, and in which term it leads', async (t) => {
  const { ask, view } = await aloneWithItsLead();
  const { term } = view();
  t.like((await ask(ALICE, get(2, { quorum: [SECOND] })))[0], { id: 2, value: 1, term });
  t.like((await ask(ALICE, get(3, { quorum: [THIRD, SECOND] })))[0], { id: 3, value: 1, term });
  const range = encodeRequest(4, 'range', { quorum: [THIRD] });
  t.like((await ask(ALICE, range))[0], { id: 4, more: false, term });
  t.like((await ask(ALICE, encodeRequest(5, 'status', {})))[0], { quorumId: 11, term });
});

test('a leader hears itself from a quorum if its client does not ask one', async (t) => {
  const { ask, pass, peers, network } = await aloneWithItsLead();
  const others = [[], [11], [99], [SECOND + 1, 11]].map((quorum, i) => get(i, { quorum }));
  const stale = get(9, { read: 'stale', quorum: [SECOND] });
  const [first, ...more] = await ask(ALICE, ...others, stale);
  t.deepEqual(first, { id: 9, ok: true, found: true, ...found });
  t.deepEqual(more, []);
  peers.answer = true;
  await pass(100);
  const replies = network.takeReplies();
  t.deepEqual(
    replies,
    others.map((_, id) => ({ id, ok: true, found: true, ...found })),
  );
});

test('while voters change, a quorum of the old and of the new ones has to be asked', async (t) => {
  const { ask, peers, view } = await aloneWithItsLead();
  peers.answer = true;
  peers.isWriting = false;
  await ask(ALICE, encodeRequest(2, 'member.remove', { id: 3 }));
  t.deepEqual(view().configuration.outgoing, [1, 2, 3]);
  peers.answer = false;
  t.deepEqual(await ask(ALICE, get(3, { quorum: [THIRD] })), []);
  t.like((await ask(ALICE, get(4, { quorum: [SECOND] })))[0], { id: 4, value: 1 });
});

test('a new leader does not answer before an entry of its term is committed', async (t) => {
  const { ask, lead, quiet, peers, pass, network } = nodeWorld({ configuration: { members } });
  await quiet();
  peers.isWriting = false;
  await lead();
  t.deepEqual(await ask(ALICE, get(1, { quorum: [SECOND] })), []);
  peers.isWriting = true;
  await pass(1000);
  t.deepEqual(network.takeReplies(), [{ id: 1, ok: true, found: false, at: 0 }]);
});

test('a leader whose database is behind does not answer before it has caught up', async (t) => {
  const { ask, machine } = await aloneWithItsLead();
  const { applied } = machine;
  Object.defineProperty(machine, 'applied', { configurable: true, value: applied - 1 });
  t.deepEqual(await ask(ALICE, get(2, { quorum: [SECOND] })), []);
  Object.defineProperty(machine, 'applied', { value: applied });
  t.like((await ask(ALICE, get(3, { quorum: [SECOND] })))[0], { id: 3, value: 1 });
});

test('nobody else answers for a leader, and no node whose clients are served in another thread', async (t) => {
  const follower = nodeWorld({ configuration: { members } });
  await follower.quiet();
  follower.peers.says(2, append(1, { index: 0, term: 0 }, [put(0)], 1));
  await follower.quiet();
  t.deepEqual(await follower.ask(ALICE, get(1, { quorum: [SECOND] })), []);
  const threaded = await aloneWithItsLead({ isThreaded: true });
  t.deepEqual(await threaded.ask(ALICE, get(2, { quorum: [SECOND] })), []);
  const [status] = await threaded.ask(ALICE, encodeRequest(3, 'status', {}));
  t.false('quorumId' in (status as object));
});
