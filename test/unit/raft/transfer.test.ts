import test from 'ava';
import type { MembershipChange } from '../../../lib/raft/membership/change.ts';
import type { NodeId } from '../../../lib/raft/types.ts';
import { append, entryId, from, heartbeat, type Recovered } from './builders.ts';
import { leader, stableLeader, TestNode } from './test-node.ts';

/** Tests of leadership transfer, on request (thesis §3.10) and after removal (§4.2.2). */

const TIMEOUT_NOW = [{ kind: 'TimeoutNow', term: 1 }];
const REQUEST_IDS = [70];

test('a leader sends TimeoutNow to an up-to-date target and reports success when the target leads', (t) => {
  const n1 = stableLeader();
  t.like(
    n1.transferTo(2).heartbeat,
    { kind: 'Heartbeat' },
    'a new round checks that the target is alive',
  );
  n1.receiveHeartbeatReply(2);
  t.like(n1.sentTo(2), TIMEOUT_NOW);
  n1.receiveHeartbeatReply(2);
  t.deepEqual(n1.sentTo(2), [], 'TimeoutNow is sent only once');
  const request = { kind: 'RequestVote', term: 2, last: n1.end, isTransfer: true } as const;
  t.like(n1.repliesTo(2, request), [{ kind: 'RequestVoteReply', granted: true }]);
  const { transferred } = n1.receive(2, heartbeat(2, 1));
  t.deepEqual(transferred, [{ requestIds: REQUEST_IDS, leader: 2, term: 2 }]);
});

test('a transfer without a target picks the first voter that is ready', (t) => {
  const n1 = leader();
  n1.transferTo(null);
  n1.receiveHeartbeatReply(2);
  n1.receiveAck(3);
  n1.receiveHeartbeatReply(3);
  t.like(n1.sentTo(3), TIMEOUT_NOW);
});

test('a follower starts a transfer election immediately on TimeoutNow', (t) => {
  const n2 = new TestNode(2, { log: '1' });
  n2.receive(1, heartbeat(1, 1, '1/1'));
  const { messagesAfterSync, messages } = n2.receive(1, { kind: 'TimeoutNow', term: 1 });
  t.deepEqual(messages, []);
  t.like(messagesAfterSync[0]?.message, { kind: 'RequestVote', term: 2, isTransfer: true });
});

test('a follower with a recent leader votes only for an up-to-date transfer candidate', (t) => {
  const n3 = new TestNode(3, { log: '1 1' });
  n3.receive(1, heartbeat(1, 1));
  const request = { kind: 'RequestVote', term: 2, last: entryId('2/1') } as const;
  t.deepEqual(n3.repliesTo(2, request), []);
  const transferRequest = { ...request, isTransfer: true } as const;
  t.like(n3.repliesTo(2, { ...transferRequest, last: entryId('1/1') }), [{ granted: false }]);
  t.like(n3.repliesTo(2, transferRequest), [{ granted: true }]);
});

test('leader stickiness still applies after a follower learns of a higher term', (t) => {
  const n3 = new TestNode(3, { log: '1' });
  n3.receive(1, heartbeat(1, 1));
  n3.receive(2, { kind: 'HeartbeatReply', term: 5, round: 0, last: entryId('1/1') });
  t.is(n3.status.term, 5);
  const request = { kind: 'PreVote', term: 6, last: entryId('1/1') } as const;
  n3.after(299);
  t.like(n3.repliesTo(2, request), [{ granted: false }]);
  n3.after(1);
  t.like(n3.repliesTo(2, request), [{ granted: true }]);
});

test('a leader sends TimeoutNow only after the target has caught up and the log is committed', (t) => {
  const n1 = leader({ voters: [1, 2, 3, 4, 5] });
  n1.transferTo(2);
  n1.receiveHeartbeatReply(2);
  t.deepEqual(n1.sentTo(2), [], 'the target lacks an entry');
  n1.receiveAck(2);
  t.deepEqual(n1.sentTo(2), [], 'the entry is on only two of five nodes');
  n1.receiveAck(3);
  t.like(n1.sentTo(2), TIMEOUT_NOW);
});

const INVALID_TARGETS: readonly [description: string, recovered: Recovered, to: NodeId | null][] = [
  ['to a non-member', {}, 9],
  ['to a learner', { learners: [4] }, 4],
  ['to an outgoing voter', { outgoing: [1, 2, 4] }, 4],
  ['to any voter in a single-voter cluster', { voters: [1] }, null],
];
for (const [description, recovered, to] of INVALID_TARGETS) {
  test(`a transfer ${description} is rejected, and the leader keeps accepting proposals`, (t) => {
    const n1 = stableLeader(recovered);
    const rejection = { requestIds: REQUEST_IDS, reason: 'NotAMember', leader: 1 };
    t.like(n1.transferTo(to).rejected, [rejection]);
    t.is(n1.propose(7).accepted.length, 1);
  });
}

