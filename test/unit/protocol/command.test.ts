import test from 'ava';
import { CHANGES_MAX } from '../../../lib/protocol/client/arguments.ts';
import {
  type Command,
  outlineSteps,
  parseCommand,
  parseMembershipChanges,
} from '../../../lib/protocol/client/command.ts';
import { OPERATIONS, type OperationSpec } from '../../../lib/protocol/client/operations.ts';
import {
  decodeRequest,
  type ErrorCode,
  type ErrorReply,
  encodeRequest,
  type Request,
} from '../../../lib/protocol/client/request.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { Raw } from '../../../lib/protocol/msgpack/raw.ts';

const limits = { valueBytes: 1000 };

function parse(op: string, args: Record<string, unknown>): Command | ErrorReply {
  const request = decodeRequest(encodeRequest(1, op, args));
  return 'refusal' in request ? request.refusal : parseCommand(request, limits);
}

const key = (text: string): object => ({ text, bytes: Buffer.from(text) });
const raw = (value: unknown): Raw => new Raw(pack(value));

const KEY_A = key('a');
const unbounded = { from: null, to: null, prefix: null };
const readDefaults = { read: 'linearizable', atLeast: 0, quorum: null };
/** The defaults of the arguments that cluster version 4 added. */
const VERSION_4_DEFAULTS: Readonly<Record<string, object>> = {
  put: { ttl: null },
  cas: { ttl: null },
  get: { withTtl: false },
  range: { reverse: false, keysOnly: false, countOnly: false },
  changes: { withLeases: false, keys: null, prefixes: null },
};
const CAS_ARGS = { key: 'a', value: 1 };
const PARSED_CAS_ARGS = { key: KEY_A, value: raw(1), lease: null };

for (const [op, args, command] of [
  ['put', { key: 'a', value: null }, { key: KEY_A, value: raw(null), lease: null }],
  [
    'put',
    { key: 'é/ü', value: { b: [1] } },
    { key: key('é/ü'), value: raw({ b: [1] }), lease: null },
  ],
  ['put', { key: '\0', value: 1, lease: 7 }, { key: key('\0'), value: raw(1), lease: 7 }],
  ['put', { key: 'a', value: 1, lease: 'keep' }, { key: KEY_A, value: raw(1), lease: 'keep' }],
  ['delete', { key: 'a' }, { key: KEY_A }],
  [
    'get',
    { key: 'a', read: 'stale', atLeast: 4 },
    { key: KEY_A, ...readDefaults, read: 'stale', atLeast: 4 },
  ],
  [
    'get',
    { key: 'a', quorum: [1, 2 ** 47] },
    { key: KEY_A, ...readDefaults, quorum: [1, 2 ** 47] },
  ],
  ['get', { key: 'a', session: 4 }, { key: KEY_A, ...readDefaults }],
  ['session.open', {}, { ttl: 60_000, offer: null, offeredAt: null }],
  ['session.open', { ttl: 5 }, { ttl: 5, offer: null, offeredAt: null }],
  ['session.keep', { session: 4 }, { session: 4 }],
  ['session.close', { session: 4 }, { session: 4 }],
  ['lease.grant', { ttl: 5, session: 4, seq: 1 }, { ttl: 5, owner: null, leasesMax: null }],
  ['lease.keep', { lease: 4 }, { lease: 4 }],
  ['lease.revoke', { lease: 4 }, { lease: 4, unused: false, deleteKey: null, crashed: false }],
  ['range', {}, { ...unbounded, limit: 1000, ...readDefaults }],
  [
    'range',
    { from: '', limit: 10_000 },
    { ...unbounded, from: '', limit: 10_000, ...readDefaults },
  ],
  [
    'range',
    { to: 'b', prefix: 'é' },
    { ...unbounded, to: 'b', prefix: 'é', limit: 1000, ...readDefaults },
  ],
  ['changes', { since: 0 }, { since: 0, prefix: null, limit: 1000, ...readDefaults }],
  [
    'changes',
    { since: 2 ** 40, prefix: 'a', limit: 1 },
    { since: 2 ** 40, prefix: 'a', limit: 1, ...readDefaults },
  ],
  // biome-ignore lint/suspicious/noThenProperty: `then` is a field of the protocol
  ['txn', {}, { if: null, then: null, else: null }],
  [
    'cas',
    { ...CAS_ARGS, expect: { absent: true } },
    { ...PARSED_CAS_ARGS, expect: { kind: 'absent' } },
  ],
  [
    'cas',
    { ...CAS_ARGS, expect: { rev: 3 } },
    { ...PARSED_CAS_ARGS, expect: { kind: 'rev', rev: 3 } },
  ],
  [
    'cas',
    { ...CAS_ARGS, expect: { value: 5 } },
    { ...PARSED_CAS_ARGS, expect: { kind: 'value', value: raw(5) } },
  ],
] as const) {
  test(`${op} accepts ${JSON.stringify(args)}`, (t) => {
    t.deepEqual(parse(op, args), { op, ...VERSION_4_DEFAULTS[op], ...command } as never);
  });
}

