import type { ExecutionContext } from 'ava';
import test from 'ava';
import { firstValueFrom } from 'rxjs';
import { encodePeerMessage } from '../../../lib/protocol/peer/envelope.ts';
import { NEWEST_VERSION as NEW } from '../../../lib/raft/membership/cluster-version.ts';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import { DuplicateDetector } from '../../../lib/server/peers/duplicate-check.ts';
import { IdentityError } from '../../../lib/util/errors.ts';
import { receivePeerMessages } from '../../../streams/inbound.ts';
import {
  clusterInfo,
  endpointsOf,
  hello,
  member,
  rejection,
  setUp,
  versionInfo,
} from './handshake-fixture.ts';

const SECOND = 1000;

type Fixture = ReturnType<typeof setUp>;

/**
 * Receives node 3's handshake. Returns whether node 3 gets a rejection, and whether it is trusted.
 */
function runHandshake(
  { peerMessage$, network, link$, sent, addressBook }: Fixture,
  report: Parameters<typeof clusterInfo>[1],
) {
  peerMessage$.next(versionInfo(3, NEW));
  peerMessage$.next(clusterInfo(3, report));
  peerMessage$.next(hello(3));
  sent();
  // A rejected node is reached over an auxiliary link.
  for (const { id } of network.peers) link$.next({ peer: id, up: true });
  const rejections = sent().filter(
    (item) => Array.isArray(item) && item[1] === 'ClusterIdMismatch',
  );
  return { isNotified: rejections.length > 0, isAccepted: addressBook.checkSender(3, 33) === null };
}

const ACCEPTED = { isNotified: false, isAccepted: true };
const REJECTED = { isNotified: true, isAccepted: false };

const CASES: readonly [string, Fixture, Parameters<typeof clusterInfo>[1], typeof REJECTED][] = [
  [
    'the same cluster ID',
    setUp({ identity: { clusterId: 5 } }),
    { clusterId: 5, origin: 8 },
    ACCEPTED,
  ],
  ['a different cluster ID', setUp({ identity: { clusterId: 5 } }), { clusterId: 6 }, REJECTED],
  ['no cluster ID yet', setUp({ identity: { clusterId: 5 } }), {}, ACCEPTED],
  ['a cluster ID that this follower may not have seen yet', setUp(), { clusterId: 6 }, ACCEPTED],
  ['a different backup', setUp({ identity: { origin: 7 } }), { origin: 8 }, REJECTED],
  [
    'a different backup and no cluster ID yet',
    setUp({ identity: { clusterId: 5, origin: 7 } }),
    { origin: 8 },
    REJECTED,
  ],
  ['the same backup', setUp({ identity: { origin: 7 } }), { origin: 7 }, ACCEPTED],
  ['no backup', setUp({ identity: { origin: 7 } }), {}, ACCEPTED],
];

for (const [description, fixture, report, expected] of CASES) {
  test(`the handshake ${expected.isAccepted ? 'accepts' : 'rejects'} a member with ${description}`, (t) => {
    t.deepEqual(runHandshake(fixture, report), expected);
  });
}

test('a restored node drops messages from a peer until that peer reports its backup', (t) => {
  const options = { enabledVersion: 3, identity: { origin: 7 } };
  const { addressBook, peerMessage$ } = setUp(options);
  peerMessage$.next(versionInfo(2, NEW));
  peerMessage$.next(hello(2));
  t.regex(addressBook.checkSender(2, 22) ?? '', /has not yet reported which backup/);
  peerMessage$.next(clusterInfo(2, { origin: 7 }));
  peerMessage$.next(clusterInfo(3, { origin: 8 }));
  t.deepEqual(
    [addressBook.checkSender(2, 22), addressBook.checkSender(3, 33) === null],
    [null, false],
  );
  const { addressBook: afterCommit, emitOutput } = setUp(options);
  const configuration = { ...bootstrapConfiguration([member(1), member(2)], 3), history: 5 };
  emitOutput({ configuration, configurationIndex: 5 });
  t.is(
    afterCommit.checkSender(2, 22),
    null,
    'the backup no longer matters once the cluster ID is committed',
  );
});

