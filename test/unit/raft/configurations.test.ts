import test from 'ava';
import fc from 'fast-check';
import { formatConfiguration } from '../../../lib/diagnostics/format.ts';
import {
  applyChanges,
  leaveJoint,
  type MembershipChange,
  raiseClusterVersion,
} from '../../../lib/raft/membership/change.ts';
import { generateClusterId, isClusterId } from '../../../lib/raft/membership/cluster-id.ts';
import {
  enabledVersion,
  forSnapshot,
  isFeatureEnabled,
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
import { add, createMember } from './membership-fixture.ts';

/** Who decides, and what comes of a change of it: configurations as values (thesis §4.3). */

const ids = fc.uniqueArray(fc.integer({ min: 1, max: 9 }), { minLength: 1, maxLength: 7 });
const configuration = fc
  .record({ voters: ids, outgoing: fc.oneof(fc.constant([]), ids) })
  .map((sets): Configuration => ({ ...votersOnly([]), ...sets }));
const set = fc.integer({ min: 0, max: 511 }).map((bits) => (id: NodeId): boolean => {
  return (bits & (1 << (id - 1))) !== 0;
});

/** More than half, counted on fingers. */
function majority(members: readonly NodeId[], agrees: (id: NodeId) => boolean): boolean {
  const yes = members.filter(agrees).length;
  return members.length === 0 || yes > members.length - yes;
}

test('a quorum is a majority of the voters, and of the outgoing ones while there are any', (t) => {
  fc.assert(
    fc.property(configuration, set, set, (config, agrees, others) => {
      const { voters, outgoing } = config;
      t.is(isQuorum(config, agrees), majority(voters, agrees) && majority(outgoing, agrees));
      if (!isQuorum(config, agrees) || !isQuorum(config, others)) return;
      t.true(
        votersOf(config).some((id) => agrees(id) && others(id)),
        'two share a voter',
      );
    }),
    { numRuns: 500 },
  );
});

test('what a quorum has reached is the highest value that a quorum has at least', (t) => {
  const values = fc.array(fc.integer({ min: 0, max: 6 }), { minLength: 10, maxLength: 10 });
  fc.assert(
    fc.property(configuration, values, (config, reached) => {
      const at = (id: NodeId): number => reached[id] as number;
      const candidates = [0, 1, 2, 3, 4, 5, 6].filter((n) => isQuorum(config, (id) => at(id) >= n));
      t.is(quorumValue(config, at), Math.max(...candidates));
    }),
    { numRuns: 500 },
  );
});

test('E09: an election is won or lost as soon as no other vote could change that; strangers have none', (t) => {
  fc.assert(
    fc.property(configuration, set, set, (config, voted, granted) => {
      const votes = new Map(
        [1, 2, 3, 4, 5, 6, 7, 8, 9].filter(voted).map((id) => [id, granted(id)]),
      );
      const isWon = isQuorum(config, (id) => votes.get(id) === true);
      const isOpen = isQuorum(config, (id) => votes.get(id) !== false);
      t.is(tally(config, votes), isWon ? 'won' : isOpen ? 'pending' : 'lost');
    }),
    { numRuns: 500 },
  );
});

/** n1, n2 and n3 vote, n4 learns, n5 learns and is to be promoted. */
const NOW: Configuration = {
  ...bootstrapConfiguration([1, 2, 3, 4, 5].map(createMember)),
  voters: [1, 2, 3],
  learners: [4, 5],
  promoting: [5],
};
const SAME = formatConfiguration(NOW);

const promote = (id: NodeId): MembershipChange => ({ kind: 'promote', id });
const demote = (id: NodeId): MembershipChange => ({ kind: 'demote', id });
const remove = (id: NodeId): MembershipChange => ({ kind: 'remove', id });
const update = (member: Member): MembershipChange => ({ kind: 'update', member });

/** What comes of a change: the configuration in words, or why there is none. */
function resultOf(now: Configuration, changes: readonly MembershipChange[]): string {
  const next = applyChanges(now, changes);
  return 'reason' in next ? next.reason : formatConfiguration(next);
}

const moved = { ...createMember(1), peer: 'tcp://elsewhere:1' };
const RESULTS: readonly [what: string, changes: readonly MembershipChange[], result: string][] = [
  [
    'a new voter begins as a learner that is to be promoted',
    [add(6, 'voter')],
    'n1,n2,n3+n4,n5^,n6^',
  ],
  ['a learner needs no vote of others than voters', [add(6, 'learner')], 'n1,n2,n3+n4,n5^,n6'],
  ['a learner that is added as a voter is to be promoted', [add(4, 'voter')], 'n1,n2,n3+n4^,n5^'],
  ['who becomes a voter needs both sets', [promote(4)], 'n1,n2,n3,n4<n1,n2,n3+n5^'],
  ['M11: who is demoted still votes while it is joint', [demote(3)], 'n1,n2<n1,n2,n3+n4,n5^,n3'],
  ['a demotion takes back a promotion that was to come', [demote(5)], 'n1,n2,n3+n4,n5'],
  ['a voter is removed by both sets', [remove(3)], 'n1,n2<n1,n2,n3+n4,n5^'],
  ['a learner is removed by the voters', [remove(5)], 'n1,n2,n3+n4'],
  ['several changes are one step', [promote(4), remove(1)], 'n2,n3,n4<n1,n2,n3+n5^'],
  ['M10: a voter that is there may be added as one', [add(1, 'voter')], SAME],
  ['M10: a learner that is there may be added as one', [add(4, 'learner')], SAME],
  ['M10: a voter may be promoted, a learner demoted', [promote(1), demote(4)], SAME],
  ['M10: a member may be updated to what it is', [update(createMember(1))], SAME],
  ['M09: the last voter stays', [remove(1), remove(2), remove(3)], 'BadChange'],
  ['M09: not all voters become learners', [demote(1), demote(2), demote(3)], 'BadChange'],
  ['M10: who is not there cannot be removed', [remove(9)], 'NotAMember'],
  ['who is not there cannot be promoted', [promote(9)], 'NotAMember'],
  ['who is not there cannot be demoted', [demote(9)], 'NotAMember'],
  ['who is not there cannot move', [update(createMember(9))], 'NotAMember'],
  ['M10: nobody is named twice', [promote(4), demote(4)], 'BadChange'],
  ['a voter is no new learner', [add(1, 'learner')], 'BadChange'],
  [
    'no member is added at another address',
    [{ kind: 'add', member: moved, as: 'voter' }],
    'BadChange',
  ],
  [
    'no two have one address',
    [update({ ...createMember(1), events: createMember(2).events })],
    'BadChange',
  ],
];
for (const [what, changes, result] of RESULTS) {
  test(what, (t) => t.is(resultOf(NOW, changes), result));
}

test('addresses are changed without a vote of anybody new; two members may change places', (t) => {
  const [one, two] = [createMember(1), createMember(2)];
  const next = applyChanges(NOW, [update({ ...two, id: 1 }), update({ ...one, id: 2 })]);
  if ('reason' in next) return t.fail(next.detail);
  t.is(formatConfiguration(next), SAME);
  t.deepEqual([next.members[0]?.peer, next.members[1]?.peer], [two.peer, one.peer]);
});

test('a member is known by the data that it named first: with others it has lost what it promised', (t) => {
  const next = applyChanges(NOW, [update({ ...moved, incarnation: 7 })]);
  if ('reason' in next) return t.fail(next.detail);
  const again = applyChanges(next, [update(createMember(1))]);
  t.is('reason' in again ? null : again.members[0]?.incarnation, 7, 'silence takes nothing back');
  t.is(resultOf(next, [update({ ...moved, incarnation: 8 })]), 'BadChange');
});

test('who leaves is known by address until the joint configuration is left', (t) => {
  const joint = applyChanges(NOW, [remove(3), demote(2)]);
  if ('reason' in joint) return t.fail(joint.detail);
  t.is(joint.members.length, 5);
  const after = leaveJoint(joint);
  t.is(formatConfiguration(after), 'n1+n4,n5^,n2');
  t.deepEqual(
    after.members.map(({ id }) => id),
    [1, 2, 4, 5],
  );
});

test('M17: whoever decides while it is joint meets whoever decided before, and will decide after', (t) => {
  fc.assert(
    fc.property(ids, ids, set, (old, next, agrees) => {
      const all = [...new Set([...old, ...next])];
      const learners = next.filter((id) => !old.includes(id));
      const now = { ...votersOnly(old), learners, members: all.map(createMember) };
      const changes = [
        ...learners.map(promote),
        ...old.filter((id) => !next.includes(id)).map(remove),
      ];
      const joint = applyChanges(now, changes);
      if ('reason' in joint) return t.fail(joint.detail);
      if (joint === now || !isQuorum(joint, agrees)) return;
      // the others alone can decide neither before nor after
      const others = (id: NodeId): boolean => !agrees(id);
      t.false(isQuorum(now, others) || isQuorum(leaveJoint(joint), others));
    }),
  );
});

/** Three voters that speak so much each; 0 stands for one that has not told. */
function speaking(version: number, ...spoken: readonly number[]): Configuration {
  const members = spoken.map((one, i) => ({
    ...createMember(i + 1),
    ...(one > 0 && { version: one }),
  }));
  return { ...bootstrapConfiguration(members), ...(version > 1 && { version }) };
}

const MORE: readonly [what: string, now: Configuration, more: number | null][] = [
  ['all speak it', speaking(1, 2, 2, 2), 2],
  ['one speaks less', speaking(1, 2, 2, 1), null],
  ['one has not told', speaking(1, 2, 2, 0), null],
  ['it is switched on already', speaking(2, 2, 3, 3), null],
  ['all speak one more', speaking(2, 3, 3, 4), 3],
  ['a learner speaks less', { ...speaking(1, 2, 2, 1), voters: [1, 2], learners: [3] }, null],
  ['the configuration is joint', { ...speaking(1, 2, 2, 2), outgoing: [1] }, null],
  ['a voter is not known', { ...speaking(1, 2, 2), voters: [1, 2, 3] }, null],
];
for (const [what, now, more] of MORE) {
  test(`O01: a cluster may switch on ${more ?? 'nothing'} if ${what}`, (t) => {
    t.is(raiseClusterVersion(now)?.version ?? null, more);
  });
}

const ON = speaking(2, 2, 2, 2);
const fourth = (more: Partial<Member>): MembershipChange => {
  return { kind: 'add', as: 'voter', member: { ...createMember(4), ...more } };
};
const SPOKEN: readonly [
  what: string,
  now: Configuration,
  change: MembershipChange,
  isTaken: boolean,
][] = [
  [
    'a member comes back as an older program',
    ON,
    update({ ...createMember(2), version: 1 }),
    false,
  ],
  ['a newcomer speaks less', ON, fourth({ version: 1 }), false],
  ['a newcomer names its data, and no version', ON, fourth({ incarnation: 7 }), false],
  ['an operator adds a newcomer that has told nothing yet', ON, fourth({}), true],
  ['a newcomer speaks it', ON, fourth({ version: 2 }), true],
  ['nothing is switched on yet', speaking(1, 2, 2, 2), fourth({ incarnation: 7 }), true],
];
for (const [what, now, change, isTaken] of SPOKEN) {
  test(`N04: what is switched on must be spoken: ${isTaken ? 'taken' : 'refused'} if ${what}`, (t) => {
    const next = applyChanges(now, [change]);
    t.is('reason' in next ? null : enabledVersion(next), isTaken ? enabledVersion(now) : null);
  });
}

test('a feature is on from its version on; before it a snapshot has nothing of what members speak', (t) => {
  t.deepEqual(
    [{}, { version: 1 }, { version: 2 }, { version: 3 }].map((one) =>
      isFeatureEnabled(one, 'configurationIndex'),
    ),
    [false, false, true, true],
  );
  t.deepEqual(forSnapshot(speaking(1, 2, 1, 2)), speaking(1, 0, 0, 0));
  t.is(forSnapshot(ON), ON);
});

test('two clusters draw two histories, and the same state the same', (t) => {
  const seeds = [
    { random: 7, now: 1234.5678 },
    { random: 8, now: 1234.5678 },
    { random: 7, now: 99.5 },
    { random: 0xffff_ffff, now: 2 ** 40 },
  ];
  const drawn = seeds.map((seed) => generateClusterId({ ...seed }));
  t.is(new Set(drawn).size, seeds.length);
  t.true(drawn.every((one) => isClusterId(one)));
  t.deepEqual(
    seeds.map((seed) => generateClusterId({ ...seed })),
    drawn,
  );
});

const ONE = { id: 1, peer: 'tcp://a:1', client: 'tcp://a:2', events: 'tcp://a:3', incarnation: 7 };
const TWO = { ...ONE, id: 2, incarnation: null };
const WRITTEN: Configuration = {
  voters: [1],
  outgoing: [2],
  learners: [2],
  promoting: [2],
  members: [ONE, TWO],
};

test('a configuration is read as it was written, without what is not of it', (t) => {
  const known = {
    ...WRITTEN,
    members: [{ ...ONE, version: 3 }, TWO],
    version: 3,
    history: 2 ** 48 - 1,
  };
  for (const one of [WRITTEN, known])
    t.deepEqual(decodeConfiguration(encodeConfiguration(one)), one);
  const more = { ...WRITTEN, other: 1, members: [{ ...ONE, other: 2 }, TWO] };
  t.deepEqual(decodeConfiguration(Buffer.from(JSON.stringify(more))), WRITTEN);
});

const SPOILED: readonly [what: string, part: object][] = [
  ['an id twice', { voters: [1, 1] }],
  ['an id that is none', { outgoing: [0] }],
  ['no learners', { learners: undefined }],
  ['a promotion of who is no learner', { promoting: [1] }],
  ['a voter that learns', { learners: [1] }],
  ['a member without an address', { members: [{ ...ONE, peer: 1 }] }],
  ['members that are no list', { members: {} }],
  ['a member twice', { members: [ONE, ONE] }],
  ['a member whose version is none', { members: [{ ...ONE, version: 'x' }] }],
  ['a version that is none', { version: 0 }],
  ['a history that is none', { version: 3, history: 2 ** 48 }],
];
for (const [what, part] of SPOILED) {
  test(`${what} makes no configuration`, (t) => {
    t.is(
      typeof decodeConfiguration(Buffer.from(JSON.stringify({ ...WRITTEN, ...part }))),
      'string',
    );
  });
}

test('bytes that are no JSON object make no configuration', (t) => {
  for (const bytes of ['[1', 'null'])
    t.is(typeof decodeConfiguration(Buffer.from(bytes)), 'string');
});
