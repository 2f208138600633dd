import test from 'ava';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { createNodeFixture, member, put } from '../../unit/streams/node-fixture.ts';

/** Creates a follower without subscribers. Its `commit` does not advance the clock. */
async function createFollower(isThreaded: boolean) {
  const members = [1, 2, 3].map((id) => ({ ...member(id), version: 6 }));
  const node = createNodeFixture({ isThreaded, configuration: { members, version: 6 } });
  node.network.subscribedPrefix = null;
  node.peers.leader = { id: 2, term: 1 };
  await node.advance(25);
  let last = { index: 0, term: 0 };
  const commit = async (payload: Uint8Array) => {
    const index = last.index + 1;
    const entries = [makeEntry(index, 1, 'command', payload)];
    node.peers.send(2, { kind: 'AppendEntries', term: 1, prev: last, entries, commit: index });
    last = { index, term: 1 };
    await node.settle();
  };
  return { ...node, commit };
}

for (const isThreaded of [false, true]) {
  const follower = isThreaded ? 'a threaded follower' : 'a follower';

  test(`${follower} applies entries at once, even without clients or subscribers`, async (t) => {
    const { commit, stateMachine } = await createFollower(isThreaded);
    await commit(put(1));
    t.is(stateMachine.applied, 1);
  });
}
