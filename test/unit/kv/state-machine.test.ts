import test from 'ava';
import { idForEntry } from '../../../lib/kv/sessions/sessions.ts';
import { type KvStateMachine, openKvStateMachine } from '../../../lib/kv/state-machine.ts';
import { OPERATIONS } from '../../../lib/protocol/client/operations.ts';
import { Raw } from '../../../lib/protocol/msgpack/raw.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import { MemoryTables } from '../../../lib/sim/env/tables-memory.ts';
import type { StateMachine } from '../../../lib/storage/state-machine.ts';
import { InvariantViolation, StorageError } from '../../../lib/util/errors.ts';
import {
  apply,
  createMemoryStateMachine,
  enableVersion,
  entriesAfter,
  grantLease,
  LIMITS,
  openSession,
  put,
  read,
  request,
  type TestRequest,
  txn,
} from './state-machine-fixture.ts';

/**
 * An example request and reply for each operation. They run in order, and may depend on earlier
 * ones.
 */
const EXAMPLES: readonly (readonly [fields: TestRequest, reply: object])[] = [
  [put('a', 1), { rev: 1, index: 1 }],
  [
    { op: 'get', key: 'a' },
    { found: true, value: 1, rev: 1, created: 1, version: 1, at: 1 },
  ],
  [
    { op: 'cas', key: 'a', expect: { rev: 1 }, value: 2 },
    { swapped: true, rev: 2, index: 2 },
  ],
  [
    { op: 'cas', key: 'a', expect: { rev: 1 }, value: 3 },
    { swapped: false, current: 2, rev: 2, index: 3 },
  ],
  [
    { op: 'range' },
    { entries: [{ key: 'a', value: 2, rev: 2, created: 1, version: 2 }], more: false, at: 2 },
  ],
  [
    { op: 'delete', key: 'a' },
    { deleted: true, rev: 3, index: 4 },
  ],
  [txn([], [put('b', 5)]), { succeeded: true, results: [{ rev: 4 }], rev: 4, index: 5 }],
  [
    { op: 'changes', since: 3 },
    { changes: [{ rev: 4, key: 'b', value: 5 }], at: 4, more: false },
  ],
  [
    { op: 'lease.grant', ttl: 9 },
    { lease: 6, ttl: 9, index: 6 },
  ],
  [
    { op: 'lease.keep', lease: 6 },
    { lease: 6, ttl: 9, rev: 4, index: 7 },
  ],
  [
    { op: 'lease.revoke', lease: 6 },
    { lease: 6, ttl: 9, rev: 4, index: 8 },
  ],
  [
    { op: 'session.open', ttl: 9 },
    { session: 9, ttl: 9, index: 9 },
  ],
  [
    { op: 'session.keep', session: 9 },
    { session: 9, ttl: 9, index: 10 },
  ],
  [
    { op: 'session.close', session: 9 },
    { session: 9, ttl: 9, index: 11 },
  ],
];

const QUEUE_SETTINGS = { maxAttempts: 5, maxBytes: 9, backoff: 1000 };
const QUEUE_COUNTS = { ready: 0, running: 0, delayed: 0, dead: 1, bytes: 1, age: 0 };
const QUEUE_SUMMARY = {
  paused: false,
  queue: 'q',
  ...QUEUE_COUNTS,
  published: 2,
  acknowledged: 1,
  ...QUEUE_SETTINGS,
};

