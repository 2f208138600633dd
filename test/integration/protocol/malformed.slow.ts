import { isDeepStrictEqual } from 'node:util';
import test from 'ava';
import { parseCommand, parseMembershipChanges } from '../../../lib/protocol/client/command.ts';
import { FastPathBatch, splitRequests } from '../../../lib/protocol/client/fast-batch.ts';
import { splitMaps } from '../../../lib/protocol/client/multi-request.ts';
import {
  decodeReply,
  decodeRequest,
  encodeReply,
  encodeRequest,
  type InvalidRequest,
  type Request,
} from '../../../lib/protocol/client/request.ts';
import {
  createHeartbeatFields,
  decodeEvent,
  decodeHeartbeat,
  encodeEvent,
  HEARTBEAT_TOPIC,
} from '../../../lib/protocol/events.ts';
import { unpack } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { sameValue } from '../../../lib/protocol/msgpack/equal.ts';
import { Raw } from '../../../lib/protocol/msgpack/raw.ts';
import { readString, readUint, scanArray, scanMap } from '../../../lib/protocol/msgpack/scan.ts';
import { Span } from '../../../lib/protocol/msgpack/span.ts';
import { DEPTH_MAX } from '../../../lib/protocol/msgpack/walk.ts';
import {
  decodePeerMessage,
  encodeForward,
  encodeRaftMessage,
  type NodeIdentity,
} from '../../../lib/protocol/peer/envelope.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { Prng } from '../../../lib/sim/prng.ts';
import { assert } from '../../../lib/util/assert.ts';
import { framesWithChecksum } from '../../unit/protocol/peer-frames.ts';
import { leader, TestNode } from '../../unit/raft/test-node.ts';
import { MALFORMED, nestedPutHex, toBytes } from './corpus.ts';

const node1: NodeIdentity = { cluster: 'local', node: 1, incarnation: 5 };
const node2: NodeIdentity = { cluster: 'local', node: 2, incarnation: 7 };
const limits = { valueBytes: 1 << 20, recordBytes: 1 << 20 };
const topic = Buffer.from(HEARTBEAT_TOPIC);

/** Runs every decoder that handles untrusted input. */
function decodeAll(bytes: Buffer): void {
  scanMap(bytes);
  const raw = new Raw(bytes);
  scanArray(Span.of(raw.bytes), 1024);
  readString(raw);
  readUint(raw);
  Span.of(raw.bytes).readNumber();
  unpack(bytes);
  sameValue(raw, ENCODED_ONE);
  sameValue(raw, ENCODED_ONE, 'canonical');
  const request = decodeRequest(bytes, limits);
  if (!('refusal' in request)) {
    parseCommand(request, limits);
    parseMembershipChanges(request);
  }
  const parts = splitRequests(bytes, limits.valueBytes);
  const [first] = parts;
  if (first instanceof FastPathBatch && first.ids.length === 1 && parts.length === 1) {
    assertSame(first, request);
  }
  const requests = parts.flatMap((part) =>
    part instanceof FastPathBatch ? part.requests : [part],
  );
  assert(isDeepStrictEqual(requests, splitMaps(bytes)), 'splitRequests and splitMaps disagree');
  decodeReply(bytes);
  decodePeerMessage([bytes], node2, limits);
  decodePeerMessage([APPEND_HEADER, bytes], node2, limits);
  decodePeerMessage([FORWARD_HEADER, bytes], node2, limits);
  decodeHeartbeat(topic, bytes, node2);
  decodeEvent(topic, bytes);
}

/** Asserts that the general parser accepts a fast-path request and gives the same result. */
function assertSame(batch: FastPathBatch, request: Request | InvalidRequest): void {
  const isAccepted = !('refusal' in request) && !('ok' in parseCommand(request, limits));
  assert(isAccepted, 'the fast path accepted an invalid request');
  const { id, op, timeoutMs, history, session, args } = request;
  const actual = [batch.ids[0], batch.op, batch.timeoutMs, batch.clusterId, batch.isInSession];
  const key = op === 'get' ? readString(args.get('key') as Raw) : null;
  assert(
    isDeepStrictEqual(actual, [id, op, timeoutMs, history, session !== null]) &&
      (key === null || key === batch.key(0).toString()),
    'the fast path and the general parser disagree',
  );
}

