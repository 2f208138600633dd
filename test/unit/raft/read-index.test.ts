import test from 'ava';
import type { Output } from '../../../lib/raft/output.ts';
import { entryId, from, heartbeat, type Recovered, SETTINGS } from './builders.ts';
import { leader, stableLeader, TestNode } from './test-node.ts';

/** Tests of linearizable reads, by heartbeat round (thesis §6.4) and by lease (§6.4.1). */

const FIVE_VOTERS = [1, 2, 3, 4, 5];
const { leaseMs, electionMsMin } = SETTINGS;

test('a read starts a new heartbeat round and is served once a quorum acknowledges it', (t) => {
  const n1 = stableLeader({ voters: FIVE_VOTERS, learners: [6] });
  t.like(n1.read(7).heartbeat, { kind: 'Heartbeat' });
  for (const id of [2, 2, 6]) t.deepEqual(n1.receiveHeartbeatReply(id).readable, []);
  t.deepEqual(n1.receiveHeartbeatReply(3).readable, [{ requestIds: [7], index: 1 }]);
  t.deepEqual(n1.receiveHeartbeatReply(4).readable, [], 'the read is reported only once');
});

test('a read is confirmed by replies to a later round, but not to an earlier one', (t) => {
  const n1 = stableLeader();
  const { round } = n1;
  n1.read(7);
  for (const id of [2, 3]) t.deepEqual(n1.receiveHeartbeatReply(id, n1.end, round).readable, []);
  n1.after(50);
  t.deepEqual(n1.receiveHeartbeatReply(2).readable, [{ requestIds: [7], index: 1 }]);
});

test('reads that arrive during a round share the next round', (t) => {
  const n1 = stableLeader();
  for (const requestId of [1, 2, 3]) n1.read(requestId);
  t.deepEqual(n1.receiveHeartbeatReply(2).readable, [{ requestIds: [1], index: 1 }]);
  t.deepEqual(n1.receiveHeartbeatReply(2).readable, [{ requestIds: [2, 3], index: 1 }]);
});

test('a read round goes to the previous quorum first, and is broadcast if a member of it is slow or unreachable', (t) => {
  const n1 = stableLeader({ voters: FIVE_VOTERS, learners: [6] });
  const recipients = ({ messages, heartbeat }: Output): unknown =>
    heartbeat?.kind ?? messages.map(({ to }) => to);
  t.is(recipients(n1.read(7)), 'Heartbeat');
  for (const id of [6, 5, 3]) n1.receiveHeartbeatReply(id);
  t.deepEqual(recipients(n1.read(8)), [3, 5]);
  for (const id of [2, 4]) n1.receiveHeartbeatReply(id, n1.end, n1.round - 1);
  t.deepEqual(recipients(n1.after(1)), []);
  t.is(recipients(n1.after(1)), 'Heartbeat');
  t.deepEqual(recipients(n1.after(1)), []);
  n1.receiveHeartbeatReply(4);
  t.deepEqual(n1.receiveHeartbeatReply(2).readable, [{ requestIds: [8], index: 1 }]);
  t.deepEqual(recipients(n1.read(9)), [2, 4]);
  t.is(recipients(n1.turn({ kind: 'Unreachable', peer: 2 })), 'Heartbeat');
});

test('the read index is the commit index at the start of the round', (t) => {
  const n1 = stableLeader();
  n1.propose(1);
  n1.read(7);
  n1.sync();
  n1.receiveAck(2);
  n1.read(8);
  t.deepEqual(n1.receiveHeartbeatReply(2).readable, [{ requestIds: [7], index: 1 }]);
  t.deepEqual(n1.receiveHeartbeatReply(3).readable, [{ requestIds: [8], index: 2 }]);
});

