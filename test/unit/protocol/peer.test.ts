import test from 'ava';
import { unpack } from '../../../lib/protocol/msgpack/decode.ts';
import {
  decodePeerMessage,
  encodeForward,
  encodeForwardReply,
  encodePeerMessage,
  encodeRaftMessage,
  encodeRejection,
  type NodeIdentity,
  type PeerMessage,
} from '../../../lib/protocol/peer/envelope.ts';
import { BATCH_BYTES_MAX } from '../../../lib/protocol/peer/forwarded-batch.ts';
import type { Hello } from '../../../lib/protocol/peer/handshake.ts';
import { type Entry, makeEntries, makeEntry } from '../../../lib/raft/log/entry.ts';
import type { Snapshot } from '../../../lib/raft/log/snapshot.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Message } from '../../../lib/raft/message.ts';
import { checksum } from '../../../lib/util/checksum.ts';
import fc from '../../support/fast-check.ts';
import { snapshot } from '../raft/snapshot-fixture.ts';
import { framesWithChecksum } from './peer-frames.ts';

const node1: NodeIdentity = { cluster: 'local', node: 1, incarnation: 2 ** 50 };
const node2: NodeIdentity = { cluster: 'local', node: 2, incarnation: 7 };
const limits = { recordBytes: 1000 };

const encodeToNode2 = (message: Message): Uint8Array[] =>
  encodeRaftMessage({ from: 1, to: 2, message }, node1);
const decodeAtNode2 = (frames: readonly Uint8Array[]): PeerMessage | string =>
  decodePeerMessage(frames, node2, limits);

/** Creates consecutive entries after index `prev`, with the given terms. */
function entriesAfter(prev: number, ...terms: readonly number[]): Entry[] {
  return terms.map((term, i) => makeEntry(prev + 1 + i, term, 'command', Buffer.from(`${term}`)));
}

/** Makes a message comparable, regardless of how its entries are laid out in memory. */
function normalize(decoded: PeerMessage | string): unknown {
  if (typeof decoded === 'string' || decoded.kind !== 'Received') return decoded;
  if (decoded.message.kind !== 'AppendEntries') return decoded;
  const entries = decoded.message.entries.map((entry) => [entry.index, entry.term, entry.record]);
  return { ...decoded, message: { ...decoded.message, entries } };
}

const last = { index: 2 ** 40, term: 3 };
const chunk = { index: 9, checksum: 2 ** 32 - 1, offset: 10, granted: 25 };

/** Each kind of message, in each of its forms. */
const MESSAGES: { [Kind in Message['kind']]: Omit<Message<Kind>, 'kind' | 'term'>[] } = {
  PreVote: [{ last }, { last: { index: 0, term: 0 } }],
  PreVoteReply: [{ granted: true }, { granted: false }],
  RequestVote: [{ last }, { last, isTransfer: true }],
  RequestVoteReply: [{ granted: true }, { granted: false }],
  AppendEntries: [
    { prev: { index: 0, term: 0 }, entries: entriesAfter(0, 1, 1, 3), commit: 0 },
    { prev: last, entries: [], commit: last.index },
  ],
  AppendEntriesReply: [
    { result: 'matched', index: last.index },
    { result: 'conflict', rejected: 7, hint: { index: 5, term: 2 } },
  ] as never,
  Heartbeat: [
    { commit: last, round: 0 },
    { commit: last, round: 2 ** 40, withoutLease: true },
  ],
  HeartbeatReply: [{ round: 2 ** 40, last }],
  InstallSnapshot: [
    { snapshot: snapshot('9/2'), offset: 0, chunk: Buffer.alloc(0) },
    { snapshot: snapshot('9/2'), offset: 3, chunk: Buffer.from('chunk') },
  ],
  InstallSnapshotReply: (['continue', 'resume', 'complete'] as const).map((result) => ({
    ...chunk,
    result,
  })),
  TimeoutNow: [{}],
};