const ENCODED_ONE = new Raw(Buffer.from([1]));
const appendEntries = encodeRaftMessage(
  {
    from: 1,
    to: 2,
    message: {
      kind: 'AppendEntries',
      term: 2,
      prev: { index: 3, term: 1 },
      entries: [4, 5].map((index) => makeEntry(index, 2, 'command', Buffer.from('payload'))),
      commit: 3,
    },
  },
  node1,
);
const [APPEND_HEADER = Buffer.alloc(0)] = appendEntries;
const forward =
  encodeForward([{ internalId: 1, frame: Buffer.from('request') }], 2, node1)[0] ?? [];
const [FORWARD_HEADER = Buffer.alloc(0)] = forward;

const isRejected = test.macro({
  exec(t, bytes: Buffer) {
    const request = decodeRequest(bytes, limits);
    const result = 'refusal' in request ? request : parseCommand(request, limits);
    t.true('refusal' in result || 'ok' in result);
    t.is(typeof decodeReply(bytes), 'string');
    t.is(typeof decodePeerMessage([bytes], node2, limits), 'string');
    t.is(typeof decodeHeartbeat(topic, bytes, node2), 'string');
    t.is(typeof decodeEvent(topic, bytes), 'string');
  },
  title: (label) => `every decoder rejects ${label}`,
});

for (const malformed of MALFORMED) test(malformed.label, isRejected, toBytes(malformed));

test('a put is accepted at the nesting limit and rejected one level deeper', (t) => {
  const decodeNestedPut = (depth: number): Request | InvalidRequest =>
    decodeRequest(toBytes({ label: 'nested put', hex: nestedPutHex(depth) }), limits);
  t.like(parseCommand(decodeNestedPut(DEPTH_MAX) as Request, limits), { op: 'put' });
  const { refusal } = decodeNestedPut(DEPTH_MAX + 1) as InvalidRequest;
  t.regex(refusal.message, /nested too deeply/);
});

test.serial('decoding the malformed corpus uses bounded resources and corrupts no state', (t) => {
  const corpus = MALFORMED.map(toBytes);
  const rss = process.memoryUsage().rss;
  const cpu = process.cpuUsage();
  for (const bytes of corpus) decodeAll(bytes);
  const { user, system } = process.cpuUsage(cpu);
  t.true((user + system) / 1e6 < 2, `${(user + system) / 1e6} s of CPU time`);
  const growthMiB = (process.memoryUsage().rss - rss) / (1 << 20);
  t.true(growthMiB < 200, `${growthMiB} MiB more memory`);

  t.deepEqual(Object.keys(Object.prototype), []);
  t.false('polluted' in {});
  t.like(decodeRequest(encodeRequest(1, 'get', { key: 'a' })), { id: 1, op: 'get' });
  t.deepEqual(unpack(pack({ a: [1] })), { value: { a: [1] } });
  t.is(typeof decodePeerMessage(appendEntries, node2, limits), 'object');
});

