import { isDeepStrictEqual } from 'node:util';
import test from 'ava';
import fc from 'fast-check';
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
import type { NodeId } from '../../../lib/raft/types.ts';
import { runSeed } from '../../../lib/sim/run-seed.ts';
import type { Tracer } from '../../../lib/sim/trace/tracer.ts';
import { checksum } from '../../../lib/util/checksum.ts';
import { snapshot } from '../raft/snapshot-fixture.ts';
import { framesWithChecksum } from './peer-frames.ts';

const one: NodeIdentity = { cluster: 'local', node: 1, incarnation: 2 ** 50 };
const two: NodeIdentity = { cluster: 'local', node: 2, incarnation: 7 };
const limits = { recordBytes: 1000 };

const mailTo = (message: Message): Uint8Array[] =>
  encodeRaftMessage({ from: 1, to: 2, message }, one);
const read = (frames: readonly Uint8Array[]): PeerMessage | string =>
  decodePeerMessage(frames, two, limits);

/** Consecutive entries after `prev`, with these terms. */
function entriesAfter(prev: number, ...terms: readonly number[]): Entry[] {
  return terms.map((term, i) => makeEntry(prev + 1 + i, term, 'command', Buffer.from(`${term}`)));
}

/** So many kinds of messages there are. */
const KINDS = 11;

/** Mail with each of its entries by itself, wherever in memory they lie. */
function told(mail: PeerMessage | string): unknown {
  if (typeof mail === 'string' || mail.kind !== 'Received') return mail;
  if (mail.message.kind !== 'AppendEntries') return mail;
  const entries = mail.message.entries.map((entry) => [entry.index, entry.term, entry.record]);
  return { ...mail, message: { ...mail.message, entries } };
}

test('whatever servers in trouble tell each other arrives as it left', async (t) => {
  const kinds = new Set<string>();
  const hear = (from: NodeId, to: NodeId, message: Message): void => {
    const mail = decodePeerMessage(
      encodeRaftMessage({ from, to, message }, { ...one, node: from }),
      { ...one, node: to },
      { recordBytes: 1 << 20 },
    );
    const whole = { kind: 'Received', from, incarnation: one.incarnation, message } as const;
    if (!isDeepStrictEqual(told(mail), told(whole))) t.deepEqual(told(mail), told(whole));
    kinds.add(message.kind);
  };
  const onTurn: Tracer['onTurn'] = (_, id, { inputs }) => {
    for (const one of inputs) if (one.kind === 'Received') hear(one.from, id, one.message);
  };
  for (let seed = 1; kinds.size < KINDS && seed < 50; seed += 1)
    await runSeed(seed, {}, [{ onTurn }]);
  t.is(kinds.size, KINDS, [...kinds].join());
});

test('a question for an index and its answer arrive as they left', (t) => {
  const from = { from: 1, incarnation: 2 ** 50 };
  for (const byLease of [true, false]) {
    const mail = read(encodePeerMessage('AskIndex', { internalId: 2 ** 47, byLease }, 2, one));
    t.deepEqual(mail, { kind: 'AskIndex', ...from, internalId: 2 ** 47, byLease });
  }
  for (const index of [0, 2 ** 48 - 1, null]) {
    const mail = read(encodePeerMessage('Index', { internalId: 0, index }, 2, one));
    t.deepEqual(mail, { kind: 'Index', ...from, internalId: 0, index });
  }
  const [header = Buffer.alloc(0)] = encodePeerMessage(
    'Index',
    { internalId: 0, index: 1 },
    2,
    one,
  );
  t.is(read([header, Buffer.from('run')]), 'Index from 1: a run where none belongs');
});

