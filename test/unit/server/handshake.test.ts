import test from 'ava';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import type { Member } from '../../../lib/raft/types.ts';
import { MEMBER_UPDATE_ID } from '../../../lib/server/peers/member-info-updater.ts';
import { IdentityError } from '../../../lib/util/errors.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { becomeMember, type JoinContext } from '../../../streams/join.ts';
import type { RunningNode } from '../../../streams/run-node.ts';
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
  [2, 'Speaks'],
  [2, 'Introduction'],
];

test('a node introduces itself when a link comes up, and every two seconds', (t) => {
  const { link$, clock, sent } = setUp();
  link$.next({ peer: 2, up: true });
  t.deepEqual(sent(), HANDSHAKE);
  clock.advance(2000);
  t.deepEqual(sent(), HANDSHAKE);
  link$.next({ peer: 2, up: false });
  clock.advance(2000);
  t.deepEqual(sent(), []);
});

test('the leader writes down which processes its members are, itself included, once', (t) => {
  const { peerMessage$, decide, inputs } = setUp();
  peerMessage$.next(hello(2));
  t.deepEqual(inputs, [], 'a follower writes nothing down');
  decide({ role: 'leader', leader: 1 });
  t.deepEqual(inputs.splice(0), [update(member(1, 11, 2), member(2, 22, 1))]);
  peerMessage$.next(hello(2));
  decide({ commit: 6 });
  const configuration = bootstrapConfiguration([member(1, 11, 2), member(2, 22), member(3)]);
  decide({ configuration, configurationIndex: 7, commit: 7 });
  inputs.splice(0);
  peerMessage$.next(hello(2));
  t.deepEqual(inputs, [], 'nothing is left to write');
  peerMessage$.next(hello(3));
  t.deepEqual(inputs, [update(member(3, 33, 1))]);
});

test('what another change holds up is written down after it', (t) => {
  const { decide, inputs } = setUp();
  decide({ role: 'leader', leader: 1 });
  inputs.splice(0);
  decide({}, [{ requestIds: [MEMBER_UPDATE_ID], reason: 'ConfigInProgress', leader: 1 }]);
  t.deepEqual(inputs, []);
  decide({ commit: 6 });
  t.deepEqual(inputs, [update(member(1, 11, 2))]);
});

test('a member that has moved is written down where it is', (t) => {
  const members = [member(1, 11, 2), member(2, 22), member(3, 33)];
  const { peerMessage$, decide, inputs } = setUp({ members });
  decide({ role: 'leader', leader: 1 });
  peerMessage$.next(hello(2, endpointsOf(8)));
  t.deepEqual(inputs, [update({ id: 2, ...endpointsOf(8), incarnation: 22, version: 1 })]);
});

test('an address that cannot be written down is told', (t) => {
  const warnings: unknown[] = [];
  const warn = (event: string, fields?: object) => warnings.push([event, fields]);
  const { decide } = setUp({ logger: { ...SILENT, warn } });
  const detail = 'server 3 is reached at an address of server 2';
  decide({ role: 'leader' }, [
    { requestIds: [MEMBER_UPDATE_ID], reason: 'BadChange', leader: 1, detail },
  ]);
  t.deepEqual(warnings, [['members.wrong', { reason: detail }]]);
});

test('a wiped member is told by the leader, over a link of its own', (t) => {
  const { peerMessage$, link$, decide, peers, sent } = setUp({
    members: [member(1), member(2, 5)],
  });
  peerMessage$.next(hello(2));
  t.is(peers.nonMembers[0]?.rejection, null, 'a follower may be wrong about it');
  decide({ role: 'leader', leader: 1 });
  peerMessage$.next(hello(2));
  link$.next({ peer: peers.nonMembers[0]?.link ?? 0, up: true });
  t.deepEqual(sent(), [[2, 'wiped']]);
  peerMessage$.next(hello(2));
  t.deepEqual(sent(), [[2, 'wiped']]);
});

test('a node of another cluster is told so, in the name of its own', (t) => {
  const { peerMessage$, link$, peers, sent } = setUp();
  peerMessage$.next(hello(9, { cluster: 'other' }));
  link$.next({ peer: peers.nonMembers[0]?.link ?? 0, up: true });
  t.deepEqual(sent(), [[9, 'foreign']]);
});

test('the leader tells a node that is no member, a follower does not know', (t) => {
  const { peerMessage$, link$, decide, sent } = setUp({ members: [member(1), member(2)] });
  peerMessage$.next(hello(3));
  link$.next({ peer: 3, up: true });
  t.deepEqual(sent(), [
    [3, 'Speaks'],
    [3, 'Introduction'],
  ]);
  decide({ role: 'leader', leader: 1 });
  peerMessage$.next(hello(3));
  t.deepEqual(sent(), [[3, 'removed']]);
});

