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

/** A snapshot stands for a beginning of the log: on the own disk, and for followers (thesis §5). */

function delivered(to: number, index: number, ok: boolean, term = 2): Input {
  return { kind: 'SnapshotSendFinished', to, term, index, ok };
}

/** A leader of term 2 that has committed all and let go of what `end` stands for; 2 has it all. */
function compacted(end: string, recovered: Recovered = {}): TestNode {
  const n1 = leader({ log: '1 1 1 1 1', ...recovered });
  n1.receiveAck(2);
  n1.turn(snapshotCreated(end));
  return n1;
}

/** Server 3 has nothing, and says so. */
function findsNothing(n1: TestNode): readonly string[] {
  return sent(n1.receiveConflict(3, 5, '0/0'));
}

/** The snapshots that are to be sent. */
function sent({ snapshotActions }: Output): readonly string[] {
  return snapshotActions.flatMap((one) =>
    one.kind === 'send' ? `${one.snapshot.index} to ${one.to}, ${one.attempt}` : [],
  );
}

test('S01: the log lets go of what a durable snapshot stands for, but for a tail', (t) => {
  const n1 = leader({ log: '1 1 1 1 1', settings: { keepEntries: 2 } });
  n1.receiveAck(2);
  const { compact, status } = n1.turn(snapshotCreated('5/1'));
  t.deepEqual(compact, entryId('3/1'));
  t.like(status, { first: 4, last: 6, snapshot: 5 });
  t.is(n1.turn(snapshotCreated('4/1')).compact, null, 'an older snapshot tells nothing new');
});

test('the tail is shorter where so many entries are too large, but nothing after the snapshot goes', (t) => {
  const n1 = leader({ log: '1 1 1 1 1', settings: { keepEntries: 3 } });
  n1.receiveAck(2);
  t.deepEqual(n1.turn({ ...snapshotCreated('5/1'), retentionIndex: 4 }).compact, entryId('4/1'));
  t.is(n1.turn({ ...snapshotCreated('5/1'), retentionIndex: 9 }).status.first, 6);
});

test('a log lets go of nothing that is not applied from it yet', (t) => {
  const n2 = new TestNode(2, { log: '1 1 1' });
  n2.receive(1, append(1, '3/1'));
  t.like(n2.turn(snapshotReceived('3/1')), { applyBatch: { upTo: 3 }, compact: null });
  t.deepEqual(n2.turn().compact, entryId('3/1'));
  // its acknowledgement was lost, and its leader begins again after the first entry
  t.like(n2.repliesTo(1, append(1, '1/1', '1')), [{ result: 'matched', index: 3 }]);
  t.is(n2.output.write, null);
});

test('S10: a follower that lacks what the log has let go of is sent the snapshot, and then the rest', (t) => {
  const n1 = compacted('5/1');
  t.deepEqual(findsNothing(n1), ['5 to 3, 1']);
  n1.propose(7);
  t.deepEqual(n1.sentTo(3), [], 'nothing but the snapshot is sent to it meanwhile');
  n1.receiveAck(3, 5);
  t.like(n1.sentTo(3), [{ kind: 'AppendEntries', prev: entryId('5/1') }]);
});

test('S10: whoever holds the last entry that was let go of needs no snapshot, and one before it does', (t) => {
  const holds = compacted('5/1');
  holds.receiveAck(3, 5);
  t.like(holds.sentTo(3), [{ prev: entryId('5/1') }]);
  t.deepEqual(sent(compacted('5/1').receiveAck(3, 4)), ['5 to 3, 1']);
});

test('S08: after a snapshot that ends where the log ends the follower is in step at once', (t) => {
  const n1 = compacted('6/2');
  findsNothing(n1);
  n1.receiveAck(3, 6);
  t.deepEqual(n1.sentTo(3), []);
  n1.propose(1);
  t.like(n1.sentTo(3), [{ kind: 'AppendEntries', prev: entryId('6/2') }]);
});

test('S09: a follower that acknowledges less than the snapshot is in step if the log goes on from there', (t) => {
  const n1 = compacted('6/2', { settings: { keepEntries: 1 } });
  findsNothing(n1);
  n1.receiveAck(3, 4);
  t.deepEqual(n1.sentTo(3), [], 'the log begins after 5');
  n1.receiveAck(3, 5);
  t.like(n1.sentTo(3), [{ prev: entryId('5/1') }]);
});

