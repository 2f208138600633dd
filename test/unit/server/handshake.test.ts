import test from 'ava';
import {
  NEWEST_VERSION as NEW,
  PREVIOUS_VERSION as OLD,
} from '../../../lib/raft/membership/cluster-version.ts';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import type { Member } from '../../../lib/raft/types.ts';
import { MEMBER_UPDATE_ID } from '../../../lib/server/peers/member-info-updater.ts';
import { IdentityError } from '../../../lib/util/errors.ts';
import { formatLogMessage } from '../../../lib/util/log-messages.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { createNode, step, turn } from '../raft/builders.ts';
import { receivedWithConfigurationIndex, snapshotReceived } from '../raft/snapshot-fixture.ts';
import {
  endpointsOf,
  hello,
  member,
  rejection,
  setUp,
  update,
  versionInfo,
} from './handshake-fixture.ts';

const HANDSHAKE = [
  [2, 'VersionInfo'],
  [2, 'ClusterInfo'],
  [2, 'Hello'],
];

test('a node sends its handshake when a link comes up, and every two seconds after that', (t) => {
  const { link$, clock, sent } = setUp();
  link$.next({ peer: 2, up: true });
  t.deepEqual(sent(), HANDSHAKE);
  clock.advance(2000);
  t.deepEqual(sent(), HANDSHAKE);
  link$.next({ peer: 2, up: false });
  clock.advance(2000);
  t.deepEqual(sent(), []);
});

test('a leader records the incarnation of each member once, including its own', (t) => {
  const { greet, emitOutput, inputs } = setUp();
  greet(hello(2));
  t.deepEqual(inputs, [], 'a follower proposes no updates');
  emitOutput({ role: 'leader', leader: 1 });
  t.deepEqual(inputs.splice(0), [update(member(1, 11, NEW), member(2, 22, NEW))]);
  greet(hello(2));
  emitOutput({ commit: 6 });
  const configuration = bootstrapConfiguration([member(1, 11, NEW), member(2, 22, NEW), member(3)]);
  emitOutput({ configuration, configurationIndex: 7, commit: 7 });
  inputs.splice(0);
  greet(hello(2));
  t.deepEqual(inputs, [], 'the records are up to date');
  greet(hello(3));
  t.deepEqual(inputs, [update(member(3, 33, NEW))]);
});

test('a member update that was blocked is retried after the first commit of the term', (t) => {
  const { emitOutput, inputs } = setUp();
  emitOutput({ role: 'leader', leader: 1 });
  inputs.splice(0);
  emitOutput({}, [{ requestIds: [MEMBER_UPDATE_ID], reason: 'ConfigInProgress', leader: 1 }]);
  t.deepEqual(inputs, []);
  emitOutput({ commit: 6, hasCommitted: true });
  t.deepEqual(inputs, [update(member(1, 11, NEW))]);
});

test('a leader records the new address of a member that has moved', (t) => {
  const members = [member(1, 11, NEW), member(2, 22, NEW), member(3, 33, NEW)];
  const { greet, emitOutput, inputs } = setUp({ members });
  emitOutput({ role: 'leader', leader: 1 });
  greet(hello(2, endpointsOf(8)));
  t.deepEqual(inputs, [update({ id: 2, ...endpointsOf(8), incarnation: 22, version: NEW })]);
});

test('a leader logs a warning when the core rejects an address update', (t) => {
  const warnings: unknown[] = [];
  const warn = (event: string, fields?: object) => warnings.push([event, fields]);
  const { emitOutput } = setUp({ logger: { ...SILENT, warn } });
  const detail = 'node 3 uses an address of node 2';
  emitOutput({ role: 'leader' }, [
    { requestIds: [MEMBER_UPDATE_ID], reason: 'BadChange', leader: 1, detail },
  ]);
  t.deepEqual(warnings, [['members.wrong', { reason: detail }]]);
});