test('a transfer to the leader itself succeeds immediately, and a follower rejects transfers', (t) => {
  const { transferred } = stableLeader().transferTo(1);
  t.deepEqual(transferred, [{ requestIds: REQUEST_IDS, leader: 1, term: 1 }]);
  const n2 = new TestNode(2);
  n2.receive(1, heartbeat(1, 1));
  t.like(n2.transferTo(3).rejected, [{ requestIds: REQUEST_IDS, reason: 'NotLeader', leader: 1 }]);
});

test('a transfer blocks proposals until it is aborted after the maximum election timeout', (t) => {
  const n1 = stableLeader();
  n1.transferTo(2);
  for (const ms of [200, 200, 199]) {
    t.deepEqual(n1.after(ms).rejected, []);
    n1.receiveHeartbeatReply(3);
  }
  t.like(n1.propose(7).rejected, [{ requestIds: [7], reason: 'Transferring', leader: 1 }]);
  t.like(n1.after(1).rejected, [{ requestIds: REQUEST_IDS, reason: 'NotReady', leader: 1 }]);
  t.is(n1.propose(8).accepted.length, 1);
});

test('a transfer is aborted immediately if the target is unreachable', (t) => {
  const n1 = stableLeader();
  n1.transferTo(2);
  t.deepEqual(n1.turn({ kind: 'Unreachable', peer: 3 }).rejected, []);
  t.like(n1.turn({ kind: 'Unreachable', peer: 2 }).rejected, [{ reason: 'NotReady' }]);
});

/** Creates a leader that has sent TimeoutNow to node 2. */
function afterTimeoutNow(): TestNode {
  const n1 = stableLeader();
  n1.transferTo(2);
  n1.receiveHeartbeatReply(2);
  return n1;
}

test('a transfer that fails after TimeoutNow has an unknown result', (t) => {
  const unreachable = afterTimeoutNow().turn({ kind: 'Unreachable', peer: 2 });
  t.like(unreachable.rejected, [{ reason: 'TransferUnknown' }]);
  const otherNodeElected = afterTimeoutNow().receive(3, heartbeat(2, 1));
  t.like(otherNodeElected.rejected, [{ reason: 'TransferUnknown', leader: 3 }]);
  const n1 = afterTimeoutNow();
  n1.receive(2, { kind: 'RequestVote', term: 2, last: n1.end, isTransfer: true });
  t.deepEqual(n1.after(599).rejected, []);
  t.like(
    n1.after(1).rejected,
    [{ reason: 'TransferUnknown' }],
    'no new leader appeared before the deadline',
  );
});

test('reads that a heartbeat round confirms are served during a transfer', (t) => {
  const n1 = stableLeader();
  n1.transferTo(2);
  n1.read(8);
  t.like(n1.receiveHeartbeatReply(3).readable, [{ requestIds: [8], index: 1 }]);
});

test('a clock entry is postponed after TimeoutNow and appended if the transfer is aborted', (t) => {
  const n1 = afterTimeoutNow();
  t.is(n1.after(5, { kind: 'ExpiryDue' }).write, null);
  const { write } = n1.turn({ kind: 'Unreachable', peer: 2 });
  t.like(write?.entries, [{ kind: 'clock' }]);
});

test('a membership change is rejected during a transfer', (t) => {
  const n1 = stableLeader();
  n1.transferTo(2);
  const { rejected, write } = n1.reconfigure(1, { kind: 'remove', id: 2 });
  t.like(rejected, [{ requestIds: [1], reason: 'Transferring' }]);
  t.is(write, null);
});

test('a request for the same target joins the transfer without extending its deadline', (t) => {
  const n1 = stableLeader();
  n1.transferTo(2, 70);
  n1.after(300);
  n1.receiveHeartbeatReply(3);
  n1.transferTo(2, 71);
  n1.transferTo(null, 72);
  t.like(n1.after(300).rejected, [{ requestIds: [70, 71, 72], reason: 'NotReady' }]);
});

test('a request for another target, including the leader itself, replaces the transfer', (t) => {
  const n1 = stableLeader();
  n1.transferTo(2, 70);
  t.like(n1.transferTo(3, 71).rejected, [{ requestIds: [70], reason: 'TransferReplaced' }]);
  const { rejected, transferred } = n1.transferTo(1, 72);
  t.like(rejected, [{ requestIds: [71], reason: 'TransferReplaced' }]);
  t.like(transferred, [{ requestIds: [72], leader: 1 }]);
  t.is(n1.propose(7).accepted.length, 1);
});