test('S14: a snapshot that has arrived is followed by a question after it, one that is lost by another', (t) => {
  const ok = compacted('5/1');
  findsNothing(ok);
  ok.turn(delivered(3, 5, true));
  t.like(ok.sentTo(3), [{ kind: 'AppendEntries', prev: entryId('5/1') }]);

  const lost = compacted('5/1');
  findsNothing(lost);
  t.deepEqual(sent(lost.turn(delivered(3, 5, false))), [], 'not before it shows that it lives');
  lost.after(50);
  t.deepEqual(sent(lost.receiveHeartbeatReply(3, entryId('0/0'))), ['5 to 3, 2']);
});

test('S14: nothing else ends a transfer: not that of another one, nor a link that is down', (t) => {
  const n1 = compacted('5/1');
  findsNothing(n1);
  n1.turn(delivered(3, 4, true), delivered(3, 5, true, 1), delivered(2, 5, true));
  n1.turn({ kind: 'Unreachable', peer: 3 });
  n1.after(50);
  t.deepEqual(sent(n1.receiveHeartbeatReply(3, entryId('0/0'))), []);
  t.deepEqual(n1.sentTo(3), []);
});

test('S19: a learner without anything is sent the snapshot, although nothing is written', (t) => {
  const n1 = leader({ log: '1 1 1', voters: [1, 2], learners: [3] });
  n1.receiveAck(2);
  t.is(n1.turn(snapshotCreated('4/2')).status.first, 5);
  t.deepEqual(sent(n1.receiveConflict(3, 3, '0/0')), ['4 to 3, 1']);
});

test('S25: a follower that is behind by less than the tail is served by the log', (t) => {
  const n1 = compacted('5/1', { settings: { keepEntries: 3 } });
  t.deepEqual(sent(n1.receiveConflict(3, 5, '2/1')), []);
  t.like(n1.sentTo(3), [{ kind: 'AppendEntries', prev: entryId('2/1') }]);
});

test('the log keeps what follows a snapshot that is on its way, as long as the follower is heard', (t) => {
  const n1 = compacted('5/1');
  findsNothing(n1);
  n1.propose(1, 2, 3);
  n1.sync();
  n1.receiveAck(2);
  let output = n1.turn(snapshotCreated('9/2'));
  let ms = 0;
  for (; output.compact === null && ms < 2000; ms += 50) {
    n1.receiveHeartbeatReply(2);
    output = n1.after(50);
  }
  t.true(ms >= 600);
  t.deepEqual(output.compact, entryId('9/2'), 'whoever is silent holds up nothing');
  t.deepEqual(sent(output), ['9 to 3, 2'], 'and gets the newer one instead');
});

test('a follower that has a snapshot gets the rest from the log, however much was written meanwhile', (t) => {
  for (const isTold of [true, false]) {
    const n1 = compacted('5/1');
    findsNothing(n1);
    n1.propose(1, 2, 3);
    n1.sync();
    n1.receiveAck(2);
    n1.turn(snapshotCreated('9/2'));
    const output = isTold ? n1.turn(delivered(3, 5, true)) : n1.receiveAck(3, 5);
    t.deepEqual(sent(output), []);
    t.like(n1.sentTo(3), [{ kind: 'AppendEntries', prev: entryId('5/1') }]);
    t.is(output.status.first, 6);
    t.is(
      n1.receiveAck(3, 9).status.first,
      10,
      'now it is where the log ended when the snapshot had arrived',
    );
  }
});

test('the log does not wait for a follower for longer than its snapshot took', (t) => {
  const n1 = compacted('5/1');
  findsNothing(n1);
  n1.propose(1, 2, 3);
  n1.receiveAck(2);
  n1.turn(delivered(3, 5, true));
  const firsts = [9, 13, 14].map((end) => {
    while (n1.end.index < end) n1.propose(1);
    n1.sync();
    n1.receiveAck(2);
    return n1.turn(snapshotCreated(`${end}/2`)).status.first;
  });
  t.deepEqual(firsts, [6, 6, 15]);
});

test('a chunk of the leader is a word of the leader: it ends a candidacy and puts off an election', (t) => {
  const n2 = new TestNode(2, { log: '1' });
  const { wakeAt } = n2.timeout();
  const chunk = { snapshot: snapshot('5/1'), offset: 0, chunk: new Uint8Array(3) };
  const message = { kind: 'InstallSnapshot', term: 1, ...chunk } as const;
  const output = n2.after(1, from(1, message));
  t.like(output.status, { role: 'follower', leader: 1 });
  t.deepEqual(output.snapshotActions, [{ kind: 'chunk', from: 1, message }]);
  t.not(output.wakeAt, wakeAt);
});

