import test from 'ava';
import type { MembershipChange } from '../../../lib/raft/membership/change.ts';
import type { NodeId } from '../../../lib/raft/types.ts';
import { append, entryId, from, heartbeat, type Recovered } from './builders.ts';
import { leader, stableLeader, TestNode } from './test-node.ts';

/** A leader hands over its office: because somebody wants it (thesis §3.10), or because it is out (§4.2.2). */

const TOLD = [{ kind: 'TimeoutNow', term: 1 }];
const TOKENS = [70];

test('T01: the target holds all and answers: it is told to stand for election, and leads', (t) => {
  const n1 = stableLeader();
  t.like(n1.transferTo(2).heartbeat, { kind: 'Heartbeat' }, 'a beat of now shows who lives');
  n1.receiveHeartbeatReply(2);
  t.like(n1.sentTo(2), TOLD);
  n1.receiveHeartbeatReply(2);
  t.deepEqual(n1.sentTo(2), [], 'once');
  const request = { kind: 'RequestVote', term: 2, last: n1.end, isTransfer: true } as const;
  t.like(n1.repliesTo(2, request), [{ kind: 'RequestVoteReply', granted: true }]);
  const { transferred } = n1.receive(2, heartbeat(2, 1));
  t.deepEqual(transferred, [{ requestIds: TOKENS, leader: 2, term: 2 }]);
});

test('T01: whom nobody names is the first voter that is ready', (t) => {
  const n1 = leader();
  n1.transferTo(null);
  n1.receiveHeartbeatReply(2);
  n1.receiveAck(3);
  n1.receiveHeartbeatReply(3);
  t.like(n1.sentTo(3), TOLD);
});

test('T01: told to stand, a follower does so at once, and says that its leader wants it', (t) => {
  const n2 = new TestNode(2, { log: '1' });
  n2.receive(1, heartbeat(1, 1, '1/1'));
  const { messagesAfterSync, messages } = n2.receive(1, { kind: 'TimeoutNow', term: 1 });
  t.deepEqual(messages, []);
  t.like(messagesAfterSync[0]?.message, { kind: 'RequestVote', term: 2, isTransfer: true });
});

test('T02: voters that hear a leader vote for whom it wants, if the log is complete, and for nobody else', (t) => {
  const n3 = new TestNode(3, { log: '1 1' });
  n3.receive(1, heartbeat(1, 1));
  const asked = { kind: 'RequestVote', term: 2, last: entryId('2/1') } as const;
  t.deepEqual(n3.repliesTo(2, asked), []);
  const wanted = { ...asked, isTransfer: true } as const;
  t.like(n3.repliesTo(2, { ...wanted, last: entryId('1/1') }), [{ granted: false }]);
  t.like(n3.repliesTo(2, wanted), [{ granted: true }]);
});

test('T02: loyalty outlives the term: a newer term that is heard of frees nobody', (t) => {
  const n3 = new TestNode(3, { log: '1' });
  n3.receive(1, heartbeat(1, 1));
  n3.receive(2, { kind: 'HeartbeatReply', term: 5, round: 0, last: entryId('1/1') });
  t.is(n3.status.term, 5);
  const asked = { kind: 'PreVote', term: 6, last: entryId('1/1') } as const;
  n3.after(299);
  t.like(n3.repliesTo(2, asked), [{ granted: false }]);
  n3.after(1);
  t.like(n3.repliesTo(2, asked), [{ granted: true }]);
});

test('T03: a target that is behind is brought up to date, and what was accepted is committed first', (t) => {
  const n1 = leader({ voters: [1, 2, 3, 4, 5] });
  n1.transferTo(2);
  n1.receiveHeartbeatReply(2);
  t.deepEqual(n1.sentTo(2), [], 'it lacks an entry');
  n1.receiveAck(2);
  t.deepEqual(n1.sentTo(2), [], 'two of five hold it');
  n1.receiveAck(3);
  t.like(n1.sentTo(2), TOLD);
});

const NO_TARGETS: readonly [what: string, recovered: Recovered, to: NodeId | null][] = [
  ['a stranger', {}, 9],
  ['a learner', { learners: [4] }, 4],
  ['a voter that is about to leave', { outgoing: [1, 2, 4] }, 4],
  ['nobody', { voters: [1] }, null],
];
for (const [what, recovered, to] of NO_TARGETS) {
  test(`T05: ${what} gets no office, and the leader leads on`, (t) => {
    const n1 = stableLeader(recovered);
    const refusal = { requestIds: TOKENS, reason: 'NotAMember', leader: 1 };
    t.like(n1.transferTo(to).rejected, [refusal]);
    t.is(n1.propose(7).accepted.length, 1);
  });
}

