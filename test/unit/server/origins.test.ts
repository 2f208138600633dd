import test from 'ava';
import type { ClusterInfo, NodeDetails } from '../../../lib/protocol/peer/handshake.ts';
import { NEWEST_VERSION as NEW } from '../../../lib/raft/membership/cluster-version.ts';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import type { Message } from '../../../lib/raft/message.ts';
import { withMachineCheck } from '../../../lib/server/peers/machine-identity.ts';
import { STARTED_EMPTY } from '../../../lib/server/peers/origin-check.ts';
import { NotMemberError } from '../../../lib/util/errors.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { clusterInfo, hello, member, setUp, versionInfo } from './handshake-fixture.ts';

type Fixture = ReturnType<typeof setUp>;
type Options = NonNullable<Parameters<typeof setUp>[0]>;

const [BACKUP, OTHER_BACKUP] = [7, 8];
const MEMBERS = [member(1), member(2), member(3)];
const PRISTINE = { leader: null, first: 1, last: 0, commit: 0 };
const EMPTY: Options = {
  options: { initialMembers: MEMBERS },
  initialStatus: PRISTINE,
};
const RESTORED: Options = {
  enabledVersion: 4,
  identity: { origin: BACKUP },
  initialStatus: { leader: null },
};
const JOINING: Options = { members: [], initialStatus: PRISTINE };

function details(overrides: Partial<NodeDetails> = {}): { details: NodeDetails } {
  const defaults = {
    isLogEmpty: false,
    machine: 'custom',
    machineVersion: 1,
    enabledMachineVersion: 0,
  };
  return { details: { ...defaults, ...overrides } };
}

/** Receives a peer's handshake, and returns whether its messages are then accepted. */
function greet({ peerMessage$, addressBook }: Fixture, id: number, report: Partial<ClusterInfo>) {
  peerMessage$.next(versionInfo(id, NEW));
  peerMessage$.next(clusterInfo(id, report));
  peerMessage$.next(hello(id));
  return addressBook.checkSender(id, id * 11) === null;
}

const ORIGIN_CASES: readonly [string, Options, Partial<ClusterInfo>, boolean][] = [
  ['an empty node rejects a restored one', EMPTY, { origin: BACKUP }, false],
  ['an empty node accepts another', EMPTY, { origin: STARTED_EMPTY }, true],
  ['an empty node accepts a joining one', EMPTY, {}, true],
  [
    'an empty node follows a restored cluster that has added it',
    EMPTY,
    { origin: BACKUP, clusterId: 5, receiverIncarnation: 11 },
    true,
  ],
  [
    'a node with entries of its own does not follow a restored cluster that has added it',
    { ...EMPTY, initialStatus: { first: 1, last: 3 } },
    { origin: BACKUP, clusterId: 5, receiverIncarnation: 11 },
    false,
  ],
  ['a restored node rejects an empty one', RESTORED, { origin: STARTED_EMPTY }, false],
  [
    'a restored node rejects a cluster that reports no origin',
    RESTORED,
    { clusterId: 5, receiverIncarnation: 11 },
    false,
  ],
  ['a restored node accepts a joining one', RESTORED, details({ isLogEmpty: true }), true],
  ['a joining node accepts a restored cluster', JOINING, { origin: BACKUP, clusterId: 5 }, true],
  [
    'an empty initial member that was admitted stays in its restored cluster',
    { ...EMPTY, identity: { clusterId: 5 } },
    { origin: BACKUP, clusterId: 5 },
    true,
  ],
  [
    'a node that joined a cluster rejects a restored node that the cluster does not know',
    { identity: { clusterId: 5 } },
    { origin: BACKUP },
    false,
  ],
];

for (const [title, options, report, isAccepted] of ORIGIN_CASES) {
  test(title, (t) => t.is(greet(setUp(options), 3, report), isAccepted));
}

test('a restored leader accepts an empty node as a learner, but not as an initial voter', (t) => {
  const fixture = setUp({ ...RESTORED, identity: { origin: BACKUP, clusterId: 5 } });
  const configuration = { ...bootstrapConfiguration(MEMBERS, 4), voters: [1, 2], learners: [3] };
  fixture.emitOutput({ role: 'leader', leader: 1, configuration });
  const results = [2, 3].map((id) => greet(fixture, id, { origin: STARTED_EMPTY }));
  t.deepEqual(results, [false, true]);
});

test('a restored node that starts late accepts the nodes that have joined its cluster', (t) => {
  const fixture = setUp(RESTORED);
  t.false(greet(fixture, 4, { clusterId: 5 }));
  greet(fixture, 2, { clusterId: 5, origin: BACKUP });
  t.true(greet(fixture, 4, { clusterId: 5 }));
});

test('a node that joined a restored cluster checks late members against its backup', (t) => {
  const fixture = setUp({ identity: { clusterId: 5 } });
  greet(fixture, 2, { clusterId: 5, origin: BACKUP });
  const origins = [OTHER_BACKUP, STARTED_EMPTY, BACKUP];
  t.deepEqual(
    origins.map((origin) => greet(fixture, 3, { origin })),
    [false, false, true],
  );
});