test('every kind of Raft message survives a round trip', (t) => {
  for (const [kind, forms] of Object.entries(MESSAGES)) {
    for (const form of forms) {
      const message = { kind, term: 4, ...form } as Message;
      const sent = { kind: 'Received', from: 1, incarnation: node1.incarnation, message } as const;
      t.deepEqual(normalize(decodeAtNode2(encodeToNode2(message))), normalize(sent));
    }
  }
});

test('ReadIndex and ReadIndexReply survive a round trip', (t) => {
  const from = { from: 1, incarnation: 2 ** 50 };
  for (const byLease of [true, false]) {
    const decoded = decodeAtNode2(
      encodePeerMessage('ReadIndex', { internalId: 2 ** 47, byLease }, 2, node1),
    );
    t.deepEqual(decoded, { kind: 'ReadIndex', ...from, internalId: 2 ** 47, byLease });
  }
  for (const index of [0, 2 ** 48 - 1, null]) {
    const decoded = decodeAtNode2(
      encodePeerMessage('ReadIndexReply', { internalId: 0, index }, 2, node1),
    );
    t.deepEqual(decoded, { kind: 'ReadIndexReply', ...from, internalId: 0, index });
  }
  const [header = Buffer.alloc(0)] = encodePeerMessage(
    'ReadIndexReply',
    { internalId: 0, index: 1 },
    2,
    node1,
  );
  t.is(
    decodeAtNode2([header, Buffer.from('run')]),
    'invalid ReadIndexReply from node 1: unexpected body frame',
  );
});

test('decodePeerMessage detects a flipped bit anywhere in a message', (t) => {
  const messages = [
    encodeToNode2({ kind: 'Heartbeat', term: 3, commit: { index: 9, term: 2 }, round: 4 }),
    encodeToNode2({
      kind: 'AppendEntries',
      term: 3,
      prev: { index: 4, term: 2 },
      entries: entriesAfter(4, 2, 3),
      commit: 4,
    }),
    ...encodeForward([{ internalId: 5, frame: Buffer.from('request') }], 2, node1),
    encodePeerMessage('ReadIndex', { internalId: 6, byLease: true }, 2, node1),
    encodePeerMessage('ReadIndexReply', { internalId: 6, index: 7 }, 2, node1),
  ];
  for (const frames of messages) {
    t.is(typeof decodeAtNode2(frames), 'object');
    for (const [at, frame] of frames.entries()) {
      for (let bit = 0; bit < frame.length * 8; bit += 1) {
        const flipped = Buffer.from(frame);
        flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7));
        const decoded = decodeAtNode2(frames.with(at, flipped));
        if (typeof decoded !== 'string') t.fail(`frame ${at}, bit ${bit}`);
      }
    }
  }
});

test('decodePeerMessage rejects truncated, extended, missing and extra frames', (t) => {
  const frames = encodeToNode2({
    kind: 'AppendEntries',
    term: 1,
    prev: { index: 0, term: 0 },
    entries: entriesAfter(0, 1, 1),
    commit: 0,
  });
  for (const [at, frame] of frames.entries()) {
    for (let end = 0; end < frame.length; end += 1) {
      t.is(typeof decodeAtNode2(frames.with(at, frame.subarray(0, end))), 'string');
    }
    t.is(typeof decodeAtNode2(frames.with(at, Buffer.concat([frame, Buffer.alloc(1)]))), 'string');
  }
  t.regex(decodeAtNode2(frames.slice(0, 1)) as string, /entries in the body: expected 2, found 0/);
  t.regex(decodeAtNode2([...frames, Buffer.alloc(0)]) as string, /1 or 2 frames, not 3/);
  t.regex(decodeAtNode2([]) as string, /1 or 2 frames, not 0/);
});

