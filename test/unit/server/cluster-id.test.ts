import type { ExecutionContext } from 'ava';
import test from 'ava';
import { firstValueFrom } from 'rxjs';
import { encodePeerMessage } from '../../../lib/protocol/peer/envelope.ts';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import { Duplicates } from '../../../lib/server/peers/duplicate-detector.ts';
import { IdentityError } from '../../../lib/util/errors.ts';
import { mailFromPeers } from '../../../streams/inbound.ts';
import { at, belongs, introduction, member, refused, setUp, speaks } from './handshake-fixture.ts';

const SECOND = 1000;

test('a node tells its history to whoever reads that, at once and before each introduction', (t) => {
  const { mail$, link$, sent } = setUp({ belongs: { clusterId: 5 } });
  link$.next({ peer: 2, up: true });
  mail$.next(speaks(2, 2));
  t.deepEqual(sent(), [
    [2, 'Speaks'],
    [2, 'Introduction'],
  ]);
  mail$.next(speaks(2, 3));
  mail$.next(speaks(2, 3));
  t.deepEqual(sent(), [[2, 'Belongs']]);
  link$.next({ peer: 2, up: false });
  link$.next({ peer: 2, up: true });
  t.is(sent().length, 2, 'an older program may have come back');
});

type World = ReturnType<typeof setUp>;

/** What becomes of node 3 when it introduces itself: what it is told, and whether its mail is taken. */
function meets({ mail$, network, link$, sent, peers }: World, told: Parameters<typeof belongs>[1]) {
  mail$.next(belongs(3, told));
  mail$.next(introduction(3));
  sent();
  // a node that is refused is reached over a link of its own
  for (const { id } of network.peers) link$.next({ peer: id, up: true });
  const answers = sent().filter((one) => Array.isArray(one) && one[1] === 'history');
  return { isTold: answers.length > 0, isTaken: peers.objection(3, 33) === null };
}

const TOGETHER = { isTold: false, isTaken: true };
const APART = { isTold: true, isTaken: false };

const MEETINGS: readonly [string, World, Parameters<typeof belongs>[1], typeof APART][] = [
  ['the same history', setUp({ belongs: { clusterId: 5 } }), { clusterId: 5, origin: 8 }, TOGETHER],
  ['another history', setUp({ belongs: { clusterId: 5 } }), { clusterId: 6 }, APART],
  ['none yet', setUp({ belongs: { clusterId: 5 } }), {}, TOGETHER],
  ['one, where a follower may be behind', setUp(), { clusterId: 6 }, TOGETHER],
  ['another backup', setUp({ belongs: { origin: 7 } }), { origin: 8 }, APART],
  [
    'another backup, and behind',
    setUp({ belongs: { clusterId: 5, origin: 7 } }),
    { origin: 8 },
    APART,
  ],
  ['the same backup', setUp({ belongs: { origin: 7 } }), { origin: 7 }, TOGETHER],
  ['no backup', setUp({ belongs: { origin: 7 } }), {}, TOGETHER],
];

for (const [what, world, told, expected] of MEETINGS) {
  test(`a member that is of ${what}`, (t) => {
    t.deepEqual(meets(world, told), expected);
  });
}

test('a node that was restored takes no mail before it knows from which backup that comes', (t) => {
  const options = { switchedOn: 3, version: 3, belongs: { origin: 7 } };
  const { peers, mail$ } = setUp(options);
  mail$.next(speaks(2, 3));
  mail$.next(introduction(2));
  t.regex(peers.objection(2, 22) ?? '', /has not told yet from which backup/);
  mail$.next(belongs(2, { origin: 7 }));
  mail$.next(belongs(3, { origin: 8 }));
  t.deepEqual([peers.objection(2, 22), peers.objection(3, 33) === null], [null, false]);
  const { peers: later, decide: follow } = setUp(options);
  const configuration = { ...bootstrapConfiguration([member(1), member(2)], 3), history: 5 };
  follow({ configuration, configurationIndex: 5 });
  t.is(later.objection(2, 22), null, 'a history has a name, which every introduction tells');
});

