import test from 'ava';
import { formatConfiguration } from '../../../lib/diagnostics/format.ts';
import {
  applyChanges,
  leaveJoint,
  type MembershipChange,
} from '../../../lib/raft/membership/change.ts';
import { generateClusterId, isClusterId } from '../../../lib/raft/membership/cluster-id.ts';
import {
  enabledVersion,
  NEWEST_VERSION as NEW,
  PREVIOUS_VERSION as OLD,
  raiseClusterVersion,
} from '../../../lib/raft/membership/cluster-version.ts';
import { decodeConfiguration, encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import {
  bootstrapConfiguration,
  isQuorum,
  quorumValue,
  tally,
  votersOf,
  votersOnly,
} from '../../../lib/raft/membership/quorum.ts';
import type { Configuration, Member, NodeId } from '../../../lib/raft/types.ts';
import fc from '../../support/fast-check.ts';
import { add, createMember } from './membership-fixture.ts';

/** Tests of quorums, membership changes and the encoding of configurations (thesis §4.3). */

const ids = fc.uniqueArray(fc.integer({ min: 1, max: 9 }), { minLength: 1, maxLength: 7 });
const configuration = fc
  .record({ voters: ids, outgoing: fc.oneof(fc.constant([]), ids) })
  .map((sets): Configuration => ({ ...votersOnly([]), ...sets }));
/** A random subset of the nodes 1 to 9, as a predicate. */
const subset = fc.integer({ min: 0, max: 511 }).map((bits) => (id: NodeId): boolean => {
  return (bits & (1 << (id - 1))) !== 0;
});

/** A simple reference implementation of a majority. */
function majority(members: readonly NodeId[], agrees: (id: NodeId) => boolean): boolean {
  const agreeing = members.filter(agrees).length;
  return members.length === 0 || agreeing > members.length - agreeing;
}

test('a quorum is a majority of the voters and, in a joint configuration, of the outgoing voters', async (t) => {
  await fc.assert(
    fc.property(configuration, subset, subset, (config, agrees, others) => {
      const { voters, outgoing } = config;
      t.is(isQuorum(config, agrees), majority(voters, agrees) && majority(outgoing, agrees));
      if (!isQuorum(config, agrees) || !isQuorum(config, others)) return;
      t.true(
        votersOf(config).some((id) => agrees(id) && others(id)),
        'any two quorums share a voter',
      );
    }),
    { numRuns: 500 },
  );
});

test('quorumValue returns the highest value that a quorum has reached', async (t) => {
  const values = fc.array(fc.integer({ min: 0, max: 6 }), { minLength: 10, maxLength: 10 });
  await fc.assert(
    fc.property(configuration, values, (config, reached) => {
      const valueFor = (id: NodeId): number => reached[id] as number;
      const candidates = [0, 1, 2, 3, 4, 5, 6].filter((n) =>
        isQuorum(config, (id) => valueFor(id) >= n),
      );
      t.is(quorumValue(config, valueFor), Math.max(...candidates));
    }),
    { numRuns: 500 },
  );
});

test('an election is decided as soon as the remaining votes cannot change it, ignoring non-voters', async (t) => {
  await fc.assert(
    fc.property(configuration, subset, subset, (config, voted, granted) => {
      const votes = new Map(
        [1, 2, 3, 4, 5, 6, 7, 8, 9].filter(voted).map((id) => [id, granted(id)]),
      );
      const isWon = isQuorum(config, (id) => votes.get(id) === true);
      const canStillWin = isQuorum(config, (id) => votes.get(id) !== false);
      t.is(tally(config, votes), isWon ? 'won' : canStillWin ? 'pending' : 'lost');
    }),
    { numRuns: 500 },
  );
});

/** n1, n2 and n3 are voters, n4 is a learner, and n5 is a learner marked for promotion. */
const CURRENT: Configuration = {
  ...bootstrapConfiguration([1, 2, 3, 4, 5].map(createMember)),
  voters: [1, 2, 3],
  learners: [4, 5],
  promoting: [5],
};
const UNCHANGED = formatConfiguration(CURRENT);

const promote = (id: NodeId): MembershipChange => ({ kind: 'promote', id });
const demote = (id: NodeId): MembershipChange => ({ kind: 'demote', id });
const remove = (id: NodeId): MembershipChange => ({ kind: 'remove', id });
const update = (member: Member): MembershipChange => ({ kind: 'update', member });

/** Returns the formatted configuration after `changes`, or the reason they are invalid. */
function resultOf(current: Configuration, changes: readonly MembershipChange[]): string {
  const next = applyChanges(current, changes);
  return 'reason' in next ? next.reason : formatConfiguration(next);
}

const movedMember = { ...createMember(1), peer: 'tcp://elsewhere:1' };
const RESULTS: readonly [
  description: string,
  changes: readonly MembershipChange[],
  result: string,
][] = [
  [
    'a new voter starts as a learner marked for promotion',
    [add(6, 'voter')],
    'n1,n2,n3+n4,n5^,n6^',
  ],
  ['adding a learner needs no joint configuration', [add(6, 'learner')], 'n1,n2,n3+n4,n5^,n6'],
  [
    'adding an existing learner as a voter marks it for promotion',
    [add(4, 'voter')],
    'n1,n2,n3+n4^,n5^',
  ],
  ['promoting a learner creates a joint configuration', [promote(4)], 'n1,n2,n3,n4<n1,n2,n3+n5^'],
  [
    'a demoted voter keeps voting in the joint configuration',
    [demote(3)],
    'n1,n2<n1,n2,n3+n4,n5^,n3',
  ],
  ['demoting a learner cancels its pending promotion', [demote(5)], 'n1,n2,n3+n4,n5'],
  ['removing a voter creates a joint configuration', [remove(3)], 'n1,n2<n1,n2,n3+n4,n5^'],
  ['removing a learner needs no joint configuration', [remove(5)], 'n1,n2,n3+n4'],
  [
    'several changes are applied in one joint configuration',
    [promote(4), remove(1)],
    'n2,n3,n4<n1,n2,n3+n5^',
  ],
  ['adding an existing voter as a voter has no effect', [add(1, 'voter')], UNCHANGED],
  ['adding an existing learner as a learner has no effect', [add(4, 'learner')], UNCHANGED],
  ['promoting a voter or demoting a learner has no effect', [promote(1), demote(4)], UNCHANGED],
  ['updating a member to its current values has no effect', [update(createMember(1))], UNCHANGED],
  ['removing all voters is rejected', [remove(1), remove(2), remove(3)], 'BadChange'],
  ['demoting all voters is rejected', [demote(1), demote(2), demote(3)], 'BadChange'],
  ['removing a non-member is rejected', [remove(9)], 'NotAMember'],
  ['promoting a non-member is rejected', [promote(9)], 'NotAMember'],
  ['demoting a non-member is rejected', [demote(9)], 'NotAMember'],
  ['updating a non-member is rejected', [update(createMember(9))], 'NotAMember'],
  ['a change that lists a node twice is rejected', [promote(4), demote(4)], 'BadChange'],
  ['adding an existing voter as a learner is rejected', [add(1, 'learner')], 'BadChange'],
  [
    'adding an existing member with a different address is rejected',
    [{ kind: 'add', member: movedMember, as: 'voter' }],
    'BadChange',
  ],
  [
    'giving two members the same address is rejected',
    [update({ ...createMember(1), events: createMember(2).events })],
    'BadChange',
  ],
];
for (const [description, changes, result] of RESULTS) {
  test(description, (t) => t.is(resultOf(CURRENT, changes), result));
}

test('two members can swap addresses without a joint configuration', (t) => {
  const [first, second] = [createMember(1), createMember(2)];
  const next = applyChanges(CURRENT, [update({ ...second, id: 1 }), update({ ...first, id: 2 })]);
  if ('reason' in next) return t.fail(next.detail);
  t.is(formatConfiguration(next), UNCHANGED);
  t.deepEqual([next.members[0]?.peer, next.members[1]?.peer], [second.peer, first.peer]);
});

test('an update cannot change or clear a recorded incarnation', (t) => {
  const next = applyChanges(CURRENT, [update({ ...movedMember, incarnation: 7 })]);
  if ('reason' in next) return t.fail(next.detail);
  const afterSecondUpdate = applyChanges(next, [update(createMember(1))]);
  t.is(
    'reason' in afterSecondUpdate ? null : afterSecondUpdate.members[0]?.incarnation,
    7,
    'a null incarnation keeps the recorded one',
  );
  t.is(resultOf(next, [update({ ...movedMember, incarnation: 8 })]), 'BadChange');
});

test('a removed voter keeps its addresses until the joint configuration ends', (t) => {
  const joint = applyChanges(CURRENT, [remove(3), demote(2)]);
  if ('reason' in joint) return t.fail(joint.detail);
  t.is(joint.members.length, 5);
  const finalConfiguration = leaveJoint(joint);
  t.is(formatConfiguration(finalConfiguration), 'n1+n4,n5^,n2');
  t.deepEqual(
    finalConfiguration.members.map(({ id }) => id),
    [1, 2, 4, 5],
  );
});

test('a joint quorum overlaps every quorum of the old and of the new configuration', async (t) => {
  await fc.assert(
    fc.property(ids, ids, subset, (oldVoters, newVoters, agrees) => {
      const all = [...new Set([...oldVoters, ...newVoters])];
      const learners = newVoters.filter((id) => !oldVoters.includes(id));
      const current = { ...votersOnly(oldVoters), learners, members: all.map(createMember) };
      const changes = [
        ...learners.map(promote),
        ...oldVoters.filter((id) => !newVoters.includes(id)).map(remove),
      ];
      const joint = applyChanges(current, changes);
      if ('reason' in joint) return t.fail(joint.detail);
      if (joint === current || !isQuorum(joint, agrees)) return;
      // The remaining nodes form a quorum of neither the old nor the new configuration.
      const others = (id: NodeId): boolean => !agrees(id);
      t.false(isQuorum(current, others) || isQuorum(leaveJoint(joint), others));
    }),
  );
});

/**
 * Creates a configuration that enables `version`, with one voter for each `supported` version. 0
 * means that the voter has not reported its version.
 */
function withVersions(version: number, ...supported: readonly number[]): Configuration {
  const members = supported.map((memberVersion, i) => ({
    ...createMember(i + 1),
    ...(memberVersion > 0 && { version: memberVersion }),
  }));
  return { ...bootstrapConfiguration(members), ...(version > 1 && { version }) };
}

/** Like `withVersions`, but no process has been recorded for the last voter. */
function withUnseen(version: number, ...supported: readonly number[]): Configuration {
  const { members, ...rest } = withVersions(version, ...supported, 0);
  return { ...rest, members: members.map((it) => ({ ...it, incarnation: it.version ? 7 : null })) };
}

const pinned = (it: Member) => ({ ...it, incarnation: 7 });
const UPGRADES: readonly [
  description: string,
  current: Configuration,
  raisedTo: number | null,
  replied?: number[],
][] = [
  ['all members support it', withVersions(1, NEW, NEW, NEW), NEW],
  ['one member runs the previous release', withVersions(1, NEW, NEW, OLD), OLD],
  ['the highest common version is already enabled', withVersions(OLD, NEW, OLD, NEW), null],
  ['a member has never started', withUnseen(1, NEW, NEW), NEW, [2]],
  ['a member has replied, but has no record yet', withUnseen(1, NEW, NEW), OLD, [2, 3]],
  ['the leader has not recorded its own version', withVersions(1, 0, NEW, NEW), null],
  ["the leader's record is that of an old release", withVersions(5, 5, 5, 5), null],
  ['a member last ran an old release', withVersions(5, NEW, NEW, 5), OLD],
  [
    'a member last ran a release that reported no version',
    { ...withVersions(1, NEW, NEW, 0), members: withVersions(1, NEW, NEW, 0).members.map(pinned) },
    OLD,
  ],
  [
    'a learner runs the previous release',
    { ...withVersions(OLD, NEW, NEW, OLD), voters: [1, 2], learners: [3] },
    null,
  ],
];
for (const [description, current, raisedTo, replied = []] of UPGRADES) {
  test(`the cluster version ${raisedTo === null ? 'is not raised' : `is raised to ${raisedTo}`} if ${description}`, (t) => {
    t.is(raiseClusterVersion(current, 1, (id) => replied.includes(id))?.version ?? null, raisedTo);
  });
}

const VERSION_2 = withVersions(2, 2, 2, 2);
const addFourth = (overrides: Partial<Member>): MembershipChange => {
  return { kind: 'add', as: 'voter', member: { ...createMember(4), ...overrides } };
};
const VERSION_CHECKS: readonly [
  description: string,
  current: Configuration,
  change: MembershipChange,
  isAccepted: boolean,
][] = [
  [
    'a member returns with an older release',
    VERSION_2,
    update({ ...createMember(2), version: 1 }),
    false,
  ],
  ['a new member supports only an older version', VERSION_2, addFourth({ version: 1 }), false],
  [
    'an operator adds a member with its incarnation but no version',
    VERSION_2,
    addFourth({ incarnation: 7 }),
    true,
  ],
  ['an operator adds a member that has not reported anything yet', VERSION_2, addFourth({}), true],
  ['a new member supports the enabled version', VERSION_2, addFourth({ version: 2 }), true],
  [
    'the cluster is still at version 1',
    withVersions(1, 2, 2, 2),
    addFourth({ incarnation: 7 }),
    true,
  ],
];
for (const [description, current, change, isAccepted] of VERSION_CHECKS) {
  test(`the version check ${isAccepted ? 'accepts' : 'rejects'} a change if ${description}`, (t) => {
    const next = applyChanges(current, [change]);
    t.is(
      'reason' in next ? null : enabledVersion(next),
      isAccepted ? enabledVersion(current) : null,
    );
  });
}

test('generated cluster IDs differ between states and are the same for the same state', (t) => {
  const seeds = [
    { random: 7, now: 1234.5678 },
    { random: 8, now: 1234.5678 },
    { random: 7, now: 99.5 },
    { random: 0xffff_ffff, now: 2 ** 40 },
  ];
  const generated = seeds.map((seed) => generateClusterId({ ...seed }));
  t.is(new Set(generated).size, seeds.length);
  t.true(generated.every((clusterId) => isClusterId(clusterId)));
  t.deepEqual(
    seeds.map((seed) => generateClusterId({ ...seed })),
    generated,
  );
});

const MEMBER_1 = {
  id: 1,
  peer: 'tcp://a:1',
  client: 'tcp://a:2',
  events: 'tcp://a:3',
  incarnation: 7,
};
const MEMBER_2 = { ...MEMBER_1, id: 2, incarnation: null };
const SAMPLE: Configuration = {
  voters: [1],
  outgoing: [2],
  learners: [2],
  promoting: [2],
  members: [MEMBER_1, MEMBER_2],
};

test('a configuration survives encoding and decoding, and unknown fields are dropped', (t) => {
  const withOptionalFields = {
    ...SAMPLE,
    members: [{ ...MEMBER_1, version: 3 }, MEMBER_2],
    version: 3,
    history: 2 ** 48 - 1,
  };
  for (const config of [SAMPLE, withOptionalFields])
    t.deepEqual(decodeConfiguration(encodeConfiguration(config)), config);
  const withUnknownFields = { ...SAMPLE, other: 1, members: [{ ...MEMBER_1, other: 2 }, MEMBER_2] };
  t.deepEqual(decodeConfiguration(Buffer.from(JSON.stringify(withUnknownFields))), SAMPLE);
});

const INVALID: readonly [description: string, overrides: object][] = [
  ['a duplicate ID', { voters: [1, 1] }],
  ['an invalid ID', { outgoing: [0] }],
  ['no learners field', { learners: undefined }],
  ['a promotion of a non-learner', { promoting: [1] }],
  ['a voter that is also a learner', { learners: [1] }],
  ['a member without an address', { members: [{ ...MEMBER_1, peer: 1 }] }],
  ['a members field that is not a list', { members: {} }],
  ['a duplicate member', { members: [MEMBER_1, MEMBER_1] }],
  ['an invalid member version', { members: [{ ...MEMBER_1, version: 'x' }] }],
  ['an invalid cluster version', { version: 0 }],
  ['an invalid cluster ID', { version: 3, history: 2 ** 48 }],
];
for (const [description, overrides] of INVALID) {
  test(`decoding rejects a configuration with ${description}`, (t) => {
    t.is(
      typeof decodeConfiguration(Buffer.from(JSON.stringify({ ...SAMPLE, ...overrides }))),
      'string',
    );
  });
}

test('decoding rejects bytes that are not a JSON object', (t) => {
  for (const bytes of ['[1', 'null'])
    t.is(typeof decodeConfiguration(Buffer.from(bytes)), 'string');
});