test('N01: one bit that flips anywhere is noticed', (t) => {
  const messages = [
    mailTo({ kind: 'Heartbeat', term: 3, commit: { index: 9, term: 2 }, round: 4 }),
    mailTo({
      kind: 'AppendEntries',
      term: 3,
      prev: { index: 4, term: 2 },
      entries: entriesAfter(4, 2, 3),
      commit: 4,
    }),
    ...encodeForward([{ internalId: 5, frame: Buffer.from('request') }], 2, one),
    encodePeerMessage('AskIndex', { internalId: 6, byLease: true }, 2, one),
    encodePeerMessage('Index', { internalId: 6, index: 7 }, 2, one),
  ];
  for (const frames of messages) {
    t.is(typeof read(frames), 'object');
    for (const [at, frame] of frames.entries()) {
      for (let bit = 0; bit < frame.length * 8; bit += 1) {
        const flipped = Buffer.from(frame);
        flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7));
        const mail = read(frames.with(at, flipped));
        if (typeof mail !== 'string') t.fail(`frame ${at}, bit ${bit}`);
      }
    }
  }
});

test('N02: frames that are cut short or go on too long are noticed', (t) => {
  const frames = mailTo({
    kind: 'AppendEntries',
    term: 1,
    prev: { index: 0, term: 0 },
    entries: entriesAfter(0, 1, 1),
    commit: 0,
  });
  for (const [at, frame] of frames.entries()) {
    for (let end = 0; end < frame.length; end += 1) {
      t.is(typeof read(frames.with(at, frame.subarray(0, end))), 'string');
    }
    t.is(typeof read(frames.with(at, Buffer.concat([frame, Buffer.alloc(1)]))), 'string');
  }
  t.regex(read(frames.slice(0, 1)) as string, /0 entries in a run of 2/);
  t.regex(read([...frames, Buffer.alloc(0)]) as string, /1 or 2 frames, not 3/);
  t.regex(read([]) as string, /1 or 2 frames, not 0/);
});

test('nothing of what was received is kept: frames may be reused at once', (t) => {
  const entries = entriesAfter(0, 1);
  const append = {
    kind: 'AppendEntries',
    term: 1,
    prev: { index: 0, term: 0 },
    commit: 0,
  } as const;
  for (const sent of [mailTo({ ...append, entries }), forwardOf('request')]) {
    const frames = sent.map((frame) => Buffer.from(frame));
    const mail = read(frames);
    const expected = JSON.stringify(mail);
    for (const frame of frames) frame.fill(0xff);
    t.is(typeof mail, 'object');
    t.is(JSON.stringify(mail), expected);
  }
});

const forwardOf = (...requests: readonly string[]): Uint8Array[] => {
  const items = requests.map((text, internalId) => ({ internalId, frame: Buffer.from(text) }));
  return encodeForward(items, 2, one)[0] ?? [];
};

test('the same entries for several followers are put together once', (t) => {
  const append = {
    kind: 'AppendEntries',
    term: 1,
    prev: { index: 0, term: 0 },
    commit: 0,
  } as const;
  const entries = entriesAfter(0, 1, 1);
  const [first, second] = [2, 3].map((to) =>
    encodeRaftMessage({ from: 1, to, message: { ...append, entries } }, one),
  );
  t.is(first?.[1], second?.[1]);
  const run = makeEntries(1, 1, 'command', [{ payload: Buffer.from('ab'), ends: [1, 2] }]);
  t.is(mailTo({ ...append, entries: run })[1]?.buffer, run[0]?.run.buffer, 'a run is not copied');
  const other = mailTo({ ...append, entries: entriesAfter(0, 1, 1, 1) });
  t.like(read(other), { message: { entries: { length: 3 } } });
});

test('requests and answers travel in runs, with their tokens', (t) => {
  const item = fc.record({
    internalId: fc.nat({ max: 2 ** 47 }),
    frame: fc.uint8Array({ maxLength: 50 }).map((bytes) => Buffer.from(bytes)),
  });
  fc.assert(
    fc.property(fc.array(item, { minLength: 1, maxLength: 20 }), (items) => {
      const [forward = []] = encodeForward(items, 2, one);
      const from = { from: 1, incarnation: one.incarnation };
      t.deepEqual(read(forward), { kind: 'Forward', ...from, items });
      const [answer = []] = encodeForwardReply(items, 2, one);
      t.deepEqual(read(answer), { kind: 'Answer', ...from, items });
    }),
    { numRuns: 200 },
  );
});

