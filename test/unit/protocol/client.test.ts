import test from 'ava';
import { Packr, pack as packAsMsgpackr, unpack as unpackAsMsgpackr } from 'msgpackr';
import { FastPathBatch, splitRequests } from '../../../lib/protocol/client/fast-batch.ts';
import {
  FastGetResult,
  FastReplyWriter,
  REPLY_BYTES_MAX,
  writeCachedPutReply,
} from '../../../lib/protocol/client/fast-reply.ts';
import { FastRequestEncoder } from '../../../lib/protocol/client/fast-request.ts';
import {
  decodeReplies,
  decodeReply,
  decodeRequest,
  ERROR_CODES,
  type ErrorCode,
  encodeReply,
  encodeRequest,
  errorReply,
  type InvalidRequest,
  NO_ROUTING,
  REQUEST_OVERHEAD_BYTES,
  type Request,
  type RequestRouting,
} from '../../../lib/protocol/client/request.ts';
import {
  createHeartbeatFields,
  decodeEvent,
  decodeHeartbeat,
  encodeEvent,
  HEARTBEAT_TOPIC,
  keyTopic,
  type PeerHeartbeat,
} from '../../../lib/protocol/events.ts';
import { unpackMap } from '../../../lib/protocol/msgpack/decode.ts';
import { pack, packPortable } from '../../../lib/protocol/msgpack/encode.ts';
import { Raw } from '../../../lib/protocol/msgpack/raw.ts';
import type { NodeIdentity } from '../../../lib/protocol/peer/envelope.ts';
import type { Message } from '../../../lib/raft/message.ts';

const limits = { valueBytes: 4096 };

function decodeValid(frame: Uint8Array): Request {
  const request = decodeRequest(frame, limits);
  if ('refusal' in request) throw new Error(request.refusal.message);
  return request;
}

function decodeInvalid(fields: object): InvalidRequest {
  const request = decodeRequest(pack(fields), limits);
  if ('refusal' in request) return request;
  throw new Error('the request was accepted');
}

test('a decoded request keeps its frame and leaves its arguments encoded', (t) => {
  const frame = encodeRequest(7, 'put', { key: 'a', value: [1, { b: null }] }, 250);
  const request = decodeValid(frame);
  t.like(request, { id: 7, op: 'put', timeoutMs: 250, session: null, seq: null });
  t.is(request.frame, frame);
  t.deepEqual([...request.args.keys()], ['key', 'value']);
  t.deepEqual(request.args.get('value')?.bytes, pack([1, { b: null }]));
});

test('only simple puts and gets take the fast path, with or without a session', (t) => {
  const put = { key: 'a', value: { b: [1] } };
  for (const [args, isFastPath] of [
    [put, true],
    [{ value: 'x'.repeat(4096 - 3), key: 'k'.repeat(1024) }, true],
    [{ ...put, history: 2 ** 52, session: 2 ** 40, seq: 2 ** 33, acked: 2 ** 33 - 1 }, true],
    [{ ...put, seq: 1, session: 5 }, true],
    [{ ...put, lease: 4 }, false],
    [{ ...put, session: 5 }, false],
    [{ ...put, session: 5, seq: 4, acked: 4 }, false],
    [{ ...put, acked: 0 }, false],
    [{ ...put, key: 'é' }, true],
    [{ ...put, key: 'é'.repeat(513) }, false],
    [{ ...put, key: new Raw(Buffer.from('a2c328', 'hex')) }, false],
    [{ ...put, key: new Raw(Buffer.from('a3eda080', 'hex')) }, false],
    [{ ...put, key: '' }, false],
    [{ ...put, key: 'k'.repeat(1025) }, false],
    [{ ...put, value: 'x'.repeat(5000) }, false],
    [{ ...put, other: 1 }, false],
  ] as const) {
    const [batch] = splitRequests(encodeRequest(1, 'put', args), limits.valueBytes);
    t.is(batch instanceof FastPathBatch, isFastPath, JSON.stringify(args).slice(0, 99));
  }
  for (const [args, isFastPath] of [
    [{ key: 'a' }, true],
    [{ key: 'a', timeout: 5, history: 7 }, true],
    [{ key: 'a', read: 'stale' }, false],
    [{ key: 'a', atLeast: 0 }, false],
    [{ key: 'a', value: 1 }, false],
    [{}, false],
  ] as const) {
    const [batch] = splitRequests(encodeRequest(1, 'get', args), limits.valueBytes);
    t.is(batch instanceof FastPathBatch && batch.op === 'get', isFastPath, JSON.stringify(args));
  }
});