/** The examples that need cluster version 4 or 5. They run after the others. */
const LATER_EXAMPLES: typeof EXAMPLES = [
  [
    { op: 'increment', key: 'b', by: 2 },
    { value: 7, rev: 5, index: 13 },
  ],
  [
    { op: 'delete.range', prefix: 'b' },
    { deleted: 1, rev: 6, index: 14 },
  ],
  [
    { op: 'lease.grant', ttl: 9 },
    { lease: 15, ttl: 9, index: 15 },
  ],
  [
    { ...put('c', 1), lease: 15 },
    { rev: 7, index: 16 },
  ],
  [
    { op: 'lease.get', lease: 15 },
    { lease: 15, ttl: 9, remaining: 9, keys: ['c'], at: 7 },
  ],
  [{ op: 'lease.list' }, { leases: [{ lease: 15, ttl: 9, remaining: 9 }], more: false, at: 7 }],
  [
    { op: 'expire', key: 'c', ttl: 9 },
    { found: true, rev: 8, index: 17 },
  ],
  [
    { op: 'queue.configure', queue: 'q', maxBytes: 9 },
    { ...QUEUE_SETTINGS, index: 18 },
  ],
  [
    { op: 'queue.publish', queue: 'q', values: [7, 8] },
    { ids: [1, 2], index: 19 },
  ],
  [
    { op: 'queue.take', queue: 'q', lease: 15, limit: 2 },
    { claim: 20, index: 20 },
  ],
  [
    { op: 'queue.ack', queue: 'q', claim: 20, ids: [1, 3] },
    { lost: [3], index: 21 },
  ],
  [
    { op: 'queue.release', queue: 'q', claim: 20, ids: [2], as: 'dead', reason: 'bad' },
    { lost: [], index: 22 },
  ],
  [
    { op: 'queue.info', queue: 'q' },
    { found: true, ...QUEUE_SUMMARY },
  ],
  [{ op: 'queue.list' }, { queues: [QUEUE_SUMMARY], more: false }],
  [
    { op: 'queue.dead', queue: 'q' },
    { jobs: [{ id: 2, value: 8, attempts: 1, reason: 'bad' }], more: false },
  ],
  [
    { op: 'queue.retry', queue: 'q' },
    { retried: 1, next: null, index: 23 },
  ],
  [
    { op: 'queue.purge', queue: 'q' },
    { purged: 1, index: 24 },
  ],
  [
    { op: 'queue.delete', queue: 'q' },
    { deleted: true, index: 25 },
  ],
];

const JOB = { id: 3, state: 'ready', value: 9, attempts: 0, priority: 2 };
const VERSION_6_EXAMPLES: typeof EXAMPLES = [
  [
    { op: 'queue.publish', queue: 'q', values: [9], priority: 2 },
    { ids: [3], added: true, index: 27 },
  ],
  [{ op: 'queue.get', queue: 'q', job: 3 }, { job: JOB }],
  [
    { op: 'queue.jobs', queue: 'q', state: 'ready' },
    { jobs: [JOB], next: null },
  ],
  [
    { op: 'queue.pause', queue: 'q' },
    { paused: true, index: 28 },
  ],
  [
    { op: 'queue.resume', queue: 'q' },
    { paused: false, index: 29 },
  ],
  [
    { op: 'queue.remove', queue: 'q', ids: [3, 4] },
    { removed: 1, index: 30 },
  ],
];

const VERSION_7_EXAMPLES: typeof EXAMPLES = [
  [
    { op: 'queue.plan', serials: [1], times: [1] },
    { planned: 0, index: 32 },
  ],
];

const JOIN = { op: 'lock.join', prefix: 'l/', value: null, ttl: 9 };
const VERSION_8_EXAMPLES: typeof EXAMPLES = [
  [
    { ...JOIN, ifFree: true },
    { lease: 34, ttl: 9, ahead: [], more: false, rev: 9, index: 34 },
  ],
  [JOIN, { lease: 35, ttl: 9, ahead: ['l/34'], more: false, rev: 10, index: 35 }],
  [
    { ...JOIN, ifFree: true },
    { ahead: ['l/35', 'l/34'], more: false, rev: 10, index: 36 },
  ],
];

const VERSION_9_EXAMPLES: typeof EXAMPLES = [
  [
    { op: 'queue.promote', queue: 'q', ids: [3] },
    { promoted: 0, index: 38 },
  ],
  [
    { op: 'queue.configure', queue: 'h', keepCompleted: {} },
    { maxAttempts: 5, maxBytes: 256 << 20, backoff: 1000, keepCompleted: {}, index: 39 },
  ],
  [
    { op: 'queue.publish', queue: 'h', values: [1] },
    { ids: [4], added: true, index: 40 },
  ],
  [{ op: 'queue.result', queue: 'h', job: 4 }, { completed: false }],
  [
    { op: 'queue.groups', queue: 'q' },
    { groups: [], next: null },
  ],
  [
    { op: 'queue.lost', queue: 'h', lease: 1, ids: [99] },
    { lost: [99], removals: 0 },
  ],
  [
    { op: 'queue.progress', queue: 'h', claim: 1, job: 4, value: 50 },
    { lost: [4], index: 41 },
  ],
  [
    { op: 'queue.trim', queue: 'h', keep: 0 },
    { trimmed: 0, index: 42 },
  ],
  [
    { ...JOIN, prefix: 'w/' },
    { lease: 43, ttl: 9, ahead: [], more: false, rev: 11, index: 43 },
  ],
  [
    { op: 'put', key: 'w/0', value: 1 },
    { rev: 12, index: 44 },
  ],
  [
    { op: 'lock.wait', prefix: 'w/', key: 'w/43', rev: 11 },
    { held: true, at: 12 },
  ],
  [
    { op: 'lock.wait', prefix: 'w/', key: 'w/0', rev: 12 },
    { held: false, ahead: 'w/43', at: 12 },
  ],
  [
    { op: 'lock.wait', prefix: 'w/', key: 'w/0', rev: 11 },
    { held: false, at: 12 },
  ],
  [
    { op: 'lease.revoke', lease: 43, deleteKey: 'w/0' },
    { lease: 43, ttl: 9, rev: 14, index: 45 },
  ],
  [
    { op: 'lock.wait', prefix: 'w/', key: 'w/0', rev: 12 },
    { held: false, at: 14 },
  ],
];