test('the same entries are encoded once for several followers', (t) => {
  const append = {
    kind: 'AppendEntries',
    term: 1,
    prev: { index: 0, term: 0 },
    commit: 0,
  } as const;
  const entries = entriesAfter(0, 1, 1);
  const [first, second] = [2, 3].map((to) =>
    encodeRaftMessage({ from: 1, to, message: { ...append, entries } }, node1),
  );
  t.is(first?.[1], second?.[1]);
  const body = makeEntries(1, 1, 'command', [{ payload: Buffer.from('ab'), ends: [1, 2] }]);
  t.is(
    encodeToNode2({ ...append, entries: body })[1]?.buffer,
    body[0]?.run.buffer,
    'contiguous records are not copied',
  );
  const other = encodeToNode2({ ...append, entries: entriesAfter(0, 1, 1, 1) });
  t.like(decodeAtNode2(other), { message: { entries: { length: 3 } } });
});

test('forwarded requests and replies survive a round trip with their internal IDs', async (t) => {
  const item = fc.record({
    internalId: fc.nat({ max: 2 ** 47 }),
    frame: fc.uint8Array({ maxLength: 50 }).map((bytes) => Buffer.from(bytes)),
  });
  await fc.assert(
    fc.property(fc.array(item, { minLength: 1, maxLength: 20 }), (items) => {
      const [forward = []] = encodeForward(items, 2, node1);
      const from = { from: 1, incarnation: node1.incarnation };
      t.deepEqual(decodeAtNode2(forward), { kind: 'Forward', ...from, items });
      const [reply = []] = encodeForwardReply(items, 2, node1);
      t.deepEqual(decodeAtNode2(reply), { kind: 'ForwardReply', ...from, items });
    }),
    { numRuns: 200 },
  );
});

test('a batch above the size limit is split into several messages without losing items', (t) => {
  const items = Array.from({ length: 30 }, (_, internalId) => ({
    internalId,
    frame: Buffer.alloc(internalId === 12 ? BATCH_BYTES_MAX * 2 : 100_000, internalId),
  }));
  const messages = encodeForwardReply(items, 2, node1);
  t.is(messages.length, 5);
  const decoded = messages.map((frames) => decodeAtNode2(frames)) as (PeerMessage & {
    kind: 'ForwardReply';
  })[];
  t.deepEqual(
    decoded.flatMap(({ items }) => items.map(({ internalId }) => internalId)),
    items.map(({ internalId }) => internalId),
  );
  t.true(
    decoded.flatMap(({ items }) => items).every(({ internalId, frame }) => frame[0] === internalId),
  );
  t.deepEqual(encodeForward([], 2, node1), []);
});

test('a PreVoteReply may have term 0, as sent by a node that has never voted', (t) => {
  const message = { kind: 'PreVoteReply', term: 0, granted: false } as const;
  t.like(decodeAtNode2(encodeToNode2(message)), { message });
});

const SNAPSHOT_WITHOUT_CONFIGURATION_INDEX = snapshot('7/2', votersOnly([1, 2]));
const installSnapshot = (metadata: Snapshot): Message => {
  return {
    kind: 'InstallSnapshot',
    term: 3,
    snapshot: metadata,
    offset: 2,
    chunk: Buffer.from('abc'),
  };
};

test('InstallSnapshot survives a round trip with and without a configuration index', (t) => {
  const configuration = { ...votersOnly([1, 2]), version: 2 };
  const newer = { ...snapshot('7/2', configuration), configurationIndex: 4 };
  for (const message of [
    installSnapshot(SNAPSHOT_WITHOUT_CONFIGURATION_INDEX),
    installSnapshot(newer),
  ]) {
    t.deepEqual((decodeAtNode2(encodeToNode2(message)) as { message?: Message }).message, message);
  }
  // Without the index, the message has the format of version 1.
  const [header = Buffer.alloc(0)] = encodeToNode2(
    installSnapshot(SNAPSHOT_WITHOUT_CONFIGURATION_INDEX),
  );
  const { value } = unpack(header.subarray(0, -4)) as { value: unknown[] };
  const [sent] = value.splice(9, 1) as [Uint8Array];
  t.deepEqual(value, [1, 'local', 1, 2, node1.incarnation, 10, 3, 7, 2, 0, 100, 7, 2, 3]);
  t.is(
    Buffer.from(sent).toString(),
    '{"voters":[1,2],"outgoing":[],"learners":[],"promoting":[],"members":[]}',
  );
});