test('FastRequestEncoder encodes the same request as encodeRequest, or declines', (t) => {
  const encoder = new FastRequestEncoder();
  const cases: [op: string, args: object, routing?: RequestRouting, isFastPath?: false][] = [
    ['put', { key: 'a', value: { b: [1] } }],
    ['get', { key: 'é' }],
    ['put', { key: 'k'.repeat(300), value: null }, { session: 2 ** 40, seq: 1 }],
    ['put', { value: 'x'.repeat(70_000), key: 'a' }, { session: 2 ** 40, seq: 2 ** 32 - 1 }],
    ['put', { key: 'a', value: 1 }, { session: 9, seq: 300 }],
    ['put', { key: 'a', value: 1 }, { history: 77 }],
    ['put', { key: 'a', value: 1 }],
    ['put', { key: 'a', value: 1 }, { session: 9, seq: 2 ** 32 }, false],
    ['put', { key: 'a', value: 1 }, { session: 9, seq: 2, acked: 1 }, false],
    ['put', { key: 'a', value: 1, lease: 5 }, {}, false],
    ['put', { key: 'a', lease: 5 }, {}, false],
    ['get', { key: 'a', read: 'stale' }, {}, false],
    ['delete', { key: 'a' }, {}, false],
    ['put', { key: 5, value: 1 }, {}, false],
    ['put', { key: 'a', value: { b: () => 1 } }, {}, false],
  ];
  for (const [i, [op, args, routing = NO_ROUTING, isFastPath = true]] of cases.entries()) {
    const written = encoder.encode(i, op, { ...args }, routing);
    const expected = isFastPath
      ? unpackMap(encodeRequest(i, op, { ...args }, undefined, routing))
      : null;
    t.deepEqual(written && unpackMap(written), expected);
  }
});

test('FastReplyWriter writes the same bytes as encodeReply', (t) => {
  const writer = new FastReplyWriter();
  const value = pack({ a: 'x'.repeat(300) });
  const found = Object.assign(new FastGetResult(), {
    bytes: Buffer.concat([BYTES_BEFORE_VALUE, value]),
    valueStart: 5,
  });
  const boundaries = [0, 1, 7, 8, 16, 31, 32, 47].flatMap((bits) => [2 ** bits - 1, 2 ** bits]);
  for (const count of boundaries) {
    const id = count % 2 ** 32;
    writer.writePut(id, count, count + 1);
    const written = writer.flush();
    t.deepEqual(written, encodeReply(id, { ok: true, rev: count, index: count + 1 }));
    const cached = pack({ ok: true, rev: new Raw(packPortable(count)), index: 1 });
    const buffer = Buffer.alloc(REPLY_BYTES_MAX);
    t.deepEqual(buffer.subarray(0, writeCachedPutReply(buffer, 0, count, 1)), cached);
    Object.assign(found, { rev: count, created: 1, version: count });
    writer.writeFound(id, found, count);
    writer.writeNotFound(id, count);
    const numbers = { rev: count, created: 1, version: count, at: count };
    const expected = [
      encodeReply(id, { ok: true, found: true, value: new Raw(value), ...numbers }),
      encodeReply(id, { ok: true, found: false, at: count }),
    ];
    t.deepEqual(writer.flush(), Buffer.concat(expected));
    const replies = [written, ...expected, written];
    t.deepEqual(decodeReplies(Buffer.concat(replies)), replies.map(decodeReply));
    for (let end = 1; end < written.length; end += 1) {
      t.deepEqual(decodeReplies(written.subarray(0, end)), ['the value is truncated']);
    }
  }
});

const BYTES_BEFORE_VALUE = Buffer.from('noise');

test('a request without a timeout defaults to 5 seconds', (t) => {
  t.is(decodeValid(encodeRequest(0, 'status', {})).timeoutMs, 5000);
});