test("the read index never exceeds the leader's durable log, so reads do not wait for its disk", (t) => {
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

test('reads wait until the leader has committed an entry of its term', (t) => {
  const n1 = leader({ log: '1 1' });
  t.is(n1.read(7).heartbeat, null);
  t.deepEqual(n1.receiveHeartbeatReply(2).readable, []);
  t.not(n1.receiveAck(2).heartbeat, null);
  t.deepEqual(n1.receiveHeartbeatReply(2).readable, [{ requestIds: [7], index: 3 }]);
});

test('a single-voter leader confirms its own rounds and always holds a lease', (t) => {
  const n1 = leader({ voters: [1] });
  t.deepEqual(n1.read(7).readable, [{ requestIds: [7], index: 1 }]);
  n1.after(10_000);
  t.deepEqual(n1.readByLease(8).readable, [{ requestIds: [8], index: 1 }]);
});

test('a follower rejects reads and names its leader', (t) => {
  const n2 = new TestNode(2);
  t.deepEqual(n2.read(7).rejected, [{ requestIds: [7], reason: 'NotLeader', leader: null }]);
  n2.receive(1, heartbeat(1, 1));
  t.deepEqual(n2.read(8, 9).rejected, [{ requestIds: [8, 9], reason: 'NotLeader', leader: 1 }]);
});

test('a leader that steps down rejects all pending reads in arrival order', (t) => {
  const n1 = stableLeader();
  n1.read(7);
  n1.read(8);
  const { rejected } = n1.receive(3, heartbeat(2, 1));
  t.deepEqual(rejected, [{ requestIds: [7, 8], reason: 'NotLeader', leader: 3 }]);
});

test('in a joint configuration, reads and leases need both majorities', (t) => {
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
    'only one outgoing voter has confirmed the round',
  );
  t.deepEqual(n1.readByLease(8).readable, []);
  t.deepEqual(n1.receiveHeartbeatReply(5).readable[0], { requestIds: [7], index: 1 });
  n1.receiveHeartbeatReply(2);
  n1.receiveHeartbeatReply(5);
  t.deepEqual(n1.readByLease(9).readable, [{ requestIds: [9], index: 1 }]);
});

/** Creates a leader that serves lease reads, has just sent a heartbeat and has received no reply yet. */
function afterHeartbeat(recovered: Recovered = {}): TestNode {
  const n1 = stableLeader(recovered);
  n1.readByLease(1);
  // These replies confirm that read, and the lease that they grant ends before the last heartbeat.
  for (const id of n1.status.configuration.voters) if (id !== 1) n1.receiveHeartbeatReply(id);
  n1.after(50);
  n1.after(leaseMs);
  return n1;
}

test('a lease read is served immediately, and the lease runs from when the heartbeat was sent', (t) => {
  t.true(leaseMs < electionMsMin, 'the lease ends before voters accept other candidates');
  const n1 = afterHeartbeat();
  n1.after(40);
  n1.receiveHeartbeatReply(2);
  const leaseRead = { kind: 'ReadIndexRequested', requestIds: [7], byLease: true } as const;
  t.deepEqual(n1.after(leaseMs - 41, leaseRead).readable, [{ requestIds: [7], index: 1 }]);
  const { round } = n1;
  t.deepEqual(n1.after(1, leaseRead).readable, []);
  t.is(n1.round, round + 1, 'without a lease, the read starts a round');
});

test('an idle leader repeats an acknowledged round once, and the repeat does not extend the lease', (t) => {
  const n1 = afterHeartbeat();
  const { round } = n1;
  const replyFromAll = (): void => {
    for (const id of [2, 3]) n1.receiveHeartbeatReply(id);
  };
  replyFromAll();
  t.is(n1.after(50).heartbeat?.round, round);
  replyFromAll();
  const leaseRead = { kind: 'ReadIndexRequested', requestIds: [7], byLease: true } as const;
  t.deepEqual(n1.after(leaseMs - 51, leaseRead).readable, [{ requestIds: [7], index: 1 }]);
  t.is(n1.round, round + 1);
  t.deepEqual(
    n1.after(1, leaseRead).readable,
    [],
    'the lease starts at the first of the two heartbeats',
  );
});

test('replies that were queued during a pause do not grant a lease', (t) => {
  const n1 = afterHeartbeat();
  const { round, end } = n1;
  const queuedReplies = [2, 3].map((id) =>
    from(id, { kind: 'HeartbeatReply', term: 1, round, last: end }),
  );
  const leaseRead = { kind: 'ReadIndexRequested', requestIds: [7], byLease: true } as const;
  t.deepEqual(n1.after(500, ...queuedReplies, leaseRead).readable, []);
});

test('a lease is not granted by an election, a minority or learners', (t) => {
  t.deepEqual(
    stableLeader().readByLease(7).readable,
    [],
    'no voter has acknowledged a heartbeat yet',
  );
  const n1 = afterHeartbeat({ voters: FIVE_VOTERS, learners: [6] });
  for (const id of [2, 6]) n1.receiveHeartbeatReply(id);
  t.deepEqual(n1.readByLease(7).readable, []);
});

test('a lease ends when the remaining voters that granted it are no quorum', (t) => {
  const n1 = afterHeartbeat();
  n1.receiveHeartbeatReply(2);
  t.is(n1.readByLease(7).readable.length, 1);
  n1.reconfigure(1, { kind: 'remove', id: 2 });
  t.deepEqual(n1.readByLease(8).readable, []);
  n1.receiveHeartbeatReply(3);
  t.deepEqual(n1.readByLease(9).readable, [{ requestIds: [9], index: 1 }]);
});

test('a single voter loses its lease in the turn in which it promotes a learner', (t) => {
  const n1 = leader({ voters: [1], learners: [2] });
  n1.receiveAck(2);
  n1.after(50);
  const { readable } = n1.turn(
    { kind: 'ReconfigureRequested', requestId: 1, changes: [{ kind: 'promote', id: 2 }] },
    { kind: 'ReadIndexRequested', requestIds: [7], byLease: true },
  );
  t.like(n1.status.configuration, { voters: [1, 2], outgoing: [1] });
  t.deepEqual(readable, []);
});

test('a transfer suspends the lease, which returns if the transfer is aborted before TimeoutNow', (t) => {
  const n1 = afterHeartbeat();
  n1.receiveHeartbeatReply(2);
  n1.transferTo(3);
  t.deepEqual(n1.readByLease(7).readable, []);
  n1.turn({ kind: 'Unreachable', peer: 3 });
  t.deepEqual(n1.readByLease(8).readable, [{ requestIds: [8], index: 1 }]);
});

test('a leader holds no lease for the rest of its term after sending TimeoutNow', (t) => {
  const n1 = afterHeartbeat();
  n1.transferTo(3);
  n1.receiveHeartbeatReply(3);
  t.like(n1.sentTo(3), [{ kind: 'TimeoutNow' }]);
  n1.turn({ kind: 'Unreachable', peer: 3 });
  n1.after(50);
  n1.receiveHeartbeatReply(2);
  t.deepEqual(n1.readByLease(7).readable, []);
});

test('a restarted node rejects candidates as if it had just heard from a leader', (t) => {
  const preVote = { kind: 'PreVote', term: 5, last: entryId('0/0') } as const;
  t.like(new TestNode(3, { term: 4 }).repliesTo(2, preVote), [{ granted: true }]);
  const n3 = new TestNode(3, { term: 4, lastContactAt: 0 });
  t.like(n3.repliesTo(2, preVote), [{ granted: false }]);
  n3.after(electionMsMin);
  t.like(n3.repliesTo(2, preVote), [{ granted: true }]);
});
