import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import { COUNT_STEP_KEYS, RANGE_KEYS_MAX } from '../../../lib/kv/keys/range-page.ts';
import { openDatabase } from '../../../lib/kv/open.ts';
import type { ResultFields } from '../../../lib/kv/operations/reads.ts';
import type { KvStateMachine } from '../../../lib/kv/state-machine.ts';
import { FastGetResult, FastReplyWriter } from '../../../lib/protocol/client/fast-reply.ts';
import { findOperation, takesSessionSeq } from '../../../lib/protocol/client/operations.ts';
import { decodeRequest, encodeReply, encodeRequest } from '../../../lib/protocol/client/request.ts';
import { Raw } from '../../../lib/protocol/msgpack/raw.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { encodeClock } from '../../../lib/raft/log-clock.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import {
  advanceTime,
  apply,
  createMemoryStateMachine,
  enableVersion4,
  entriesAfter,
  grantLease,
  LIMITS,
  openSession,
  put,
  read,
  request,
  type TestRequest,
  txn,
} from '../../unit/kv/state-machine-fixture.ts';

const create = (limits = LIMITS): KvStateMachine =>
  enableVersion4(createMemoryStateMachine(limits));
const write = (machine: KvStateMachine, fields: TestRequest): ResultFields =>
  apply(machine, fields)[0] as ResultFields;
const increment = (key: string, by?: unknown): TestRequest => ({ op: 'increment', key, by });
const putWithTtl = (key: string, ttl: number): TestRequest => ({ ...put(key, 1), ttl });
const raw = (hex: string): Raw => new Raw(Buffer.from(hex, 'hex'));
const expire = (machine: KvStateMachine, ms: number): readonly string[] =>
  advanceTime(machine, ms).map(({ key }) => key);
const count = (machine: KvStateMachine): unknown =>
  read(machine, { op: 'range', countOnly: true })['count'];

function numbered(length: number, build: (key: string) => TestRequest): readonly TestRequest[] {
  return Array.from({ length }, (_, i) => build(`k/${String(i).padStart(5, '0')}`));
}

async function openOnDisk(t: ExecutionContext, directory = temporaryDirectory(t)) {
  const { machine } = await openDatabase({ directory, lastLogIndex: 1e9, limits: LIMITS });
  return machine;
}

const VERSION_4_REQUESTS: readonly TestRequest[] = [
  increment('a'),
  { op: 'delete.range', prefix: 'a' },
  putWithTtl('a', 5),
  { op: 'cas', key: 'a', expect: { value: 1 }, value: 2, ttl: 5 },
  ...[increment('a'), putWithTtl('a', 5), { op: 'range', reverse: true }].map((step) =>
    txn([], [step]),
  ),
  ...['reverse', 'keysOnly', 'countOnly'].map((flag) => ({ op: 'range', [flag]: true })),
  { op: 'get', key: 'a', withTtl: true },
  { op: 'changes', since: 0, withLeases: true },
  { op: 'lease.get', lease: 1 },
  { op: 'lease.list' },
];

test('each new operation and argument is rejected and has no effect before version 4', (t) => {
  const machine = createMemoryStateMachine();
  apply(machine, put('a', 1));
  const before = machine.digest();
  for (const fields of VERSION_4_REQUESTS) {
    t.regex(machine.check(request(fields), 3)?.message ?? '', /requires cluster version 4/);
    t.is(machine.check(request(fields), 4), null);
    t.like(write(machine, fields), { ok: false });
  }
  t.is(machine.digest(), before);
});

test('txn results and changes gain their new fields only at version 4', (t) => {
  const machine = createMemoryStateMachine();
  const lease = grantLease(machine);
  const steps = txn([], [put('a', 1), { ...put('b', 1), lease }, { op: 'get', key: 'b' }]);
  const leaseInResult = () => (write(machine, steps)['results'] as ResultFields[])[2]?.['lease'];
  t.is(leaseInResult(), undefined);
  t.like(read(machine, { op: 'get', key: 'b' }), { lease });
  enableVersion4(machine);
  t.is(leaseInResult(), lease);
  const { changes, boundaries } = read(machine, { op: 'changes', since: 0 });
  const marks = (changes as ResultFields[]).map(({ continues }) => continues);
  t.deepEqual([marks, boundaries], [[undefined, undefined, true, undefined], undefined]);
  t.like(read(machine, { op: 'changes', since: 2 }), { boundaries: true });
});

