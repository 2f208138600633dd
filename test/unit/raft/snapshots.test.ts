import test from 'ava';
import type { Input } from '../../../lib/raft/input.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { snapshotConfiguration, toSnapshotMembership } from '../../../lib/raft/log/snapshot.ts';
import { encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { append, entryId, from, heartbeat, type Recovered } from './builders.ts';
import {
  receivedWithConfigurationIndex,
  snapshot,
  snapshotCreated,
  snapshotReceived,
} from './snapshot-fixture.ts';
import { leader, TestNode } from './test-node.ts';

// Tests of log compaction and snapshot transfer (thesis chapter 5).

function sendFinished(to: number, index: number, ok: boolean, term = 2): Input {
  return { kind: 'SnapshotSendFinished', to, term, index, ok };
}

/** Creates a leader of term 2 whose log is committed with node 2 and has a snapshot up to `end`. */
function compactedLeader(end: string, recovered: Recovered = {}): TestNode {
  const n1 = leader({ log: '1 1 1 1 1', ...recovered });
  n1.receiveAck(2);
  n1.turn(snapshotCreated(end));
  return n1;
}

/** Has node 3 report an empty log, and returns the resulting snapshot sends. */
function reportEmptyLog(n1: TestNode): readonly string[] {
  return snapshotSends(n1.receiveConflict(3, 5, '0/0'));
}

/** Formats the snapshot sends of an output as `INDEX to NODE, ATTEMPT`. */
function snapshotSends({ snapshotActions }: Output): readonly string[] {
  return snapshotActions.flatMap((action) =>
    action.kind === 'send' ? `${action.snapshot.index} to ${action.to}, ${action.attempt}` : [],
  );
}

test('compaction discards the entries that a snapshot covers, except the last keepEntries', (t) => {
  const n1 = leader({ log: '1 1 1 1 1', settings: { keepEntries: 2 } });
  n1.receiveAck(2);
  const { compact, status } = n1.turn(snapshotCreated('5/1'));
  t.deepEqual(compact, entryId('3/1'));
  t.like(status, { first: 4, last: 6, snapshot: 5 });
  t.is(n1.turn(snapshotCreated('4/1')).compact, null, 'an older snapshot has no effect');
});

test('a snapshot that is taken again at the same index replaces the previous one', (t) => {
  const n1 = compactedLeader('5/1');
  const again = snapshotCreated('5/1');
  const { state } = n1.turn({ ...again, snapshot: { ...again.snapshot, checksum: 8 } });
  t.is(state.snapshot?.checksum, 8);
});

test('the retention index overrides keepEntries, but never compacts past the snapshot', (t) => {
  const n1 = leader({ log: '1 1 1 1 1', settings: { keepEntries: 3 } });
  n1.receiveAck(2);
  t.deepEqual(n1.turn({ ...snapshotCreated('5/1'), retentionIndex: 4 }).compact, entryId('4/1'));
  t.is(n1.turn({ ...snapshotCreated('5/1'), retentionIndex: 9 }).status.first, 6);
});

test('compaction waits until the entries have been passed on for applying', (t) => {
  const n2 = new TestNode(2, { log: '1 1 1' });
  n2.receive(1, append(1, '3/1'));
  t.like(n2.turn(snapshotReceived('3/1')), { applyBatch: { upTo: 3 }, compact: null });
  t.deepEqual(n2.turn().compact, entryId('3/1'));
  // The acknowledgement was lost, so the leader retries after the first entry.
  t.like(n2.repliesTo(1, append(1, '1/1', '1')), [{ result: 'matched', index: 3 }]);
  t.is(n2.output.write, null);
});

test('a follower that needs compacted entries receives the snapshot and then the rest of the log', (t) => {
  const n1 = compactedLeader('5/1');
  t.deepEqual(reportEmptyLog(n1), ['5 to 3, 1']);
  n1.propose(7);
  t.deepEqual(n1.sentTo(3), [], 'no entries are sent during the snapshot');
  n1.receiveAck(3, 5);
  t.like(n1.sentTo(3), [{ kind: 'AppendEntries', prev: entryId('5/1') }]);
});

test('a follower needs a snapshot only if it lacks the last compacted entry', (t) => {
  const n1 = compactedLeader('5/1');
  n1.receiveAck(3, 5);
  t.like(n1.sentTo(3), [{ prev: entryId('5/1') }]);
  t.deepEqual(snapshotSends(compactedLeader('5/1').receiveAck(3, 4)), ['5 to 3, 1']);
});

test('replication resumes immediately after a snapshot that covers the whole log', (t) => {
  const n1 = compactedLeader('6/2');
  reportEmptyLog(n1);
  n1.receiveAck(3, 6);
  t.deepEqual(n1.sentTo(3), []);
  n1.propose(1);
  t.like(n1.sentTo(3), [{ kind: 'AppendEntries', prev: entryId('6/2') }]);
});

test('replication resumes when a follower reaches the base of the log, even below the snapshot index', (t) => {
  const n1 = compactedLeader('6/2', { settings: { keepEntries: 1 } });
  reportEmptyLog(n1);
  n1.receiveAck(3, 4);
  t.deepEqual(n1.sentTo(3), [], 'the log starts after index 5');
  n1.receiveAck(3, 5);
  t.like(n1.sentTo(3), [{ prev: entryId('5/1') }]);
});

test('a leader probes after a successful snapshot send and retries after a failed one', (t) => {
  const afterSuccess = compactedLeader('5/1');
  reportEmptyLog(afterSuccess);
  afterSuccess.turn(sendFinished(3, 5, true));
  t.like(afterSuccess.sentTo(3), [{ kind: 'AppendEntries', prev: entryId('5/1') }]);

  const afterFailure = compactedLeader('5/1');
  reportEmptyLog(afterFailure);
  t.deepEqual(
    snapshotSends(afterFailure.turn(sendFinished(3, 5, false))),
    [],
    'the retry waits for a heartbeat reply',
  );
  afterFailure.after(50);
  t.deepEqual(snapshotSends(afterFailure.receiveHeartbeatReply(3, entryId('0/0'))), ['5 to 3, 2']);
});

test('snapshot mode is not ended by the result of another send or by an unreachable peer', (t) => {
  const n1 = compactedLeader('5/1');
  reportEmptyLog(n1);
  n1.turn(sendFinished(3, 4, true), sendFinished(3, 5, true, 1), sendFinished(2, 5, true));
  n1.turn({ kind: 'Unreachable', peer: 3 });
  n1.after(50);
  t.deepEqual(snapshotSends(n1.receiveHeartbeatReply(3, entryId('0/0'))), []);
  t.deepEqual(n1.sentTo(3), []);
});

test('an empty learner receives the snapshot even without new writes', (t) => {
  const n1 = leader({ log: '1 1 1', voters: [1, 2], learners: [3] });
  n1.receiveAck(2);
  t.is(n1.turn(snapshotCreated('4/2')).status.first, 5);
  t.deepEqual(snapshotSends(n1.receiveConflict(3, 3, '0/0')), ['4 to 3, 1']);
});

test('a follower within keepEntries of the snapshot receives entries instead', (t) => {
  const n1 = compactedLeader('5/1', { settings: { keepEntries: 3 } });
  t.deepEqual(snapshotSends(n1.receiveConflict(3, 5, '2/1')), []);
  t.like(n1.sentTo(3), [{ kind: 'AppendEntries', prev: entryId('2/1') }]);
});

test('a leader keeps the entries after a snapshot in transit while the follower is responsive', (t) => {
  const n1 = compactedLeader('5/1');
  reportEmptyLog(n1);
  n1.propose(1, 2, 3);
  n1.sync();
  n1.receiveAck(2);
  let output = n1.turn(snapshotCreated('9/2'));
  let elapsedMs = 0;
  for (; output.compact === null && elapsedMs < 2000; elapsedMs += 50) {
    n1.receiveHeartbeatReply(2);
    output = n1.after(50);
  }
  t.true(elapsedMs >= 600);
  t.deepEqual(output.compact, entryId('9/2'), 'an unresponsive follower does not delay compaction');
  t.deepEqual(snapshotSends(output), ['9 to 3, 2'], 'it gets the newer snapshot instead');
});

test('a follower catches up from the log after a snapshot, even if a newer snapshot exists', (t) => {
  for (const isSendReported of [true, false]) {
    const n1 = compactedLeader('5/1');
    reportEmptyLog(n1);
    n1.propose(1, 2, 3);
    n1.sync();
    n1.receiveAck(2);
    n1.turn(snapshotCreated('9/2'));
    const output = isSendReported ? n1.turn(sendFinished(3, 5, true)) : n1.receiveAck(3, 5);
    t.deepEqual(snapshotSends(output), []);
    t.like(n1.sentTo(3), [{ kind: 'AppendEntries', prev: entryId('5/1') }]);
    t.is(output.status.first, 6);
    t.is(
      n1.receiveAck(3, 9).status.first,
      10,
      'compaction resumes when the follower reaches the last index at snapshot arrival',
    );
  }
});

test('compaction stops waiting for a follower once the retained log has doubled', (t) => {
  const n1 = compactedLeader('5/1');
  reportEmptyLog(n1);
  n1.propose(1, 2, 3);
  n1.receiveAck(2);
  n1.turn(sendFinished(3, 5, true));
  const firstIndexes = [9, 13, 14].map((end) => {
    while (n1.end.index < end) n1.propose(1);
    n1.sync();
    n1.receiveAck(2);
    return n1.turn(snapshotCreated(`${end}/2`)).status.first;
  });
  t.deepEqual(firstIndexes, [6, 6, 15]);
});

test('a snapshot chunk from the leader ends a candidacy and restarts the election timer', (t) => {
  const n2 = new TestNode(2, { log: '1' });
  const { wakeAt } = n2.timeout();
  const chunk = { snapshot: snapshot('5/1'), offset: 0, chunk: new Uint8Array(3) };
  const message = { kind: 'InstallSnapshot', term: 1, ...chunk } as const;
  const output = n2.after(1, from(1, message));
  t.like(output.status, { role: 'follower', leader: 1 });
  t.deepEqual(output.snapshotActions, [{ kind: 'chunk', from: 1, message }]);
  t.not(output.wakeAt, wakeAt);
});

test('a snapshot that conflicts with the log replaces the log and the configuration', (t) => {
  const n2 = new TestNode(2, { log: '1 1 2 2 2', term: 3 });
  n2.receive(1, heartbeat(3, 1));
  const newConfiguration = { ...votersOnly([1, 2]), learners: [4] };
  const { write, applyBatch, status } = n2.turn(snapshotReceived('4/3', newConfiguration));
  t.deepEqual(write?.base, entryId('4/3'));
  t.like(applyBatch, { upTo: 4, entries: [], install: { index: 4 } });
  t.like(status, { first: 5, last: 4, configuration: newConfiguration });
  t.like(n2.sentTo(1), [{ result: 'matched', index: 4 }]);
  t.like(n2.repliesTo(1, append(3, '4/3', '3 3', 5)), [{ result: 'matched', index: 6 }]);
});

test('a snapshot whose last entry is in the log only advances the commit index', (t) => {
  const n2 = new TestNode(2, { log: '1 1 2 2 2' });
  n2.receive(1, heartbeat(2, 1));
  const { write, applyBatch, status } = n2.turn(snapshotReceived('4/2'));
  t.is(write, null);
  t.like(applyBatch, { upTo: 4, install: null });
  t.like(status, { last: 5, commit: 4 });
  for (const end of ['2/1', '4/2']) {
    t.like(
      n2.turn(snapshotReceived(end)),
      { write: null, applyBatch: null, messagesAfterSync: [] },
      'an already committed snapshot has no effect',
    );
  }
});

test('installing a snapshot keeps the term and ignores writes that started before it', (t) => {
  const n2 = new TestNode(2, { term: 7 });
  n2.receive(1, append(7, '0/0', '5 5', 0));
  t.like(n2.turn(snapshotReceived('9/6')), { applyBatch: { upTo: 9 }, status: { term: 7 } });
  t.is(n2.sync(1).applyBatch, null);
  t.like(n2.status, { commit: 9, last: 9 });
});

test('the newer of two snapshots received in one turn is installed', (t) => {
  const n2 = new TestNode(2, { term: 1 });
  const { applyBatch, write } = n2.turn(snapshotReceived('4/1'), snapshotReceived('9/1'));
  t.like(applyBatch, { upTo: 9, install: { index: 9 } });
  t.deepEqual(write?.base, entryId('9/1'));
});

test('a leader does not install a received snapshot', (t) => {
  const n1 = leader({ log: '1 1' });
  t.like(n1.turn(snapshotReceived('9/1')), { write: null, applyBatch: null, status: { last: 3 } });
});

test('installing a snapshot restores its configuration, including outgoing voters and learners', (t) => {
  const joint = { ...votersOnly([2, 3, 4]), outgoing: [1, 2, 3], learners: [5] };
  for (const id of [2, 9]) {
    const node = new TestNode(id, { term: 1 });
    t.deepEqual(node.turn(snapshotReceived('8/1', joint)).status.configuration, joint);
  }
});

test('a snapshot configuration has its recorded index, or else the index of the snapshot', (t) => {
  const n2 = new TestNode(2, { term: 1 });
  t.is(n2.turn(snapshotReceived('8/1')).status.configurationIndex, 8);
  t.is(n2.turn(receivedWithConfigurationIndex('20/1', 12, {})).status.configurationIndex, 12);

  const configuration = votersOnly([1, 2]);
  const membership = toSnapshotMembership({ index: 5, configuration });
  t.deepEqual(snapshotConfiguration({ index: 9, ...membership }), {
    index: 5,
    configuration,
  });
});

test('a node learns of its removal from a snapshot that excludes it', (t) => {
  for (const excludingSnapshot of [
    snapshotReceived('8/1', votersOnly([1, 2])),
    receivedWithConfigurationIndex('8/1', 5, {}),
  ]) {
    const n3 = new TestNode(3, { term: 1 });
    t.false(n3.status.isRemoved);
    t.true(n3.turn(excludingSnapshot).status.isRemoved);
    t.true(
      n3.turn(receivedWithConfigurationIndex('20/1', 15, {})).status.isRemoved,
      'it stays removed after later snapshots',
    );
    const readded = n3.turn(receivedWithConfigurationIndex('30/1', 25, { learners: [3] }));
    t.false(readded.status.isRemoved, 'it is a member again');
  }
});

test('a node whose addition was never committed is not removed by a snapshot that excludes it', (t) => {
  const n9 = new TestNode(9, { voters: [] });
  const withLearner = { ...votersOnly([1, 2]), learners: [9] };
  const entry = makeEntry(1, 1, 'config', encodeConfiguration(withLearner));
  n9.receive(1, { ...append(1, '0/0'), entries: [entry] });
  t.false(n9.turn(snapshotReceived('8/1', votersOnly([1, 2]))).status.isRemoved);
});