for (const [title, options, origin, message] of [
  [
    'a restored node beside empty ones',
    RESTORED,
    STARTED_EMPTY,
    /node 1 was restored .* no backup\. The data of node 1 is unchanged/,
  ],
  ['a node with another backup', RESTORED, OTHER_BACKUP, /started from a different one/],
  [
    'an empty node beside restored ones',
    EMPTY,
    BACKUP,
    /node 1 started with an empty data directory/,
  ],
] as const) {
  test(`${title} exits only once it is outnumbered, and advises moving only its own data`, (t) => {
    const fixture = setUp(options);
    fixture.clock.advance(60_000);
    greet(fixture, 2, { origin, hasLeader: false });
    t.deepEqual(fixture.errors, []);
    greet(fixture, 3, { origin, hasLeader: false });
    t.regex(String(fixture.errors[0]), message);
    t.deepEqual(String(fixture.errors[0]).match(/directory of node \d/g), ['directory of node 1']);
    t.is(
      fixture.errors[0] instanceof NotMemberError,
      options === EMPTY,
      'autoJoin starts it again',
    );
  });
}

test('an empty node that has only heard a heartbeat does not reject the cluster that sent it', (t) => {
  const fixture = setUp(EMPTY);
  fixture.emitOutput({ leader: 2 });
  t.false(greet(fixture, 3, { origin: BACKUP, clusterId: 5 }));
  t.deepEqual(
    fixture.addressBook.nonMembers.map((peer) => peer.rejection),
    [null],
  );
});

test('no node exits when all three have different origins', (t) => {
  const fixture = setUp(RESTORED);
  fixture.clock.advance(60_000);
  greet(fixture, 2, { origin: OTHER_BACKUP, hasLeader: false });
  greet(fixture, 3, { origin: STARTED_EMPTY, hasLeader: false });
  t.deepEqual(fixture.errors, []);
  t.deepEqual(
    fixture.peerStatus.current.conflicts.map(({ reason }) => reason),
    ['data', 'data'],
  );
});

test('a second cluster is reported until it has been gone for ten seconds', (t) => {
  const fixture = setUp({ identity: { clusterId: 5 } });
  greet(fixture, 3, { clusterId: 6 });
  t.deepEqual(fixture.peerStatus.current.conflicts, [{ node: 3, reason: 'cluster' }]);
  for (let i = 0; i < 6; i += 1) fixture.clock.advance(2000);
  t.deepEqual(fixture.peerStatus.current.conflicts, []);
});

test('a member is silent until it sends a direct message, and again when those stop', (t) => {
  const { clock, peerMessage$, peerStatus } = setUp();
  t.deepEqual(peerStatus.current.silent, [2, 3]);
  peerMessage$.next(hello(2));
  t.deepEqual(peerStatus.current.silent, [3]);
  for (let i = 0; i < 3; i += 1) clock.advance(2000);
  peerMessage$.next(hello(3));
  t.deepEqual(peerStatus.current.silent, [2]);
  peerMessage$.next(hello(2));
  t.deepEqual(peerStatus.current.silent, []);
});

test('a member is not silent while its entries arrive, although its handshake is delayed', (t) => {
  const { clock, raftMessage$, peerStatus } = setUp();
  const prev = { index: 0, term: 0 };
  const message = { kind: 'AppendEntries', term: 1, prev, entries: [], commit: 0 } as const;
  for (let i = 0; i < 5; i += 1) {
    raftMessage$.next({ kind: 'Received', from: 2, message });
    clock.advance(4000);
    t.deepEqual(peerStatus.current.silent, [3]);
  }
});

test('a lone node exits if its former cluster calls, unless it has data of its own', (t) => {
  const FORMER = { clusterId: 6, receiverIncarnation: 99 };
  const meet = (report: Partial<ClusterInfo>, rev: number, origin: number | null = null) => {
    const logged: string[] = [];
    const fixture = setUp({
      members: [member(1, 11)],
      identity: { clusterId: 5, origin },
      initialStatus: { leader: 1, role: 'leader' },
      logger: { ...SILENT, error: (event) => void logged.push(event) },
      options: { stateMachine: { rev } as never },
    });
    greet(fixture, 2, report);
    return `${fixture.errors}${logged}`;
  };
  t.regex(meet(FORMER, 0), /lost data directory: .*raftmq remove 1/);
  t.is(meet(FORMER, 1), 'peer.former');
  t.is(meet(FORMER, 0, BACKUP), '', 'a recovered node has replaced that cluster');
  t.is(meet({ ...FORMER, hasLeader: false }, 0), 'peer.former');
  t.is(meet({ ...FORMER, receiverIncarnation: null }, 0), '');
});

const HEARTBEAT = { kind: 'Heartbeat' } as Message;

