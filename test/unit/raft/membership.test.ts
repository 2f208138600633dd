import test from 'ava';
import { formatConfiguration } from '../../../lib/diagnostics/format.ts';
import { type Entry, makeEntry } from '../../../lib/raft/log/entry.ts';
import { CATCH_UP_ROUNDS_MAX } from '../../../lib/raft/membership/catch-up.ts';
import type { MembershipChange } from '../../../lib/raft/membership/change.ts';
import {
  NEWEST_VERSION as NEW,
  PREVIOUS_VERSION as OLD,
} from '../../../lib/raft/membership/cluster-version.ts';
import { encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { committedClusterId, committedVersion } from '../../../lib/raft/state/configurations.ts';
import type { Configuration, NodeId } from '../../../lib/raft/types.ts';
import { append, heartbeat, type Recovered } from './builders.ts';
import { add, createMember } from './membership-fixture.ts';
import { snapshotCreated } from './snapshot-fixture.ts';
import { leader, stableLeader, TestNode } from './test-node.ts';

/** Tests of membership changes: joint consensus and learners (thesis chapter 4). */

/**
 * Formats the current configuration. `n1,n2<n1,n2,n3+n4` lists the new voters, the outgoing voters
 * and the learners. A `^` marks a learner that will be promoted.
 */
function members(node: TestNode): string {
  return formatConfiguration(node.status.configuration);
}

/** Requests a membership change and completes the resulting write. */
function change(n1: TestNode, requestId: number, ...changes: readonly MembershipChange[]): Output {
  const output = n1.reconfigure(requestId, ...changes);
  if (output.write) n1.sync();
  return output;
}

/** Has each follower acknowledge the whole log, and completes any resulting writes. */
function ackAll(n1: TestNode, ...ids: readonly NodeId[]): Output {
  let output = n1.output;
  for (const id of ids) {
    output = n1.receiveAck(id);
    if (output.write) n1.sync();
  }
  return output;
}

/** Advances time while n2 replies to every heartbeat. */
function advance(n1: TestNode, ms: number): void {
  for (let remainingMs = ms; remainingMs > 0; remainingMs -= 50) {
    n1.after(Math.min(remainingMs, 50));
    n1.receiveHeartbeatReply(2);
  }
}

const remove = (id: NodeId): MembershipChange => ({ kind: 'remove', id });

test('a change of voters is reported once, when the final configuration is committed', (t) => {
  const n1 = stableLeader({ voters: [1, 2, 3, 4] });
  change(n1, 7, remove(4));
  t.is(members(n1), 'n1,n2,n3<n1,n2,n3,n4', 'the configuration takes effect when it is appended');
  t.deepEqual(ackAll(n1, 2).reconfigured, []);
  t.is(members(n1), 'n1,n2,n3<n1,n2,n3,n4', 'two of four are not a majority');
  t.deepEqual(ackAll(n1, 3).reconfigured, []);
  t.is(members(n1), 'n1,n2,n3');
  t.deepEqual(ackAll(n1, 2).reconfigured, [{ requestId: 7, index: 3 }]);
  t.deepEqual(ackAll(n1, 3).reconfigured, []);
});

function changeAfter(n1: TestNode, minIndex: number, ...changes: MembershipChange[]): string {
  const [rejection] = n1.turn({
    kind: 'ReconfigureRequested',
    requestId: 7,
    changes,
    minIndex,
  }).rejected;
  return rejection ? `${rejection.reason} ${rejection.detail}` : 'accepted';
}

/** Returns a leader that has committed entry 2, which n3 has been sent but has not stored. */
function withLaggingFollower(): TestNode {
  const n1 = stableLeader();
  change(n1, 1, add(4, 'learner'));
  ackAll(n1, 2);
  return n1;
}

test('a voter stays while the new quorum would need a follower that is behind', (t) => {
  const n1 = withLaggingFollower();
  for (const request of [remove(1), remove(2), { kind: 'demote', id: 2 } as const])
    t.regex(changeAfter(n1, 2, request), /^QuorumBehind .* node 3 .* is behind/);
  ackAll(n1, 3);
  t.is(changeAfter(n1, 2, remove(2)), 'accepted');
  t.is(changeAfter(withLaggingFollower(), 2, remove(3)), 'accepted');
  t.is(changeAfter(withLaggingFollower(), 1, remove(2)), 'accepted', 'later entries do not count');
});

test('a voter stays if the connection to another one has just failed', (t) => {
  const n1 = stableLeader();
  n1.turn({ kind: 'Unreachable', peer: 3 });
  t.regex(changeAfter(n1, 1, remove(2)), /^QuorumBehind .* node 3 /);
  t.is(changeAfter(n1, 1, remove(3)), 'accepted');
});

test('a learner is added without a joint configuration', (t) => {
  const n1 = stableLeader();
  t.deepEqual(change(n1, 7, add(4, 'learner')).reconfigured, []);
  t.is(members(n1), 'n1,n2,n3+n4');
  t.deepEqual(ackAll(n1, 2).reconfigured, [{ requestId: 7, index: 2 }]);
});

test('a change that has no effect completes immediately', (t) => {
  const { reconfigured, write } = stableLeader().reconfigure(7, { kind: 'promote', id: 2 });
  t.deepEqual([reconfigured, write], [[{ requestId: 7, index: 0 }], null]);
});

test("a change is rejected during another change, on a follower, and before the leader's first commit", (t) => {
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

test('a removal is rejected if the responsive voters would not form a quorum', (t) => {
  const n1 = stableLeader();
  advance(n1, 1000);
  const { rejected } = change(n1, 7, remove(2));
  t.like(rejected, [{ requestIds: [7], reason: 'NotReady' }]);
  t.regex(rejected[0]?.detail ?? '', /start or remove node 3 first/);
  t.deepEqual(change(n1, 8, remove(3)).rejected, [], 'the unresponsive node can be removed');
});

test('removing voters commits pending entries that the smaller quorum already has', (t) => {
  const n1 = stableLeader({ voters: [1, 2, 3, 4, 5] });
  change(n1, 7, remove(4), remove(5));
  n1.propose(8);
  n1.sync();
  n1.receiveAck(3, 2);
  t.is(n1.receiveAck(2, 3).status.commit, 2, 'n1 and n2 are two of five');
  t.is(members(n1), 'n1,n2,n3');
  t.is(n1.sync().status.commit, 3, 'n1 and n2 are two of three');
});

test('a learner is promoted after a catch-up round shorter than the election timeout', (t) => {
  const n1 = stableLeader();
  change(n1, 7, add(4, 'voter'));
  ackAll(n1, 2);
  t.like(n1.status.catchingUp, [{ id: 4, round: 1, match: 0, target: 2 }]);
  n1.propose(1, 2);
  advance(n1, 300);
  n1.receiveAck(4, 2);
  t.is(members(n1), 'n1,n2,n3+n4^', 'that round took too long');
  t.like(n1.status.catchingUp, [{ round: 2, match: 2, target: 4 }]);
  advance(n1, 299);
  ackAll(n1, 2, 4);
  t.is(members(n1), 'n1,n2,n3,n4<n1,n2,n3');
  t.deepEqual(n1.status.catchingUp, []);
});

test('a learner that never catches up stays a learner, and the leader warns about it', (t) => {
  const n1 = stableLeader();
  change(n1, 7, add(4, 'voter'));
  ackAll(n1, 2);
  let warnings: readonly string[] = [];
  for (let round = 1; round <= CATCH_UP_ROUNDS_MAX; round += 1) {
    n1.propose(round);
    n1.sync();
    n1.receiveAck(2);
    advance(n1, 300);
    ({ warnings } = n1.receiveAck(4, n1.status.catchingUp[0]?.target));
  }
  t.is(warnings.length, 1, `${warnings}`);
  t.is(members(n1), 'n1,n2,n3+n4');
});

test('an explicit promotion is rejected until the learner has caught up', (t) => {
  const n1 = stableLeader();
  change(n1, 7, add(4, 'learner'));
  ackAll(n1, 2);
  t.like(change(n1, 8, { kind: 'promote', id: 4 }).rejected, [{ reason: 'NotReady' }]);
  ackAll(n1, 4);
  t.deepEqual(change(n1, 9, { kind: 'promote', id: 4 }).rejected, []);
  t.is(members(n1), 'n1,n2,n3,n4<n1,n2,n3');
});

test('a new leader completes a pending promotion', (t) => {
  const n1 = stableLeader({ voters: [1, 2], learners: [3], promoting: [3] });
  ackAll(n1, 3);
  t.is(members(n1), 'n1,n2,n3<n1,n2');
});

test('unresponsive learners do not delay commits', (t) => {
  const n1 = stableLeader({ learners: Array.from({ length: 20 }, (_, i) => i + 4) });
  n1.propose(7);
  n1.sync();
  t.is(n1.receiveAck(2).status.commit, 2);
});

test('acknowledgements from removed nodes do not count toward commits', (t) => {
  const n1 = stableLeader({ voters: [1, 2, 3, 4, 5] });
  change(n1, 7, remove(4), remove(5));
  ackAll(n1, 2, 3);
  t.is(members(n1), 'n1,n2,n3');
  n1.propose(8);
  n1.sync();
  t.is(ackAll(n1, 4, 5).status.commit, 2, 'n1, n4 and n5 would have been three of five');
});

test('a removed node is notified for one election timeout and can be added again afterward', (t) => {
  const n1 = stableLeader({ learners: [4] });
  n1.receiveAck(4);
  change(n1, 7, remove(4));
  n1.receiveAck(2);
  t.like(n1.sentTo(4), [{ kind: 'AppendEntries', entries: [], commit: 2 }]);
  t.like(change(n1, 8, add(4, 'learner')).rejected, [{ reason: 'ConfigInProgress' }]);
  advance(n1, 600);
  t.deepEqual(change(n1, 9, add(4, 'learner')).rejected, []);
});

/** Creates a configuration entry at `index` in term 1. */
function configEntry(index: number, configuration: Configuration): Entry {
  return makeEntry(index, 1, 'config', encodeConfiguration(configuration));
}

/** Creates node `id` and delivers a configuration entry at index 1 from n1. */
function followerWith(
  id: NodeId,
  next: Configuration,
  commit = 0,
  recovered: Recovered = {},
): TestNode {
  const node = new TestNode(id, recovered);
  node.receive(1, { ...append(1, '0/0', '', commit), entries: [configEntry(1, next)] });
  return node;
}

test('a follower uses the latest configuration in its log and reverts if that entry is overwritten', (t) => {
  const n2 = followerWith(2, { ...votersOnly([1, 3]), learners: [4] });
  t.is(members(n2), 'n1,n3+n4');
  t.is(n2.status.configurationIndex, 1);
  n2.receive(3, append(2, '0/0', '2'));
  t.is(members(n2), 'n1,n2,n3', 'n2 is a member again');
  t.is(n2.status.configurationIndex, 0);
});

test('a follower reports a protocol error and appends nothing if a configuration is invalid', (t) => {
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

test('a node reports that it is removed, and stops campaigning, once its removal is committed', (t) => {
  const n3 = followerWith(3, votersOnly([1, 2]));
  t.false(n3.status.isRemoved, 'the removal is not committed yet');
  t.true(n3.receive(1, heartbeat(1, 1, '1/1')).status.isRemoved);
  t.deepEqual(n3.timeout().messages, []);
  n3.sync();
  const { compact, status } = n3.turn(snapshotCreated('1/1'));
  t.is(compact?.index, 1);
  t.true(status.isRemoved, 'it stays removed after that entry is compacted');
});

test('a node that was never a member follows the leader and is not reported as removed', (t) => {
  t.like(followerWith(9, votersOnly([1, 2]), 1, { voters: [] }).status, {
    commit: 1,
    isRemoved: false,
  });
});

test('the status lists all configurations from the base of the log onward', (t) => {
  const n1 = stableLeader();
  change(n1, 7, add(4, 'learner'));
  ackAll(n1, 2, 4);
  change(n1, 8, remove(3));
  ackAll(n1, 2, 3, 2);
  const listed = (): readonly string[] =>
    n1.status.configurations.map(
      (logged) => `${logged.index} ${formatConfiguration(logged.configuration)}`,
    );
  const afterCompaction = ['3 n1,n2<n1,n2,n3+n4', '4 n1,n2+n4'];
  t.deepEqual(listed(), ['0 n1,n2,n3', '2 n1,n2,n3+n4', ...afterCompaction]);
  n1.turn(snapshotCreated('3/1'));
  t.deepEqual(listed(), afterCompaction);
});

/** Updates the supported version of each member, starting with node 1. */
function reportVersions(n1: TestNode, ...versions: readonly number[]): void {
  const changes = versions.map((version, i): MembershipChange => {
    return { kind: 'update', member: { ...createMember(i + 1), version } };
  });
  change(n1, 7, ...changes);
}

const WITH_MEMBER_RECORDS: Recovered = { members: [1, 2, 3].map(createMember) };

test('a leader raises the cluster version only after support by all members is committed', (t) => {
  const n1 = stableLeader(WITH_MEMBER_RECORDS);
  reportVersions(n1, NEW, NEW, OLD);
  t.is(members(n1), 'n1,n2,n3', 'the versions are not committed');
  ackAll(n1, 2, 2, 2);
  t.regex(members(n1), /^n1,n2,n3 v10 h\d+$/);
  reportVersions(n1, NEW, NEW, NEW);
  t.regex(members(n1), / v10 /, 'the version of n3 is not committed');
  ackAll(n1, 2);
  t.regex(members(n1), / v11 /);
  t.is(committedVersion(n1.status), OLD, 'the new version is in effect but not committed');
  ackAll(n1, 2);
  t.is(committedVersion(n1.status), NEW);
});

test('a member that has never started does not keep a new cluster from the newest version', (t) => {
  const n1 = leader(WITH_MEMBER_RECORDS);
  ackAll(n1, 2);
  reportVersions(n1, NEW, NEW);
  ackAll(n1, 2, 2, 2);
  t.is(committedVersion(n1.status), NEW);
});

test('a member that has replied holds the newest version back until its own is recorded', (t) => {
  const n1 = stableLeader(WITH_MEMBER_RECORDS);
  reportVersions(n1, NEW, NEW);
  ackAll(n1, 2, 2, 2);
  t.is(committedVersion(n1.status), OLD);
});

test('removing an outdated member raises the version, and the cluster ID stays', (t) => {
  const n1 = stableLeader(WITH_MEMBER_RECORDS);
  reportVersions(n1, NEW, NEW, OLD);
  ackAll(n1, 2, 2, 2);
  change(n1, 8, remove(3));
  ackAll(n1, 2, 2, 2, 2, 2);
  t.regex(members(n1), /^n1,n2 v11 h\d+$/);
  const clusterId = committedClusterId(n1.status);
  change(n1, 9, add(4, 'learner'));
  ackAll(n1, 2);
  t.is(committedClusterId(n1.status), clusterId, 'later changes keep the cluster ID');
});