const IGNORED_TIMEOUT_NOW: readonly [title: string, recovered: Recovered, term: number][] = [
  ['a removed node ignores TimeoutNow', { voters: [1, 3] }, 2],
  ['a learner ignores TimeoutNow', { voters: [1, 3], learners: [2] }, 2],
  ['a follower ignores TimeoutNow from an earlier term', {}, 1],
];
for (const [title, recovered, term] of IGNORED_TIMEOUT_NOW) {
  test(`${title} and stays a follower`, (t) => {
    const n2 = new TestNode(2, recovered);
    n2.receive(1, heartbeat(2, 1));
    const { messagesAfterSync, messages, write, status } = n2.receive(1, {
      kind: 'TimeoutNow',
      term,
    });
    t.deepEqual([messagesAfterSync, messages, write, status.role], [[], [], null, 'follower']);
  });
}

test('a leader that is deposed before sending TimeoutNow rejects the transfer and names the new leader', (t) => {
  const n1 = stableLeader();
  n1.transferTo(2);
  const { rejected } = n1.receive(3, append(2, '1/1'));
  t.like(rejected, [{ requestIds: REQUEST_IDS, reason: 'NotLeader', leader: 3 }]);
});

/**
 * Creates a leader n1 whose own removal or demotion is committed at index 3. The command at index 4
 * is durable and has been sent, but no follower has acknowledged it.
 */
function outgoingLeader(kind: 'remove' | 'demote' = 'remove'): TestNode {
  const n1 = stableLeader();
  const change: MembershipChange = { kind, id: 1 };
  n1.reconfigure(7, change);
  n1.sync();
  n1.receiveAck(2);
  n1.receiveAck(3);
  n1.sync();
  n1.propose(8);
  n1.sync();
  n1.receiveAck(2, 3);
  n1.receiveAck(3, 3);
  return n1;
}

for (const kind of ['remove', 'demote'] as const) {
  test(`after its own ${kind} change, a leader transfers to the first up-to-date voter and steps down`, (t) => {
    const n1 = outgoingLeader(kind);
    t.is(n1.status.commit, 3, 'the command at index 4 is not committed');
    t.like(n1.propose(9).rejected, [{ reason: 'Transferring' }], 'it accepts no new proposals');
    n1.receiveAck(2, 4);
    n1.receiveHeartbeatReply(3);
    n1.receiveHeartbeatReply(2);
    t.deepEqual(n1.sentTo(2), [], 'n2 has the whole log, but it is not all committed');
    t.is(n1.status.role, 'leader');
    n1.receiveAck(3, 4);
    t.like(n1.sentTo(2), TIMEOUT_NOW);
    t.like(n1.status, { role: 'follower', leader: null, commit: 4, term: 1 });
  });
}

test('a removed leader skips a lagging voter when choosing its successor', (t) => {
  const n1 = stableLeader({ voters: [1, 2, 3, 4] });
  n1.reconfigure(7, { kind: 'remove', id: 1 });
  n1.sync();
  n1.receiveAck(2, 2);
  n1.receiveAck(3, 2);
  n1.sync();
  for (const id of [3, 4]) n1.receiveAck(id, 3);
  n1.receiveHeartbeatReply(2);
  t.is(n1.status.role, 'leader', 'n2 replied first but lacks the final configuration');
  n1.receiveHeartbeatReply(4);
  t.like(n1.sentTo(4), TIMEOUT_NOW);
  t.is(n1.status.role, 'follower');
});

test('a removed leader steps down after the maximum election timeout if no voter catches up', (t) => {
  const n1 = outgoingLeader();
  for (let ms = 50; ms < 600; ms += 50) {
    n1.after(50);
    // The followers reply, so the leader keeps its quorum, but they never store the entry.
    for (const id of [2, 3]) n1.receiveHeartbeatReply(id, entryId('3/1'));
  }
  t.is(n1.status.role, 'leader');
  const { messages, status } = n1.after(50);
  t.false(messages.some(({ message }) => message.kind === 'TimeoutNow'));
  t.is(status.role, 'follower');
});

test('a removed leader rejects a request for a specific target, but lets one without a target join', (t) => {
  const n1 = outgoingLeader();
  t.like(n1.transferTo(2, 70).rejected, [{ requestIds: [70], reason: 'Transferring' }]);
  t.deepEqual(n1.transferTo(null, 71).rejected, []);
  n1.receiveHeartbeatReply(3);
  for (const id of [2, 3]) n1.receiveAck(id, 4);
  t.is(n1.status.role, 'follower');
  const { transferred } = n1.turn(from(3, heartbeat(2, 1)));
  t.deepEqual(transferred, [{ requestIds: [71], leader: 3, term: 2 }]);
});