test('what a node says of its history is heard whatever is known of it', async (t) => {
  const { world, peers, network } = setUp({ belongs: { origin: 7 }, switchedOn: 3 });
  peers.estrange(2, 22, true);
  const heard = firstValueFrom(mailFromPeers(world, peers));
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
  const world = setUp();
  world.decide({ role: 'leader', leader: 1 });
  t.deepEqual(meets(world, { clusterId: 6 }), APART);
  t.false(JSON.stringify(world.inputs).includes('"id":3'), 'nor is it written down');
});

test('a new leader goes by the history in its log before it can commit anything', (t) => {
  const world = setUp({ version: 3 });
  const configuration = {
    ...bootstrapConfiguration([member(1), member(2), member(3)], 3),
    history: 6,
  };
  world.decide({ role: 'leader', leader: 1, configuration, configurationIndex: 6 });
  t.deepEqual(meets(world, { clusterId: 6 }), TOGETHER);
  t.deepEqual(meets(world, { clusterId: 7 }), APART);
});

test('a process of another history is refused also while the member of its id is there', (t) => {
  const world = setUp({ belongs: { clusterId: 5 } });
  t.deepEqual(meets(world, { clusterId: 6 }), APART);
  world.mail$.next(belongs(3, { incarnation: 34, clusterId: 5 }));
  world.mail$.next(introduction(3, { incarnation: 34 }));
  t.deepEqual(
    [33, 34].map((incarnation) => world.peers.objection(3, incarnation) === null),
    [false, true],
  );
});

test('of two nodes that know no leader neither sends the other away', (t) => {
  const world = setUp({ belongs: { clusterId: 5 } });
  world.decide({ leader: null });
  t.deepEqual(meets(world, { clusterId: 6 }), { isTold: false, isTaken: false });
});

function ends(t: ExecutionContext, errors: readonly unknown[], why: RegExp): void {
  t.true(errors[0] instanceof IdentityError);
  t.regex(String(errors[0]), why);
}

test('a node of an old history ends once it has been without a leader for a while, and says why', (t) => {
  const { mail$, decide, clock, errors } = setUp();
  mail$.next(refused('history'));
  decide({ leader: null });
  clock.advance(4 * SECOND);
  mail$.next(refused('history'));
  t.deepEqual(errors, [], 'its own cluster may go on');
  clock.advance(SECOND);
  mail$.next(refused('history'));
  ends(t, errors, /cluster ID mismatch: .* move the data directory of node 1 aside/);
});

test('a stranger at the address of one member does not end a node whose cluster may go on', (t) => {
  const { mail$, decide, clock, errors } = setUp({ belongs: { clusterId: 5 } });
  mail$.next(refused('history', { from: 3 }));
  decide({ leader: 2 });
  decide({ leader: null });
  clock.advance(60 * SECOND);
  mail$.next(refused('history'));
  mail$.next(refused('history'));
  t.deepEqual(errors, []);
  mail$.next(refused('history', { from: 3 }));
  ends(t, errors, /cluster ID mismatch/);
});

test('a node whose members had changed ends as well, once no majority of them comes', (t) => {
  for (const isThere of [false, true]) {
    const members = [member(1, 11), member(4, 44), member(5, 55)];
    const { mail$, link$, decide, clock, errors, peers } = setUp({
      members,
      belongs: { clusterId: 5 },
    });
    mail$.next(belongs(2));
    mail$.next(introduction(2));
    t.is(peers.objection(2, 22), null, 'it may be a member of which this node has yet to hear');
    mail$.next(refused('history'));
    mail$.next(belongs(2));
    t.regex(peers.objection(2, 22) ?? '', /another history/, 'and would be followed');
    decide({ leader: null });
    clock.advance(29 * SECOND);
    link$.next({ peer: 4, up: true });
    if (isThere) mail$.next(introduction(4));
    mail$.next(refused('history'));
    t.deepEqual(errors, []);
    clock.advance(SECOND);
    mail$.next(refused('history'));
    if (isThere) t.deepEqual(errors, [], 'they will elect a leader');
    else ends(t, errors, /move the data directory of node 1 aside/);
  }
});

test('a member in office is not sent away by who comes back with data of before its cluster', (t) => {
  const { mail$, decide, clock, errors } = setUp({
    members: [member(1, 11), member(2), member(3)],
  });
  mail$.next(refused('wiped', { from: 3 }));
  decide({ leader: null });
  mail$.next(refused('wiped', { from: 3 }));
  t.deepEqual(errors, []);
  clock.advance(5 * SECOND);
  mail$.next(refused('wiped', { from: 3 }));
  ends(t, errors, /incarnation mismatch: .* member 1 /);
});