test('a run that would be too long for one message is cut into several, none lost', (t) => {
  const items = Array.from({ length: 30 }, (_, internalId) => ({
    internalId,
    frame: Buffer.alloc(internalId === 12 ? BATCH_BYTES_MAX * 2 : 100_000, internalId),
  }));
  const messages = encodeForwardReply(items, 2, one);
  t.is(messages.length, 5);
  const mails = messages.map((frames) => read(frames)) as (PeerMessage & { kind: 'Answer' })[];
  t.deepEqual(
    mails.flatMap(({ items }) => items.map(({ internalId }) => internalId)),
    items.map(({ internalId }) => internalId),
  );
  t.true(
    mails.flatMap(({ items }) => items).every(({ internalId, frame }) => frame[0] === internalId),
  );
  t.deepEqual(encodeForward([], 2, one), []);
});

test('a pre-vote may be refused in term 0, by a server that never voted', (t) => {
  const message = { kind: 'PreVoteReply', term: 0, granted: false } as const;
  t.like(read(mailTo(message)), { message });
});

const OLDER = snapshot('7/2', votersOnly([1, 2]));
const chunkOf = (of: Snapshot): Message => {
  return { kind: 'InstallSnapshot', term: 3, snapshot: of, offset: 2, chunk: Buffer.from('abc') };
};

test('S26: a part of a snapshot arrives with the entry of its configuration, and without it if there is none', (t) => {
  const configuration = { ...votersOnly([1, 2]), version: 2 };
  const newer = { ...snapshot('7/2', configuration), configurationIndex: 4 };
  for (const message of [chunkOf(OLDER), chunkOf(newer)]) {
    t.deepEqual((read(mailTo(message)) as { message?: Message }).message, message);
  }
  // without it the mail is that of a program that knows no versions
  const [header = Buffer.alloc(0)] = mailTo(chunkOf(OLDER));
  const { value } = unpack(header.subarray(0, -4)) as { value: unknown[] };
  const [sent] = value.splice(9, 1) as [Uint8Array];
  t.deepEqual(value, [1, 'local', 1, 2, one.incarnation, 10, 3, 7, 2, 0, 100, 7, 2, 3]);
  t.is(
    Buffer.from(sent).toString(),
    '{"voters":[1,2],"outgoing":[],"learners":[],"promoting":[],"members":[]}',
  );
});

test('a snapshot names all members of a cluster of a hundred, whatever their hosts are called', (t) => {
  const at = (id: number, port: number): string => `tcp://n${id}.${'a'.repeat(60)}.example:${port}`;
  const members = Array.from({ length: 100 }, (_, i) => {
    const id = i + 1;
    return { id, peer: at(id, 1), client: at(id, 2), events: at(id, 3), incarnation: id };
  });
  const learners = members.slice(5).map(({ id }) => id);
  const many = snapshot('7/2', { ...votersOnly([1, 2, 3, 4, 5]), learners, members });
  t.like(read(mailTo(chunkOf(many))), { kind: 'Received', from: 1 });
});

const PLACES = { peer: 'tcp://h:1', client: 'tcp://h:2', events: 'tcp://h:3' };
const other: NodeIdentity = { cluster: 'other', node: 2, incarnation: 33 };