test('parseCommand parses the conditions and steps of a txn', (t) => {
  const rangeStep = { op: 'range', prefix: 'c' };
  const args = {
    if: [{ key: 'a', expect: { rev: 1 } }],
    // biome-ignore lint/suspicious/noThenProperty: `then` is a field of the protocol
    then: [{ op: 'put', key: 'a', value: 1 }, rangeStep],
    else: [{ op: 'delete', key: 'a' }],
  };
  t.deepEqual(parse('txn', args), {
    op: 'txn',
    if: [{ key: KEY_A, expect: { kind: 'rev', rev: 1 } }],
    // biome-ignore lint/suspicious/noThenProperty: `then` is a field of the protocol
    then: [
      { op: 'put', key: KEY_A, value: raw(1), lease: null, ttl: null },
      { op: 'range', ...VERSION_4_DEFAULTS['range'], ...unbounded, prefix: 'c', limit: Infinity },
    ],
    else: [{ op: 'delete', key: KEY_A }],
  } as never);
});

const rejects = test.macro({
  exec(
    t,
    op: string,
    args: Record<string, unknown>,
    message: string,
    code: ErrorCode = 'BAD_REQUEST',
  ) {
    const refusal = parse(op, args);
    t.like(refusal, { ok: false, code });
    t.true('message' in refusal && refusal.message.includes(message), JSON.stringify(refusal));
  },
  title: (_, op, args, message) => `${op} rejects ${JSON.stringify(args).slice(0, 80)}: ${message}`,
});

test(rejects, 'nope', {}, 'no operation "nope"', 'UNKNOWN_OP');
test(rejects, 'txn.', {}, 'no operation', 'UNKNOWN_OP');
test(rejects, '__proto__', {}, 'no operation', 'UNKNOWN_OP');
test(rejects, 'put', { key: 'a' }, 'argument value is missing');
test(rejects, 'put', { value: 1 }, 'argument key is missing');
test(rejects, 'put', { key: 1, value: 1 }, 'key must be a string');
test(rejects, 'put', { key: Buffer.from('a'), value: 1 }, 'key must be a string');
test(rejects, 'put', { key: '', value: 1 }, 'key must have 1 to 1024 bytes, not 0');
test(rejects, 'put', { key: 'é'.repeat(513), value: 1 }, 'not 1026');
test(
  rejects,
  'put',
  { key: 'a', value: 1, ttlMs: 5 },
  'unknown argument "ttlMs"; valid arguments are key',
);
test(rejects, 'put', { key: 'a', value: 1, ttl: 0 }, 'ttl must be an integer from 1');
for (const lease of [7, 'keep'])
  test(rejects, 'put', { key: 'a', value: 1, ttl: 5, lease }, 'either a ttl or a lease');
for (const by of [1.5, '1', new Raw(Buffer.from('cf8000000000000000', 'hex'))])
  test(rejects, 'increment', { key: 'a', by }, 'by must be an integer from -9223372036854775808');
for (const range of [{}, { prefix: '' }, { from: '' }, { from: 'a', prefix: '' }, { all: false }])
  test(rejects, 'delete.range', range, 'set all: true');
