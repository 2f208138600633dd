import type { ExecutionContext } from 'ava';
import test from 'ava';
import { firstValueFrom } from 'rxjs';
import { encodePeerMessage } from '../../../lib/protocol/peer/envelope.ts';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import { DuplicateDetector } from '../../../lib/server/peers/duplicate-detector.ts';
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

test('a node tells its history to whoever reads that, at once and before each introduction', (t) => {
  const { peerMessage$, link$, sent } = setUp({ belongs: { clusterId: 5 } });
  link$.next({ peer: 2, up: true });
  peerMessage$.next(versionInfo(2, 2));
  t.deepEqual(sent(), [
    [2, 'Speaks'],
    [2, 'Introduction'],
  ]);
  peerMessage$.next(versionInfo(2, 3));
  peerMessage$.next(versionInfo(2, 3));
  t.deepEqual(sent(), [[2, 'Belongs']]);
  link$.next({ peer: 2, up: false });
  link$.next({ peer: 2, up: true });
  t.is(sent().length, 2, 'an older program may have come back');
});

type Fixture = ReturnType<typeof setUp>;

/** What becomes of node 3 when it introduces itself: what it is told, and whether its mail is taken. */
function runHandshake(
  { peerMessage$, network, link$, sent, peers }: Fixture,
  report: Parameters<typeof clusterInfo>[1],
) {
  peerMessage$.next(clusterInfo(3, report));
  peerMessage$.next(hello(3));
  sent();
  // a node that is refused is reached over a link of its own
  for (const { id } of network.peers) link$.next({ peer: id, up: true });
  const rejections = sent().filter((one) => Array.isArray(one) && one[1] === 'history');
  return { isNotified: rejections.length > 0, isAccepted: peers.checkSender(3, 33) === null };
}

const ACCEPTED = { isNotified: false, isAccepted: true };
const REJECTED = { isNotified: true, isAccepted: false };

const CASES: readonly [string, Fixture, Parameters<typeof clusterInfo>[1], typeof REJECTED][] = [
  ['the same history', setUp({ belongs: { clusterId: 5 } }), { clusterId: 5, origin: 8 }, ACCEPTED],
  ['another history', setUp({ belongs: { clusterId: 5 } }), { clusterId: 6 }, REJECTED],
  ['none yet', setUp({ belongs: { clusterId: 5 } }), {}, ACCEPTED],
  ['one, where a follower may be behind', setUp(), { clusterId: 6 }, ACCEPTED],
  ['another backup', setUp({ belongs: { origin: 7 } }), { origin: 8 }, REJECTED],
  [
    'another backup, and behind',
    setUp({ belongs: { clusterId: 5, origin: 7 } }),
    { origin: 8 },
    REJECTED,
  ],
  ['the same backup', setUp({ belongs: { origin: 7 } }), { origin: 7 }, ACCEPTED],
  ['no backup', setUp({ belongs: { origin: 7 } }), {}, ACCEPTED],
];

for (const [what, context, told, expected] of CASES) {
  test(`a member that is of ${what}`, (t) => {
    t.deepEqual(runHandshake(context, told), expected);
  });
}

test('a node that was restored takes no mail before it knows from which backup that comes', (t) => {
  const options = { switchedOn: 3, version: 3, belongs: { origin: 7 } };
  const { peers, peerMessage$ } = setUp(options);
  peerMessage$.next(versionInfo(2, 3));
  peerMessage$.next(hello(2));
  t.regex(peers.checkSender(2, 22) ?? '', /has not told yet from which backup/);
  peerMessage$.next(clusterInfo(2, { origin: 7 }));
  peerMessage$.next(clusterInfo(3, { origin: 8 }));
  t.deepEqual([peers.checkSender(2, 22), peers.checkSender(3, 33) === null], [null, false]);
  const { peers: later, decide: follow } = setUp(options);
  const configuration = { ...bootstrapConfiguration([member(1), member(2)], 3), history: 5 };
  follow({ configuration, configurationIndex: 5 });
  t.is(later.checkSender(2, 22), null, 'a history has a name, which every introduction tells');
});

test('what a node says of its history is heard whatever is known of it', async (t) => {
  const { context, peers, network } = setUp({ belongs: { origin: 7 }, switchedOn: 3 });
  peers.recordClusterCheck(2, 22, true);
  const heard = firstValueFrom(receivePeerMessages(context, peers));
  const told = { clusterId: null, origin: 7, receiverIncarnation: null, hasLeader: false };
  const frames = encodePeerMessage('Belongs', told, 1, {
    cluster: 'test',
    node: 2,
    incarnation: 22,
  });
  network.fromPeers.push(frames.map((frame) => Buffer.from(frame)));
  t.like(await heard, { kind: 'Belongs', from: 2, origin: 7 });
});