test('S12: a log that parts from a snapshot is replaced as a whole, and its configuration with it', (t) => {
  const n2 = new TestNode(2, { log: '1 1 2 2 2', term: 3 });
  n2.receive(1, heartbeat(3, 1));
  const other = { ...votersOnly([1, 2]), learners: [4] };
  const { write, applyBatch, status } = n2.turn(snapshotReceived('4/3', other));
  t.deepEqual(write?.base, entryId('4/3'));
  t.like(applyBatch, { upTo: 4, entries: [], install: { index: 4 } });
  t.like(status, { first: 5, last: 4, configuration: other });
  t.like(n2.sentTo(1), [{ result: 'matched', index: 4 }]);
  t.like(n2.repliesTo(1, append(3, '4/3', '3 3', 5)), [{ result: 'matched', index: 6 }]);
});

test('S11: a log that holds the last entry of a snapshot goes on, and is only told what is committed', (t) => {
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
      'that is no news',
    );
  }
});

test('S11: a snapshot never lowers the term, and what was being written before it proves nothing', (t) => {
  const n2 = new TestNode(2, { term: 7 });
  n2.receive(1, append(7, '0/0', '5 5', 0));
  t.like(n2.turn(snapshotReceived('9/6')), { applyBatch: { upTo: 9 }, status: { term: 7 } });
  t.is(n2.sync(1).applyBatch, null);
  t.like(n2.status, { commit: 9, last: 9 });
});

test('S18: of two snapshots that come at once the newer counts', (t) => {
  const n2 = new TestNode(2, { term: 1 });
  const { applyBatch, write } = n2.turn(snapshotReceived('4/1'), snapshotReceived('9/1'));
  t.like(applyBatch, { upTo: 9, install: { index: 9 } });
  t.deepEqual(write?.base, entryId('9/1'));
});

test('a leader installs nothing: it holds whatever a snapshot does', (t) => {
  const n1 = leader({ log: '1 1' });
  t.like(n1.turn(snapshotReceived('9/1')), { write: null, applyBatch: null, status: { last: 3 } });
});

test('S13: a snapshot brings the configuration as it was, a joint one and learners too', (t) => {
  const joint = { ...votersOnly([2, 3, 4]), outgoing: [1, 2, 3], learners: [5] };
  for (const id of [2, 9]) {
    const one = new TestNode(id, { term: 1 });
    t.deepEqual(one.turn(snapshotReceived('8/1', joint)).status.configuration, joint);
  }
});

test('S26: a snapshot brings the entry of its configuration, or counts it from its own end', (t) => {
  const n2 = new TestNode(2, { term: 1 });
  t.is(n2.turn(snapshotReceived('8/1')).status.configurationIndex, 8);
  t.is(n2.turn(receivedWithConfigurationIndex('20/1', 12, {})).status.configurationIndex, 12);

  const configuration = votersOnly([1, 2]);
  t.deepEqual(
    toSnapshotMembership({ index: 5, configuration }),
    { configuration },
    'if it is switched on',
  );
  const later = { ...configuration, version: 2 };
  const named = toSnapshotMembership({ index: 5, configuration: later });
  t.deepEqual(snapshotConfiguration({ index: 9, ...named }), { index: 5, configuration: later });
});

test('M38: who learns from nothing but a snapshot that it was removed is out', (t) => {
  for (const without of [
    snapshotReceived('8/1', votersOnly([1, 2])),
    receivedWithConfigurationIndex('8/1', 5, {}),
  ]) {
    const n3 = new TestNode(3, { term: 1 });
    t.false(n3.status.isRemoved);
    t.true(n3.turn(without).status.isRemoved);
    t.true(
      n3.turn(receivedWithConfigurationIndex('20/1', 15, {})).status.isRemoved,
      'whatever comes after',
    );
    const back = n3.turn(receivedWithConfigurationIndex('30/1', 25, { learners: [3] }));
    t.false(back.status.isRemoved, 'until it is a member again');
  }
});

test('M38: who was only about to be added when a snapshot came that lacks it is not removed', (t) => {
  const n9 = new TestNode(9, { voters: [] });
  const learning = { ...votersOnly([1, 2]), learners: [9] };
  const entry = makeEntry(1, 1, 'config', encodeConfiguration(learning));
  n9.receive(1, { ...append(1, '0/0'), entries: [entry] });
  t.false(n9.turn(snapshotReceived('8/1', votersOnly([1, 2]))).status.isRemoved);
});
