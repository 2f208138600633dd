import test from 'ava';
import { StorageError } from '../../../lib/util/errors.ts';
import { append, createNodeFixture, put } from '../../unit/streams/node-fixture.ts';

const LOG_START = { index: 0, term: 0 };
const FIRST_APPEND = append(1, LOG_START, [put(0)], 0);
const LATER_APPENDS = [1, 2].map((index) => append(1, { index, term: 1 }, [put(index)], 0));

/** Creates a node with silent peers and a log that syncs only when the test says so. */
async function setUp() {
  const node = createNodeFixture();
  node.log.isSyncManual = true;
  node.peers.isResponding = false;
  await node.settle();
  return {
    ...node,
    /** Runs the actions, and returns what the node has written and sent since the last call. */
    async traceAfter(...actions: readonly (() => unknown)[]): Promise<readonly string[]> {
      for (const action of actions) {
        action();
        await node.settle();
      }
      return node.trace.splice(0);
    },
  };
}

test('a follower acknowledges entries only after the sync, and one sync covers all waiting entries', async (t) => {
  const { traceAfter, peers, log, running } = await setUp();
  t.deepEqual(await traceAfter(() => peers.send(2, FIRST_APPEND)), ['write 1 entries']);
  t.deepEqual(
    await traceAfter(...LATER_APPENDS.map((message) => () => peers.send(2, message))),
    [],
  );
  t.deepEqual(await traceAfter(() => log.finishSync()), [
    'to 2: AppendEntriesReply',
    'write 2 entries',
  ]);
  t.deepEqual(await traceAfter(() => log.finishSync()), [
    'to 2: AppendEntriesReply',
    'to 2: AppendEntriesReply',
  ]);
  running.stop();
});

test('the reply to a duplicate AppendEntries waits for the sync of the original', async (t) => {
  const { traceAfter, peers, log, running } = await setUp();
  const sendFirstAppend = () => peers.send(2, FIRST_APPEND);
  t.deepEqual(await traceAfter(sendFirstAppend, sendFirstAppend), ['write 1 entries']);
  t.deepEqual(await traceAfter(() => log.finishSync()), [
    'to 2: AppendEntriesReply',
    'to 2: AppendEntriesReply',
  ]);
  running.stop();
});

test('a follower replies to a heartbeat while a sync is in progress', async (t) => {
  const { traceAfter, peers, running } = await setUp();
  const heartbeat = { kind: 'Heartbeat', term: 1, commit: LOG_START, round: 1 } as const;
  t.deepEqual(
    await traceAfter(
      () => peers.send(2, FIRST_APPEND),
      () => peers.send(2, heartbeat),
    ),
    ['write 1 entries', 'to 2: HeartbeatReply'],
  );
  running.stop();
});

test('a candidate syncs its vote before requesting votes, and a leader replicates before syncing', async (t) => {
  const { traceAfter, peers, log, clock, running, network } = await setUp();
  t.deepEqual(await traceAfter(() => clock.advance(600)), ['to 2: PreVote', 'to 3: PreVote']);
  const granted = { term: 1, granted: true };
  t.deepEqual(await traceAfter(() => peers.send(2, { kind: 'PreVoteReply', ...granted })), [
    'write 0 entries',
  ]);
  t.deepEqual(await traceAfter(() => log.finishSync()), ['to 2: RequestVote', 'to 3: RequestVote']);
  t.deepEqual(await traceAfter(() => peers.send(2, { kind: 'RequestVoteReply', ...granted })), [
    'to 2: AppendEntries',
    'to 3: AppendEntries',
    'write 1 entries',
  ]);
  t.true(network.published.some(({ topic }) => topic === 'raft.heartbeat'));
  running.stop();
});

test('a failed sync stops the node, which sends nothing afterwards', async (t) => {
  const { traceAfter, peers, log, exitReasons } = await setUp();
  await traceAfter(() => peers.send(2, FIRST_APPEND));
  const reason = new StorageError('IO', 'the disk is gone');
  t.deepEqual(
    await traceAfter(
      () => log.failSync(reason),
      () => peers.send(2, FIRST_APPEND),
    ),
    [],
  );
  t.deepEqual(exitReasons, [reason]);
});

test('a node ignores malformed messages and messages from unknown nodes', async (t) => {
  const { traceAfter, peers, exitReasons, running, network } = await setUp();
  network.fromPeers.push([]);
  network.fromPeers.push([Buffer.from('GET / HTTP/1.1')]);
  network.heartbeats.push([Buffer.from('raft.heartbeat')]);
  t.deepEqual(await traceAfter(() => peers.send(9, FIRST_APPEND)), []);
  t.deepEqual(exitReasons, []);
  running.stop();
});