test('the example bytes in docs/protocol.md match the encoders', (t) => {
  const request = Buffer.from('84a2696401a26f70a3707574a36b6579a161a576616c756505', 'hex');
  t.deepEqual(encodeRequest(1, 'put', { key: 'a', value: 5 }), request);
  const reply = Buffer.from('84a2696401a26f6bc3a372657601a5696e64657802', 'hex');
  t.deepEqual(encodeReply(1, { ok: true, rev: 1, index: 2 }), reply);
});

test('an integer field accepts any msgpack format that holds its value exactly', (t) => {
  for (const [hex, timeoutMs] of [
    ['cc ff', 255],
    ['cd 0100', 256],
    ['cf 0000000000000001', 1],
    ['d3 0000000000000001', 1],
    ['ca 40000000', 2],
    ['cb 4000000000000000', 2],
    ['cb 3ff8000000000000', null],
    ['cb 7ff0000000000000', null],
    ['d0 80', null],
    ['a1 31', null],
  ] as const) {
    const timeout = new Raw(Buffer.from(hex.replaceAll(' ', ''), 'hex'));
    const request = decodeRequest(encodeRequest(1, 'get', { timeout }));
    t.is('refusal' in request ? null : request.timeoutMs, timeoutMs, hex);
  }
});

test('encodeRequest omits an undefined argument', (t) => {
  t.deepEqual(
    [...decodeValid(encodeRequest(1, 'get', { key: 'a', read: undefined })).args.keys()],
    ['key'],
  );
});

test('a field that is nil or the undefined of msgpackr counts as omitted', (t) => {
  const omitted = { timeout: null, session: undefined, seq: null, acked: undefined };
  for (const write of [pack, packAsMsgpackr]) {
    const request = decodeValid(write({ id: 1, op: 'put', key: 'a', value: null, ...omitted }));
    t.like(request, { timeoutMs: 5000, session: null, seq: null, acked: 0 });
    t.true(request.args.has('value'));
  }
});

test('a reply echoes the request ID in the encoding that the client used', (t) => {
  const replyTo = (id: unknown, write: (value: unknown) => Buffer): Buffer => {
    const request = decodeValid(write({ id, op: 'status' }));
    return encodeReply(request.id, { ok: true });
  };
  for (const id of [
    0,
    1,
    2 ** 32 - 1,
    2 ** 32,
    Date.now(),
    Number.MAX_SAFE_INTEGER,
    2n ** 64n - 1n,
  ]) {
    t.is(unpackAsMsgpackr(replyTo(id, packAsMsgpackr)).id, id);
    t.deepEqual(replyTo(id, pack), pack({ id, ok: true }));
  }
});

test('msgpackr decodes integers above 32 bits in a reply as numbers', (t) => {
  const reply = { id: 1, ok: true, rev: 2 ** 32, at: Date.now(), low: -(2 ** 40) } as const;
  const { id, ...fields } = reply;
  t.deepEqual(unpackAsMsgpackr(encodeReply(id, fields)), reply);
});

test('the error for a msgpackr record explains how to send a map', (t) => {
  const { refusal } = decodeRequest(new Packr().pack({ id: 1, op: 'status' })) as InvalidRequest;
  t.regex(refusal.message, /useRecords: false/);
});

const rejects = test.macro({
  exec(t, fields: object, code: ErrorCode, message: RegExp, id: number | null = 1) {
    const { id: replyId, refusal } = decodeInvalid(fields);
    t.is(replyId, id);
    t.like(refusal, { ok: false, code, outcome: ERROR_CODES[code] });
    t.regex(refusal.message, message);
  },
  title: (_, fields, code) => `decodeRequest returns ${code} for ${JSON.stringify(fields)}`,
});