test('the new names keep their custom meaning unless a request is known to be built in', (t) => {
  for (const op of ['increment', 'delete.range', 'lease.get', 'lease.list']) {
    t.is(findOperation(op), undefined);
    t.false(takesSessionSeq(op));
    const frame = encodeRequest(1, op, { history: 7 });
    const custom = decodeRequest(frame);
    t.true('args' in custom && custom.args.has('history') && custom.history === null, op);
    t.like(decodeRequest(frame, undefined, true), { history: 7 });
  }
  t.like(write(create(), { ...increment('a'), history: 7 }), { value: 1 });
});

test('increment is exact over the whole signed 64-bit range and rejects an overflow', (t) => {
  const machine = create();
  apply(machine, put('a', 2 ** 53 - 1), put('b', -(2n ** 63n) + 1n));
  t.like(write(machine, increment('a', 2)), { value: 2n ** 53n + 1n });
  t.like(write(machine, increment('a', 2n ** 63n - 2n ** 53n - 2n)), { value: 2n ** 63n - 1n });
  t.like(write(machine, increment('b', -1)), { value: -(2n ** 63n) });
  for (const fields of [increment('a'), increment('b', -1)]) {
    t.regex(String(write(machine, fields)['message']), /would overflow/);
  }
  t.is(machine.rev, 5);
});

test('increment accepts a float only if it is a safe integer, and no other type', (t) => {
  const machine = create();
  apply(machine, put('a', raw('cb4008000000000000')));
  t.like(write(machine, increment('a')), { value: 4 });
  for (const value of [1.5, '1', null, true, [1], Number.NaN, raw('cb4350000000000000')]) {
    apply(machine, put('a', value));
    t.like(write(machine, increment('a')), { code: 'BAD_REQUEST', outcome: 'rejected' });
  }
});

test('a retried increment in a session is applied once and gets the same reply', (t) => {
  const machine = create();
  const fields = { ...increment('a', 2n ** 60n), session: openSession(machine), seq: 1 };
  const [first, second] = apply(machine, fields, fields);
  t.deepEqual(second, first);
  t.like(read(machine, { op: 'get', key: 'a' }), { value: 2n ** 60n, version: 1 });
});

test('a txn has no effect if an increment fails because of an earlier step', (t) => {
  const machine = create();
  apply(machine, put('text', 'x'), put('n', 1));
  const casAtRev = (rev: number) => ({ op: 'cas', key: 'n', expect: { rev }, value: 'x' });
  const clearText = { op: 'delete.range', prefix: 't' };
  for (const steps of [
    [put('n', 'x'), increment('n')],
    [increment('n', 2n ** 62n), increment('n', 2n ** 62n)],
    [clearText, put('n', 2), casAtRev(4), increment('n')],
  ]) {
    t.like(write(machine, txn([], steps)), { code: 'BAD_REQUEST' });
    t.is(machine.rev, 2);
  }
  const steps = [clearText, casAtRev(4), increment('n'), increment('text')];
  t.like(write(machine, txn([], steps)), { ok: true, rev: 5 });
});

test('delete.range deletes up to its limit, and beyond that nothing', async (t) => {
  const machine = enableVersion4(await openOnDisk(t));
  t.teardown(() => machine.close());
  machine.apply(
    entriesAfter(
      1,
      numbered(RANGE_KEYS_MAX + 1, (key) => put(key, 1)),
    ),
  );
  const halves = [{ to: 'k/05000' }, { from: 'k/05000' }].map((range) => ({
    op: 'delete.range',
    ...range,
  }));
  for (const fields of [
    { op: 'delete.range', all: true },
    txn([], [put('a', 1), ...halves]),
    txn([], [{ op: 'range', countOnly: true }]),
  ])
    t.like(write(machine, fields), { code: 'TOO_LARGE' });
  t.is(count(machine), RANGE_KEYS_MAX + 1);
  t.like(write(machine, { op: 'delete.range', from: 'k/00001' }), { deleted: RANGE_KEYS_MAX });
  t.is(count(machine), 1);
});