test(rejects, 'txn', { else: [{ op: 'delete.range' }] }, 'else[0]: the range has no bounds');
test(rejects, 'txn', { else: [{ op: 'get', key: 'a', withTtl: true }] }, 'unknown argument');
test(rejects, 'put', { key: 'a', value: 1, lease: 0 }, 'lease must be an integer from 1');
test(rejects, 'put', { key: 'a', value: 1, lease: 'x' }, 'an integer from 1, or "keep"');
test(rejects, 'put', { key: 'a', value: 1, session: 4 }, 'a write in a session requires seq');
test(rejects, 'session.open', { ttl: 0 }, 'ttl must be an integer from 1');
test(rejects, 'session.open', { offer: 2 ** 47, offeredAt: 0 }, 'offer must be an integer from');
test(rejects, 'session.open', { offer: 2 ** 46 }, 'give both or neither');
test(rejects, 'txn', { session: 4, seq: 2, follows: 2 }, 'follows must be an integer');
test(rejects, 'txn', { follows: 1 }, 'unknown argument "follows"');
test(rejects, 'session.open', { session: 4 }, 'cannot open a session inside another session');
test(rejects, 'session.keep', {}, 'argument session is missing');
test(rejects, 'session.close', { session: 4, seq: 1 }, 'takes no seq');
test(
  rejects,
  'session.close',
  { session: 4, ttl: 1 },
  'unknown argument "ttl"; valid arguments are session',
);
test(rejects, 'lease.grant', {}, 'ttl must be an integer from 1');
test(rejects, 'lease.keep', { lease: 'x' }, 'lease must be an integer from 1');
test(rejects, 'put', { key: 'a', value: 1, ['x'.repeat(64)]: 1 }, `"${'x'.repeat(40)}"…; valid`);
test(rejects, 'get', { key: 'a', read: 'fresh' }, 'read must be one of linearizable, lease, stale');
test(rejects, 'get', { key: 'a', read: 1 }, 'read must be one of');
test(rejects, 'get', { key: 'a', atLeast: -1 }, 'atLeast must be an integer from 0');
for (const quorum of [5, ['a'], [-1], Array(65).fill(1)])
  test(rejects, 'get', { key: 'a', quorum }, 'quorum must be a list of at most 64 integers');
test(rejects, 'delete', { key: 'a', value: 1 }, 'unknown argument "value"');
const expectTypeError = 'expect must be one of {value: v}, {rev: n} with n from 1, {absent: true}';
for (const expect of [
  {},
  { value: 1, rev: 1 },
  { rev: 0 },
  { rev: 'x' },
  { absent: false },
  { no: 1 },
  5,
]) {
  test(rejects, 'cas', { key: 'a', expect, value: 1 }, expectTypeError);
}
test(rejects, 'cas', { key: 'a', value: 1 }, 'argument expect is missing');
const tooLarge = { value: 'x'.repeat(1001) };
test(rejects, 'cas', { key: 'a', expect: tooLarge, value: 1 }, 'the limit is 1000', 'TOO_LARGE');
for (const limit of [0, -1, 10_001, 1.5, 'x']) {
  test(rejects, 'range', { limit }, 'limit must be an integer from 1 to 10000');
}
test(rejects, 'range', { from: 1 }, 'from must be a string of at most 1025 bytes');
test(rejects, 'range', { to: 'a'.repeat(1026) }, 'to must be a string of at most 1025 bytes');
test(rejects, 'changes', {}, 'since must be an integer');
test(rejects, 'changes', { since: -1 }, 'since must be an integer');

const getSteps = (count: number): object[] =>
  Array.from({ length: count }, () => ({ op: 'get', key: 'a' }));