test('InstallSnapshot can carry 100 members with long host names', (t) => {
  const endpoint = (id: number, port: number): string =>
    `tcp://n${id}.${'a'.repeat(60)}.example:${port}`;
  const members = Array.from({ length: 100 }, (_, i) => {
    const id = i + 1;
    return {
      id,
      peer: endpoint(id, 1),
      client: endpoint(id, 2),
      events: endpoint(id, 3),
      incarnation: id,
    };
  });
  const learners = members.slice(5).map(({ id }) => id);
  const largeSnapshot = snapshot('7/2', { ...votersOnly([1, 2, 3, 4, 5]), learners, members });
  t.like(decodeAtNode2(encodeToNode2(installSnapshot(largeSnapshot))), {
    kind: 'Received',
    from: 1,
  });
});

const ENDPOINTS = { peer: 'tcp://h:1', client: 'tcp://h:2', events: 'tcp://h:3' };
const other: NodeIdentity = { cluster: 'other', node: 2, incarnation: 33 };

test('a node of any cluster can decode a Hello', (t) => {
  const { cluster, incarnation } = node1;
  for (const reader of [node2, other]) {
    const decoded = decodePeerMessage(
      encodePeerMessage('Hello', ENDPOINTS, 2, node1),
      reader,
      limits,
    );
    t.deepEqual(decoded, { kind: 'Hello', cluster, from: 1, incarnation, ...ENDPOINTS });
  }
  // These are the longest valid values.
  const port = (id: number): string => `tcp://${'a.'.repeat(125)}abc:6553${id}`;
  const endpoints = { peer: port(1), client: port(2), events: port(3) };
  const longest = { cluster: 'c'.repeat(64), node: 2 ** 31 - 1, incarnation: 2 ** 48 };
  t.like(decodeAtNode2(encodePeerMessage('Hello', endpoints, 2, longest)), endpoints);
});

test('the rejected node can decode a rejection, whatever the cluster and ID of the sender', (t) => {
  const hello = decodePeerMessage(
    encodePeerMessage('Hello', ENDPOINTS, 2, node1),
    other,
    limits,
  ) as Hello;
  const rejection = {
    kind: 'PeerRejection',
    from: 1,
    incarnation: 33,
    rejectedIncarnation: node1.incarnation,
  };
  // The rejection of a duplicate process includes its process ID.
  for (const [reason, processId] of [
    ['ClusterNameMismatch', 0],
    ['DuplicateProcess', 812],
  ] as const) {
    const details = { index: 7, version: 1, processId };
    const frames = encodeRejection(hello, reason, details, { ...other, node: 1 });
    const decodedRejection = decodePeerMessage(frames, node1, limits);
    t.deepEqual(decodedRejection, { ...rejection, reason, cluster: 'other', ...details });
  }
});

test('VersionInfo and ClusterInfo survive a round trip', (t) => {
  const from = { from: 1, incarnation: node1.incarnation };
  const processId = Number.MAX_SAFE_INTEGER;
  const versionInfo = { kind: 'VersionInfo', ...from, version: NEWEST_VERSION };
  t.deepEqual(
    decodeAtNode2(
      encodePeerMessage('VersionInfo', { version: NEWEST_VERSION, processId }, 2, node1),
    ),
    {
      ...versionInfo,
      processId,
    },
  );
  t.deepEqual(
    decodeAtNode2(
      encodePeerMessage('VersionInfo', { version: NEWEST_VERSION, processId: 0 }, 2, node1),
    ),
    {
      ...versionInfo,
      processId: 0,
    },
  );
  const details = {
    isLogEmpty: false,
    machine: 'custom',
    machineVersion: 1,
    enabledMachineVersion: 0,
  };
  for (const info of [
    {
      details,
      clusterId: 2 ** 48 - 1,
      origin: 0xffff_ffff,
      receiverIncarnation: 7,
      hasLeader: true,
    },
    { details, clusterId: null, origin: null, receiverIncarnation: null, hasLeader: false },
  ]) {
    t.deepEqual(decodeAtNode2(encodePeerMessage('ClusterInfo', info, 2, node1)), {
      kind: 'ClusterInfo',
      ...from,
      ...info,
    });
  }
});