test('a leader rejects a member with the wrong incarnation over an auxiliary link', (t) => {
  const { greet, link$, emitOutput, addressBook, sent } = setUp({
    members: [member(1), member(2, 5)],
  });
  greet(hello(2));
  t.is(addressBook.nonMembers[0]?.rejection, null, 'a follower may have an outdated member list');
  emitOutput({ role: 'leader', leader: 1 });
  greet(hello(2));
  link$.next({ peer: addressBook.nonMembers[0]?.link ?? 0, up: true });
  t.deepEqual(sent(), [[2, 'IncarnationMismatch']]);
  greet(hello(2));
  t.deepEqual(sent(), [[2, 'IncarnationMismatch']]);
});

test('a node from another cluster gets a rejection that carries its own cluster name', (t) => {
  const { greet, link$, addressBook, sent } = setUp();
  greet(hello(9, { cluster: 'other' }));
  link$.next({ peer: addressBook.nonMembers[0]?.link ?? 0, up: true });
  t.deepEqual(sent(), [[9, 'ClusterNameMismatch']]);
});

test('only a leader rejects a node for not being a member', (t) => {
  const { greet, link$, emitOutput, sent } = setUp({ members: [member(1), member(2)] });
  greet(hello(3));
  link$.next({ peer: 3, up: true });
  t.deepEqual(sent(), [
    [3, 'VersionInfo'],
    [3, 'ClusterInfo'],
    [3, 'Hello'],
  ]);
  emitOutput({ role: 'leader', leader: 1 });
  greet(hello(3));
  t.deepEqual(sent(), [[3, 'NotMember']]);
});

test('a node rejected for an incarnation mismatch exits with the reason and the remedy', (t) => {
  const { peerMessage$, errors } = setUp({ members: [member(1, 4), member(2)] });
  peerMessage$.next(rejection('IncarnationMismatch'));
  t.true(errors[0] instanceof IdentityError);
  t.regex(String(errors[0]), /incarnation mismatch: node 2 knows member 1 .*raftmq remove 1/);
});

test('a node ignores a rejection meant for another incarnation of its ID', (t) => {
  const { peerMessage$, errors } = setUp();
  peerMessage$.next(rejection('IncarnationMismatch', { rejectedIncarnation: 12 }));
  peerMessage$.next(rejection('ClusterNameMismatch', { rejectedIncarnation: 12 }));
  t.deepEqual(errors, []);
});

test('a node ignores a rejection based on an older configuration than its own', (t) => {
  const { peerMessage$, errors, removed } = setUp();
  peerMessage$.next(rejection('IncarnationMismatch', { index: 2 }));
  peerMessage$.next(rejection('NotMember', { index: 2 }));
  t.deepEqual([errors, removed], [[], []]);
});

test('a removed node records its removal once and shuts down without an error', (t) => {
  const { peerMessage$, errors, removed } = setUp();
  peerMessage$.next(rejection('NotMember'));
  peerMessage$.next(rejection('NotMember'));
  t.deepEqual([errors, removed], [[], [7]]);
});

for (const [description, received] of [
  [
    'with a configuration index',
    receivedWithConfigurationIndex('60/1', 7, { voters: [2, 3], members: [member(2), member(3)] }),
  ],
  [
    'without a configuration index',
    snapshotReceived('60/1', bootstrapConfiguration([member(2), member(3)])),
  ],
] as const) {
  test(`a node removed by a snapshot ${description} shuts down when the leader confirms it`, (t) => {
    const { peerMessage$, emitOutput, removed } = setUp();
    const n1 = createNode(1, { term: 1 });
    emitOutput(n1.status);
    peerMessage$.next(rejection('NotMember', { index: -1 }));
    t.deepEqual(removed, [], 'the node is still a member');
    emitOutput(step(n1, turn(received)).status);
    peerMessage$.next(rejection('NotMember'));
    t.deepEqual(removed, [7]);
  });
}

test('a node that was never a member exits with instructions for joining', (t) => {
  const { peerMessage$, emitOutput, errors } = setUp();
  emitOutput({ commit: 0, last: 0 });
  peerMessage$.next(rejection('NotMember'));
  t.regex(String(errors[0]), /not a cluster member: .* node 1 is not an initial .* --join/);
});