test.serial('no decoder throws on random or mutated input', (t) => {
  const prng = new Prng(15);
  const randomBelow = (limit: number): number => prng.integer(0, limit - 1);
  const wellFormed = [
    encodeRequest(7, 'put', { key: 'a/b', value: 'x', session: 9, seq: 4, acked: 2 }, 900),
    encodeRequest(1, 'put', { key: 'orders/1', value: { a: [1, 'x', null], b: Buffer.alloc(9) } }),
    encodeRequest(2, 'txn', {
      if: [{ key: 'a', expect: { value: 1 } }],
      else: [
        { op: 'put', key: 'a', value: 1.5 },
        { op: 'range', prefix: 'b' },
      ],
    }),
    encodeReply(3, { ok: true, entries: [{ key: 'a', value: -7, rev: 2 ** 40 }] }),
    encodeEvent({
      node: 1,
      at: 1,
      seq: 1,
      ...createHeartbeatFields(
        { kind: 'Heartbeat', term: 2, commit: { index: 3, term: 1 }, round: 4 },
        node1,
      ),
    }),
    ...appendEntries,
    ...forward,
  ].map((frame) => Buffer.from(frame));

  const randomBytes = (): Buffer => {
    const bytes = Buffer.alloc(randomBelow(60));
    for (let at = 0; at < bytes.length; at += 1) bytes[at] = randomBelow(256);
    return bytes;
  };
  const mutatedFrame = (): Buffer => {
    const bytes = Buffer.from(wellFormed[randomBelow(wellFormed.length)] as Buffer);
    for (let i = randomBelow(4); i >= 0; i -= 1)
      bytes[randomBelow(bytes.length)] = randomBelow(256);
    return randomBelow(4) === 0 ? bytes.subarray(0, randomBelow(bytes.length)) : bytes;
  };
  const unusualValues = [
    0,
    1,
    2,
    3,
    -1,
    1.5,
    Number.NaN,
    2 ** 48,
    2n ** 63n,
    true,
    null,
    'x',
    [],
    {},
  ];
  const randomMessage = (): readonly Uint8Array[] => {
    const fields = Array.from(
      { length: randomBelow(6) },
      () => unusualValues[randomBelow(unusualValues.length)],
    );
    return framesWithChecksum(
      [1, 'local', 1, 2, 5, 1 + randomBelow(18), ...fields],
      randomBelow(2) ? randomBytes() : undefined,
    );
  };
  for (let attempt = 0; attempt < 20_000; attempt += 1) {
    const bytes = attempt % 2 === 0 ? randomBytes() : mutatedFrame();
    try {
      decodeAll(bytes);
      decodePeerMessage(randomMessage(), node2, limits);
    } catch (error) {
      t.fail(`${bytes.toString('hex')}: ${error}`);
      return;
    }
  }
  t.pass();
});

const OPCODE_COUNT = 8;

/** Field values, mostly small numbers so that many random messages are valid. */
const FIELD_VALUES: readonly unknown[] = [
  0,
  1,
  2,
  3,
  4,
  1,
  2,
  3,
  4,
  9,
  true,
  false,
  -1,
  1.5,
  2 ** 40,
];

/** Generates a peer message with random fields and a valid checksum. */
function generateMessage(prng: Prng): readonly Uint8Array[] {
  const opcode = prng.integer(1, OPCODE_COUNT);
  const fields = Array.from({ length: prng.integer(1, 5) }, () => prng.pick(FIELD_VALUES));
  const head = [1, 'local', prng.integer(2, 4), 1, 7, opcode, ...fields];
  if (opcode !== 5 || prng.happens(0.3)) return framesWithChecksum(head);
  const { index, term } = { index: prng.integer(0, 4), term: prng.integer(0, 3) };
  const entries = Array.from({ length: prng.integer(1, 3) }, (_, i) =>
    makeEntry(index + 1 + i, prng.integer(Math.max(1, term), 4), 'command'),
  );
  const append = [prng.integer(1, 5), index, index === 0 ? 0 : term, prng.integer(0, 9)];
  const batch = Buffer.concat(entries.map(({ record }) => record));
  return framesWithChecksum(
    [1, 'local', prng.integer(2, 4), 1, 7, 5, ...append, entries.length],
    batch,
  );
}

/** Creates a node with a random role and log. */
function createRandomNode(prng: Prng): TestNode {
  const log = prng.pick(['', '1', '1 1 2', '1 2 3 3']);
  const kind = prng.pick(['follower', 'candidate', 'leader']);
  if (kind === 'leader') return leader({ log });
  const node = new TestNode(1, { log });
  if (kind === 'candidate') node.campaign();
  return node;
}

test('a random peer message with a valid checksum is rejected or violates no node invariant', (t) => {
  const prng = new Prng(14);
  const accepted = new Set<string>();
  let rejected = 0;
  for (let round = 0; round < 1000; round += 1) {
    const node = createRandomNode(prng);
    for (let i = 0; i < 20; i += 1) {
      const decoded = decodePeerMessage(generateMessage(prng), node1, limits);
      if (typeof decoded === 'string') rejected += 1;
      else if (decoded.kind === 'Received') {
        accepted.add(decoded.message.kind);
        node.receive(decoded.from, decoded.message);
      }
    }
  }
  t.is(accepted.size, OPCODE_COUNT, 'messages of every kind were accepted');
  t.true(rejected > 1000);
});