test('a node that is refused as wiped ends with the reason and what to do', (t) => {
  const { peerMessage$, errors } = setUp({ members: [member(1, 4), member(2)] });
  peerMessage$.next(rejection('wiped'));
  t.true(errors[0] instanceof IdentityError);
  t.regex(String(errors[0]), /incarnation mismatch: node 2 knows member 1 .*raftmq remove 1/);
});

test('what is about another process under its name does not concern it', (t) => {
  const { peerMessage$, errors } = setUp();
  peerMessage$.next(rejection('wiped', { rejectedIncarnation: 12 }));
  peerMessage$.next(rejection('foreign', { rejectedIncarnation: 12 }));
  t.deepEqual(errors, []);
});

test('a refusal that rests on an older configuration than its own does not concern it', (t) => {
  const { peerMessage$, errors, removed } = setUp();
  peerMessage$.next(rejection('wiped', { index: 2 }));
  peerMessage$.next(rejection('removed', { index: 2 }));
  t.deepEqual([errors, removed], [[], []]);
});

test('a node that was removed is told so once, and leaves in order', (t) => {
  const { peerMessage$, errors, removed } = setUp();
  peerMessage$.next(rejection('removed'));
  peerMessage$.next(rejection('removed'));
  t.deepEqual([errors, removed], [[], [7]]);
});

for (const [what, received] of [
  [
    'since when',
    receivedWithConfigurationIndex('60/1', 7, { voters: [2, 3], members: [member(2), member(3)] }),
  ],
  ['not since when', snapshotReceived('60/1', bootstrapConfiguration([member(2), member(3)]))],
] as const) {
  test(`M38: a node that a snapshot has told that it is out, and ${what}, leaves when the leader says so`, (t) => {
    const { peerMessage$, decide, removed } = setUp();
    const n1 = createNode(1, { term: 1 });
    decide(n1.status);
    peerMessage$.next(rejection('removed', { index: -1 }));
    t.deepEqual(removed, [], 'it is still in');
    decide(step(n1, turn(received)).status);
    peerMessage$.next(rejection('removed'));
    t.deepEqual(removed, [7]);
  });
}

test('a node that never was a member is told how to become one', (t) => {
  const { peerMessage$, decide, errors } = setUp();
  decide({ commit: 0, last: 0 });
  peerMessage$.next(rejection('removed'));
  t.regex(String(errors[0]), /not a cluster member: .* node 1 is not an initial .* --join/);
});

test('a node that asks to be added is not told that it is no member, until it has been', (t) => {
  const { peerMessage$, decide, removed } = setUp({ isJoining: true });
  peerMessage$.next(rejection('removed'));
  t.deepEqual(removed, []);
  decide({ configurationIndex: 6, last: 6 });
  peerMessage$.next(rejection('removed', { index: 8 }));
  t.deepEqual(removed, [8]);
});

test('of two clusters only a node that has nothing yet gives way', (t) => {
  const { peerMessage$, decide, errors } = setUp();
  peerMessage$.next(rejection('foreign', { cluster: 'other' }));
  t.deepEqual(errors, []);
  decide({ commit: 0, last: 0 });
  peerMessage$.next(rejection('foreign', { cluster: 'other' }));
  t.regex(String(errors[0]), /cluster name mismatch: .* belongs to the cluster "other"/);
});

test('the leader tells a member that its disk has forgotten something, if its program understands', (t) => {
  const members = [member(1), member(2, 22, 3), member(3, 33, 2)];
  const { link$, decide, sent } = setUp({ members });
  for (const peer of [2, 3]) link$.next({ peer, up: true });
  sent();
  const lacking = [2, 3].map((id) => ({ id, ackedIndex: 7 }));
  decide({ role: 'leader', leader: 1 }, [], lacking);
  t.deepEqual(sent(), [[2, 'forgetful']]);
});

test('who has forgotten what it had acknowledged ends with the remedy; who has it does not', (t) => {
  const { peerMessage$, decide, errors } = setUp();
  decide({ last: 7 });
  peerMessage$.next(rejection('forgetful', { index: 7 }));
  t.deepEqual(errors, []);
  decide({ last: 6 });
  peerMessage$.next(rejection('forgetful', { index: 7 }));
  t.regex(String(errors[0]), /acknowledged entry 7 .* Put the current directory back/);
});