test('a joining node ignores removal notices until it has been added', (t) => {
  const { peerMessage$, emitOutput, removed } = setUp({ isJoining: true });
  peerMessage$.next(rejection('NotMember'));
  t.deepEqual(removed, []);
  emitOutput({ configurationIndex: 6, last: 6 });
  peerMessage$.next(rejection('NotMember', { index: 8 }));
  t.deepEqual(removed, [8]);
});

test('a node exits on a cluster name mismatch only if its log is empty', (t) => {
  const { peerMessage$, emitOutput, errors } = setUp();
  peerMessage$.next(rejection('ClusterNameMismatch', { cluster: 'other' }));
  t.deepEqual(errors, []);
  emitOutput({ commit: 0, last: 0 });
  peerMessage$.next(rejection('ClusterNameMismatch', { cluster: 'other' }));
  t.regex(String(errors[0]), /cluster name mismatch: .* belongs to the cluster "other"/);
});

test('a leader reports lost entries to the followers that it is connected to', (t) => {
  const members = [member(1), member(2, 22, NEW), member(3, 33, NEW)];
  const { link$, emitOutput, sent } = setUp({ members });
  link$.next({ peer: 2, up: true });
  sent();
  const regressions = [2, 3].map((id) => ({ id, ackedIndex: 7 }));
  emitOutput({ role: 'leader', leader: 1 }, [], regressions);
  t.deepEqual(sent(), [[2, 'LogRegression']]);
});

test('a node exits when it lacks an entry that it acknowledged, but not when it has the entry', (t) => {
  const { peerMessage$, emitOutput, errors } = setUp();
  emitOutput({ last: 7 });
  peerMessage$.next(rejection('LogRegression', { index: 7 }));
  t.deepEqual(errors, []);
  emitOutput({ last: 6 });
  peerMessage$.next(rejection('LogRegression', { index: 7 }));
  t.regex(String(errors[0]), /acknowledged entry 7 .* Put the current directory back/);
});

/** Returns a status in which `version` is enabled and committed. */
const statusWithVersion = (
  version: number,
  ...members: readonly Member[]
): Partial<RaftStatus> => ({
  configuration: { ...bootstrapConfiguration(members), version },
  configurationIndex: 4,
  commit: 5,
});

test('a leader records the version that a member advertises, also if it is lower than before', (t) => {
  const members = [member(1, 11, NEW), member(2, 22, NEW), member(3, 33, NEW)];
  const { greet, emitOutput, inputs } = setUp({ members });
  emitOutput({ role: 'leader', leader: 1 });
  greet(hello(3));
  greet(hello(2), OLD);
  t.deepEqual(inputs, [update(member(2, 22, OLD))]);
});

test('a member that does not support the cluster version is rejected and not recorded', (t) => {
  const { greet, link$, emitOutput, inputs, sent } = setUp();
  const members = [member(1, 11, NEW), member(2, 22, NEW)];
  emitOutput({ role: 'leader', leader: 1, ...statusWithVersion(NEW, ...members) });
  link$.next({ peer: 2, up: true });
  sent();
  greet(hello(2), OLD);
  t.deepEqual([sent(), inputs], [[[2, 'VersionUnsupported']], []]);
});

test('an outdated copy of a member at another address does not take over its link', (t) => {
  const { greet, link$, emitOutput, addressBook, sent } = setUp();
  const members = [member(1, 11, NEW), member(2, 22, NEW)];
  emitOutput({ role: 'leader', leader: 1, ...statusWithVersion(NEW, ...members) });
  link$.next({ peer: 2, up: true });
  greet(hello(2));
  sent();
  greet(hello(2, endpointsOf(8)), OLD);
  t.true(addressBook.isKnownAddress(hello(2)));
  t.deepEqual(sent(), [], 'the member gets no rejection that is meant for its copy');
});

