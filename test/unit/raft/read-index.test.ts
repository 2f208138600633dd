import test from 'ava';
import type { Output } from '../../../lib/raft/output.ts';
import { entryId, from, heartbeat, type Recovered, SETTINGS } from './builders.ts';
import { leader, stableLeader, TestNode } from './test-node.ts';

/** Linearizable reads: by a round of beats (thesis §6.4), or by a lease (§6.4.1). */

const FIVE = [1, 2, 3, 4, 5];
const { leaseMs, electionMsMin } = SETTINGS;

test('a read begins a round of its own, and is served once a quorum has answered it', (t) => {
  const n1 = stableLeader({ voters: FIVE, learners: [6] });
  t.like(n1.read(7).heartbeat, { kind: 'Heartbeat' });
  for (const id of [2, 2, 6]) t.deepEqual(n1.receiveHeartbeatReply(id).readable, []);
  t.deepEqual(n1.receiveHeartbeatReply(3).readable, [{ requestIds: [7], index: 1 }]);
  t.deepEqual(n1.receiveHeartbeatReply(4).readable, [], 'and once');
});

test('L04: answers to an earlier round confirm nothing, to a later one they do', (t) => {
  const n1 = stableLeader();
  const { round } = n1;
  n1.read(7);
  for (const id of [2, 3]) t.deepEqual(n1.receiveHeartbeatReply(id, n1.end, round).readable, []);
  n1.after(50);
  t.deepEqual(n1.receiveHeartbeatReply(2).readable, [{ requestIds: [7], index: 1 }]);
});

test('L05: reads that come while others are under way share the next round', (t) => {
  const n1 = stableLeader();
  for (const requestId of [1, 2, 3]) n1.read(requestId);
  t.deepEqual(n1.receiveHeartbeatReply(2).readable, [{ requestIds: [1], index: 1 }]);
  t.deepEqual(n1.receiveHeartbeatReply(2).readable, [{ requestIds: [2, 3], index: 1 }]);
});

test('those who were quickest are asked by themselves, and everybody if they do not answer soon or are gone', (t) => {
  const n1 = stableLeader({ voters: FIVE, learners: [6] });
  const asked = ({ messages, heartbeat }: Output): unknown =>
    heartbeat?.kind ?? messages.map(({ to }) => to);
  t.is(asked(n1.read(7)), 'Heartbeat');
  for (const id of [6, 5, 3]) n1.receiveHeartbeatReply(id);
  t.deepEqual(asked(n1.read(8)), [3, 5]);
  for (const id of [2, 4]) n1.receiveHeartbeatReply(id, n1.end, n1.round - 1);
  t.deepEqual(asked(n1.after(1)), []);
  t.is(asked(n1.after(1)), 'Heartbeat');
  t.deepEqual(asked(n1.after(1)), []);
  n1.receiveHeartbeatReply(4);
  t.deepEqual(n1.receiveHeartbeatReply(2).readable, [{ requestIds: [8], index: 1 }]);
  t.deepEqual(asked(n1.read(9)), [2, 4]);
  t.is(asked(n1.turn({ kind: 'Unreachable', peer: 2 })), 'Heartbeat');
});

test('L01: a read sees all that was committed when its round began', (t) => {
  const n1 = stableLeader();
  n1.propose(1);
  n1.read(7);
  n1.sync();
  n1.receiveAck(2);
  n1.read(8);
  t.deepEqual(n1.receiveHeartbeatReply(2).readable, [{ requestIds: [7], index: 1 }]);
  t.deepEqual(n1.receiveHeartbeatReply(3).readable, [{ requestIds: [8], index: 2 }]);
});

test("no read waits for the leader's disk: what it has not stored itself it lets nobody see", (t) => {
  const n1 = stableLeader();
  n1.propose(1);
  for (const id of [2, 3]) n1.receiveAck(id);
  t.is(n1.status.commit, 2, 'two followers have it');
  t.like(n1.read(7).heartbeat, { commit: entryId('1/1') });
  t.deepEqual(n1.receiveHeartbeatReply(2).readable, [{ requestIds: [7], index: 1 }]);
  n1.sync();
  n1.read(8);
  t.deepEqual(n1.receiveHeartbeatReply(2).readable, [{ requestIds: [8], index: 2 }]);
});

test('L02: before the first entry of the term is committed, reads wait and begin no round', (t) => {
  const n1 = leader({ log: '1 1' });
  t.is(n1.read(7).heartbeat, null);
  t.deepEqual(n1.receiveHeartbeatReply(2).readable, []);
  t.not(n1.receiveAck(2).heartbeat, null);
  t.deepEqual(n1.receiveHeartbeatReply(2).readable, [{ requestIds: [7], index: 3 }]);
});

test('a lone leader confirms its own rounds, and always has a lease', (t) => {
  const n1 = leader({ voters: [1] });
  t.deepEqual(n1.read(7).readable, [{ requestIds: [7], index: 1 }]);
  n1.after(10_000);
  t.deepEqual(n1.readByLease(8).readable, [{ requestIds: [8], index: 1 }]);
});

test('L01: only a leader takes reads; others name the leader they follow', (t) => {
  const n2 = new TestNode(2);
  t.deepEqual(n2.read(7).rejected, [{ requestIds: [7], reason: 'NotLeader', leader: null }]);
  n2.receive(1, heartbeat(1, 1));
  t.deepEqual(n2.read(8, 9).rejected, [{ requestIds: [8, 9], reason: 'NotLeader', leader: 1 }]);
});