test(rejects, 'txn', { else: 5 }, 'else must be a list of at most 128 maps');
test(rejects, 'txn', { else: getSteps(129) }, 'else must be a list of at most 128 maps');
test(rejects, 'txn', { else: [5] }, 'else[0] must be a map');
test(rejects, 'txn', { else: [...getSteps(1), { op: 'txn' }] }, 'else[1]: op must be one of');
test(rejects, 'txn', { else: [{ op: 'changes', since: 1 }] }, 'not "changes"');
test(rejects, 'txn', { else: [{ key: 'a' }] }, 'else[0]: op must be one of put, get, delete, cas');
test(rejects, 'txn', { else: [{ op: 'put', key: 'a' }] }, 'else[0]: argument value is missing');
test(rejects, 'txn', { else: [{ op: 'get', key: 'a', read: 'stale' }] }, 'unknown argument "read"');
test(rejects, 'txn', { else: [{ op: 'range', limit: 101 }] }, 'an integer from 1 to 100');
test(rejects, 'txn', { if: [{ op: 'get', key: 'a' }] }, 'unknown argument "op"');
test(rejects, 'txn', { if: [{ key: 'a' }] }, 'if[0]: argument expect is missing');
test(rejects, 'txn', { unless: [] }, 'valid arguments are if, then, else');

test('a lone surrogate is rejected in every key, bound and prefix', (t) => {
  // An encoder that does not validate writes U+D800 as if it were a character.
  const surrogate = new Raw(Buffer.from('a3eda080', 'hex'));
  const requests: readonly [op: string, args: Record<string, unknown>][] = [
    ['put', { key: surrogate, value: 1 }],
    ['get', { key: surrogate }],
    ['range', { from: surrogate }],
    ['range', { prefix: surrogate }],
    ['changes', { since: 0, prefix: surrogate }],
    ['txn', { if: [{ key: surrogate, expect: { absent: true } }] }],
    ['txn', { else: [{ op: 'delete', key: surrogate }] }],
  ];
  for (const [op, args] of requests) t.like(parse(op, args), { code: 'BAD_REQUEST' }, op);
  t.like(parse('put', { key: 'a', value: surrogate }), { op: 'put' }, 'values are not validated');
});

test('a txn of 128 steps and a range that starts after the longest key are accepted', (t) => {
  t.like(parse('txn', { else: getSteps(128) }), { op: 'txn', else: { length: 128 } });
  const from = `${'a'.repeat(1024)}\0`;
  t.like(parse('range', { from }), { op: 'range', from });
});

test('the value size limit applies on arrival only, so apply does not depend on settings', (t) => {
  const request = decodeRequest(encodeRequest(1, 'put', { key: 'a', value: 'x'.repeat(5000) }));
  if ('refusal' in request) return t.fail();
  t.like(parseCommand(request, limits), { code: 'TOO_LARGE' });
  t.like(parseCommand(request), { op: 'put' });
});

const requiresVersion3 = test.macro({
  exec(t, op: string, args: Record<string, unknown>, feature: string) {
    const request = decodeRequest(encodeRequest(1, op, args));
    if ('refusal' in request) return t.fail();
    const refusal = parseCommand(request, limits, 2);
    t.like(refusal, { ok: false, code: 'BAD_REQUEST', outcome: 'rejected', requiresVersion: 3 });
    const { message } = refusal as ErrorReply;
    t.true(
      message.includes(`${feature} requires cluster version 3, but the cluster is at version 2`),
      message,
    );
    t.like(parseCommand(request, limits, 3), { op });
    t.like(parseCommand(request), { op });
  },
  title: (_, op, args) => `${op} ${JSON.stringify(args)} requires cluster version 3`,
});

const casArgs = { key: 'a', expect: { rev: 1 }, value: 1 };
test(requiresVersion3, 'cas', { ...casArgs, lease: 5 }, 'argument lease');
test(requiresVersion3, 'put', { key: 'a', value: 1, lease: 'keep' }, 'lease "keep"');
test(requiresVersion3, 'txn', { else: [{ op: 'cas', ...casArgs, lease: 5 }] }, 'argument lease');

test('a nil argument does not require its cluster version', (t) => {
  const request = decodeRequest(encodeRequest(1, 'cas', { ...casArgs, lease: null }));
  t.like('refusal' in request ? request : parseCommand(request, limits, 1), { lease: null });
});

test('the value size limit excludes the header of a str or bin', (t) => {
  for (const fill of ['x', Buffer.from('x')]) {
    const put = (bytes: number) => {
      const value = typeof fill === 'string' ? fill.repeat(bytes) : Buffer.alloc(bytes, fill);
      return parse('put', { key: 'a', value });
    };
    t.like(put(1000), { op: 'put' });
    t.like(put(1001), { code: 'TOO_LARGE' });
  }
  t.like(parse('put', { key: 'a', value: new Array(997).fill(0) }), { op: 'put' });
  t.like(parse('put', { key: 'a', value: new Array(998).fill(0) }), { code: 'TOO_LARGE' });
});