test('an introduction is read as it was written, by a node of any cluster', (t) => {
  const { cluster, incarnation } = one;
  for (const reader of [two, other]) {
    const read = decodePeerMessage(
      encodePeerMessage('Introduction', PLACES, 2, one),
      reader,
      limits,
    );
    t.deepEqual(read, { kind: 'Introduction', cluster, from: 1, incarnation, ...PLACES });
  }
  // the longest there can be
  const port = (id: number): string => `tcp://${'a.'.repeat(125)}abc:6553${id}`;
  const places = { peer: port(1), client: port(2), events: port(3) };
  const longest = { cluster: 'c'.repeat(64), node: 2 ** 31 - 1, incarnation: 2 ** 48 };
  t.like(read(encodePeerMessage('Introduction', places, 2, longest)), places);
});

test('a refusal is read by the node it is for, whatever the cluster and the id of who sends it', (t) => {
  const introduced = decodePeerMessage(
    encodePeerMessage('Introduction', PLACES, 2, one),
    other,
    limits,
  ) as Hello;
  const rejectedIncarnation = {
    kind: 'Refused',
    from: 1,
    incarnation: 33,
    rejectedIncarnation: one.incarnation,
  };
  // of a twin it names the run that it is about
  for (const [reason, processId] of [
    ['foreign', 0],
    ['twin', 812],
  ] as const) {
    const known = { index: 7, version: 1, processId };
    const frames = encodeRejection(introduced, reason, known, { ...other, node: 1 });
    const found = decodePeerMessage(frames, one, limits);
    t.deepEqual(found, { ...rejectedIncarnation, reason, cluster: 'other', ...known });
  }
});

test('what a node speaks, which run it is and what it tells of its history arrive as they left', (t) => {
  const from = { from: 1, incarnation: one.incarnation };
  const processId = Number.MAX_SAFE_INTEGER;
  const spoken = { kind: 'Speaks', ...from, version: NEWEST_VERSION };
  t.deepEqual(read(encodePeerMessage('Speaks', { version: NEWEST_VERSION, processId }, 2, one)), {
    ...spoken,
    processId,
  });
  t.deepEqual(
    read(encodePeerMessage('Speaks', { version: NEWEST_VERSION, processId: 0 }, 2, one)),
    {
      ...spoken,
      processId: 0,
    },
  );
  for (const told of [
    { clusterId: 2 ** 48 - 1, origin: 0xffff_ffff, receiverIncarnation: 7, hasLeader: true },
    { clusterId: null, origin: null, receiverIncarnation: null, hasLeader: false },
  ]) {
    t.deepEqual(read(encodePeerMessage('Belongs', told, 2, one)), {
      kind: 'Belongs',
      ...from,
      ...told,
    });
  }
});

/** Mail with a right checksum that nobody of ours would send. */

const runOf = (...entries: readonly Entry[]): Buffer =>
  Buffer.concat(entries.map(({ record }) => record));
const after = (prev: number, ...terms: number[]) => runOf(...entriesAfter(prev, ...terms));

type Fields = readonly unknown[];
type Rows = Readonly<Record<string, readonly [fields: Fields, reason: RegExp, run?: Uint8Array]>>;

function refuses(rows: Rows): void {
  for (const [name, [fields, reason, run]] of Object.entries(rows)) {
    test(`${name} is refused`, (t) => {
      const mail = read(framesWithChecksum(fields, run));
      t.is(typeof mail, 'string');
      t.regex(mail as string, reason);
    });
  }
}

/** Fields of a header from node 1 to us: version, cluster, from, to, incarnation, kind and its own. */
const mail = (...fields: Fields): Fields => [1, 'local', 1, 2, 7, ...fields];
const VOTE: Fields = [2, 1, true];