test('a cluster ID report is received even from a peer marked as belonging to another cluster', async (t) => {
  const { context, addressBook, network } = setUp({ identity: { origin: 7 }, enabledVersion: 3 });
  addressBook.recordClusterCheck(2, 22, true);
  const received = firstValueFrom(receivePeerMessages(context, addressBook));
  const report = clusterInfo(2, { origin: 7, hasLeader: false });
  const frames = encodePeerMessage('ClusterInfo', report, 1, {
    cluster: 'test',
    node: 2,
    incarnation: 22,
  });
  network.fromPeers.push(frames.map((frame) => Buffer.from(frame)));
  t.like(await received, { kind: 'ClusterInfo', from: 2, origin: 7 });
});

test('a leader without a cluster ID rejects a member that has one', (t) => {
  const fixture = setUp();
  fixture.emitOutput({ role: 'leader', leader: 1 });
  t.deepEqual(runHandshake(fixture, { clusterId: 6 }), REJECTED);
  t.false(JSON.stringify(fixture.inputs).includes('"id":3'), 'the member record is not updated');
});

test('a deposed first leader accepts the cluster ID of a member whose incarnation it has recorded', (t) => {
  for (const [incarnation, expected] of [
    [33, ACCEPTED],
    [34, REJECTED],
  ] as const) {
    const fixture = setUp();
    const members = [member(1), member(2), { ...member(3), incarnation }];
    const configuration = { ...bootstrapConfiguration(members), members };
    fixture.emitOutput({ role: 'leader', leader: 1, configuration });
    t.deepEqual(runHandshake(fixture, { clusterId: 6 }), expected);
  }
});

test('a new leader uses the cluster ID in its log before it has committed anything', (t) => {
  const fixture = setUp({ version: 3 });
  const configuration = {
    ...bootstrapConfiguration([member(1), member(2), member(3)], 3),
    history: 6,
  };
  fixture.emitOutput({ role: 'leader', leader: 1, configuration, configurationIndex: 6 });
  t.deepEqual(runHandshake(fixture, { clusterId: 6 }), ACCEPTED);
  t.deepEqual(runHandshake(fixture, { clusterId: 7 }), REJECTED);
});

test('a node from another cluster stays rejected after the real member with its ID connects', (t) => {
  const fixture = setUp({ identity: { clusterId: 5 } });
  t.deepEqual(runHandshake(fixture, { clusterId: 6 }), REJECTED);
  fixture.peerMessage$.next(clusterInfo(3, { incarnation: 34, clusterId: 5 }));
  fixture.peerMessage$.next(hello(3, { incarnation: 34 }));
  t.deepEqual(
    [33, 34].map((incarnation) => fixture.addressBook.checkSender(3, incarnation) === null),
    [false, true],
  );
});

test('a node without a leader does not send a rejection for a cluster ID mismatch', (t) => {
  const fixture = setUp({ identity: { clusterId: 5 } });
  fixture.emitOutput({ leader: null });
  t.deepEqual(runHandshake(fixture, { clusterId: 6 }), { isNotified: false, isAccepted: false });
});

function assertExits(t: ExecutionContext, errors: readonly unknown[], pattern: RegExp): void {
  t.true(errors[0] instanceof IdentityError);
  t.regex(String(errors[0]), pattern);
}

test('a node rejected for its cluster ID exits after five seconds without a leader', (t) => {
  const { peerMessage$, emitOutput, clock, errors } = setUp();
  peerMessage$.next(rejection('ClusterIdMismatch'));
  emitOutput({ leader: null });
  clock.advance(4 * SECOND);
  peerMessage$.next(rejection('ClusterIdMismatch'));
  t.deepEqual(errors, [], 'its own cluster may still elect a leader');
  clock.advance(SECOND);
  peerMessage$.next(rejection('ClusterIdMismatch'));
  assertExits(t, errors, /cluster ID mismatch: .* move the data directory of node 1 aside/);
});

test('a node does not exit while the members that have not rejected it form a quorum', (t) => {
  const { peerMessage$, emitOutput, clock, errors } = setUp({ identity: { clusterId: 5 } });
  peerMessage$.next(rejection('ClusterIdMismatch', { from: 3 }));
  emitOutput({ leader: 2 });
  emitOutput({ leader: null });
  clock.advance(60 * SECOND);
  peerMessage$.next(rejection('ClusterIdMismatch'));
  peerMessage$.next(rejection('ClusterIdMismatch'));
  t.deepEqual(errors, []);
  peerMessage$.next(rejection('ClusterIdMismatch', { from: 3 }));
  assertExits(t, errors, /cluster ID mismatch/);
});

