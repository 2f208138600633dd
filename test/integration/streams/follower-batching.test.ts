import test from 'ava';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import { BATCH_TOPIC_PREFIX, KEY_TOPIC_PREFIX } from '../../../lib/protocol/events.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import { ALICE, createNodeFixture, member, put } from '../../unit/streams/node-fixture.ts';

/** Creates a follower without subscribers. Its `commit` does not advance the clock. */
async function createFollower(isThreaded: boolean) {
  const members = [1, 2, 3].map((id) => ({ ...member(id), version: 6 }));
  const node = createNodeFixture({ isThreaded, configuration: { members, version: 6 } });
  node.network.subscribedPrefix = null;
  node.peers.leader = { id: 2, term: 1 };
  await node.advance(25);
  let last = { index: 0, term: 0 };
  const commit = async (payload: Uint8Array, kind: 'command' | 'config' = 'command') => {
    const index = last.index + 1;
    const entries = [makeEntry(index, 1, kind, payload)];
    node.peers.send(2, { kind: 'AppendEntries', term: 1, prev: last, entries, commit: index });
    last = { index, term: 1 };
    await node.settle();
  };
  return { ...node, commit };
}

for (const isThreaded of [false, true]) {
  const follower = isThreaded ? 'a threaded follower' : 'a follower';

  for (const topic of ['raft.commit', KEY_TOPIC_PREFIX, BATCH_TOPIC_PREFIX]) {
    test(`${follower} applies entries at once for a subscriber of ${topic}`, async (t) => {
      const { commit, network, stateMachine } = await createFollower(isThreaded);
      await commit(put(1));
      t.is(stateMachine.applied, 0);
      network.subscribedPrefix = topic;
      await commit(put(2));
      t.is(stateMachine.applied, 2);
    });
  }

  test(`${follower} applies entries at once for as long as a take is parked`, async (t) => {
    const { commit, request, advance, getStatus, network, stateMachine } =
      await createFollower(isThreaded);
    await commit(encodeConfiguration(getStatus().configuration), 'config');
    await commit(encodeRequest(1, 'lease.grant', { ttl: 60_000 }));
    const take = encodeRequest(1, 'queue.take', { queue: 'q', lease: 2, wait: 4000 });
    t.deepEqual(await request(ALICE, take), []);
    // By then, the message itself no longer counts as client activity.
    await advance(3000);
    await commit(put(1));
    t.is(stateMachine.applied, 3);
    await advance(1100);
    t.like(network.takeReplies(), [{ id: 1, ok: true, claim: null }]);
    await commit(put(2));
    t.is(stateMachine.applied, 3);
  });
}