test('heartbeats of a peer that is not on record are held until its handshake has passed', (t) => {
  const fixture = setUp({ members: [member(1, 11), member(2, 22), member(3)] });
  const { peerMessage$, addressBook } = fixture;
  for (const id of [3, 4]) {
    peerMessage$.next(versionInfo(id, NEW));
    peerMessage$.next(hello(id));
    t.false(addressBook.admit(id, HEARTBEAT));
    peerMessage$.next(clusterInfo(id));
    t.true(addressBook.admit(id, HEARTBEAT));
  }
});

function withMachine(base: Options, stateMachine: object, isBuiltInMachine = false): Fixture {
  return setUp({ ...base, options: { stateMachine, isBuiltInMachine } as never });
}

for (const [own, machine, isLogEmpty, isAccepted] of [
  ['built-in', 'kv', true, true],
  ['built-in', 'custom', false, false],
  ['built-in', 'custom:kv', false, false],
  ['bank', 'custom:bank', true, true],
  ['bank', 'custom:queue', false, false],
  ['bank', 'custom', false, true],
  ['bank', 'custom', true, false],
] as const) {
  const peer = `${isLogEmpty ? 'a new' : 'an existing'} node with the machine ${machine}`;
  test(`a node with the ${own} machine ${isAccepted ? 'accepts' : 'rejects'} ${peer}`, (t) => {
    const fixture = withMachine({}, { machineName: own }, own === 'built-in');
    t.is(greet(fixture, 3, details({ machine, isLogEmpty })), isAccepted);
    t.deepEqual(fixture.errors, []);
  });
}

test('a joining node exits if the cluster runs another machine or a newer version of it', (t) => {
  for (const [peer, message] of [
    [
      { machine: 'kv' },
      /node 2 runs the built-in key-value database, but node 1 runs the state machine "bank"/,
    ],
    [
      { machine: 'custom:bank', machineVersion: 3, enabledMachineVersion: 3 },
      /enabled version 3 .* at most version 2/,
    ],
  ] as const) {
    const fixture = withMachine(JOINING, { machineName: 'bank', machineVersion: 2 });
    t.false(greet(fixture, 2, details(peer)));
    t.regex(String(fixture.errors[0]), message);
  }
});

const STALE = { hasLeader: false, receiverIncarnation: 99 };
for (const [sender, leader, id, report, exits] of [
  ['its leader', 2, 2, {}, true],
  ['a stale member', 2, 3, STALE, false],
  ['a member that may follow another leader', 2, 3, {}, false],
  ['a stray node', 2, 9, {}, false],
  ['a stale member', null, 3, STALE, false],
  ['a stray node', null, 9, { hasLeader: false }, false],
  ['a member that knows it', null, 3, { hasLeader: false, receiverIncarnation: 11 }, true],
  ['a running cluster that knows its lost disk', null, 3, { receiverIncarnation: 99 }, true],
] as const) {
  const node = `a node ${leader ? 'with' : 'without'} a leader ${exits ? 'exits' : 'keeps running'}`;
  test(`${node} if ${sender} has enabled a newer machine version`, (t) => {
    const fixture = withMachine({ initialStatus: { leader } }, { machineVersion: 1 });
    const newer = details({ machineVersion: 2, enabledMachineVersion: 2 });
    t.false(greet(fixture, id, { ...report, ...newer }));
    t.regex(fixture.errors.join(), exits ? /unsupported machine version/ : /^$/);
  });
}

test('a node knows the machine versions of its connected peers, and rejects outdated ones', (t) => {
  const fixture = withMachine({}, { machineVersion: 3, enabledMachineVersion: 2 });
  t.true(greet(fixture, 2, details({ machineVersion: 4 })));
  t.false(greet(fixture, 3, details({ machineVersion: 1 })));
  t.deepEqual([...fixture.peerStatus.current.machineVersions], [[2, 4]]);
  fixture.link$.next({ peer: 2, up: false });
  t.is(fixture.peerStatus.current.machineVersions.size, 0);
});

/** Opens a machine on a fake directory. Returns the ID that is then recorded, or the error. */
async function openOn(stored: string | undefined, machineName: unknown, logLast = 5) {
  const directory = {
    path: 'data/1',
    machine: stored,
    change: async (change: object) => void Object.assign(directory, change),
  };
  const setup = { directory, customStateMachine: machineName === null ? null : {}, logger: SILENT };
  const machine = { machineName: machineName ?? undefined, close: async () => {} };
  const open = withMachineCheck(setup, async () => machine as never);
  return open(logLast, 0).then(() => `${directory.machine}`, String);
}

test('a data directory records its state machine, and refuses another once it has entries', async (t) => {
  t.is(await openOn(undefined, null), 'kv');
  t.is(await openOn(undefined, undefined), 'custom');
  t.is(await openOn('custom', 'bank'), 'custom:bank');
  t.is(await openOn('kv', 'bank', 0), 'custom:bank');
  for (const [stored, name] of [
    ['kv', 'kv'],
    ['kv', undefined],
    ['custom', null],
    ['custom:bank', 'queue'],
    ['custom:bank', undefined],
  ] as const) {
    t.regex(await openOn(stored, name), /^StorageError: state machine mismatch: data\/1 holds/);
  }
  t.regex(await openOn(undefined, 5), /^ConfigError: machineName must be a string/);
});