test('a node rejected by an unknown peer exits if no quorum of its members starts in time', (t) => {
  for (const isRunning of [false, true]) {
    const members = [member(1, 11), member(4, 44), member(5, 55)];
    const { peerMessage$, link$, emitOutput, clock, errors, addressBook } = setUp({
      members,
      identity: { clusterId: 5 },
    });
    peerMessage$.next(versionInfo(2, NEW));
    peerMessage$.next(clusterInfo(2));
    peerMessage$.next(hello(2));
    t.is(
      addressBook.checkSender(2, 22),
      null,
      'the peer may be a member that this node does not know yet',
    );
    peerMessage$.next(rejection('ClusterIdMismatch'));
    peerMessage$.next(clusterInfo(2));
    t.regex(
      addressBook.checkSender(2, 22) ?? '',
      /cluster ID mismatch/,
      'the peer must not be accepted as a leader',
    );
    emitOutput({ leader: null });
    clock.advance(29 * SECOND);
    link$.next({ peer: 4, up: true });
    if (isRunning) for (const it of [versionInfo(4, NEW), hello(4)]) peerMessage$.next(it);
    peerMessage$.next(rejection('ClusterIdMismatch'));
    t.deepEqual(errors, []);
    clock.advance(SECOND);
    peerMessage$.next(rejection('ClusterIdMismatch'));
    if (isRunning) t.deepEqual(errors, [], 'the running members can elect a leader');
    else assertExits(t, errors, /move the data directory of node 1 aside/);
  }
});

test('a committed member exits on an incarnation mismatch only after five leaderless seconds', (t) => {
  const { peerMessage$, emitOutput, clock, errors } = setUp({
    members: [member(1, 11), member(2), member(3)],
  });
  peerMessage$.next(rejection('IncarnationMismatch', { from: 3 }));
  emitOutput({ leader: null });
  peerMessage$.next(rejection('IncarnationMismatch', { from: 3 }));
  t.deepEqual(errors, []);
  clock.advance(5 * SECOND);
  peerMessage$.next(rejection('IncarnationMismatch', { from: 3 }));
  assertExits(t, errors, /incarnation mismatch: .* member 1 /);
});

test('a leaderless member exits on an incarnation mismatch only if a known member reports it', (t) => {
  const members = [member(1, 11), member(2, 22), member(3, 33)];
  const { peerMessage$, emitOutput, clock, errors } = setUp({
    members,
    identity: { clusterId: 5 },
  });
  emitOutput({ leader: null });
  clock.advance(5 * SECOND);
  peerMessage$.next(rejection('IncarnationMismatch', { incarnation: 23 }));
  t.deepEqual(errors, []);
  peerMessage$.next(rejection('IncarnationMismatch'));
  assertExits(t, errors, /incarnation mismatch: .* member 1 /);
});

test('a node ignores a removal notice from a different cluster', (t) => {
  const { peerMessage$, emitOutput, removed } = setUp({ identity: { clusterId: 5 } });
  emitOutput({ leader: 3 });
  peerMessage$.next(clusterInfo(2, { clusterId: 6 }));
  peerMessage$.next(rejection('NotMember'));
  t.deepEqual(removed, []);
  peerMessage$.next(clusterInfo(2, { clusterId: 5 }));
  peerMessage$.next(rejection('NotMember'));
  t.deepEqual(removed, [7]);
});

test('a member exits immediately when its own leader reports an incarnation mismatch', (t) => {
  const { peerMessage$, errors } = setUp({ members: [member(1, 11), member(2), member(3)] });
  peerMessage$.next(rejection('IncarnationMismatch'));
  assertExits(t, errors, /incarnation mismatch: .* member 1 /);
});

test('a node exits when a majority of its members run with different data and have a leader', (t) => {
  const members = [member(1, 11), member(2, 22), member(3, 33)];
  const { peerMessage$, emitOutput, clock, errors } = setUp({ members });
  emitOutput({ leader: null });
  clock.advance(5 * SECOND);
  const receiveHandshake = (id: number, hasLeader: boolean): void => {
    peerMessage$.next(clusterInfo(id, { incarnation: id * 7, hasLeader }));
    peerMessage$.next(hello(id, { incarnation: id * 7 }));
  };
  for (const id of [2, 3]) receiveHandshake(id, false);
  receiveHandshake(2, true);
  t.deepEqual(errors, []);
  receiveHandshake(3, true);
  assertExits(t, errors, /stale data directory: .* recover it first/);
});