refuses({
  'a newer version': [[NEWEST_VERSION + 1, 'local', 1, 2, 7, ...VOTE], /mail of version 5, where/],
  'no version': [[0, 'local', 1, 2, 7, ...VOTE], /mail of version 0/],
  'another cluster': [[1, 'prod', 1, 2, 7, ...VOTE], /of cluster "prod", where this is "local"/],
  'a cluster that is no text': [[1, [[]], 1, 2, 7, ...VOTE], /of cluster a object/],
  'mail to another': [[1, 'local', 1, 3, 7, ...VOTE], /this for server 3, where it is server 2/],
  'mail from ourselves': [[1, 'local', 2, 2, 7, ...VOTE], /two nodes have one id/],
  'mail from nobody': [[1, 'local', 0, 2, 7, ...VOTE], /from nobody/],
  'a sender that is NaN': [[1, 'local', Number.NaN, 2, 7, ...VOTE], /from nobody/],
  'no incarnation': [[1, 'local', 1, 2, null, ...VOTE], /without an incarnation/],
  'an unknown kind': [mail(99, 1), /unknown kind, 99/],
  'a kind by name': [mail('PreVote', 1), /unknown kind, "PreVote"/],
  'a kind that every object has': [mail('__proto__', 1), /unknown kind/],
  'a header that is a map': [{ a: 1 } as never, /not an array/],
  'a header with too little': [mail(2, 1), /granted is not true or false/],
  'a header with too much': [mail(...VOTE, 5), /1 fields too many/],
  'a header that goes on and on': [mail(2, 'x'.repeat(300_000)), /header of \d+ bytes/],
  'a vote of 1': [mail(4, 1, 1), /granted is not true or false/],
  'a last entry of the term that is asked for': [
    mail(3, 5, 9, 5, false),
    /entry 9 of term 5, a term to come after 4/,
  ],
  'a commit of a term to come': [mail(7, 5, 9, 6, 1), /entry 9 of term 6, a term to come after 5/],
  'an index without a term': [mail(7, 5, 9, 0, 1), /an index or a term, but not both/],
  'a term without an index': [mail(7, 5, 0, 3, 1), /an index or a term, but not both/],
  'a run where none belongs': [mail(4, 5, true), /a run where none belongs/, Buffer.alloc(9)],
});

test('N07: a number that is none, or beyond all that there can be, is refused', (t) => {
  const bad = [-1, 1.5, Number.NaN, Infinity, Number.MAX_SAFE_INTEGER, 2n ** 63n, '1', null, [1]];
  for (const value of bad) {
    for (const [fields, reason] of [
      [mail(4, value, true), /term is not an integer/],
      [mail(6, 1, true, value), /index is not/],
      [mail(7, 1, 0, 0, value), /round is not/],
    ] as const) {
      t.regex(String(read(framesWithChecksum(fields))), reason, String(value));
    }
  }
  for (const value of [0, 2 ** 40 + 1])
    t.regex(String(read(framesWithChecksum(mail(4, value, true)))), /term/);
});

/** AppendEntries of term 3 after entry 4 of term 2, with so many entries. */
const append = (count: unknown): Fields => mail(5, 3, 4, 2, 4, count);
const large = makeEntry(5, 3, 'command', Buffer.alloc(2000));
const damaged = after(4, 2);
damaged.writeUInt8(damaged.readUInt8(24) ^ 1, 24);

refuses({
  'fewer entries than said': [append(3), /2 entries in a run of 3/, after(4, 2, 3)],
  'more entries than said': [append(1), /2 entries in a run of 1/, after(4, 2, 3)],
  'a run, but no entries': [append(0), /1 entries in a run of 0/, after(4, 2)],
  'an empty run': [append(1), /0 entries in a run of 1/, Buffer.alloc(0)],
  'a number of entries that is none': [append(-1), /entries is not an integer/, Buffer.alloc(9)],
  'a gap before the entries': [
    append(1),
    /entry 6 of term 2 does not follow entry 4 of term 2/,
    after(5, 2),
  ],
  'entries that start too early': [
    append(1),
    /entry 4 of term 2 does not follow entry 4 of term 2/,
    after(3, 2),
  ],
  'an entry of an older term than the one before': [
    append(1),
    /entry 5 of term 1 does not follow entry 4 of term 2/,
    after(4, 1),
  ],
  'terms that fall': [append(2), /record 1 of the run does not follow/, after(4, 3, 2)],
  'an entry of a term to come': [
    append(1),
    /entry 5 of term 4, a term to come after 3/,
    after(4, 4),
  ],
  'a first entry of term 0': [
    mail(5, 3, 0, 0, 4, 1),
    /entry 1 of term 0 does not follow/,
    after(0, 0),
  ],
  'a record above the limit': [append(1), /bad length/, runOf(large)],
  'a record that was damaged': [append(1), /bad checksum/, damaged],
});