test(rejects, { op: 'get' }, 'BAD_REQUEST', /^id must be/, null);
test(rejects, { id: -1, op: 'get' }, 'BAD_REQUEST', /^id must be/, null);
test(rejects, { id: '1', op: 'get' }, 'BAD_REQUEST', /^id must be/, null);
test(rejects, { id: 1 }, 'BAD_REQUEST', /^op must be/);
test(rejects, { id: 1, op: 5 }, 'BAD_REQUEST', /^op must be/);
for (const timeout of [0, -1, 1.5, 600_001, '5']) {
  test(rejects, { id: 1, op: 'get', timeout }, 'BAD_REQUEST', /^timeout must be an integer from 1/);
}
test(rejects, { id: 1, op: 'put', session: 'x' }, 'BAD_REQUEST', /^session must be/);
test(rejects, { id: 1, op: 'put', session: 4, seq: -1 }, 'BAD_REQUEST', /^seq must be/);
test(rejects, { id: 1, op: 'put', session: 0, seq: 1 }, 'BAD_REQUEST', /^session must be/);
test(rejects, { id: 1, op: 'put', session: 4, seq: 0 }, 'BAD_REQUEST', /^seq must be/);
test(rejects, { id: 1, op: 'put', seq: 1 }, 'BAD_REQUEST', /^seq requires session/);
for (const acked of [3, 4, -1, 'x']) {
  const input = { id: 1, op: 'put', session: 4, seq: 3, acked };
  test(rejects, input, 'BAD_REQUEST', /^acked must be an integer below seq/);
}

test('decodeRequest separates session, seq and acked from the arguments', (t) => {
  const input = { id: 1, op: 'put', session: 4, seq: 3, acked: 2, key: 'a' };
  const request = decodeValid(pack(input));
  t.like(request, { session: 4, seq: 3, acked: 2 });
  t.deepEqual([...request.args.keys()], ['key']);
  const withoutSession = decodeValid(pack({ id: 1, op: 'put', acked: 2 }));
  t.true(withoutSession.args.has('acked'), 'outside a session, acked is an ordinary argument');
});

test('an oversized request is rejected on arrival, but not when read from the log', (t) => {
  const bytes = limits.valueBytes + REQUEST_OVERHEAD_BYTES;
  const overheadBytes = encodeRequest(1, 'put', { value: Buffer.alloc(300) }).length - 300;
  const largest = encodeRequest(1, 'put', { value: Buffer.alloc(bytes - overheadBytes) });
  t.is(largest.length, bytes);
  t.is(decodeValid(largest).op, 'put');
  const oversized = encodeRequest(1, 'put', { value: Buffer.alloc(bytes - overheadBytes + 1) });
  const refusal = decodeRequest(oversized, limits);
  t.like(refusal, { id: 1, refusal: { code: 'TOO_LARGE', outcome: 'rejected' } });
  t.like(decodeRequest(oversized), { id: 1, op: 'put' }, 'limits do not apply to log entries');
});

test('a reply embeds Raw values unchanged at any depth', (t) => {
  const value = new Raw(Buffer.from('cf0000000000000001', 'hex'));
  const frame = encodeReply(3, { ok: true, entries: [{ key: 'a', value }], more: false });
  const expected = Buffer.concat([
    Buffer.from('84a2696403a26f6bc3a7656e74726965739182a36b6579a161a576616c7565', 'hex'),
    value.bytes,
    Buffer.from('a46d6f7265c2', 'hex'),
  ]);
  t.deepEqual(frame, expected);
});

test('decodeReply returns the ID and the decoded fields of a reply', (t) => {
  const reply = {
    ok: true,
    rev: 2 ** 40,
    found: true,
    value: { a: [Buffer.from('b'), null] },
  } as const;
  t.deepEqual(decodeReply(encodeReply(5, reply)), { id: 5, reply });
  const refusal = errorReply('NOT_LEADER', 'ask the leader', { id: 2, client: 'tcp://h:1' });
  t.deepEqual(decodeReply(encodeReply(null, refusal)), { id: null, reply: refusal });
  const compacted = { ...errorReply('COMPACTED', 'gone'), oldest: 9 };
  t.deepEqual(decodeReply(encodeReply(1, compacted)), { id: 1, reply: compacted });
});

test('a value at the maximum request depth can be returned in any reply', (t) => {
  const value = new Raw(Buffer.from(`${'91'.repeat(512)}c0`, 'hex'));
  t.like(decodeValid(encodeRequest(1, 'put', { value })), { op: 'put' });
  const frame = encodeReply(1, { ok: true, results: [{ entries: [{ value }] }] });
  t.is(typeof decodeReply(frame), 'object');
  t.like(decodeRequest(encodeRequest(1, 'put', { value: [value] })), { id: null });
});