const VERSION_10_EXAMPLES: typeof EXAMPLES = [
  [
    { op: 'put', key: 'g', value: 1, ttl: 9 },
    { rev: 15, index: 47 },
  ],
  [
    { op: 'get.logged', key: 'g' },
    { found: true, value: 1, rev: 15, created: 15, version: 1, remaining: 9, at: 15, index: 48 },
  ],
  [
    { op: 'queue.forward', room: 0 },
    { forwarded: 0, index: 49 },
  ],
];

test('every operation returns the reply in its example', (t) => {
  const machine = createMemoryStateMachine();
  const examples = [
    ...EXAMPLES,
    ...LATER_EXAMPLES,
    ...VERSION_6_EXAMPLES,
    ...VERSION_7_EXAMPLES,
    ...VERSION_8_EXAMPLES,
    ...VERSION_9_EXAMPLES,
    ...VERSION_10_EXAMPLES,
  ];
  for (const [i, [fields, reply]] of examples.entries()) {
    if (i === EXAMPLES.length) enableVersion(machine, 5);
    if (fields === VERSION_6_EXAMPLES[0]?.[0]) enableVersion(machine, 6);
    if (fields === VERSION_7_EXAMPLES[0]?.[0]) enableVersion(machine, 7);
    if (fields === VERSION_8_EXAMPLES[0]?.[0]) enableVersion(machine, 8);
    if (fields === VERSION_9_EXAMPLES[0]?.[0]) enableVersion(machine, 9);
    if (fields === VERSION_10_EXAMPLES[0]?.[0]) enableVersion(machine, 10);
    const actual =
      machine.route(fields.op) === 'read' ? read(machine, fields) : apply(machine, fields)[0];
    t.deepEqual(actual, { ok: true, ...reply }, fields.op);
  }
  const shown = new Set(examples.map(([{ op }]) => op));
  const missing = Object.keys(OPERATIONS).filter((op) => machine.route(op) && !shown.has(op));
  t.deepEqual(missing, [], 'operations without an example');
});

test('an invalid command in the log fails without effect, and later entries still apply', (t) => {
  const machine = createMemoryStateMachine();
  const junk = makeEntry(1, 1, 'command', Buffer.from([0xc1, 0xff, 0x00]));
  const others = entriesAfter(1, [
    { op: 'fly' },
    { op: 'get', key: 'a' },
    put('', 1),
    { op: 'put', key: 'a' },
    put('a', 1),
  ]);
  const applied = machine.apply([junk, ...others]);
  t.deepEqual(
    applied.map(({ reply }) => (reply?.ok === false ? reply.code : 'ok')),
    ['BAD_REQUEST', 'UNKNOWN_OP', 'BAD_REQUEST', 'BAD_REQUEST', 'BAD_REQUEST', 'ok'],
  );
  t.is(machine.applied, 6);
  t.is(machine.rev, 1);
});

test('invalid requests are rejected before they are proposed or read', (t) => {
  const machine = createMemoryStateMachine();
  t.is(machine.check(request(put('a', 1))), null);
  t.is(machine.check(request({ op: 'get', key: 'a', read: 'stale', atLeast: 9 })), null);
  t.is(machine.check(request({ op: 'get', key: 'a', read: 'lease' })), null);
  t.is(machine.check(request({ op: 'get', key: 'a', read: 'soon' }))?.code, 'BAD_REQUEST');
  t.is(machine.check(request({ op: 'get', key: 'a', atLeast: -1 }))?.code, 'BAD_REQUEST');
  t.is(machine.check(request(put('x'.repeat(1025), 1)))?.code, 'BAD_REQUEST');
  t.is(machine.check(request({ op: 'fly' }))?.code, 'UNKNOWN_OP');
  t.is(read(machine, put('a', 1))['code'], 'BAD_REQUEST');
});

