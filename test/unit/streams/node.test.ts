import test from 'ava';
import { StorageError } from '../../../lib/util/errors.ts';
import { append, createNodeFixture, put } from './node-fixture.ts';

const BEFORE = { index: 0, term: 0 };
const FIRST = append(1, BEFORE, [put(0)], 0);
const NEXT = [1, 2].map((index) => append(1, { index, term: 1 }, [put(index)], 0));

/** A node that has heard nobody yet, with a disk that syncs when it is told to. */
async function setUp() {
  const node = createNodeFixture();
  node.log.isStuck = true;
  node.peers.isResponding = false;
  await node.quiet();
  return {
    ...node,
    /** What the node writes and sends after that, up to the next time. */
    async after(...actions: readonly (() => unknown)[]): Promise<readonly string[]> {
      for (const action of actions) {
        action();
        await node.quiet();
      }
      return node.story.splice(0);
    },
  };
}

test('sworn mail waits for the disk, and one sync serves all who waited', async (t) => {
  const { after, peers, log, running } = await setUp();
  t.deepEqual(await after(() => peers.send(2, FIRST)), ['write 1 entries']);
  t.deepEqual(await after(...NEXT.map((message) => () => peers.send(2, message))), []);
  t.deepEqual(await after(() => log.finishSync()), ['to 2: AppendEntriesReply', 'write 2 entries']);
  t.deepEqual(await after(() => log.finishSync()), [
    'to 2: AppendEntriesReply',
    'to 2: AppendEntriesReply',
  ]);
  running.stop();
});

test('the answer to a repeated append waits for the write of the first', async (t) => {
  const { after, peers, log, running } = await setUp();
  const again = () => peers.send(2, FIRST);
  t.deepEqual(await after(again, again), ['write 1 entries']);
  t.deepEqual(await after(() => log.finishSync()), [
    'to 2: AppendEntriesReply',
    'to 2: AppendEntriesReply',
  ]);
  running.stop();
});

test('free mail does not wait: a beat is answered while the disk is busy', async (t) => {
  const { after, peers, running } = await setUp();
  const heartbeat = { kind: 'Heartbeat', term: 1, commit: BEFORE, round: 1 } as const;
  t.deepEqual(
    await after(
      () => peers.send(2, FIRST),
      () => peers.send(2, heartbeat),
    ),
    ['write 1 entries', 'to 2: HeartbeatReply'],
  );
  running.stop();
});

test('a candidate asks for votes once its own is durable; a leader sends entries before its disk has them', async (t) => {
  const { after, peers, log, clock, running, network } = await setUp();
  t.deepEqual(await after(() => clock.advance(600)), ['to 2: PreVote', 'to 3: PreVote']);
  const granted = { term: 1, granted: true };
  t.deepEqual(await after(() => peers.send(2, { kind: 'PreVoteReply', ...granted })), [
    'write 0 entries',
  ]);
  t.deepEqual(await after(() => log.finishSync()), ['to 2: RequestVote', 'to 3: RequestVote']);
  t.deepEqual(await after(() => peers.send(2, { kind: 'RequestVoteReply', ...granted })), [
    'to 2: AppendEntries',
    'to 3: AppendEntries',
    'write 1 entries',
  ]);
  t.true(network.published.some(({ topic }) => topic === 'raft.heartbeat'));
  running.stop();
});

test('D13: a failed sync ends the node, and nothing is said afterwards', async (t) => {
  const { after, peers, log, ends } = await setUp();
  await after(() => peers.send(2, FIRST));
  const reason = new StorageError('IO', 'the disk is gone');
  t.deepEqual(
    await after(
      () => log.failSync(reason),
      () => peers.send(2, FIRST),
    ),
    [],
  );
  t.deepEqual(ends, [reason]);
});

test('N05: bytes that are no mail, or mail of strangers, change nothing', async (t) => {
  const { after, peers, ends, running, network } = await setUp();
  network.fromPeers.push([]);
  network.fromPeers.push([Buffer.from('GET / HTTP/1.1')]);
  network.heartbeats.push([Buffer.from('raft.heartbeat')]);
  t.deepEqual(await after(() => peers.send(9, FIRST)), []);
  t.deepEqual(ends, []);
  running.stop();
});