test('a nil option counts as omitted, even if its name is unknown', (t) => {
  const omitted = { from: null, to: null, limit: null, read: null, atLeast: null, key: null };
  t.deepEqual(parse('range', { prefix: 'a', ...omitted }), parse('range', { prefix: 'a' }));
  const step = { op: 'put', key: 'a', value: null };
  const txn = { if: null, else: [{ ...step, lease: null }] };
  t.deepEqual(parse('txn', txn), parse('txn', { else: [step] }));
  t.like(parse('get', { key: null }), { code: 'BAD_REQUEST' });
});

const NODE = { id: 6, peer: 'tcp://h:1', client: 'tcp://h:2', events: 'tcp://h:3' };
const MEMBER = { ...NODE, incarnation: null };

function parseChanges(op: string, args: Readonly<Record<string, unknown>>, id = 7) {
  const request = decodeRequest(encodeRequest(id, op, args));
  if ('refusal' in request) throw new Error(request.refusal.message);
  return parseMembershipChanges(request);
}

const addChange = (as: string, overrides: object = {}) => ({
  kind: 'add',
  member: { ...MEMBER, ...overrides },
  as,
});
const addAndRemove = [
  { op: 'add', node: NODE },
  { op: 'remove', id: 3 },
];
for (const [op, args, ...changes] of [
  ['member.add', { node: NODE }, addChange('voter')],
  ['member.add', { node: NODE, learner: true }, addChange('learner')],
  ['member.add', { node: { ...NODE, incarnation: 9 } }, addChange('voter', { incarnation: 9 })],
  ['member.add', { node: { ...NODE, http: 'http://h:4' } }, addChange('voter')],
  ['member.update', { node: NODE }, { kind: 'update', member: MEMBER }],
  ['member.promote', { node: 3 }, { kind: 'promote', id: 3 }],
  ['member.demote', { node: 3 }, { kind: 'demote', id: 3 }],
  ['member.remove', { node: 3 }, { kind: 'remove', id: 3 }],
  ['member.change', { changes: addAndRemove }, addChange('voter'), { kind: 'remove', id: 3 }],
] as const) {
  test(`parseMembershipChanges parses ${op} ${JSON.stringify(args)}`, (t) => {
    t.deepEqual(parseChanges(op, args) as unknown, changes);
  });
}

test('parseMembershipChanges returns null for other operations', (t) => {
  t.is(parseChanges('put', { key: 'a', value: 1 }), null);
  t.is(parseChanges('member.unknown', {}), null);
});

const argsWithNode = (change: object) => ({ node: { ...NODE, ...change } });
const INVALID_CHANGES: Readonly<
  Record<string, readonly (readonly [args: Readonly<Record<string, unknown>>, reason: RegExp])[]>