test('errorReply derives the outcome from the error code', (t) => {
  t.deepEqual(errorReply('TIMEOUT', 'late'), {
    ok: false,
    code: 'TIMEOUT',
    message: 'late',
    outcome: 'unknown',
  });
  t.false('leader' in errorReply('NO_LEADER', 'none', null));
});

const rejectsReply = test.macro({
  exec(t, reply: unknown) {
    t.is(typeof decodeReply(pack(reply)), 'string');
  },
  title: (_, reply) => `decodeReply rejects ${JSON.stringify(reply)}`,
});

for (const reply of [
  5,
  [],
  {},
  { id: 1 },
  { id: 'x', ok: true },
  { ok: true },
  { id: 1.5, ok: true },
  { id: 1, ok: 1 },
  { id: 1, ok: false },
  { id: 1, ok: false, code: 5, message: 'm', outcome: 'rejected' },
  { id: 1, ok: false, code: 'BUSY', message: 'm', outcome: 'perhaps' },
  { id: 1, ok: false, code: 'BUSY', message: 'm', outcome: 'rejected', leader: 2 },
  { id: 1, ok: false, code: 'BUSY', message: 'm', outcome: 'rejected', leader: { id: 2 } },
]) {
  test(rejectsReply, reply);
}

test('decodeReply accepts an unknown error code and keeps its outcome', (t) => {
  const reply = { ok: false, code: 'NEW_CODE', message: 'm', outcome: 'unknown' };
  t.deepEqual(decodeReply(pack({ id: 1, ...reply })), { id: 1, reply } as never);
});

test('an error message truncates and escapes untrusted input', (t) => {
  const { refusal } = decodeInvalid({ id: 1, op: 'x\n'.repeat(1000) });
  t.is(refusal.code, 'UNKNOWN_OP');
  t.true(refusal.message.length < 200);
  t.false(refusal.message.includes('\n'));
});

test('history is a request field for built-in operations and an argument for custom ones', (t) => {
  const history = 2 ** 47 + 5;
  const request = decodeValid(pack({ id: 1, op: 'get', key: 'a', history }));
  t.is(request.history, history);
  t.deepEqual([...request.args.keys()], ['key']);
  t.is(decodeValid(pack({ id: 1, op: 'get', history: null })).history, null);
  for (const invalidId of ['x', 0, -1, 1.5]) {
    const result = decodeRequest(pack({ id: 1, op: 'get', history: invalidId }));
    t.like(result, { refusal: { code: 'BAD_REQUEST' } });
  }
  const custom = decodeValid(pack({ id: 1, op: 'visit', history: ['a'] }));
  t.is(custom.history, null, 'an operation of an embedded state machine has its own arguments');
  t.deepEqual([...custom.args.keys()], ['history']);
});

const node1: NodeIdentity = { cluster: 'local', node: 1, incarnation: 2 ** 50 };
const node2: NodeIdentity = { cluster: 'local', node: 2, incarnation: 7 };
const topic = Buffer.from(HEARTBEAT_TOPIC);
const header = { node: 1, at: 1_700_000_000_000, seq: 5 };
const heartbeat: Message<'Heartbeat'> = {
  kind: 'Heartbeat',
  term: 3,
  commit: { index: 9, term: 2 },
  round: 17,
};

const decodeAtNode2 = (event: object, eventTopic: Buffer = topic): PeerHeartbeat | string =>
  decodeHeartbeat(eventTopic, pack(event), node2);
const heartbeatEvent = { ...header, ...createHeartbeatFields(heartbeat, node1) };

test('a heartbeat decodes both as a heartbeat and as an ordinary event', (t) => {
  t.deepEqual(decodeAtNode2(heartbeatEvent), {
    from: 1,
    incarnation: node1.incarnation,
    heartbeat,
  });
  t.deepEqual(decodeEvent(topic, encodeEvent(heartbeatEvent)), {
    topic: 'raft.heartbeat',
    event: heartbeatEvent,
  });
  t.like(heartbeatEvent, {
    term: 3,
    leader: 1,
    round: 17,
    commit: 9,
    commitTerm: 2,
    cluster: 'local',
  });
});