test('a node that has skipped a release ignores its old peers, and does not make them exit', (t) => {
  const warnings: string[] = [];
  const warn = (event: string, fields = {}) => warnings.push(formatLogMessage(event, fields).text);
  const members = [member(1, 11, 8), member(2, 22, 8)];
  const { greet, link$, addressBook, sent, errors } = setUp({
    members,
    enabledVersion: 8,
    logger: { ...SILENT, warn },
  });
  link$.next({ peer: 2, up: true });
  sent();
  greet(hello(2), 8);
  t.deepEqual([sent(), errors], [[], []]);
  t.is(addressBook.checkSender(2, 22), 'node 2 supports only cluster version 8');
  t.regex(
    warnings.join(),
    /supports cluster version 8, .* at version 10\. First run raftmq 0\.9\.0/,
  );
  greet(hello(2), OLD);
  t.is(addressBook.checkSender(2, 22), null);
});

test('a hello is neither recorded nor rejected if a link broke after the version was sent', (t) => {
  const { peerMessage$, link$, emitOutput, inputs, sent } = setUp();
  const members = [member(1, 11, NEW), member(2, 22, OLD)];
  emitOutput({ role: 'leader', leader: 1, ...statusWithVersion(OLD, ...members) });
  peerMessage$.next(versionInfo(2, NEW));
  for (const up of [false, true]) link$.next({ peer: 2, up });
  sent();
  peerMessage$.next(hello(2));
  t.deepEqual([sent(), inputs], [[], []]);
});

test('a node rejected for its version exits only if it really lacks that version', (t) => {
  const { peerMessage$, errors } = setUp({ version: OLD });
  peerMessage$.next(rejection('VersionUnsupported', { version: OLD }));
  t.deepEqual(errors, [], 'the rejection was meant for an earlier process');
  peerMessage$.next(rejection('VersionUnsupported', { version: 99 }));
  t.regex(
    String(errors[0]),
    /switched to version 99, but this node supports at most version 10; upgrade raftmq .* version 99/,
  );
});

test('a node persists the cluster version once committed, and exits on an unsupported one', (t) => {
  const { emitOutput, persistedVersions, errors } = setUp({ version: OLD });
  emitOutput({ ...statusWithVersion(OLD, member(1, 11, OLD)), configurationIndex: 6 });
  t.deepEqual(persistedVersions, []);
  emitOutput({ commit: 6 });
  emitOutput({ commit: 7 });
  t.deepEqual([persistedVersions, errors], [[OLD], []]);
  emitOutput({ ...statusWithVersion(NEW, member(1, 11, NEW)), configurationIndex: 9 });
  t.regex(String(errors[0]), /switched to version 11/);
});

test('a joiner takes a rejection for its removal only if its addition was committed before', (t) => {
  const isRemoved = (addedAt: number, commit: number): boolean => {
    const { peerMessage$, emitOutput, removed } = setUp({
      members: [member(2), member(3)],
      isJoining: true,
      options: { joinProgress: { addedAt } },
    });
    const configuration = bootstrapConfiguration([member(1, 11), member(2), member(3)]);
    emitOutput({ configuration, configurationIndex: 6, last: 6, commit });
    peerMessage$.next(rejection('NotMember', { index: 8 }));
    return removed.length > 0;
  };
  t.false(isRemoved(Number.POSITIVE_INFINITY, 5), 'the entry was discarded');
  t.false(isRemoved(9, 5), 'the node has been added again since');
  t.true(isRemoved(6, 5));
  t.true(isRemoved(Number.POSITIVE_INFINITY, 6));
});

test('a leader does not revert the new address of a member that has stopped', (t) => {
  const members = [member(1, 11, NEW), member(2, 22, NEW), member(3, 33, NEW)];
  const { greet, emitOutput, inputs } = setUp({ members });
  emitOutput({ role: 'leader', leader: 1 });
  greet(hello(2));
  const moved = members.with(1, { ...member(2, 22, NEW), ...endpointsOf(8) });
  emitOutput({ configuration: bootstrapConfiguration(moved), configurationIndex: 7, commit: 7 });
  t.deepEqual(inputs, []);
  greet(hello(2));
  t.deepEqual(inputs, [update(member(2, 22, NEW))], 'it has restarted at its old address');
});
