import test from 'ava';
import { formatConfiguration } from '../../../lib/diagnostics/format.ts';
import { type Entry, makeEntry } from '../../../lib/raft/log/entry.ts';
import { CATCH_UP_ROUNDS_MAX } from '../../../lib/raft/membership/catch-up.ts';
import type { MembershipChange } from '../../../lib/raft/membership/change.ts';
import { encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { committedClusterId, committedVersion } from '../../../lib/raft/state/configurations.ts';
import type { Configuration, NodeId } from '../../../lib/raft/types.ts';
import { append, heartbeat, type Recovered } from './builders.ts';
import { add, createMember } from './membership-fixture.ts';
import { snapshotCreated } from './snapshot-fixture.ts';
import { leader, stableLeader, TestNode } from './test-node.ts';

/** Who takes part, and how that changes: joint consensus and learners (thesis §4). */

/** The effective configuration: `n1,n2<n1,n2,n3+n4` are voters to come, voters that go, learners. */
function members(one: TestNode): string {
  return formatConfiguration(one.status.configuration);
}

/** An operator asks for a change; the entry it makes is stored at once. */
function change(n1: TestNode, requestId: number, ...changes: readonly MembershipChange[]): Output {
  const output = n1.reconfigure(requestId, ...changes);
  if (output.write) n1.sync();
  return output;
}

/** Followers acknowledge all there is; what the leader appends then is stored at once. */
function agree(n1: TestNode, ...ids: readonly NodeId[]): Output {
  let output = n1.output;
  for (const id of ids) {
    output = n1.receiveAck(id);
    if (output.write) n1.sync();
  }
  return output;
}

/** Time passes, and n2 answers every beat. */
function pass(n1: TestNode, ms: number): void {
  for (let left = ms; left > 0; left -= 50) {
    n1.after(Math.min(left, 50));
    n1.receiveHeartbeatReply(2);
  }
}

const remove = (id: NodeId): MembershipChange => ({ kind: 'remove', id });

test('M02 M04: a change of voters is complete when its joint configuration is left, and that is told once', (t) => {
  const n1 = stableLeader({ voters: [1, 2, 3, 4] });
  change(n1, 7, remove(4));
  t.is(members(n1), 'n1,n2,n3<n1,n2,n3,n4', 'effective when it is appended');
  t.deepEqual(agree(n1, 2).reconfigured, []);
  t.is(members(n1), 'n1,n2,n3<n1,n2,n3,n4', 'two of four are no majority');
  t.deepEqual(agree(n1, 3).reconfigured, []);
  t.is(members(n1), 'n1,n2,n3');
  t.deepEqual(agree(n1, 2).reconfigured, [{ requestId: 7, index: 3 }]);
  t.deepEqual(agree(n1, 3).reconfigured, []);
});

test('M02: a learner is added by the voters there are, without a joint configuration', (t) => {
  const n1 = stableLeader();
  t.deepEqual(change(n1, 7, add(4, 'learner')).reconfigured, []);
  t.is(members(n1), 'n1,n2,n3+n4');
  t.deepEqual(agree(n1, 2).reconfigured, [{ requestId: 7, index: 2 }]);
});

test('M10: what is so already is complete at once', (t) => {
  const { reconfigured, write } = stableLeader().reconfigure(7, { kind: 'promote', id: 2 });
  t.deepEqual([reconfigured, write], [[{ requestId: 7, index: 0 }], null]);
});

test('M34: there is one change at a time, and none but by a leader that has committed an entry', (t) => {
  const n1 = stableLeader();
  change(n1, 7, add(4, 'learner'));
  t.like(change(n1, 8, remove(3)).rejected, [{ requestIds: [8], reason: 'ConfigInProgress' }]);
  t.like(change(leader(), 7, remove(3)).rejected, [
    { requestIds: [7], reason: 'ConfigInProgress' },
  ]);
  t.like(change(new TestNode(1), 7, remove(3)).rejected, [
    { requestIds: [7], reason: 'NotLeader' },
  ]);
});

test('nobody is removed without whom those who answer would be no majority', (t) => {
  const n1 = stableLeader();
  pass(n1, 1000);
  const { rejected } = change(n1, 7, remove(2));
  t.like(rejected, [{ requestIds: [7], reason: 'NotReady' }]);
  t.regex(rejected[0]?.detail ?? '', /start server 3 first, or remove it/);
  t.deepEqual(change(n1, 8, remove(3)).rejected, [], 'who is silent may go');
});

test('M15: with fewer voters, what waited for more of them is committed', (t) => {
  const n1 = stableLeader({ voters: [1, 2, 3, 4, 5] });
  change(n1, 7, remove(4), remove(5));
  n1.propose(8);
  n1.sync();
  n1.receiveAck(3, 2);
  t.is(n1.receiveAck(2, 3).status.commit, 2, 'n1 and n2 are two of five');
  t.is(members(n1), 'n1,n2,n3');
  t.is(n1.sync().status.commit, 3, 'and two of three');
});

test('a learner is promoted once a round of catching up was short', (t) => {
  const n1 = stableLeader();
  change(n1, 7, add(4, 'voter'));
  agree(n1, 2);
  t.like(n1.status.catchingUp, [{ id: 4, round: 1, match: 0, target: 2 }]);
  n1.propose(1, 2);
  pass(n1, 300);
  n1.receiveAck(4, 2);
  t.is(members(n1), 'n1,n2,n3+n4^', 'that round took too long');
  t.like(n1.status.catchingUp, [{ round: 2, match: 2, target: 4 }]);
  pass(n1, 299);
  agree(n1, 2, 4);
  t.is(members(n1), 'n1,n2,n3,n4<n1,n2,n3');
  t.deepEqual(n1.status.catchingUp, []);
});

test('a learner that is too slow stays one, and that is told', (t) => {
  const n1 = stableLeader();
  change(n1, 7, add(4, 'voter'));
  agree(n1, 2);
  let warnings: readonly string[] = [];
  for (let round = 1; round <= CATCH_UP_ROUNDS_MAX; round += 1) {
    n1.propose(round);
    n1.sync();
    pass(n1, 300);
    ({ warnings } = n1.receiveAck(4, n1.status.catchingUp[0]?.target));
  }
  t.is(warnings.length, 1, `${warnings}`);
  t.is(members(n1), 'n1,n2,n3+n4');
});

test('a learner that has not caught up is not promoted by hand either', (t) => {
  const n1 = stableLeader();
  change(n1, 7, add(4, 'learner'));
  agree(n1, 2);
  t.like(change(n1, 8, { kind: 'promote', id: 4 }).rejected, [{ reason: 'NotReady' }]);
  agree(n1, 4);
  t.deepEqual(change(n1, 9, { kind: 'promote', id: 4 }).rejected, []);
  t.is(members(n1), 'n1,n2,n3,n4<n1,n2,n3');
});

test('M13: a new leader goes on with who is to be promoted', (t) => {
  const n1 = stableLeader({ voters: [1, 2], learners: [3], promoting: [3] });
  agree(n1, 3);
  t.is(members(n1), 'n1,n2,n3<n1,n2');
});

test('M35: many learners that answer nothing keep nobody waiting', (t) => {
  const n1 = stableLeader({ learners: Array.from({ length: 20 }, (_, i) => i + 4) });
  n1.propose(7);
  n1.sync();
  t.is(n1.receiveAck(2).status.commit, 2);
});

test('E30: what a server that was removed acknowledges counts no more', (t) => {
  const n1 = stableLeader({ voters: [1, 2, 3, 4, 5] });
  change(n1, 7, remove(4), remove(5));
  agree(n1, 2, 3);
  t.is(members(n1), 'n1,n2,n3');
  n1.propose(8);
  n1.sync();
  t.is(agree(n1, 4, 5).status.commit, 2, 'n1, n4 and n5 would have been three of five');
});

test('who was removed is told for one election timeout, and may come again after that', (t) => {
  const n1 = stableLeader({ learners: [4] });
  n1.receiveAck(4);
  change(n1, 7, remove(4));
  n1.receiveAck(2);
  t.like(n1.sentTo(4), [{ kind: 'AppendEntries', entries: [], commit: 2 }]);
  t.like(change(n1, 8, add(4, 'learner')).rejected, [{ reason: 'ConfigInProgress' }]);
  pass(n1, 600);
  t.deepEqual(change(n1, 9, add(4, 'learner')).rejected, []);
});

/** The entry `index` of term 1, which makes this the configuration. */
function entryOf(index: number, configuration: Configuration): Entry {
  return makeEntry(index, 1, 'config', encodeConfiguration(configuration));
}

/** Server `id` gets from n1 the entry 1, which makes this the configuration; `commit` of it. */
function told(id: NodeId, next: Configuration, commit = 0, recovered: Recovered = {}): TestNode {
  const one = new TestNode(id, recovered);
  one.receive(1, { ...append(1, '0/0', '', commit), entries: [entryOf(1, next)] });
  return one;
}

test('M14 M37: a follower goes by the latest configuration in its log, and back when it is replaced', (t) => {
  const n2 = told(2, { ...votersOnly([1, 3]), learners: [4] });
  t.is(members(n2), 'n1,n3+n4');
  t.is(n2.status.configurationIndex, 1);
  n2.receive(3, append(2, '0/0', '2'));
  t.is(members(n2), 'n1,n2,n3', 'and who was to be removed is a member as before');
  t.is(n2.status.configurationIndex, 0);
});

test('a configuration that cannot be one is refused, with nothing changed', (t) => {
  for (const payload of ['', '{}', JSON.stringify(votersOnly([]))]) {
    const n2 = new TestNode(2);
    const entry = makeEntry(1, 1, 'config', Buffer.from(payload));
    const { protocolErrors, messagesAfterSync } = n2.receive(1, {
      ...append(1, '0/0'),
      entries: [entry],
    });
    t.is(protocolErrors.length, 1);
    t.deepEqual([n2.log, messagesAfterSync], ['', []]);
  }
});

test('M10: who learns that its removal is committed is out: it shows so, and does not stand', (t) => {
  const n3 = told(3, votersOnly([1, 2]));
  t.false(n3.status.isRemoved, 'it is not committed yet');
  t.true(n3.receive(1, heartbeat(1, 1, '1/1')).status.isRemoved);
  t.deepEqual(n3.timeout().messages, []);
  n3.sync();
  const { compact, status } = n3.turn(snapshotCreated('1/1'));
  t.is(compact?.index, 1);
  t.true(status.isRemoved, 'also when its log has let go of the entry that says so');
});

test('M30: who never took part follows whoever leads, and is not removed', (t) => {
  t.like(told(9, votersOnly([1, 2]), 1, { voters: [] }).status, { commit: 1, isRemoved: false });
});

test('the configurations that the log may fall back to are shown, from where it starts', (t) => {
  const n1 = stableLeader();
  change(n1, 7, add(4, 'learner'));
  agree(n1, 2, 4);
  change(n1, 8, remove(3));
  agree(n1, 2, 3, 2);
  const shown = (): readonly string[] =>
    n1.status.configurations.map((one) => `${one.index} ${formatConfiguration(one.configuration)}`);
  const later = ['3 n1,n2<n1,n2,n3+n4', '4 n1,n2+n4'];
  t.deepEqual(shown(), ['0 n1,n2,n3', '2 n1,n2,n3+n4', ...later]);
  n1.turn(snapshotCreated('3/1'));
  t.deepEqual(shown(), later);
});

/** The members say which version they speak, as 7. */
function tells(n1: TestNode, ...spoken: readonly number[]): void {
  const changes = spoken.map((version, i): MembershipChange => {
    return { kind: 'update', member: { ...createMember(i + 1), version } };
  });
  change(n1, 7, ...changes);
}

const KNOWN: Recovered = { members: [1, 2, 3].map(createMember) };

test('O01: a leader switches on what all have told, once that is committed, and not before', (t) => {
  const n1 = stableLeader(KNOWN);
  tells(n1, 2, 2);
  agree(n1, 2);
  t.is(members(n1), 'n1,n2,n3', 'n3 has not told');
  tells(n1, 2, 2, 2);
  t.is(members(n1), 'n1,n2,n3', 'what n3 speaks is not committed');
  n1.receiveAck(3);
  t.is(members(n1), 'n1,n2,n3 v2');
  t.is(committedVersion(n1.status), 1, 'it is effective, and may not be used yet');
  n1.sync();
  n1.receiveAck(2);
  t.is(committedVersion(n1.status), 2);
});

test('O01: who leaves holds nothing back any more; from version 3 on the cluster has a history', (t) => {
  const n1 = stableLeader(KNOWN);
  tells(n1, 3, 3, 1);
  agree(n1, 2);
  change(n1, 8, remove(3));
  agree(n1, 2, 2, 2, 2, 2);
  t.regex(members(n1), /^n1,n2 v3 h\d+$/);
  const history = committedClusterId(n1.status);
  change(n1, 9, add(4, 'learner'));
  agree(n1, 2);
  t.is(committedClusterId(n1.status), history, 'which every change keeps');
});

test('a follower does not follow a leader that forgets what is switched on', (t) => {
  const n2 = told(2, { ...votersOnly([1, 2, 3]), version: 2 });
  const entries = [entryOf(2, votersOnly([1, 2, 3]))];
  const { protocolErrors, messagesAfterSync } = n2.receive(1, { ...append(1, '1/1'), entries });
  t.regex(
    protocolErrors.join(),
    /version 1, after one of version 2: its leader runs an older program/,
  );
  t.deepEqual([messagesAfterSync, members(n2)], [[], 'n1,n2,n3 v2']);
});