test('apply throws and changes nothing if the entries are not consecutive', (t) => {
  const machine = createMemoryStateMachine();
  const entries = entriesAfter(0, [put('a', 1), put('a', 2), put('a', 3)]);
  t.throws(() => machine.apply(entries.slice(1)), { instanceOf: InvariantViolation });
  machine.apply(entries.slice(0, 2));
  t.throws(() => machine.apply(entries.slice(1)), { instanceOf: InvariantViolation });
  t.throws(() => machine.apply(entries.slice(0, 1)), { instanceOf: InvariantViolation });
  t.is(machine.applied, 2);
  t.is(read(machine, { op: 'get', key: 'a' })['value'], 2);
});

test('the full digest changes with keys, values and revisions, but not with no-op writes', (t) => {
  const after = (...fields: Parameters<typeof apply>[1][]): string => {
    const machine = createMemoryStateMachine();
    apply(machine, ...fields);
    return machine.digest();
  };
  const base = after(put('a', 1), put('b', 1));
  t.is(after(put('a', 1), put('b', 1), { op: 'delete', key: 'x' }), base);
  t.not(after(put('b', 1), put('a', 1)), base);
  t.not(after(put('a', 1), put('b', 2)), base);
  t.not(after(put('a', 1), put('c', 1)), base);
  t.not(after(put('a', 1), put('b', 1), put('c', 1), { op: 'delete', key: 'c' }), base);
});

test('opening fails with CORRUPT if the meta row is missing or malformed', (t) => {
  const keysOnly = new MemoryTables();
  const keys = keysOnly.open('keys');
  keysOnly.transaction(() => {
    keys.put(Buffer.from('a'), Buffer.alloc(18));
  });
  const short = new MemoryTables();
  const meta = short.open('meta');
  short.transaction(() => {
    meta.put(Buffer.from('state'), Buffer.alloc(3));
  });
  for (const tables of [keysOnly, short]) {
    const rejection = t.throws(() => openKvStateMachine(tables, LIMITS), {
      instanceOf: StorageError,
    });
    t.is(rejection?.code, 'CORRUPT');
  }
});

const LARGE = Buffer.alloc(700_000);
const get = (key: string): TestRequest => ({ op: 'get', key });

test('a txn whose results would be too large is rejected without effect', (t) => {
  const machine = createMemoryStateMachine();
  apply(machine, put('large', LARGE));
  const rejection = { ok: false, code: 'TOO_LARGE', outcome: 'rejected' };
  for (const steps of [
    [put('small', 1), get('large'), get('large')],
    // A value that the txn writes counts for each step that could read it.
    [put('new', LARGE), get('new'), get('new')],
    [{ op: 'range' }, put('new', LARGE), { op: 'range' }],
  ]) {
    t.like(apply(machine, txn([], steps))[0], rejection);
  }
  t.is(machine.rev, 1);
  const fits = [txn([], [get('large'), put('b', 2)]), txn([], Array(100).fill(get('b')))];
  const other = txn([{ key: 'large', expect: { absent: true } }], [get('large'), get('large')]);
  for (const reply of apply(machine, ...fits, other)) t.like(reply, { ok: true });
});

test('a range stops at 1000 entries or 1 MiB and sets more', (t) => {
  const machine = createMemoryStateMachine();
  const keys = Array.from({ length: 1500 }, (_, i) => `k${String(i).padStart(5, '0')}`);
  apply(machine, ...keys.map((key) => put(key, 1)));
  const range = (fields: object) => {
    const { entries, more } = read(machine, { op: 'range', ...fields });
    return [(entries as unknown[]).length, more];
  };
  t.deepEqual(range({}), [1000, true]);
  t.deepEqual(range({ from: `${keys[999]}\0` }), [500, false]);
  t.deepEqual(range({ limit: 1200 }), [1200, true]);
  apply(machine, ...['a', 'b', 'c', 'd'].map((key) => put(key, Buffer.alloc(400_000))));
  t.deepEqual(range({ to: 'k' }), [3, true]);
  apply(machine, put('a', Buffer.alloc(2_000_000)));
  t.deepEqual(range({}), [1, true], 'the first entry is always returned');
});

/**
 * Returns the revisions of the changes after `since`, or the oldest valid `since` if they are
 * compacted.
 */