test('T05: to itself it is done at once; who does not lead hands over nothing', (t) => {
  const { transferred } = stableLeader().transferTo(1);
  t.deepEqual(transferred, [{ requestIds: TOKENS, leader: 1, term: 1 }]);
  const n2 = new TestNode(2);
  n2.receive(1, heartbeat(1, 1));
  t.like(n2.transferTo(3).rejected, [{ requestIds: TOKENS, reason: 'NotLeader', leader: 1 }]);
});

test('T06 T07: after the longest election timeout it is given up; until then proposals are refused', (t) => {
  const n1 = stableLeader();
  n1.transferTo(2);
  for (const ms of [200, 200, 199]) {
    t.deepEqual(n1.after(ms).rejected, []);
    n1.receiveHeartbeatReply(3);
  }
  t.like(n1.propose(7).rejected, [{ requestIds: [7], reason: 'Transferring', leader: 1 }]);
  t.like(n1.after(1).rejected, [{ requestIds: TOKENS, reason: 'NotReady', leader: 1 }]);
  t.is(n1.propose(8).accepted.length, 1);
});

test('T06: a target that mail does not reach is given up at once', (t) => {
  const n1 = stableLeader();
  n1.transferTo(2);
  t.deepEqual(n1.turn({ kind: 'Unreachable', peer: 3 }).rejected, []);
  t.like(n1.turn({ kind: 'Unreachable', peer: 2 }).rejected, [{ reason: 'NotReady' }]);
});

/** Server 2 was told to stand for election. */
function nominating(): TestNode {
  const n1 = stableLeader();
  n1.transferTo(2);
  n1.receiveHeartbeatReply(2);
  return n1;
}

test('T06: once the target was told nobody can say that nothing will happen', (t) => {
  const unreachable = nominating().turn({ kind: 'Unreachable', peer: 2 });
  t.like(unreachable.rejected, [{ reason: 'TransferUnknown' }]);
  const another = nominating().receive(3, heartbeat(2, 1));
  t.like(another.rejected, [{ reason: 'TransferUnknown', leader: 3 }]);
  const n1 = nominating();
  n1.receive(2, { kind: 'RequestVote', term: 2, last: n1.end, isTransfer: true });
  t.deepEqual(n1.after(599).rejected, []);
  t.like(n1.after(1).rejected, [{ reason: 'TransferUnknown' }], 'it led, and hears of no other');
});

test('T07: meanwhile reads that a round confirms are served', (t) => {
  const n1 = stableLeader();
  n1.transferTo(2);
  n1.read(8);
  t.like(n1.receiveHeartbeatReply(3).readable, [{ requestIds: [8], index: 1 }]);
});

test('nothing is appended that the target would lack; it is made up for if the transfer is given up', (t) => {
  const n1 = nominating();
  t.is(n1.after(5, { kind: 'ExpiryDue' }).write, null);
  const { write } = n1.turn({ kind: 'Unreachable', peer: 2 });
  t.like(write?.entries, [{ kind: 'clock' }]);
});

test('T09: nobody changes who votes while an office is handed over', (t) => {
  const n1 = stableLeader();
  n1.transferTo(2);
  const { rejected, write } = n1.reconfigure(1, { kind: 'remove', id: 2 });
  t.like(rejected, [{ requestIds: [1], reason: 'Transferring' }]);
  t.is(write, null);
});

test('T10: the same wish joins the first, and gets no more time', (t) => {
  const n1 = stableLeader();
  n1.transferTo(2, 70);
  n1.after(300);
  n1.receiveHeartbeatReply(3);
  n1.transferTo(2, 71);
  n1.transferTo(null, 72);
  t.like(n1.after(300).rejected, [{ requestIds: [70, 71, 72], reason: 'NotReady' }]);
});