const NAMES = ['a', 'b', 'c'];
refuses({
  'an introduction to another': [[1, 'local', 1, 3, 7, 21, ...NAMES], /this for server 3, where/],
  'an introduction by nobody': [[1, 'local', 0, 2, 7, 21, ...NAMES], /from nobody/],
  'one without an incarnation': [[1, 'local', 1, 2, null, 21, ...NAMES], /without an incarnation/],
  'one with a port too few': [mail(21, 'a', 'b'), /events is not/],
  'one with too much': [mail(21, ...NAMES, 'd'), /1 fields too many/],
  'an endpoint that is no text': [mail(21, 'a', 5, 'c'), /client is not/],
  'an endpoint that goes on': [mail(21, 'a', 'x'.repeat(273), 'c'), /client is not/],
  'an introduction with a run': [mail(21, ...NAMES), /a run where none belongs/, Buffer.from('x')],
  'a refusal for a reason unknown': [mail(18, 99, 22, 7, 'local'), /reason is not/],
  'a refusal of nobody': [mail(18, 0, null, 7, 'local'), /refused is not/],
  'a refusal to another': [[1, 'local', 1, 3, 7, 18, 0, 22, 7, 'local'], /where it is server 2/],
});

test('a run of items that lies about itself is refused', (t) => {
  const items = (count: unknown, run: string): unknown => {
    const bytes = Buffer.from(run, 'hex');
    const [header, body] = framesWithChecksum(mail(16, count), bytes) as [Buffer, Buffer];
    const packed = header.subarray(0, -4);
    header.writeUInt32LE(checksum(bytes, checksum(packed)), packed.length);
    return read([header, body]);
  };
  t.like(items(1, '01000000000002000000beef'), { items: { length: 1 } });
  for (const [count, run, reason] of [
    [1, '010000000000ffffffffbeef', /item 0 of the run is cut short/],
    [1, '01000000', /item 0 of the run is cut short/],
    [2, '01000000000002000000beef', /1 items in a run of 2/],
    [1, '01000000000000000000'.repeat(2), /more than 1 items/],
    [0, '', /items is not an integer/],
    [65_537, '01000000000000000000'.repeat(65_537), /items is not an integer/],
  ] as const) {
    t.regex(items(count, run) as string, reason);
  }
  t.regex(read(framesWithChecksum(mail(16, 1))) as string, /0 items in a run of 1/);
});

test('N13: a part of a snapshot beyond its end, or of one that ends before its configuration, is refused', (t) => {
  const one: NodeIdentity = { cluster: 'local', node: 1, incarnation: 7 };
  const part = (offset: number, length: number, more: object = {}) => {
    const kind = 'InstallSnapshot' as const;
    const of = { ...snapshot('7/1'), ...more };
    const message = { kind, term: 1, snapshot: of, offset, chunk: Buffer.alloc(length) };
    return read(encodeRaftMessage({ from: 1, to: 2, message }, one));
  };
  t.is(typeof part(95, 5), 'object');
  t.regex(part(95, 6) as string, /a chunk up to 101, beyond the end of a snapshot of 100 bytes/);
  t.regex(part(101, 0) as string, /a chunk up to 101, beyond the end/);
  t.regex(part(0, 5, { configurationIndex: 8 }) as string, /a snapshot before its configuration/);
});