test('a leader knows that its cluster has no history, and refuses who has one', (t) => {
  const context = setUp();
  context.decide({ role: 'leader', leader: 1 });
  t.deepEqual(runHandshake(context, { clusterId: 6 }), REJECTED);
  t.false(JSON.stringify(context.inputs).includes('"id":3'), 'nor is it written down');
});

test('a new leader goes by the history in its log before it can commit anything', (t) => {
  const context = setUp({ version: 3 });
  const configuration = {
    ...bootstrapConfiguration([member(1), member(2), member(3)], 3),
    history: 6,
  };
  context.decide({ role: 'leader', leader: 1, configuration, configurationIndex: 6 });
  t.deepEqual(runHandshake(context, { clusterId: 6 }), ACCEPTED);
  t.deepEqual(runHandshake(context, { clusterId: 7 }), REJECTED);
});

test('a process of another history is refused also while the member of its id is there', (t) => {
  const context = setUp({ belongs: { clusterId: 5 } });
  t.deepEqual(runHandshake(context, { clusterId: 6 }), REJECTED);
  context.peerMessage$.next(clusterInfo(3, { incarnation: 34, clusterId: 5 }));
  context.peerMessage$.next(hello(3, { incarnation: 34 }));
  t.deepEqual(
    [33, 34].map((incarnation) => context.peers.checkSender(3, incarnation) === null),
    [false, true],
  );
});

test('of two nodes that know no leader neither sends the other away', (t) => {
  const context = setUp({ belongs: { clusterId: 5 } });
  context.decide({ leader: null });
  t.deepEqual(runHandshake(context, { clusterId: 6 }), { isNotified: false, isAccepted: false });
});

function assertExits(t: ExecutionContext, errors: readonly unknown[], pattern: RegExp): void {
  t.true(errors[0] instanceof IdentityError);
  t.regex(String(errors[0]), pattern);
}

test('a node of an old history ends once it has been without a leader for a while, and says why', (t) => {
  const { peerMessage$, decide, clock, errors } = setUp();
  peerMessage$.next(rejection('history'));
  decide({ leader: null });
  clock.advance(4 * SECOND);
  peerMessage$.next(rejection('history'));
  t.deepEqual(errors, [], 'its own cluster may go on');
  clock.advance(SECOND);
  peerMessage$.next(rejection('history'));
  assertExits(t, errors, /cluster ID mismatch: .* move the data directory of node 1 aside/);
});

test('a stranger at the address of one member does not end a node whose cluster may go on', (t) => {
  const { peerMessage$, decide, clock, errors } = setUp({ belongs: { clusterId: 5 } });
  peerMessage$.next(rejection('history', { from: 3 }));
  decide({ leader: 2 });
  decide({ leader: null });
  clock.advance(60 * SECOND);
  peerMessage$.next(rejection('history'));
  peerMessage$.next(rejection('history'));
  t.deepEqual(errors, []);
  peerMessage$.next(rejection('history', { from: 3 }));
  assertExits(t, errors, /cluster ID mismatch/);
});

test('a node whose members had changed ends as well, once no majority of them comes', (t) => {
  for (const isRunning of [false, true]) {
    const members = [member(1, 11), member(4, 44), member(5, 55)];
    const { peerMessage$, link$, decide, clock, errors, peers } = setUp({
      members,
      belongs: { clusterId: 5 },
    });
    peerMessage$.next(clusterInfo(2));
    peerMessage$.next(hello(2));
    t.is(peers.checkSender(2, 22), null, 'it may be a member of which this node has yet to hear');
    peerMessage$.next(rejection('history'));
    peerMessage$.next(clusterInfo(2));
    t.regex(peers.checkSender(2, 22) ?? '', /another history/, 'and would be followed');
    decide({ leader: null });
    clock.advance(29 * SECOND);
    link$.next({ peer: 4, up: true });
    if (isRunning) peerMessage$.next(hello(4));
    peerMessage$.next(rejection('history'));
    t.deepEqual(errors, []);
    clock.advance(SECOND);
    peerMessage$.next(rejection('history'));
    if (isRunning) t.deepEqual(errors, [], 'they will elect a leader');
    else assertExits(t, errors, /move the data directory of node 1 aside/);
  }
});

test('a member in office is not sent away by who comes back with data of before its cluster', (t) => {
  const { peerMessage$, decide, clock, errors } = setUp({
    members: [member(1, 11), member(2), member(3)],
  });
  peerMessage$.next(rejection('wiped', { from: 3 }));
  decide({ leader: null });
  peerMessage$.next(rejection('wiped', { from: 3 }));
  t.deepEqual(errors, []);
  clock.advance(5 * SECOND);
  peerMessage$.next(rejection('wiped', { from: 3 }));
  assertExits(t, errors, /incarnation mismatch: .* member 1 /);
});