test('a count in steps is exact although keys change between its steps', async (t) => {
  const machine = enableVersion4(await openOnDisk(t));
  t.teardown(() => machine.close());
  machine.apply(
    entriesAfter(
      1,
      numbered(3 * COUNT_STEP_KEYS, (key) => put(key, 1)),
    ),
  );
  await machine.applyPausedUntil;
  const fields = { op: 'range', prefix: 'k/', countOnly: true };
  const steps = machine.readInSteps(request(fields));
  t.like(steps?.next(), { done: false });
  const cursor = `k/0${COUNT_STEP_KEYS}`;
  apply(machine, ...['a', 'k/', 'k/0', 'k/00001', 'k/9', 'z'].map((key) => put(key, 2)));
  apply(machine, { op: 'delete.range', prefix: 'k/0001' }, { op: 'delete', key: cursor });
  apply(machine, putWithTtl('k/00002', 1), putWithTtl('k/03000', 1));
  t.like(steps?.next(), { done: false });
  advanceTime(machine, 1000);
  t.deepEqual(steps?.next(), { done: true, value: read(machine, fields) as never });
  t.is(machine.context.database.state.keyObservers.size, 0);
});

test('a key expires after its TTL and not before, unless a later write clears the TTL', async (t) => {
  const machine = enableVersion4(await openOnDisk(t));
  t.teardown(() => machine.close());
  const keys = ['expires', 'kept', 'counter', 'fast', 'leased', 'deleted', 'range', 'longer'];
  // These are blind writes, which the rows with a TTL must replace correctly.
  apply(machine, ...keys.map((key) => put(key, 0)));
  apply(machine, ...keys.map((key) => putWithTtl(key, 1000)));
  apply(machine, put('fast', 2), { ...put('kept', 2), lease: 'keep' }, increment('counter'));
  apply(
    machine,
    { ...put('leased', 2), lease: grantLease(machine, 9000) },
    putWithTtl('longer', 9000),
  );
  apply(machine, { op: 'delete', key: 'deleted' }, { op: 'delete.range', prefix: 'range' });
  apply(machine, put('deleted', 2), put('range', 2));
  t.deepEqual(expire(machine, 1099), []);
  t.deepEqual(expire(machine, 1), ['counter', 'expires', 'kept']);
  t.deepEqual(expire(machine, 9000), ['leased', 'longer']);
  t.is(machine.logTime.next, null);
  t.like(read(machine, { op: 'get', key: 'fast' }), { version: 3, lease: undefined });
});

test('rewriting a key with a TTL leaves one deadline and no lease', (t) => {
  const machine = create();
  for (let i = 0; i < 50; i += 1) {
    apply(machine, putWithTtl('a', 1000));
    advanceTime(machine, 10);
  }
  t.is([...machine.context.database.deadlines.rows()].length, 1);
  t.deepEqual([machine.sizes.leases, machine.logTime.next], [0, 1590]);
});

test('a mass expiry is spread over entries and batches, and does not delay a lease', (t) => {
  const machine = create();
  apply(machine, ...numbered(3000, (key) => putWithTtl(key, 10)));
  apply(machine, { ...put('lock', 1), lease: grantLease(machine, 500) });
  const ticks = [1, 2, 3, 4].map((i) =>
    makeEntry(machine.applied + i, 1, 'clock', encodeClock(1000)),
  );
  const [first, ...others] = machine.apply(ticks, { maxChanges: 1000, isTimeUp: () => false });
  t.deepEqual([first?.changes[0]?.key, first?.changes.length, others], ['lock', 1023, []]);
  t.is(machine.applied, first?.index as number);
  t.true((machine.logTime.next as number) <= machine.logTime.now);
  machine.apply(ticks.slice(1));
  t.deepEqual([count(machine), machine.logTime.next], [0, null]);
});

test('a database of the previous format gains TTLs that survive a restart and a snapshot', async (t) => {
  const root = temporaryDirectory(t);
  execFileSync('tar', ['-xzf', 'test/fixtures/database-4.tar.gz', '-C', root]);
  const upgraded = enableVersion4(await openOnDisk(t, join(root, 'db')));
  apply(upgraded, txn([], [putWithTtl('a', 1000), putWithTtl('c', 1000)]));
  await upgraded.close();
  const [restarted, restored] = [await openOnDisk(t, join(root, 'db')), await openOnDisk(t)];
  const chunks: Buffer[] = [];
  await restarted.copy(async (bytes) => void chunks.push(Buffer.from(bytes)));
  await restored.install(Readable.from(chunks));
  for (const machine of [restarted, restored]) {
    apply(machine, put('c', 2));
    t.deepEqual(expire(machine, 1100), ['a']);
    const { changes } = read(machine, { op: 'changes', since: 5, limit: 2 });
    t.deepEqual(changes, [
      { rev: 6, key: 'c', value: 6 },
      { rev: 7, key: 'a', value: 1, continues: true },
    ]);
    await machine.close();
  }
});