function revsSince(machine: StateMachine, since: number, limit?: number): unknown {
  const reply = read(machine, { op: 'changes', since, ...(limit && { limit }) });
  if (reply['code'] === 'COMPACTED') return { oldest: reply['oldest'] };
  return (reply['changes'] as { rev: number }[]).map(({ rev }) => rev);
}

function sequence(from: number, to: number): readonly number[] {
  return Array.from({ length: to - from + 1 }, (_, i) => from + i);
}

test('the change log retains exactly the configured revisions for any batch size', (t) => {
  for (const batch of [1, 7, 64, 500]) {
    const machine = createMemoryStateMachine({ ...LIMITS, history: { revs: 100, bytes: 1 << 24 } });
    while (machine.rev < 1000) apply(machine, ...sequence(1, batch).map((i) => put('k', i)));
    const { rev } = machine;
    t.deepEqual(revsSince(machine, rev - 101), { oldest: rev - 100 });
    for (const since of sequence(rev - 100, rev)) {
      t.deepEqual(revsSince(machine, since, 3), sequence(since + 1, Math.min(since + 3, rev)));
    }
  }
});

test('the change log and the replies of changes are limited in bytes', (t) => {
  const machine = createMemoryStateMachine({ ...LIMITS, history: { revs: 1000, bytes: 2 << 20 } });
  for (let i = 1; i <= 50; i++) apply(machine, put('k', Buffer.alloc(400_000, i)));
  const { oldest } = revsSince(machine, 0) as { oldest: number };
  t.true(oldest >= 44 && oldest < 47, `${oldest}`);
  t.deepEqual(revsSince(machine, oldest), sequence(oldest + 1, oldest + 3));
  t.deepEqual(revsSince(machine, 2 ** 48), []);
});

test('the change log survives a restart, even with different limits', (t) => {
  const tables = new MemoryTables();
  const open = (revs: number) =>
    openKvStateMachine(tables, { ...LIMITS, history: { revs, bytes: 1 << 24 } });
  const before = open(1000);
  for (let i = 1; i <= 300; i++) apply(before, put('k', i));
  const few = open(10);
  t.is(few.digest(), before.digest());
  t.deepEqual(revsSince(few, 200), { oldest: 290 });
  for (let i = 301; i <= 6000; i++) apply(few, put('k', i));
  const { oldest } = revsSince(open(1000), 0) as { oldest: number };
  t.true(oldest <= 5990);
  t.deepEqual(revsSince(open(1000), oldest), sequence(oldest + 1, 6000));
  t.deepEqual([revsSince(open(0), 5999), revsSince(open(0), 6000)], [{ oldest: 6000 }, []]);
});

/** Applies a configuration entry that sets the cluster ID. */
function setClusterId(machine: StateMachine, history: number): void {
  const configuration = { ...votersOnly([1]), version: 3, history };
  const payload = encodeConfiguration(configuration);
  machine.apply([makeEntry(machine.applied + 1, 1, 'config', payload)]);
}

test('session and lease IDs are unique across log indexes and cluster IDs', (t) => {
  const machine = createMemoryStateMachine();
  t.is(openSession(machine), 1);
  setClusterId(machine, 1000);
  const [session, lease] = [openSession(machine), grantLease(machine)];
  t.deepEqual([session, lease], [idForEntry(1000, 3), idForEntry(1000, 4)]);
  t.like(apply(machine, { ...put('a', 1), session, seq: 1, lease })[0], { ok: true });

  const ids = [0, 1000, 1_000_000, 2 ** 48 - 1].flatMap((history) =>
    [1, 2, 3, 2 ** 40].map((index) => idForEntry(history, index)),
  );
  t.is(new Set(ids).size, ids.length);
  t.true(ids.every((number) => number > 0 && number < 2 ** 48 - 1));
});

test('the first cluster ID keeps sessions, and a new one closes them but keeps leases', (t) => {
  const tables = new MemoryTables();
  const machine = openKvStateMachine(tables, LIMITS);
  const session = openSession(machine);
  const lease = grantLease(machine);
  apply(machine, { ...put('a', 1), session, seq: 1, lease });
  setClusterId(machine, 77);
  t.like(apply(machine, { ...put('b', 1), session, seq: 2 })[0], { ok: true });
  const newer = openSession(machine);

  setClusterId(machine, 78);
  const again = openKvStateMachine(tables, LIMITS);
  for (const one of [session, newer]) {
    const write = { ...put('b', 2), session: one, seq: 3 };
    t.like(apply(again, write)[0], { code: 'SESSION_EXPIRED', outcome: 'rejected' });
  }
  t.like(apply(again, { op: 'lease.keep', lease })[0], { ok: true });
  t.like(read(again, { op: 'get', key: 'a' }), { found: true });
  t.is(openSession(again), idForEntry(78, again.applied));
  t.is(again.logTime.next, 600, 'closed sessions leave no deadlines');
});