test('a member believes another that it knows, and no single stranger, while it has no leader', (t) => {
  const members = [member(1, 11), member(2, 22), member(3, 33)];
  const { peerMessage$, decide, clock, errors } = setUp({ members, belongs: { clusterId: 5 } });
  decide({ leader: null });
  clock.advance(5 * SECOND);
  peerMessage$.next(rejection('wiped', { incarnation: 23 }));
  t.deepEqual(errors, []);
  peerMessage$.next(rejection('wiped'));
  assertExits(t, errors, /incarnation mismatch: .* member 1 /);
});

test('a node is not removed by the word of another history', (t) => {
  const { peerMessage$, decide, removed } = setUp({ belongs: { clusterId: 5 } });
  decide({ leader: 3 });
  peerMessage$.next(clusterInfo(2, { clusterId: 6 }));
  peerMessage$.next(rejection('removed'));
  t.deepEqual(removed, []);
  peerMessage$.next(clusterInfo(2, { clusterId: 5 }));
  peerMessage$.next(rejection('removed'));
  t.deepEqual(removed, [7]);
});

test('a member believes the leader that it follows', (t) => {
  const { peerMessage$, errors } = setUp({ members: [member(1, 11), member(2), member(3)] });
  peerMessage$.next(rejection('wiped'));
  assertExits(t, errors, /incarnation mismatch: .* member 1 /);
});