test('a member believes another that it knows, and no single stranger, while it has no leader', (t) => {
  const members = [member(1, 11), member(2, 22), member(3, 33)];
  const { mail$, decide, clock, errors } = setUp({ members, belongs: { clusterId: 5 } });
  decide({ leader: null });
  clock.advance(5 * SECOND);
  mail$.next(refused('wiped', { incarnation: 23 }));
  t.deepEqual(errors, []);
  mail$.next(refused('wiped'));
  ends(t, errors, /incarnation mismatch: .* member 1 /);
});

test('a node is not removed by the word of another history', (t) => {
  const { mail$, decide, removed } = setUp({ belongs: { clusterId: 5 } });
  decide({ leader: 3 });
  mail$.next(belongs(2, { clusterId: 6 }));
  mail$.next(refused('removed'));
  t.deepEqual(removed, []);
  mail$.next(belongs(2, { clusterId: 5 }));
  mail$.next(refused('removed'));
  t.deepEqual(removed, [7]);
});

test('a member believes the leader that it follows', (t) => {
  const { mail$, errors } = setUp({ members: [member(1, 11), member(2), member(3)] });
  mail$.next(refused('wiped'));
  ends(t, errors, /incarnation mismatch: .* member 1 /);
});

test('a node whose majority goes on with other data ends, and not while they wait for it', (t) => {
  const members = [member(1, 11), member(2, 22), member(3, 33)];
  const { mail$, decide, clock, errors } = setUp({ members });
  decide({ leader: null });
  clock.advance(5 * SECOND);
  const hears = (id: number, hasLeader: boolean): void => {
    mail$.next(belongs(id, { incarnation: id * 7, hasLeader }));
    mail$.next(introduction(id, { incarnation: id * 7 }));
  };
  for (const id of [2, 3]) hears(id, false);
  hears(2, true);
  t.deepEqual(errors, []);
  hears(3, true);
  ends(t, errors, /stale data directory: .* recover it first/);
});

test('a node stays whose majority was replaced, member by member, while it was away', (t) => {
  const members = [member(1, 11), member(2, 22), member(3, 33)];
  const { mail$, decide, clock, errors } = setUp({ members, belongs: { clusterId: 5 } });
  decide({ leader: null });
  clock.advance(5 * SECOND);
  for (const id of [2, 3]) {
    mail$.next(belongs(id, { incarnation: id * 7, clusterId: 5 }));
    mail$.next(introduction(id, { incarnation: id * 7 }));
  }
  t.deepEqual(errors, []);
});

test('a member that is about to tell its history is written down once it has', (t) => {
  const members = [member(1, 11, 3), member(2, 22, 3), member(3)];
  for (const [version, written] of [
    [2, [1, 1]],
    [3, [0, 1]],
  ] as const) {
    const { mail$, decide, inputs } = setUp({ members, version });
    decide({ role: 'leader', leader: 1 });
    inputs.splice(0);
    mail$.next(speaks(3, 3));
    mail$.next(introduction(3));
    const before = inputs.length;
    mail$.next(belongs(3));
    t.deepEqual([before, inputs.length], written, `a node that speaks version ${version}`);
  }
});

test('who takes this node for another is not written down as the member', (t) => {
  const { mail$, decide, inputs } = setUp({
    members: [member(1, 11, 2), member(2, 22, 2), member(3)],
  });
  decide({ role: 'leader', leader: 1 });
  mail$.next(belongs(3, { receiverIncarnation: 12 }));
  mail$.next(introduction(3));
  t.deepEqual(inputs, []);
  mail$.next(belongs(3, { receiverIncarnation: 11 }));
  mail$.next(introduction(3));
  t.is(inputs.length, 1);
});

const [OLDER, NEWER, NEWEST] = [501, 502, 503];