test('timestamps compare equal across encodings once the cluster has an ID', (t) => {
  const tables = new MemoryTables();
  const machine = openKvStateMachine(tables, LIMITS);
  // 1970-01-01T00:00:05Z in the 32-bit and 64-bit encodings.
  const [short, long] = ['d6ff00000005', 'd7ff0000000000000005'].map(
    (hex) => new Raw(Buffer.from(hex, 'hex')),
  );
  const swap = { op: 'cas', key: 'a', expect: { value: long }, value: short };
  const step = txn([{ key: 'a', expect: { value: long } }], []);
  apply(machine, put('a', short));
  t.like(apply(machine, swap, step), [{ swapped: false }, { succeeded: false }]);
  setClusterId(machine, 77);
  t.like(apply(machine, swap, step), [{ swapped: true }, { succeeded: true }]);
  t.like(apply(openKvStateMachine(tables, LIMITS), swap), [{ swapped: true }]);
});

const EVERY_FOUR = { ...LIMITS, digestEvery: 4 };

function writes(count: number, from = 0): readonly TestRequest[] {
  return Array.from({ length: count }, (_, i) => put(`k${(from + i) % 100}`, from + i));
}

function applyAll(machine: KvStateMachine, fields: readonly TestRequest[], batch: number): void {
  for (let i = 0; i < fields.length; i += batch) {
    machine.apply(entriesAfter(machine.applied, fields.slice(i, i + batch)));
  }
}

test('digests do not depend on batch sizes or restarts', (t) => {
  const all = [1, 3, 7, 64].map((batch) => {
    const tables = new MemoryTables();
    const machine = openKvStateMachine(tables, EVERY_FOUR);
    applyAll(machine, writes(10), batch);
    setClusterId(machine, 77);
    applyAll(machine, writes(150), batch);
    const again = openKvStateMachine(tables, EVERY_FOUR);
    t.deepEqual(again.digests.recent, machine.digests.recent.slice(-1));
    applyAll(again, writes(50, 150), batch);
    return again.digests.recent;
  });
  t.is(all[0]?.length, 13);
  t.is(new Set(all.flat().map(({ sum }) => sum)).size, 13);
  for (const digests of all) t.deepEqual(digests, all[0]);
});

test('one divergent write changes all later digests', (t) => {
  const [one, other] = [createMemoryStateMachine(EVERY_FOUR), createMemoryStateMachine(EVERY_FOUR)];
  for (const machine of [one, other]) setClusterId(machine, 77);
  applyAll(one, [...writes(10), put('x', 1), ...writes(40)], 8);
  applyAll(other, [...writes(10), put('x', 2), ...writes(40)], 8);
  const differs = one.digests.recent.map(({ sum }, i) => sum !== other.digests.recent[i]?.sum);
  t.deepEqual(one.digests.compare(2, other.digests.recent), { index: 52, isSame: false });
  t.deepEqual(one.digests.differing, [2]);
  t.is(one.digests.compare(3, [{ index: 56, sum: 0 }]), null);
  t.deepEqual(one.digests.compare(2, one.digests.recent), { index: 52, isSame: true });
  t.deepEqual(one.digests.differing, []);
  t.deepEqual(differs, [false, false, ...Array.from({ length: 11 }, () => true)]);
});

test('a row lost on disk changes the digest when the scan reaches it', (t) => {
  const tables = new MemoryTables();
  const [intact, corrupted] = [
    createMemoryStateMachine(EVERY_FOUR),
    openKvStateMachine(tables, EVERY_FOUR),
  ];
  for (const machine of [intact, corrupted]) {
    setClusterId(machine, 77);
    applyAll(machine, writes(100), 10);
  }
  t.deepEqual(corrupted.digests.recent, intact.digests.recent);
  const keys = tables.open('keys');
  tables.transaction(() => void keys.remove(Buffer.from('k50')));
  for (const machine of [intact, corrupted]) applyAll(machine, writes(12, 200), 4);
  t.notDeepEqual(corrupted.digests.recent.at(-1), intact.digests.recent.at(-1));
});