test('a node whose majority goes on with other data ends, and not while they wait for it', (t) => {
  const members = [member(1, 11), member(2, 22), member(3, 33)];
  const { peerMessage$, decide, clock, errors } = setUp({ members });
  decide({ leader: null });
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

test('a node stays whose majority was replaced, member by member, while it was away', (t) => {
  const members = [member(1, 11), member(2, 22), member(3, 33)];
  const { peerMessage$, decide, clock, errors } = setUp({ members, belongs: { clusterId: 5 } });
  decide({ leader: null });
  clock.advance(5 * SECOND);
  for (const id of [2, 3]) {
    peerMessage$.next(clusterInfo(id, { incarnation: id * 7, clusterId: 5 }));
    peerMessage$.next(hello(id, { incarnation: id * 7 }));
  }
  t.deepEqual(errors, []);
});

test('a member that is about to tell its history is written down once it has', (t) => {
  const members = [member(1, 11, 3), member(2, 22, 3), member(3)];
  for (const [version, written] of [
    [2, [1, 1]],
    [3, [0, 1]],
  ] as const) {
    const { peerMessage$, decide, inputs } = setUp({ members, version });
    decide({ role: 'leader', leader: 1 });
    inputs.splice(0);
    peerMessage$.next(versionInfo(3, 3));
    peerMessage$.next(hello(3));
    const before = inputs.length;
    peerMessage$.next(clusterInfo(3));
    t.deepEqual([before, inputs.length], written, `a node that speaks version ${version}`);
  }
});

test('who takes this node for another is not written down as the member', (t) => {
  const { peerMessage$, decide, inputs } = setUp({
    members: [member(1, 11, 2), member(2, 22, 2), member(3)],
  });
  decide({ role: 'leader', leader: 1 });
  peerMessage$.next(clusterInfo(3, { receiverIncarnation: 12 }));
  peerMessage$.next(hello(3));
  t.deepEqual(inputs, []);
  peerMessage$.next(clusterInfo(3, { receiverIncarnation: 11 }));
  peerMessage$.next(hello(3));
  t.is(inputs.length, 1);
});

const [OLDER, NEWER, NEWEST] = [501, 502, 503];

/** Node 2 says at these moments, in seconds, which run it is. @returns whom it takes for a twin then. */
function heard(all: readonly (readonly [processId: number, seconds: number])[], incarnation = 22) {
  const detector = new DuplicateDetector();
  return all.map(([processId, seconds]) => {
    detector.onVersionInfo(
      { kind: 'Speaks', from: 2, incarnation, version: 2, processId },
      seconds * SECOND,
    );
    return detector.findDuplicate(seconds * SECOND);
  });
}

test('two that are heard by turns are twins, and the one that was started later is not taken', (t) => {
  const [first, second] = [OLDER, NEWER];
  for (const [a, b] of [
    [first, second],
    [second, first],
  ] as const) {
    const told = heard([
      [a, 0],
      [b, 1],
      [a, 2],
      [b, 3],
      [a, 4],
      [b, 5],
      [a, 6],
    ]);
    t.deepEqual(told.slice(0, 4), [null, null, null, null]);
    t.deepEqual(told.slice(5), b === NEWER ? [NEWER, null] : [null, NEWER]);
  }
});

test('a node that is restarted, however often, is no twin of itself', (t) => {
  const restarts = Array.from({ length: 20 }, (_, i) => [OLDER + i, i] as const);
  t.true(heard(restarts).every((duplicate) => duplicate === null));
});

test('what was on its way when a node ended makes no twin of the next run', (t) => {
  const late = Array.from({ length: 10 }, (_, i) => [i % 2 ? OLDER : NEWER, 2 + i / 100] as const);
  const told = heard([[OLDER, 0], [NEWER, 1], ...late, [NEWER, 4], [NEWER, 6]]);
  t.true(told.every((duplicate) => duplicate === null));
});

test('who does not tell which run it is has no twin', (t) => {
  const silent = Array.from({ length: 10 }, (_, i) => [i % 2 ? 0 : OLDER, i] as const);
  t.true(heard(silent).every((duplicate) => duplicate === null));
});

test('a twin that has ended is forgotten, and the next one is found like the first', (t) => {
  const detector = new DuplicateDetector();
  const receive = (processId: number, seconds: number): number | null => {
    detector.onVersionInfo(
      { kind: 'Speaks', from: 2, incarnation: 22, version: 2, processId },
      seconds * SECOND,
    );
    return detector.findDuplicate(seconds * SECOND);
  };
  for (let i = 0; i < 6; i += 1) receive(i % 2 ? NEWER : OLDER, i);
  t.is(receive(NEWER, 7), NEWER);
  t.is(detector.findDuplicate(30 * SECOND), null, 'it is silent');
  t.is(receive(OLDER, 31), null);
  const told = [0, 1, 2, 3, 4, 5, 6].map((i) => receive(i % 2 ? OLDER : NEWEST, 40 + i));
  t.is(told.at(-1), NEWEST);
});

/** Both introduce themselves, each from where it is, every two seconds. */
function sendFromBothProcesses(context: ReturnType<typeof setUp>): void {
  const { peerMessage$, clock } = context;
  for (let i = 0; i < 5; i += 1) {
    peerMessage$.next(versionInfo(2, 2, OLDER));
    peerMessage$.next(hello(2));
    clock.advance(SECOND);
    peerMessage$.next(versionInfo(2, 2, NEWER));
    peerMessage$.next(hello(2, COPY));
    clock.advance(SECOND);
  }
}

const COPY = { peer: 'tcp://copy:21', client: 'tcp://copy:22', events: 'tcp://copy:23' };

test('a twin is told so where it is, and is not written down as having moved', (t) => {
  const context = setUp({ members: [member(1, 11, 2), member(2, 22, 2), member(3, 33)] });
  const { network, link$, peerMessage$, decide, inputs, sent } = context;
  decide({ role: 'leader', leader: 1 });
  sendFromBothProcesses(context);
  const auxiliaryLink = network.peers.find(({ peer }) => peer === COPY.peer)?.id ?? 0;
  t.true(auxiliaryLink > 2 ** 31, 'on a link of its own');
  inputs.length = 0;
  sent();
  link$.next({ peer: auxiliaryLink, up: true });
  t.deepEqual(sent(), [[2, 'twin']]);
  peerMessage$.next(versionInfo(2, 2, OLDER));
  peerMessage$.next(hello(2));
  t.deepEqual(sent(), [], 'the other one is taken');
  t.deepEqual(inputs, []);
});

test('a member keeps its place while another process runs with its data, until its link goes down', (t) => {
  const context = setUp({ members: [member(1, 11, 2), member(2, 22, 2), member(3, 33)] });
  const { network, link$, peerMessage$, decide, inputs } = context;
  decide({ role: 'leader', leader: 1 });
  const dialed = () => network.peers.find(({ id }) => id === 2)?.peer;
  link$.next({ peer: 2, up: true });
  for (const processId of [OLDER, NEWER]) {
    peerMessage$.next(versionInfo(2, 2, processId));
    peerMessage$.next(hello(2, processId === OLDER ? {} : COPY));
  }
  t.is(dialed(), endpointsOf(2).peer);
  t.deepEqual(inputs, [], 'nor is it written down as having moved');
  link$.next({ peer: 2, up: false });
  peerMessage$.next(hello(2, COPY));
  t.is(dialed(), COPY.peer);
});

test('only the run that is refused as a twin ends, and says what to do', (t) => {
  const { peerMessage$, errors } = setUp();
  for (const processId of [0, 110, 112]) peerMessage$.next(rejection('twin', { processId }));
  t.deepEqual(errors, []);
  peerMessage$.next(rejection('twin', { processId: 111 }));
  t.regex(String(errors[0]), /duplicate process: .* as node 1 with the same data.*Stop one/);
});