test('T10: another wish replaces the first, be it to stay', (t) => {
  const n1 = stableLeader();
  n1.transferTo(2, 70);
  t.like(n1.transferTo(3, 71).rejected, [{ requestIds: [70], reason: 'TransferReplaced' }]);
  const { rejected, transferred } = n1.transferTo(1, 72);
  t.like(rejected, [{ requestIds: [71], reason: 'TransferReplaced' }]);
  t.like(transferred, [{ requestIds: [72], leader: 1 }]);
  t.is(n1.propose(7).accepted.length, 1);
});

const DEAF: readonly [who: string, recovered: Recovered, term: number][] = [
  ['T11: one that was removed', { voters: [1, 3] }, 2],
  ['T11: a learner', { voters: [1, 3], learners: [2] }, 2],
  ['T13: whoever hears it from a leader of a term that is over', {}, 1],
];
for (const [who, recovered, term] of DEAF) {
  test(`${who} does nothing when it is told to stand`, (t) => {
    const n2 = new TestNode(2, recovered);
    n2.receive(1, heartbeat(2, 1));
    const { messagesAfterSync, messages, write, status } = n2.receive(1, {
      kind: 'TimeoutNow',
      term,
    });
    t.deepEqual([messagesAfterSync, messages, write, status.role], [[], [], null, 'follower']);
  });
}

test('a leader that is deposed before it has told anybody to stand says who leads', (t) => {
  const n1 = stableLeader();
  n1.transferTo(2);
  const { rejected } = n1.receive(3, append(2, '1/1'));
  t.like(rejected, [{ requestIds: TOKENS, reason: 'NotLeader', leader: 3 }]);
});

/**
 * A leader n1 whose final configuration, without its own vote, is entry 3, and committed. The command 4
 * after it is stored, and was sent, but nobody has acknowledged it.
 */
function leaving(kind: 'remove' | 'demote' = 'remove'): TestNode {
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
  test(`M07: after ${kind} a leader leads until a voter holds all, and has that one stand`, (t) => {
    const n1 = leaving(kind);
    t.is(n1.status.commit, 3, 'the command after it is not committed');
    t.like(n1.propose(9).rejected, [{ reason: 'Transferring' }], 'it takes nothing new');
    n1.receiveAck(2, 4);
    n1.receiveHeartbeatReply(3);
    n1.receiveHeartbeatReply(2);
    t.deepEqual(n1.sentTo(2), [], 'n2 holds all, but not all is committed');
    t.is(n1.status.role, 'leader');
    n1.receiveAck(3, 4);
    t.like(n1.sentTo(2), TOLD);
    t.like(n1.status, { role: 'follower', leader: null, commit: 4, term: 1 });
  });
}

test('M07: the voter that lags is not waited for, nor told to stand', (t) => {
  const n1 = stableLeader({ voters: [1, 2, 3, 4] });
  n1.reconfigure(7, { kind: 'remove', id: 1 });
  n1.sync();
  n1.receiveAck(2, 2);
  n1.receiveAck(3, 2);
  n1.sync();
  for (const id of [3, 4]) n1.receiveAck(id, 3);
  n1.receiveHeartbeatReply(2);
  t.is(n1.status.role, 'leader', 'n2 was heard first, and lacks the final configuration');
  n1.receiveHeartbeatReply(4);
  t.like(n1.sentTo(4), TOLD);
  t.is(n1.status.role, 'follower');
});

test('who retires leaves after the longest election timeout even if nobody could follow it', (t) => {
  const n1 = leaving();
  for (let ms = 50; ms < 600; ms += 50) {
    n1.after(50);
    // they answer, so that it stays in office, but get nothing on their disks
    for (const id of [2, 3]) n1.receiveHeartbeatReply(id, entryId('3/1'));
  }
  t.is(n1.status.role, 'leader');
  const { messages, status } = n1.after(50);
  t.false(messages.some(({ message }) => message.kind === 'TimeoutNow'));
  t.is(status.role, 'follower');
});

test('wishes do not keep who retires: another target is refused, any one is answered', (t) => {
  const n1 = leaving();
  t.like(n1.transferTo(2, 70).rejected, [{ requestIds: [70], reason: 'Transferring' }]);
  t.deepEqual(n1.transferTo(null, 71).rejected, []);
  n1.receiveHeartbeatReply(3);
  for (const id of [2, 3]) n1.receiveAck(id, 4);
  t.is(n1.status.role, 'follower');
  const { transferred } = n1.turn(from(3, heartbeat(2, 1)));
  t.deepEqual(transferred, [{ requestIds: [71], leader: 3, term: 2 }]);
});