/** Node 2 says at these moments, in seconds, which run it is. @returns whom it takes for a twin then. */
function heard(all: readonly (readonly [processId: number, seconds: number])[], incarnation = 22) {
  const twins = new Duplicates();
  return all.map(([processId, seconds]) => {
    twins.onSpeaks(
      { kind: 'Speaks', from: 2, incarnation, version: 2, processId },
      seconds * SECOND,
    );
    return twins.refusedAt(seconds * SECOND);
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
  t.true(heard(restarts).every((twin) => twin === null));
});

test('what was on its way when a node ended makes no twin of the next run', (t) => {
  const late = Array.from({ length: 10 }, (_, i) => [i % 2 ? OLDER : NEWER, 2 + i / 100] as const);
  const told = heard([[OLDER, 0], [NEWER, 1], ...late, [NEWER, 4], [NEWER, 6]]);
  t.true(told.every((twin) => twin === null));
});

test('who does not tell which run it is has no twin', (t) => {
  const silent = Array.from({ length: 10 }, (_, i) => [i % 2 ? 0 : OLDER, i] as const);
  t.true(heard(silent).every((twin) => twin === null));
});

test('a twin that has ended is forgotten, and the next one is found like the first', (t) => {
  const twins = new Duplicates();
  const say = (processId: number, seconds: number): number | null => {
    twins.onSpeaks(
      { kind: 'Speaks', from: 2, incarnation: 22, version: 2, processId },
      seconds * SECOND,
    );
    return twins.refusedAt(seconds * SECOND);
  };
  for (let i = 0; i < 6; i += 1) say(i % 2 ? NEWER : OLDER, i);
  t.is(say(NEWER, 7), NEWER);
  t.is(twins.refusedAt(30 * SECOND), null, 'it is silent');
  t.is(say(OLDER, 31), null);
  const told = [0, 1, 2, 3, 4, 5, 6].map((i) => say(i % 2 ? OLDER : NEWEST, 40 + i));
  t.is(told.at(-1), NEWEST);
});

/** Both introduce themselves, each from where it is, every two seconds. */
function twice(world: ReturnType<typeof setUp>): void {
  const { mail$, clock } = world;
  for (let i = 0; i < 5; i += 1) {
    mail$.next(speaks(2, 2, OLDER));
    mail$.next(introduction(2));
    clock.advance(SECOND);
    mail$.next(speaks(2, 2, NEWER));
    mail$.next(introduction(2, COPY));
    clock.advance(SECOND);
  }
}

const COPY = { peer: 'tcp://copy:21', client: 'tcp://copy:22', events: 'tcp://copy:23' };

test('a twin is told so where it is, and is not written down as having moved', (t) => {
  const world = setUp({ members: [member(1, 11, 2), member(2, 22, 2), member(3, 33)] });
  const { network, link$, mail$, decide, inputs, sent } = world;
  decide({ role: 'leader', leader: 1 });
  twice(world);
  const aside = network.peers.find(({ peer }) => peer === COPY.peer)?.id ?? 0;
  t.true(aside > 2 ** 31, 'on a link of its own');
  inputs.length = 0;
  sent();
  link$.next({ peer: aside, up: true });
  t.deepEqual(sent(), [[2, 'twin']]);
  mail$.next(speaks(2, 2, OLDER));
  mail$.next(introduction(2));
  t.deepEqual(sent(), [], 'the other one is taken');
  t.deepEqual(inputs, []);
});

test('a member keeps its place while another process runs with its data, until its link goes down', (t) => {
  const world = setUp({ members: [member(1, 11, 2), member(2, 22, 2), member(3, 33)] });
  const { network, link$, mail$, decide, inputs } = world;
  decide({ role: 'leader', leader: 1 });
  const dialled = () => network.peers.find(({ id }) => id === 2)?.peer;
  link$.next({ peer: 2, up: true });
  for (const processId of [OLDER, NEWER]) {
    mail$.next(speaks(2, 2, processId));
    mail$.next(introduction(2, processId === OLDER ? {} : COPY));
  }
  t.is(dialled(), at(2).peer);
  t.deepEqual(inputs, [], 'nor is it written down as having moved');
  link$.next({ peer: 2, up: false });
  mail$.next(introduction(2, COPY));
  t.is(dialled(), COPY.peer);
});

test('only the run that is refused as a twin ends, and says what to do', (t) => {
  const { mail$, errors } = setUp();
  for (const processId of [0, 110, 112]) mail$.next(refused('twin', { processId }));
  t.deepEqual(errors, []);
  mail$.next(refused('twin', { processId: 111 }));
  t.regex(String(errors[0]), /duplicate process: .* as node 1 with the same data.*Stop one/);
});