/** What is switched on, in a configuration that is committed. */
const enabled = (version: number, ...members: readonly Member[]): Partial<RaftStatus> => ({
  configuration: { ...bootstrapConfiguration(members), version },
  configurationIndex: 4,
  commit: 5,
});

test('a member that tells what it speaks is written down with that, and once', (t) => {
  const members = [member(1, 11, 2), member(2, 22), member(3, 33)];
  const { peerMessage$, decide, inputs } = setUp({ members });
  decide({ role: 'leader', leader: 1 });
  peerMessage$.next(hello(3));
  peerMessage$.next(versionInfo(2, 2));
  peerMessage$.next(hello(2));
  t.deepEqual(inputs, [update(member(2, 22, 2))]);
});

test('a member that comes back as an older program is written down as that, at once', (t) => {
  const members = [member(1, 11, 2), member(2, 22, 2)];
  const { peerMessage$, link$, decide, inputs } = setUp({ members });
  decide({ role: 'leader', leader: 1 });
  peerMessage$.next(versionInfo(2, 2));
  link$.next({ peer: 2, up: false });
  link$.next({ peer: 2, up: true });
  peerMessage$.next(hello(2));
  t.deepEqual(inputs, [update(member(2, 22, 1))]);
});

test('of what a member says one word may be lost, not three', (t) => {
  const { peerMessage$, decide, inputs } = setUp({ members: [member(1, 11, 2), member(2, 22, 2)] });
  decide({ role: 'leader', leader: 1 });
  peerMessage$.next(versionInfo(2, 2));
  for (let i = 0; i < 3; i += 1) peerMessage$.next(hello(2));
  t.deepEqual(inputs, []);
  peerMessage$.next(hello(2));
  t.deepEqual(inputs, [update(member(2, 22, 1))]);
});

test('N04: a program that does not speak what is switched on is told so, and is not written down', (t) => {
  const { peerMessage$, link$, decide, inputs, sent } = setUp();
  decide({ role: 'leader', leader: 1, ...enabled(2, member(1, 11, 2), member(2, 22, 2)) });
  link$.next({ peer: 2, up: true });
  sent();
  peerMessage$.next(versionInfo(2, 1));
  peerMessage$.next(hello(2));
  t.deepEqual([sent(), inputs], [[[2, 'outdated']], []]);
});

test('N04: a program that is refused for what it speaks ends, if that is true', (t) => {
  const { peerMessage$, errors } = setUp();
  peerMessage$.next(rejection('outdated', { version: 2 }));
  t.deepEqual(errors, [], 'it speaks that: its word was lost');
  peerMessage$.next(rejection('outdated', { version: 5 }));
  t.regex(
    String(errors[0]),
    /switched to version 5, but this node supports at most version 2; .* newer program/,
  );
});

test('what is switched on is noted once it is committed; who does not speak it ends at once', (t) => {
  const { decide, noted, errors } = setUp();
  decide({ ...enabled(2, member(1, 11, 2)), configurationIndex: 6 });
  t.deepEqual(noted, []);
  decide({ commit: 6 });
  decide({ commit: 7 });
  t.deepEqual([noted, errors], [[2], []]);
  decide({ ...enabled(3, member(1, 11, 3)), configurationIndex: 9 });
  t.regex(String(errors[0]), /switched to version 3/);
});

/** Node 2 joins a cluster that has it already, at the place of `there`. */
async function join(recordedAt: number): Promise<readonly unknown[]> {
  const calls: unknown[] = [];
  const client = {
    members: async () => ({
      members: [{ role: 'learner', ...member(2), ...endpointsOf(recordedAt) }],
    }),
    updateMember: async (node: unknown) => calls.push(node),
    status: async () => ({ commit: 1 }),
  };
  const logger = {
    ...SILENT,
    warn: (event: string, fields?: object) => calls.push([event, fields]),
  };
  const node = {
    ended: new Promise<void>(() => {}),
    isJoining: true,
    listens: { id: 2, ...endpointsOf(2) },
    incarnation: 22,
    view: () => ({ configuration: bootstrapConfiguration([member(1), member(2)]) }),
  };
  const joining = { id: 2, client, logger } as unknown as JoinContext;
  await becomeMember(joining, node as unknown as RunningNode);
  return calls;
}

test('a node that was added with a mistyped address tells the cluster where it is', async (t) => {
  const [was, is] = [8, 2].map((id) => Object.values(endpointsOf(id)).join(' '));
  t.deepEqual(await join(8), [
    { id: 2, ...endpointsOf(2), incarnation: 22 },
    ['join.moved', { was, is }],
  ]);
  t.deepEqual(await join(2), []);
});