/** Concatenates log records, to build bodies that a correct node would never send. */

const concatRecords = (...entries: readonly Entry[]): Buffer =>
  Buffer.concat(entries.map(({ record }) => record));
const recordsAfter = (prev: number, ...terms: number[]) =>
  concatRecords(...entriesAfter(prev, ...terms));

type Fields = readonly unknown[];
type RejectionCases = Readonly<
  Record<string, readonly [fields: Fields, reason: RegExp, body?: Uint8Array]>
>;

function testRejections(cases: RejectionCases): void {
  for (const [name, [fields, reason, body]] of Object.entries(cases)) {
    test(`decodePeerMessage rejects ${name}`, (t) => {
      const decoded = decodeAtNode2(framesWithChecksum(fields, body));
      t.is(typeof decoded, 'string');
      t.regex(decoded as string, reason);
    });
  }
}

/** Builds a header from node 1 to node 2. `fields` are the opcode and the message's own fields. */
const headerWith = (...fields: Fields): Fields => [1, 'local', 1, 2, 7, ...fields];
const VOTE_FIELDS: Fields = [2, 1, true];

testRejections({
  'a newer version': [
    [NEWEST_VERSION + 1, 'local', 1, 2, 7, ...VOTE_FIELDS],
    new RegExp(`unsupported message version ${NEWEST_VERSION + 1}: this node`),
  ],
  'no version': [[0, 'local', 1, 2, 7, ...VOTE_FIELDS], /unsupported message version 0/],
  'another cluster': [
    [1, 'prod', 1, 2, 7, ...VOTE_FIELDS],
    /from cluster "prod", expected "local"/,
  ],
  'a cluster name that is not a string': [
    [1, [[]], 1, 2, 7, ...VOTE_FIELDS],
    /from cluster a value of type object/,
  ],
  'a message for another node': [
    [1, 'local', 1, 3, 7, ...VOTE_FIELDS],
    /to node 3, but this is node 2/,
  ],
  "a message with this node's own ID": [[1, 'local', 2, 2, 7, ...VOTE_FIELDS], /duplicate node ID/],
  'a sender ID of 0': [[1, 'local', 0, 2, 7, ...VOTE_FIELDS], /no valid sender ID/],
  'a sender ID of NaN': [[1, 'local', Number.NaN, 2, 7, ...VOTE_FIELDS], /no valid sender ID/],
  'no incarnation': [[1, 'local', 1, 2, null, ...VOTE_FIELDS], /has no incarnation/],
  'an unknown kind': [headerWith(99, 1), /unknown kind 99/],
  'a kind given by name': [headerWith('PreVote', 1), /unknown kind "PreVote"/],
  'a kind named __proto__': [headerWith('__proto__', 1), /unknown kind/],
  'a header that is a map': [{ a: 1 } as never, /not an array/],
  'a header with too few fields': [headerWith(2, 1), /granted is not true or false/],
  'a header with too many fields': [headerWith(...VOTE_FIELDS, 5), /unexpected extra fields: 1/],
  'an oversized header': [headerWith(2, 'x'.repeat(300_000)), /header is too large: \d+ bytes/],
  'a vote of 1': [headerWith(4, 1, 1), /granted is not true or false/],
  'a vote request whose last entry is in the requested term': [
    headerWith(3, 5, 9, 5, false),
    /entry 9 has term 5, which is later than term 4/,
  ],
  'a commit from a future term': [
    headerWith(7, 5, 9, 6, 1),
    /entry 9 has term 6, which is later than term 5/,
  ],
  'an index without a term': [headerWith(7, 5, 9, 0, 1), /both be zero or both be positive/],
  'a term without an index': [headerWith(7, 5, 0, 3, 1), /both be zero or both be positive/],
  'an unexpected body frame': [headerWith(4, 5, true), /unexpected body frame/, Buffer.alloc(9)],
});