test('a heartbeat with commit index 0 is accepted', (t) => {
  const empty = { ...heartbeat, commit: { index: 0, term: 0 } };
  t.like(decodeAtNode2({ ...header, ...createHeartbeatFields(empty, node1) }), {
    heartbeat: empty,
  });
});

test('decodeHeartbeat ignores unknown fields', (t) => {
  t.is(typeof decodeAtNode2({ ...heartbeatEvent, more: [1, 2] }), 'object');
});

const rejectsHeartbeat = test.macro({
  exec(t, change: Record<string, unknown>, reason: RegExp) {
    const refusal = decodeAtNode2({ ...heartbeatEvent, ...change });
    t.is(typeof refusal, 'string');
    t.regex(refusal as string, reason);
  },
  title: (_, change, reason) =>
    `decodeHeartbeat rejects ${JSON.stringify(change).slice(0, 60)}: ${String(reason)}`,
});

test(rejectsHeartbeat, { cluster: 'prod' }, /from cluster "prod", expected "local"/);
test(rejectsHeartbeat, { leader: 2 }, /from node 2, which is this node's own ID/);
test(rejectsHeartbeat, { leader: 3 }, /checksum mismatch/);
for (const invalid of [0, -1, 1.5, null, 'x', 2 ** 41]) {
  test(rejectsHeartbeat, { term: invalid }, /term is not an integer/);
  if (invalid !== 2 ** 41) test(rejectsHeartbeat, { leader: invalid }, /leader is not an integer/);
}
test(rejectsHeartbeat, { commit: 10 }, /checksum mismatch/);
test(rejectsHeartbeat, { commit: -1 }, /index is not an integer/);
test(rejectsHeartbeat, { commitTerm: 4 }, /which is later than term/);
test(rejectsHeartbeat, { commitTerm: 0 }, /both be zero or both be positive/);
test(rejectsHeartbeat, { round: Number.MAX_SAFE_INTEGER }, /round is not an integer/);
test(rejectsHeartbeat, { round: 18 }, /checksum mismatch/);
test(rejectsHeartbeat, { incarnation: 5 }, /checksum mismatch/);
test(rejectsHeartbeat, { check: undefined }, /check is not an integer/);
test(rejectsHeartbeat, { padding: 'x'.repeat(2000) }, /heartbeat is too large: \d+ bytes/);

test('a flipped bit never changes the decoded content of a heartbeat', (t) => {
  const body = encodeEvent(heartbeatEvent);
  for (let bit = 0; bit < body.length * 8; bit += 1) {
    const flipped = Buffer.from(body);
    flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7));
    const decoded = decodeHeartbeat(topic, flipped, node2);
    if (typeof decoded !== 'string') t.deepEqual(decoded.heartbeat, heartbeat);
  }
});

test('decodeHeartbeat rejects every other topic', (t) => {
  for (const other of ['', 'raft.heartbea', 'raft.heartbeat2', 'raft.role', 'kv.raft.heartbeat']) {
    t.is(decodeAtNode2(heartbeatEvent, Buffer.from(other)), 'the event is not a heartbeat');
  }
});

test('a key event embeds its value unchanged', (t) => {
  const value = new Raw(Buffer.from('cf0000000000000001', 'hex'));
  const body = encodeEvent({ ...header, rev: 4, key: 'orders/é', value });
  t.true(body.includes(Buffer.from(value.bytes)));
  t.is(keyTopic('orders/é'), 'kv.orders/é');
  t.deepEqual(decodeEvent(Buffer.from(keyTopic('orders/é')), body), {
    topic: 'kv.orders/é',
    event: { ...header, rev: 4, key: 'orders/é', value: 1 },
  });
});

test('decodeEvent rejects an event without a valid node, at and seq', (t) => {
  for (const event of [
    5,
    [],
    {},
    { node: 1, at: 5 },
    { node: 0, at: 5, seq: 1 },
    { node: 1, at: -5, seq: 1 },
  ]) {
    t.is(typeof decodeEvent(topic, pack(event)), 'string');
  }
});
