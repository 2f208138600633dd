import test from 'ava';
import { idForEntry } from '../../../lib/kv/session-ids.ts';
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

/** What each operation of the database does, asked one after the other: a row shows it, and may need those before it. */
const DOES: readonly (readonly [asked: TestRequest, reply: object])[] = [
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

test('every operation of the database does what its row here shows', (t) => {
  const machine = createMemoryStateMachine();
  for (const [asked, reply] of DOES) {
    const told =
      machine.route(asked.op) === 'read' ? read(machine, asked) : apply(machine, asked)[0];
    t.deepEqual(told, { ok: true, ...reply }, asked.op);
  }
  const shown = new Set(DOES.map(([{ op }]) => op));
  const missing = Object.keys(OPERATIONS).filter((op) => machine.route(op) && !shown.has(op));
  t.deepEqual(missing, [], 'these have no row');
});

test('a command in the log that cannot be done is refused without effect, and the rest goes on', (t) => {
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

test('what can be refused is refused before it is proposed or read', (t) => {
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

test('entries that do not follow what was applied are a bug, and change nothing', (t) => {
  const machine = createMemoryStateMachine();
  const entries = entriesAfter(0, [put('a', 1), put('a', 2), put('a', 3)]);
  t.throws(() => machine.apply(entries.slice(1)), { instanceOf: InvariantViolation });
  machine.apply(entries.slice(0, 2));
  t.throws(() => machine.apply(entries.slice(1)), { instanceOf: InvariantViolation });
  t.throws(() => machine.apply(entries.slice(0, 1)), { instanceOf: InvariantViolation });
  t.is(machine.applied, 2);
  t.is(read(machine, { op: 'get', key: 'a' })['value'], 2);
});

test('a digest tells apart what differs in a key, a value or a rev, and nothing else', (t) => {
  const after = (...asked: Parameters<typeof apply>[1][]): string => {
    const machine = createMemoryStateMachine();
    apply(machine, ...asked);
    return machine.digest();
  };
  const base = after(put('a', 1), put('b', 1));
  t.is(after(put('a', 1), put('b', 1), { op: 'delete', key: 'x' }), base);
  t.not(after(put('b', 1), put('a', 1)), base);
  t.not(after(put('a', 1), put('b', 2)), base);
  t.not(after(put('a', 1), put('c', 1)), base);
  t.not(after(put('a', 1), put('b', 1), put('c', 1), { op: 'delete', key: 'c' }), base);
});

test('tables that no machine left so are refused', (t) => {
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
    const refused = t.throws(() => openKvStateMachine(tables, LIMITS), {
      instanceOf: StorageError,
    });
    t.is(refused?.code, 'CORRUPT');
  }
});

const LARGE = Buffer.alloc(700_000);
const get = (key: string): TestRequest => ({ op: 'get', key });

test('a txn whose results would be too large is refused, and none of it is done', (t) => {
  const machine = createMemoryStateMachine();
  apply(machine, put('large', LARGE));
  const refused = { ok: false, code: 'TOO_LARGE', outcome: 'rejected' };
  for (const steps of [
    [put('small', 1), get('large'), get('large')],
    // what it writes itself counts for the steps that could read it
    [put('new', LARGE), get('new'), get('new')],
    [{ op: 'range' }, put('new', LARGE), { op: 'range' }],
  ]) {
    t.like(apply(machine, txn([], steps))[0], refused);
  }
  t.is(machine.rev, 1);
  const fits = [txn([], [get('large'), put('b', 2)]), txn([], Array(100).fill(get('b')))];
  const other = txn([{ key: 'large', expect: { absent: true } }], [get('large'), get('large')]);
  for (const reply of apply(machine, ...fits, other)) t.like(reply, { ok: true });
});

test('a range has a thousand entries and a mebibyte at most, and says that there are more', (t) => {
  const machine = createMemoryStateMachine();
  const keys = Array.from({ length: 1500 }, (_, i) => `k${String(i).padStart(5, '0')}`);
  apply(machine, ...keys.map((key) => put(key, 1)));
  const range = (asked: object) => {
    const { entries, more } = read(machine, { op: 'range', ...asked });
    return [(entries as unknown[]).length, more];
  };
  t.deepEqual(range({}), [1000, true]);
  t.deepEqual(range({ from: `${keys[999]}\0` }), [500, false]);
  t.deepEqual(range({ limit: 1200 }), [1200, true]);
  apply(machine, ...['a', 'b', 'c', 'd'].map((key) => put(key, Buffer.alloc(400_000))));
  t.deepEqual(range({ to: 'k' }), [3, true]);
  apply(machine, put('a', Buffer.alloc(2_000_000)));
  t.deepEqual(range({}), [1, true], 'one always fits');
});

/** Revs of the changes after `since`, or the oldest that may be asked for. */
function revsSince(machine: StateMachine, since: number, limit?: number): unknown {
  const reply = read(machine, { op: 'changes', since, ...(limit && { limit }) });
  if (reply['code'] === 'COMPACTED') return { oldest: reply['oldest'] };
  return (reply['changes'] as { rev: number }[]).map(({ rev }) => rev);
}

function counting(from: number, to: number): readonly number[] {
  return Array.from({ length: to - from + 1 }, (_, i) => from + i);
}

test('exactly the promised revs can be asked for, however they were batched, from any point', (t) => {
  for (const batch of [1, 7, 64, 500]) {
    const machine = createMemoryStateMachine({ ...LIMITS, history: { revs: 100, bytes: 1 << 24 } });
    while (machine.rev < 1000) apply(machine, ...counting(1, batch).map((i) => put('k', i)));
    const { rev } = machine;
    t.deepEqual(revsSince(machine, rev - 101), { oldest: rev - 100 });
    for (const since of counting(rev - 100, rev)) {
      t.deepEqual(revsSince(machine, since, 3), counting(since + 1, Math.min(since + 3, rev)));
    }
  }
});

test('history has a limit in bytes too, and so has a reply', (t) => {
  const machine = createMemoryStateMachine({ ...LIMITS, history: { revs: 1000, bytes: 2 << 20 } });
  for (let i = 1; i <= 50; i++) apply(machine, put('k', Buffer.alloc(400_000, i)));
  const { oldest } = revsSince(machine, 0) as { oldest: number };
  t.true(oldest >= 44 && oldest < 47, `${oldest}`);
  t.deepEqual(revsSince(machine, oldest), counting(oldest + 1, oldest + 3));
  t.deepEqual(revsSince(machine, 2 ** 48), []);
});

test('history goes on over a restart, with other limits too', (t) => {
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
  t.deepEqual(revsSince(open(1000), oldest), counting(oldest + 1, 6000));
  t.deepEqual([revsSince(open(0), 5999), revsSince(open(0), 6000)], [{ oldest: 6000 }, []]);
});

/** The cluster has this history from the next entry on. */
function begin(machine: StateMachine, history: number): void {
  const configuration = { ...votersOnly([1]), version: 3, history };
  const payload = encodeConfiguration(configuration);
  machine.apply([makeEntry(machine.applied + 1, 1, 'config', payload)]);
}

test('numbers of sessions and leases are never given twice, in whatever history', (t) => {
  const machine = createMemoryStateMachine();
  t.is(openSession(machine), 1);
  begin(machine, 1000);
  const [session, lease] = [openSession(machine), grantLease(machine)];
  t.deepEqual([session, lease], [idForEntry(1000, 3), idForEntry(1000, 4)]);
  t.like(apply(machine, { ...put('a', 1), session, seq: 1, lease })[0], { ok: true });

  const given = [0, 1000, 1_000_000, 2 ** 48 - 1].flatMap((history) =>
    [1, 2, 3, 2 ** 40].map((index) => idForEntry(history, index)),
  );
  t.is(new Set(given).size, given.length);
  t.true(given.every((number) => number > 0 && number < 2 ** 48 - 1));
});

test('a first history leaves sessions as they are, another one ends them and keeps leases', (t) => {
  const tables = new MemoryTables();
  const machine = openKvStateMachine(tables, LIMITS);
  const session = openSession(machine);
  const lease = grantLease(machine);
  apply(machine, { ...put('a', 1), session, seq: 1, lease });
  begin(machine, 77);
  t.like(apply(machine, { ...put('b', 1), session, seq: 2 })[0], { ok: true });
  const young = openSession(machine);

  begin(machine, 78);
  const again = openKvStateMachine(tables, LIMITS);
  for (const one of [session, young]) {
    const write = { ...put('b', 2), session: one, seq: 3 };
    t.like(apply(again, write)[0], { code: 'SESSION_EXPIRED', outcome: 'rejected' });
  }
  t.like(apply(again, { op: 'lease.keep', lease })[0], { ok: true });
  t.like(read(again, { op: 'get', key: 'a' }), { found: true });
  t.is(openSession(again), idForEntry(78, again.applied));
  t.is(again.logTime.next, 600, 'nothing waits for the end of what has ended');
});

test('a time is the same however it was encoded, once all programs of the cluster say so', (t) => {
  const tables = new MemoryTables();
  const machine = openKvStateMachine(tables, LIMITS);
  // 1970-01-01T00:00:05Z in 32 and in 64 bits
  const [short, long] = ['d6ff00000005', 'd7ff0000000000000005'].map(
    (hex) => new Raw(Buffer.from(hex, 'hex')),
  );
  const swap = { op: 'cas', key: 'a', expect: { value: long }, value: short };
  const step = txn([{ key: 'a', expect: { value: long } }], []);
  apply(machine, put('a', short));
  t.like(apply(machine, swap, step), [{ swapped: false }, { succeeded: false }]);
  begin(machine, 77);
  t.like(apply(machine, swap, step), [{ swapped: true }, { succeeded: true }]);
  t.like(apply(openKvStateMachine(tables, LIMITS), swap), [{ swapped: true }]);
});

const EVERY_FOUR = { ...LIMITS, digestEvery: 4 };

function writes(count: number, from = 0): readonly TestRequest[] {
  return Array.from({ length: count }, (_, i) => put(`k${(from + i) % 100}`, from + i));
}

function applyAll(machine: KvStateMachine, asked: readonly TestRequest[], batch: number): void {
  for (let i = 0; i < asked.length; i += batch) {
    machine.apply(entriesAfter(machine.applied, asked.slice(i, i + batch)));
  }
}

test('digests are the same however entries are batched, and wherever the database is opened again', (t) => {
  const all = [1, 3, 7, 64].map((batch) => {
    const tables = new MemoryTables();
    const machine = openKvStateMachine(tables, EVERY_FOUR);
    applyAll(machine, writes(10), batch);
    begin(machine, 77);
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

test('a database that did one thing differently has other digests from then on', (t) => {
  const [one, other] = [createMemoryStateMachine(EVERY_FOUR), createMemoryStateMachine(EVERY_FOUR)];
  for (const machine of [one, other]) begin(machine, 77);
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

test('what a disk has lost shows in the digests when its turn comes', (t) => {
  const tables = new MemoryTables();
  const [whole, holed] = [
    createMemoryStateMachine(EVERY_FOUR),
    openKvStateMachine(tables, EVERY_FOUR),
  ];
  for (const machine of [whole, holed]) {
    begin(machine, 77);
    applyAll(machine, writes(100), 10);
  }
  t.deepEqual(holed.digests.recent, whole.digests.recent);
  const keys = tables.open('keys');
  tables.transaction(() => void keys.remove(Buffer.from('k50')));
  for (const machine of [whole, holed]) applyAll(machine, writes(12, 200), 4);
  t.notDeepEqual(holed.digests.recent.at(-1), whole.digests.recent.at(-1));
});