test('a node keeps running if a majority was replaced one member at a time while it was down', (t) => {
  const members = [member(1, 11), member(2, 22), member(3, 33)];
  const { peerMessage$, emitOutput, clock, errors } = setUp({
    members,
    identity: { clusterId: 5 },
  });
  emitOutput({ leader: null });
  clock.advance(5 * SECOND);
  for (const id of [2, 3]) {
    peerMessage$.next(clusterInfo(id, { incarnation: id * 7, clusterId: 5 }));
    peerMessage$.next(hello(id, { incarnation: id * 7 }));
  }
  t.deepEqual(errors, []);
});

test('a leader waits for the cluster ID report of a member before pinning its incarnation', (t) => {
  const members = [member(1, 11, NEW), member(2, 22, NEW), member(3)];
  const { peerMessage$, emitOutput, inputs } = setUp({ members });
  emitOutput({ role: 'leader', leader: 1 });
  peerMessage$.next(versionInfo(3, NEW));
  peerMessage$.next(hello(3));
  t.is(inputs.length, 0);
  peerMessage$.next(clusterInfo(3));
  t.is(inputs.length, 1);
});

test('a leader does not pin a member that expects a different incarnation of the leader', (t) => {
  const { peerMessage$, emitOutput, inputs } = setUp({
    members: [member(1, 11, NEW), member(2, 22, NEW), member(3)],
  });
  emitOutput({ role: 'leader', leader: 1 });
  peerMessage$.next(versionInfo(3, NEW));
  peerMessage$.next(clusterInfo(3, { receiverIncarnation: 12 }));
  peerMessage$.next(hello(3));
  t.deepEqual(inputs, []);
  peerMessage$.next(clusterInfo(3, { receiverIncarnation: 11 }));
  peerMessage$.next(hello(3));
  t.is(inputs.length, 1);
});

const [OLDER, NEWER, NEWEST] = [501, 502, 503];

/** Receives node 2's process IDs at the given times. Returns the duplicate found after each. */
function detect(
  messages: readonly (readonly [processId: number, seconds: number])[],
  incarnation = 22,
) {
  const detector = new DuplicateDetector();
  return messages.map(([processId, seconds]) => {
    detector.onVersionInfo(
      { kind: 'VersionInfo', from: 2, incarnation, version: 2, processId },
      seconds * SECOND,
    );
    return detector.findDuplicate(seconds * SECOND);
  });
}

test('duplicate detection reports the newer of two processes whose messages alternate', (t) => {
  const [first, second] = [OLDER, NEWER];
  for (const [a, b] of [
    [first, second],
    [second, first],
  ] as const) {
    const duplicates = detect([
      [a, 0],
      [b, 1],
      [a, 2],
      [b, 3],
      [a, 4],
      [b, 5],
      [a, 6],
    ]);
    t.deepEqual(duplicates.slice(0, 4), [null, null, null, null]);
    t.deepEqual(duplicates.slice(5), b === NEWER ? [NEWER, null] : [null, NEWER]);
  }
});

test('duplicate detection ignores repeated restarts', (t) => {
  const restarts = Array.from({ length: 20 }, (_, i) => [OLDER + i, i] as const);
  t.true(detect(restarts).every((duplicate) => duplicate === null));
});

test('duplicate detection ignores messages that were in flight when a process exited', (t) => {
  const inFlight = Array.from(
    { length: 10 },
    (_, i) => [i % 2 ? OLDER : NEWER, 2 + i / 100] as const,
  );
  const duplicates = detect([[OLDER, 0], [NEWER, 1], ...inFlight, [NEWER, 4], [NEWER, 6]]);
  t.true(duplicates.every((duplicate) => duplicate === null));
});

test('duplicate detection ignores handshakes without a process ID', (t) => {
  const withoutIds = Array.from({ length: 10 }, (_, i) => [i % 2 ? 0 : OLDER, i] as const);
  t.true(detect(withoutIds).every((duplicate) => duplicate === null));
});