test('L03: who stops leading refuses all reads under way, in the order in which they came', (t) => {
  const n1 = stableLeader();
  n1.read(7);
  n1.read(8);
  const { rejected } = n1.receive(3, heartbeat(2, 1));
  t.deepEqual(rejected, [{ requestIds: [7, 8], reason: 'NotLeader', leader: 3 }]);
});

test('L06: while the configuration changes a quorum of both sides confirms a read, or gives a lease', (t) => {
  const n1 = stableLeader({ voters: [1, 4, 5], learners: [2, 3] });
  for (const id of [2, 3]) n1.receiveAck(id);
  const promoted = [2, 3].map((id) => ({ kind: 'promote', id }) as const);
  const removed = [4, 5].map((id) => ({ kind: 'remove', id }) as const);
  n1.reconfigure(1, ...promoted, ...removed);
  t.like(n1.status.configuration, { voters: [1, 2, 3], outgoing: [1, 4, 5] });
  n1.read(7);
  n1.receiveHeartbeatReply(2);
  t.deepEqual(
    n1.receiveHeartbeatReply(3).readable,
    [],
    'all voters to come, of those that go only one',
  );
  t.deepEqual(n1.readByLease(8).readable, []);
  t.deepEqual(n1.receiveHeartbeatReply(5).readable[0], { requestIds: [7], index: 1 });
  n1.receiveHeartbeatReply(2);
  n1.receiveHeartbeatReply(5);
  t.deepEqual(n1.readByLease(9).readable, [{ requestIds: [9], index: 1 }]);
});

/** A leader that has just published a beat which nobody has answered yet. */
function beating(recovered: Recovered = {}): TestNode {
  const n1 = stableLeader(recovered);
  n1.after(50);
  return n1;
}

test('with a lease a read is served in its turn; it lasts from the beat, not from its answer', (t) => {
  t.true(leaseMs < electionMsMin, 'it is shorter than the loyalty of voters');
  const n1 = beating();
  n1.after(40);
  n1.receiveHeartbeatReply(2);
  const asked = { kind: 'ReadIndexRequested', requestIds: [7], byLease: true } as const;
  t.deepEqual(n1.after(leaseMs - 41, asked).readable, [{ requestIds: [7], index: 1 }]);
  const { readable, heartbeat } = n1.after(1, asked);
  t.deepEqual(readable, []);
  t.like(heartbeat, { kind: 'Heartbeat' }, 'without a lease the read takes a round');
});

test('at rest a beat that all have answered is repeated once, and nothing rests on answers to that', (t) => {
  const n1 = beating();
  const { round } = n1;
  const answered = (): void => {
    for (const id of [2, 3]) n1.receiveHeartbeatReply(id);
  };
  answered();
  t.is(n1.after(50).heartbeat?.round, round);
  answered();
  const asked = { kind: 'ReadIndexRequested', requestIds: [7], byLease: true } as const;
  t.deepEqual(n1.after(leaseMs - 51, asked).readable, [{ requestIds: [7], index: 1 }]);
  t.is(n1.round, round + 1);
  t.deepEqual(n1.after(1, asked).readable, [], 'the lease begins with the first of the two');
});

test('L09: after a pause there is no lease, whatever answers have been waiting', (t) => {
  const n1 = beating();
  const { round, end } = n1;
  const waiting = [2, 3].map((id) =>
    from(id, { kind: 'HeartbeatReply', term: 1, round, last: end }),
  );
  const asked = { kind: 'ReadIndexRequested', requestIds: [7], byLease: true } as const;
  t.deepEqual(n1.after(500, ...waiting, asked).readable, []);
});

test('neither an election nor a minority gives a lease, nor do learners', (t) => {
  t.deepEqual(stableLeader().readByLease(7).readable, [], 'voters have not heard it yet');
  const n1 = beating({ voters: FIVE, learners: [6] });
  for (const id of [2, 6]) n1.receiveHeartbeatReply(id);
  t.deepEqual(n1.readByLease(7).readable, []);
});

test('from the first thought of a transfer there is no lease; if nobody was told it comes back', (t) => {
  const n1 = beating();
  n1.receiveHeartbeatReply(2);
  n1.transferTo(3);
  t.deepEqual(n1.readByLease(7).readable, []);
  n1.turn({ kind: 'Unreachable', peer: 3 });
  t.deepEqual(n1.readByLease(8).readable, [{ requestIds: [8], index: 1 }]);
});

test('once somebody was told to stand there is no lease in this term, for the word may be late', (t) => {
  const n1 = beating();
  n1.transferTo(3);
  n1.receiveHeartbeatReply(3);
  t.like(n1.sentTo(3), [{ kind: 'TimeoutNow' }]);
  n1.turn({ kind: 'Unreachable', peer: 3 });
  n1.after(50);
  n1.receiveHeartbeatReply(2);
  t.deepEqual(n1.readByLease(7).readable, []);
});

test('a server that restarts is as loyal as if it had just heard a leader', (t) => {
  const question = { kind: 'PreVote', term: 5, last: entryId('0/0') } as const;
  t.like(new TestNode(3, { term: 4 }).repliesTo(2, question), [{ granted: true }]);
  const n3 = new TestNode(3, { term: 4, lastContactAt: 0 });
  t.like(n3.repliesTo(2, question), [{ granted: false }]);
  n3.after(electionMsMin);
  t.like(n3.repliesTo(2, question), [{ granted: true }]);
});