> = {
  'member.add': [
    [{}, /node must be a map \{id, peer, client, events\}/],
    [{ node: 6 }, /node must be a map/],
    [argsWithNode({ id: 0 }), /node: id must be an integer from 1 to 2147483647/],
    [argsWithNode({ id: 1.5 }), /id must be an integer/],
    [argsWithNode({ id: '6' }), /id must be an integer/],
    [
      argsWithNode({ peer: undefined }),
      /node: argument peer is missing; peer must be an endpoint such as tcp/,
    ],
    [argsWithNode({ peer: 'h:1' }), /peer: found "h:1", expected tcp:/],
    [argsWithNode({ events: 'tcp://0.0.0.0:1' }), /events: .* is a wildcard address/],
    [argsWithNode({ peer: 'tcp://h:2' }), /must be three different endpoints/],
    [argsWithNode({ http2: 'http://h:4' }), /unknown argument "http2"/],
    [argsWithNode({ incarnation: -1 }), /incarnation must be an integer/],
    [{ node: NODE, learner: 1 }, /learner must be true or false/],
    [{ node: NODE, voter: true }, /unknown argument "voter"/],
  ],
  'member.update': [[{ node: NODE, learner: true }, /unknown argument "learner"/]],
  'member.remove': [
    [{ node: 0 }, /node must be an integer from 1/],
    [{ node: '3' }, /node must be an integer from 1/],
    [{ member: 3 }, /unknown argument "member"/],
  ],
  'member.change': [
    [{}, /changes must be a list of 1 to 64 maps/],
    [{ changes: [] }, /changes must be a list/],
    [{ changes: Array(CHANGES_MAX + 1).fill({}) }, /must be a list/],
    [{ changes: [3] }, /changes\[0\] must be a map/],
    [
      { changes: [{ op: 'put' }] },
      /changes\[0\]: op must be one of add, promote, demote, remove, update, not "put"/,
    ],
    [{ changes: [{ op: 'remove' }] }, /changes\[0\]: argument id is missing/],
    [
      {
        changes: [
          { op: 'remove', id: 2 },
          { op: 'remove', node: 3 },
        ],
      },
      /changes\[1\]: unknown argument "node"/,
    ],
  ],
};
for (const [op, rows] of Object.entries(INVALID_CHANGES)) {
  test(`an invalid ${op} is rejected with the reason`, (t) => {
    for (const [args, reason] of rows) {
      const refusal = parseChanges(op, args);
      t.like(refusal, { ok: false, code: 'BAD_REQUEST', outcome: 'rejected' });
      t.regex((refusal as { message?: string }).message ?? '', reason);
    }
  });
}

test('a membership change never takes the request ID for the member', (t) => {
  for (const op of ['member.promote', 'member.demote', 'member.remove'])
    for (const args of [{}, { node: null }])
      t.like(parseChanges(op, args), { code: 'BAD_REQUEST' });
});

test('a nil selector is rejected on arrival, and counts as omitted in a log entry', (t) => {
  const range = { op: 'delete.range', prefix: null, to: 'z' };
  for (const { op, ...args } of [
    range,
    { op: 'txn', else: [range] },
    { op: 'queue.purge', queue: 'q', state: null },
    { op: 'queue.retry', queue: 'q', ids: null },
  ]) {
    t.regex((parse(op, args) as ErrorReply).message, /is nil, which would widen the request/);
    t.like(parseCommand(decodeRequest(encodeRequest(1, op, args)) as Request), { op });
  }
});

test('only the original operations have version 1, so replicas do not diverge during an upgrade', (t) => {
  const version1Operations = Object.entries(OPERATIONS as Readonly<Record<string, OperationSpec>>)
    .filter(([, { since }]) => since === 1)
    // These run only on the node that receives them, and never reach the log.
    .filter(([, { kind, sharesName }]) => !(['snapshot', 'send'].includes(kind) && sharesName))
    .map(([name]) => name.replace(/^(lease|session|member)\..*/, '$1'));
  const expectedNames =
    'put get delete cas range txn changes lease session status members member transfer snapshot';
  t.is([...new Set(version1Operations)].join(' '), expectedNames);
});

test('arguments that are decoded in place equal the Map that a custom machine gets', (t) => {
  const frame = encodeRequest(1, 'put', { key: 'a', value: [1] }, 100, { session: 2, seq: 3 });
  const { args: map } = decodeRequest(frame) as Request;
  const { args } = decodeRequest(frame, limits, true) as Request;
  t.deepEqual(map, new Map(Object.entries({ key: raw('a'), value: raw([1]) })));
  t.deepEqual(new Map(args), map);
  t.deepEqual([args.size, args.get('value'), args.has('seq')], [2, raw([1]), false]);
});

test('outlineSteps lists both branches once, whatever the values contain', (t) => {
  const then = [{ op: 'put', key: 'ttl', value: 'queue.publish' }];
  const args = { then, else: [{ op: 'expire', key: 'a', ttl: 5000 }] };
  const request = decodeRequest(encodeRequest(1, 'txn', args), limits, true) as Request;
  const steps = outlineSteps(request);
  t.deepEqual(steps, [
    { op: 'put', hasTtl: false, hasDelay: false, hasGroup: false },
    { op: 'expire', hasTtl: true, hasDelay: false, hasGroup: false },
  ]);
  t.is(outlineSteps(request), steps);
});