test('duplicate detection forgets an exited duplicate and detects the next one', (t) => {
  const detector = new DuplicateDetector();
  const receive = (processId: number, seconds: number): number | null => {
    detector.onVersionInfo(
      { kind: 'VersionInfo', from: 2, incarnation: 22, version: 2, processId },
      seconds * SECOND,
    );
    return detector.findDuplicate(seconds * SECOND);
  };
  for (let i = 0; i < 6; i += 1) receive(i % 2 ? NEWER : OLDER, i);
  t.is(receive(NEWER, 7), NEWER);
  t.is(detector.findDuplicate(30 * SECOND), null, 'the duplicate has gone silent');
  t.is(receive(OLDER, 31), null);
  const duplicates = [0, 1, 2, 3, 4, 5, 6].map((i) => receive(i % 2 ? OLDER : NEWEST, 40 + i));
  t.is(duplicates.at(-1), NEWEST);
});

/** Sends handshakes from two processes of node 2, each from its own address, every two seconds. */
function sendFromBothProcesses(fixture: ReturnType<typeof setUp>): void {
  const { peerMessage$, clock } = fixture;
  for (let i = 0; i < 5; i += 1) {
    peerMessage$.next(versionInfo(2, NEW, OLDER));
    peerMessage$.next(hello(2));
    clock.advance(SECOND);
    peerMessage$.next(versionInfo(2, NEW, NEWER));
    peerMessage$.next(hello(2, COPY_ENDPOINTS));
    clock.advance(SECOND);
  }
}

const COPY_ENDPOINTS = { peer: 'tcp://copy:21', client: 'tcp://copy:22', events: 'tcp://copy:23' };

test('a duplicate process is rejected at its own address, which is not recorded for the member', (t) => {
  const fixture = setUp({ members: [member(1, 11, NEW), member(2, 22, NEW), member(3, 33)] });
  const { network, link$, peerMessage$, emitOutput, inputs, sent } = fixture;
  emitOutput({ role: 'leader', leader: 1 });
  sendFromBothProcesses(fixture);
  const auxiliaryLink = network.peers.find(({ peer }) => peer === COPY_ENDPOINTS.peer)?.id ?? 0;
  t.true(auxiliaryLink > 2 ** 31, 'the duplicate gets an auxiliary link');
  inputs.length = 0;
  sent();
  link$.next({ peer: auxiliaryLink, up: true });
  t.deepEqual(sent(), [[2, 'DuplicateProcess']]);
  peerMessage$.next(versionInfo(2, NEW, OLDER));
  peerMessage$.next(hello(2));
  t.deepEqual(sent(), [], 'the older process is accepted');
  t.deepEqual(inputs, []);
});

test('a connected member keeps its address when a copy of it appears, until its link goes down', (t) => {
  const fixture = setUp({ members: [member(1, 11, NEW), member(2, 22, NEW), member(3, 33)] });
  const { network, link$, peerMessage$, emitOutput, inputs } = fixture;
  emitOutput({ role: 'leader', leader: 1 });
  const dialedEndpoint = () => network.peers.find(({ id }) => id === 2)?.peer;
  link$.next({ peer: 2, up: true });
  for (const processId of [OLDER, NEWER]) {
    peerMessage$.next(versionInfo(2, NEW, processId));
    peerMessage$.next(hello(2, processId === OLDER ? {} : COPY_ENDPOINTS));
  }
  t.is(dialedEndpoint(), endpointsOf(2).peer);
  t.deepEqual(inputs, [], 'the member record is not updated');
  link$.next({ peer: 2, up: false });
  peerMessage$.next(versionInfo(2, NEW, NEWER));
  peerMessage$.next(hello(2, COPY_ENDPOINTS));
  t.is(dialedEndpoint(), COPY_ENDPOINTS.peer);
});

test('only the process named in a duplicate rejection exits', (t) => {
  const { peerMessage$, errors } = setUp();
  for (const processId of [0, 110, 112])
    peerMessage$.next(rejection('DuplicateProcess', { processId }));
  t.deepEqual(errors, []);
  peerMessage$.next(rejection('DuplicateProcess', { processId: 111 }));
  t.regex(String(errors[0]), /duplicate process: .* as node 1 with the same data.*Stop one/);
});