test('the digests of two databases differ if only a TTL differs', (t) => {
  const [one, other] = [1000, 2000].map((ttl) => {
    const machine = create();
    apply(machine, putWithTtl('a', ttl));
    return { whole: machine.digest(), running: machine.context.database.state.changeLog.sum };
  });
  t.not(one?.whole, other?.whole);
  t.not(one?.running, other?.running);
});

test('a write is timed exactly if it or one of its steps has a TTL', (t) => {
  const { isTimed } = create().logTime;
  const requests = [
    putWithTtl('a', 5),
    txn([], [], [putWithTtl('a', 5)]),
    txn([], [put('ttl', 1)]),
  ];
  t.deepEqual(
    requests.map((fields) => isTimed(request(fields))),
    [true, true, false],
  );
});

test('remaining counts the real time since log time last advanced', (t) => {
  const machine = create();
  const lease = grantLease(machine, 5000);
  apply(machine, putWithTtl('a', 2000));
  advanceTime(machine, 1000);
  machine.logTime.setLagSource?.(() => 1500);
  t.like(read(machine, { op: 'lease.get', lease }), { ttl: 5000, remaining: 2500, keys: [] });
  t.like(read(machine, { op: 'get', key: 'a', withTtl: true }), { remaining: 0 });
  t.like(read(machine, { op: 'lease.get', lease: 2 ** 48 + lease }), { code: 'LEASE_EXPIRED' });
  t.like(read(machine, { op: 'lease.list', from: lease + 1 }), { leases: [], more: false });
});

test('the fast path reports the lease of a key with the same bytes as the general path', (t) => {
  const machine = create();
  apply(machine, { ...put('leased', 1), lease: grantLease(machine) }, putWithTtl('ttl', 5));
  const [found, writer] = [new FastGetResult(), new FastReplyWriter()];
  for (const key of ['leased', 'ttl']) {
    machine.keys.find(Buffer.from(key), found);
    writer.writeFound(1, found, machine.rev);
    t.deepEqual(writer.flush(), encodeReply(1, machine.read(request({ op: 'get', key }))));
  }
});

test('changes marks an entry across pages, and only for keys with the prefix', (t) => {
  const machine = create();
  apply(
    machine,
    txn(
      [],
      ['a1', 'b1', 'a2', 'b2'].map((key) => put(key, 1)),
    ),
  );
  apply(machine, txn([], [put('b3', 1), put('a3', 1)]));
  const marks = (args: object): readonly string[] =>
    (read(machine, { op: 'changes', since: 0, ...args })['changes'] as ResultFields[]).map(
      ({ key, continues }) => `${key}${continues ? '+' : ''}`,
    );
  t.deepEqual(marks({}), ['a1+', 'b1+', 'a2+', 'b2', 'b3+', 'a3']);
  t.deepEqual(marks({ prefix: 'a' }), ['a1+', 'a2', 'a3']);
  t.deepEqual(marks({ prefix: 'a', limit: 1 }), ['a1+']);
  t.deepEqual(marks({ prefix: 'a', since: 1, limit: 1 }), ['a2']);
});

test('an entry whose first changes were trimmed counts as compacted', (t) => {
  const machine = create({ ...LIMITS, history: { revs: 3, bytes: 1 << 20 } });
  apply(
    machine,
    txn(
      [],
      numbered(4, (key) => put(key, 1)),
    ),
  );
  t.like(read(machine, { op: 'changes', since: 2 }), { code: 'COMPACTED', oldest: 4 });
  apply(machine, put('a', 1));
  t.like(read(machine, { op: 'changes', since: 3 }), { code: 'COMPACTED', oldest: 4 });
  t.like(read(machine, { op: 'changes', since: 4 }), { changes: [{ key: 'a' }] });
});