test('decodePeerMessage rejects numbers that are invalid or out of range', (t) => {
  const invalidNumbers = [
    -1,
    1.5,
    Number.NaN,
    Infinity,
    Number.MAX_SAFE_INTEGER,
    2n ** 63n,
    '1',
    null,
    [1],
  ];
  for (const value of invalidNumbers) {
    for (const [fields, reason] of [
      [headerWith(4, value, true), /term is not an integer/],
      [headerWith(6, 1, true, value), /index is not/],
      [headerWith(7, 1, 0, 0, value), /round is not/],
    ] as const) {
      t.regex(String(decodeAtNode2(framesWithChecksum(fields))), reason, String(value));
    }
  }
  for (const value of [0, 2 ** 40 + 1])
    t.regex(String(decodeAtNode2(framesWithChecksum(headerWith(4, value, true)))), /term/);
});

/**
 * Builds an AppendEntries header for term 3 that declares `count` entries after entry 4 of term 2.
 */
const appendHeader = (count: unknown): Fields => headerWith(5, 3, 4, 2, 4, count);
const large = makeEntry(5, 3, 'command', Buffer.alloc(2000));
const corruptRecord = recordsAfter(4, 2);
corruptRecord.writeUInt8(corruptRecord.readUInt8(24) ^ 1, 24);

testRejections({
  'fewer entries than declared': [
    appendHeader(3),
    /entries in the body: expected 3, found 2/,
    recordsAfter(4, 2, 3),
  ],
  'more entries than declared': [
    appendHeader(1),
    /entries in the body: expected 1, found 2/,
    recordsAfter(4, 2, 3),
  ],
  'a body with an entry count of 0': [
    appendHeader(0),
    /entries in the body: expected 0, found 1/,
    recordsAfter(4, 2),
  ],
  'an empty body': [appendHeader(1), /entries in the body: expected 1, found 0/, Buffer.alloc(0)],
  'a negative entry count': [appendHeader(-1), /entries is not an integer/, Buffer.alloc(9)],
  'a gap before the entries': [
    appendHeader(1),
    /entry 6 of term 2 does not follow entry 4 of term 2/,
    recordsAfter(5, 2),
  ],
  'entries that start too early': [
    appendHeader(1),
    /entry 4 of term 2 does not follow entry 4 of term 2/,
    recordsAfter(3, 2),
  ],
  'an entry of an older term than the one before': [
    appendHeader(1),
    /entry 5 of term 1 does not follow entry 4 of term 2/,
    recordsAfter(4, 1),
  ],
  'decreasing terms': [
    appendHeader(2),
    /record 1 of the batch has an out-of-order index or term/,
    recordsAfter(4, 3, 2),
  ],
  'an entry from a future term': [
    appendHeader(1),
    /entry 5 has term 4, which is later than term 3/,
    recordsAfter(4, 4),
  ],
  'a first entry of term 0': [
    headerWith(5, 3, 0, 0, 4, 1),
    /entry 1 of term 0 does not follow/,
    recordsAfter(0, 0),
  ],
  'a record above the limit': [appendHeader(1), /invalid \(length\)/, concatRecords(large)],
  'a corrupt record': [appendHeader(1), /invalid \(checksum\)/, corruptRecord],
});

const ENDPOINT_FIELDS = ['a', 'b', 'c'];
testRejections({
  'a Hello for another node': [
    [1, 'local', 1, 3, 7, 21, ...ENDPOINT_FIELDS],
    /to node 3, but this is/,
  ],
  'a Hello with a sender ID of 0': [
    [1, 'local', 0, 2, 7, 21, ...ENDPOINT_FIELDS],
    /no valid sender ID/,
  ],
  'a Hello without an incarnation': [
    [1, 'local', 1, 2, null, 21, ...ENDPOINT_FIELDS],
    /has no incarnation/,
  ],
  'a Hello with a missing endpoint': [headerWith(21, 'a', 'b'), /events is not/],
  'a Hello with an extra field': [
    headerWith(21, ...ENDPOINT_FIELDS, 'd'),
    /unexpected extra fields: 1/,
  ],
  'an endpoint that is not a string': [headerWith(21, 'a', 5, 'c'), /client is not/],
  'an oversized endpoint': [headerWith(21, 'a', 'x'.repeat(273), 'c'), /client is not/],
  'a Hello with a body': [
    headerWith(21, ...ENDPOINT_FIELDS),
    /unexpected body frame/,
    Buffer.from('x'),
  ],
  'a rejection with an unknown reason': [headerWith(18, 99, 22, 7, 'local'), /reason is not/],
  'a rejection without the rejected incarnation': [
    headerWith(18, 0, null, 7, 'local'),
    /rejectedIncarnation is not/,
  ],
  'a rejection for another node': [
    [1, 'local', 1, 3, 7, 18, 0, 22, 7, 'local'],
    /but this is node 2/,
  ],
});

test('decodePeerMessage rejects a forwarded batch with wrong lengths or counts', (t) => {
  const decodeBatch = (count: unknown, hex: string): unknown => {
    const bytes = Buffer.from(hex, 'hex');
    const [header, body] = framesWithChecksum(headerWith(16, count), bytes) as [Buffer, Buffer];
    const packed = header.subarray(0, -4);
    header.writeUInt32LE(checksum(bytes, checksum(packed)), packed.length);
    return decodeAtNode2([header, body]);
  };
  t.like(decodeBatch(1, '01000000000002000000beef'), { items: { length: 1 } });
  for (const [count, body, reason] of [
    [1, '010000000000ffffffffbeef', /item 0 of the batch is truncated/],
    [1, '01000000', /item 0 of the batch is truncated/],
    [2, '01000000000002000000beef', /items in the batch: expected 2, found 1/],
    [1, '01000000000000000000'.repeat(2), /too many items in the batch: expected 1/],
    [0, '', /items is not an integer/],
    [65_537, '01000000000000000000'.repeat(65_537), /items is not an integer/],
  ] as const) {
    t.regex(decodeBatch(count, body) as string, reason);
  }
  t.regex(
    decodeAtNode2(framesWithChecksum(headerWith(16, 1))) as string,
    /items in the batch: expected 1, found 0/,
  );
});

test('InstallSnapshot is rejected if its chunk or configuration index lies beyond the snapshot', (t) => {
  const node1: NodeIdentity = { cluster: 'local', node: 1, incarnation: 7 };
  const decodeChunk = (offset: number, length: number, overrides: object = {}) => {
    const kind = 'InstallSnapshot' as const;
    const metadata = { ...snapshot('7/1'), ...overrides };
    const message = { kind, term: 1, snapshot: metadata, offset, chunk: Buffer.alloc(length) };
    return decodeAtNode2(encodeRaftMessage({ from: 1, to: 2, message }, node1));
  };
  t.is(typeof decodeChunk(95, 5), 'object');
  t.regex(decodeChunk(95, 6) as string, /ends at offset 101, but the snapshot has only 100 bytes/);
  t.regex(decodeChunk(101, 0) as string, /ends at offset 101, but the snapshot has only/);
  t.regex(
    decodeChunk(0, 5, { configurationIndex: 8 }) as string,
    /configuration index is greater than the snapshot index/,
  );
});
