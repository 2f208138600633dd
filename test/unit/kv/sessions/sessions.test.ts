import test from 'ava';
import { LEASE_KEYS_MAX } from '../../../../lib/kv/keys/leases.ts';
import { REPLIES_BYTES_MAX } from '../../../../lib/kv/sessions/reply-cache.ts';
import type { KvStateMachine } from '../../../../lib/kv/state-machine.ts';
import { SESSION_WINDOW } from '../../../../lib/protocol/client/request.ts';
import { enableVersion } from '../../../sim/scenarios/models/kv-driver.ts';
import {
  advanceTime,
  apply,
  createMemoryStateMachine,
  grantLease,
  LIMITS,
  openSession,
  put,
  read,
  request,
  type TestRequest,
  txn,
} from '../state-machine-fixture.ts';

/** Adds a session ID and a seq to a write. */
function inSession(session: number, seq: number, fields: TestRequest, acked?: number): TestRequest {
  return { ...fields, session, seq, ...(acked !== undefined && { acked }) };
}

const COUNT: TestRequest = { op: 'cas', key: 'n', expect: { absent: true }, value: 1 };

test('a retried write gets the same values as its first reply', (t) => {
  const machine = createMemoryStateMachine();
  const session = openSession(machine);
  apply(machine, put('a', { x: [1.5, null, Buffer.from('b')] }), put('b', 1));
  const swap = inSession(session, 1, { op: 'cas', key: 'a', expect: { absent: true }, value: 1 });
  const steps = [
    { op: 'get', key: 'a' },
    { op: 'get', key: 'b' },
  ];
  const readTxn = inSession(session, 2, txn([], steps));
  const first = apply(machine, swap, readTxn);
  t.deepEqual(apply(machine, put('a', 0), swap, readTxn).slice(1), first);
});

test(`a session caches its newest ${SESSION_WINDOW} unacknowledged replies`, (t) => {
  const machine = createMemoryStateMachine();
  const session = openSession(machine);
  for (let seq = 1; seq <= SESSION_WINDOW + 1; seq++)
    apply(machine, inSession(session, seq, COUNT));
  t.like(apply(machine, inSession(session, 1, COUNT))[0], { ok: false, outcome: 'unknown' });
  t.deepEqual(apply(machine, inSession(session, 2, COUNT)), [
    { ok: true, swapped: false, current: 1, rev: 1, index: 3 },
  ]);
});

test('a session evicts large replies at its byte limit, but keeps the newest', (t) => {
  const machine = createMemoryStateMachine();
  const session = openSession(machine);
  const bytes = REPLIES_BYTES_MAX / 2;
  apply(machine, put('n', 'x'.repeat(bytes)));
  const [one, two, three] = [1, 2, 3].map((seq) => inSession(session, seq, COUNT)) as TestRequest[];
  const [, , last] = apply(machine, one as TestRequest, two as TestRequest, three as TestRequest);
  t.like(apply(machine, two as TestRequest)[0], { ok: false, outcome: 'unknown' });
  t.deepEqual(apply(machine, three as TestRequest), [last]);
});

test('a session stays open while it is renewed, until it is closed', (t) => {
  const machine = createMemoryStateMachine();
  const session = openSession(machine, 500);
  for (let i = 0; i < 5; i++) {
    advanceTime(machine, 400);
    t.like(apply(machine, { op: 'session.keep', session })[0], { ok: true, session, ttl: 500 });
    advanceTime(machine, 400);
    t.like(
      apply(machine, inSession(session, 1, put('a', 1)))[0],
      { ok: true, rev: 1 },
      'a duplicate write renews it',
    );
  }
  t.like(apply(machine, { op: 'session.close', session })[0], { ok: true, session });
  t.like(apply(machine, { op: 'session.close', session })[0], { code: 'SESSION_EXPIRED' });
  t.is(machine.logTime.next, null, 'no deadline remains');
});

const OFFER = 2 ** 46 + 7;

test('an offered session outlives its offer, so that it cannot be opened twice', (t) => {
  const machine = enableVersion(createMemoryStateMachine(), 8);
  const open = { op: 'session.open', ttl: 1000, offer: OFFER, offeredAt: 5000 };
  const write = inSession(OFFER, 1, put('a', 1));
  t.like(apply(machine, open, write), [{ session: OFFER }, { rev: 1 }]);
  advanceTime(machine, 5999);
  t.like(apply(machine, open, write), [{ session: OFFER }, { rev: 1 }]);
  advanceTime(machine, 1100);
  t.like(apply(machine, open, write), [{ code: 'SESSION_EXPIRED' }, { code: 'SESSION_EXPIRED' }]);
});

test('a write is permanently skipped unless the one that it follows has succeeded', (t) => {
  const machine = enableVersion(createMemoryStateMachine(), 8);
  const session = openSession(machine);
  const write = (seq: number, follows?: number): TestRequest =>
    inSession(session, seq, { ...txn([], [put('a', seq)]), follows });
  const rejected = inSession(session, 5, { ...put('a', 5), lease: 99 });
  const skipped = { ok: true, skipped: true };
  t.like(apply(machine, write(2, 1), write(1), write(2, 1)), [skipped, { rev: 1 }, skipped]);
  t.like(apply(machine, write(3, 2), write(4, 1)), [skipped, { rev: 2 }]);
  t.like(apply(machine, rejected, write(6, 5)), [{ code: 'LEASE_EXPIRED' }, skipped]);
  t.like(machine.check(request(write(7, 4)), 7), { requiresVersion: 8 });
});

test('a dry run counts a write whose session or predecessor may be in progress', (t) => {
  const machine = enableVersion(createMemoryStateMachine(), 8);
  const chained = inSession(openSession(machine), 2, { ...txn([], [put('a', 1)]), follows: 1 });
  for (const write of [chained, inSession(OFFER, 1, put('a', 1))]) {
    const fork = machine.accounting.fork();
    fork.apply(request(write), true);
    t.true(fork.cost.growth > 0);
  }
});

test('the full digest includes sessions and their cached replies', (t) => {
  const [a, b] = [createMemoryStateMachine(), createMemoryStateMachine()];
  for (const machine of [a, b]) openSession(machine);
  apply(a, inSession(1, 1, { op: 'delete', key: 'x' }));
  apply(b, { op: 'delete', key: 'x' });
  t.not(a.digest(), b.digest());
});

test('only requests that start or renew a TTL need the log time to be current', (t) => {
  const machine = createMemoryStateMachine();
  const isTimed = (fields: TestRequest): boolean => machine.logTime.isTimed(request(fields));
  for (const fields of [
    { op: 'session.open' },
    { op: 'session.keep', session: 1 },
    inSession(1, 1, put('a', 1)),
    { op: 'lease.grant', ttl: 5 },
    { op: 'lease.keep', lease: 1 },
  ]) {
    t.true(isTimed(fields), fields.op);
  }
  for (const fields of [put('a', 1), { op: 'lease.revoke', lease: 1 }]) {
    t.false(isTimed(fields), fields.op);
  }
});

function leased(key: string, lease: number): TestRequest {
  return { ...put(key, 1), lease };
}

function keys(machine: KvStateMachine): readonly string[] {
  const { entries } = read(machine, { op: 'range' });
  return (entries as readonly { key: string }[]).map(({ key }) => key);
}

test('cas can attach a lease to a key, keep its lease or detach it', (t) => {
  const machine = createMemoryStateMachine();
  const [one, two] = [grantLease(machine), grantLease(machine)];
  const all = ['kept', 'moved', 'freed', 'new'];
  apply(machine, ...all.slice(0, 3).map((key) => leased(key, one)));
  const swap = (key: string, lease?: unknown): TestRequest => {
    const expect = key === 'new' ? { absent: true } : { value: 1 };
    return { op: 'cas', key, expect, value: 2, lease };
  };
  const steps = [swap('kept', 'keep'), swap('moved', two), swap('freed'), swap('new', one)];
  t.like(apply(machine, txn([], steps))[0], { results: steps.map(() => ({ swapped: true })) });
  const again = { op: 'put', key: 'kept', value: 3, lease: 'keep' };
  t.like(apply(machine, again, { ...again, key: 'free' }), [{ ok: true }, { ok: true }]);

  apply(machine, { op: 'lease.revoke', lease: one });
  t.deepEqual(keys(machine), ['free', 'freed', 'moved']);
  apply(machine, { op: 'lease.revoke', lease: two });
  t.deepEqual(keys(machine), ['free', 'freed']);
});

test('cas with an expired lease fails whether or not its condition holds', (t) => {
  const machine = createMemoryStateMachine();
  apply(machine, put('a', 1));
  for (const expect of [{ value: 1 }, { absent: true }]) {
    const swap = { op: 'cas', key: 'a', expect, value: 2, lease: 9 };
    t.like(apply(machine, swap, txn([], [put('b', 1), swap])), [
      { code: 'LEASE_EXPIRED' },
      { code: 'LEASE_EXPIRED' },
    ]);
  }
  t.deepEqual([machine.rev, keys(machine)], [1, ['a']]);
});

test(`a lease holds at most ${LEASE_KEYS_MAX} keys, which expire together`, (t) => {
  const machine = createMemoryStateMachine();
  const lease = grantLease(machine);
  for (let i = 1; i < LEASE_KEYS_MAX; i++) apply(machine, leased(`k${i}`, lease));
  const both = [leased('x', lease), leased('y', lease)];
  t.like(apply(machine, txn([], both))[0], { ok: false, code: 'TOO_LARGE' });
  t.like(apply(machine, txn([], [leased('x', lease), leased('x', lease)]))[0], { ok: true });
  t.like(apply(machine, leased('y', lease))[0], { ok: false, code: 'TOO_LARGE' });
  t.like(apply(machine, leased('k1', lease))[0], { ok: true });
  t.is(advanceTime(machine, 600).length, LEASE_KEYS_MAX);
});

test('leases beyond the limit of one clock entry expire with the next entry', (t) => {
  const machine = createMemoryStateMachine();
  for (let i = 0; i < 3; i++) {
    const lease = grantLease(machine);
    for (let j = 0; j < 600; j++) apply(machine, leased(`${i}/${j}`, lease));
  }
  t.is(advanceTime(machine, 600).length, 1200);
  t.true((machine.logTime.next ?? Number.POSITIVE_INFINITY) <= machine.logTime.now);
  t.is(advanceTime(machine, 0).length, 600);
  t.is(machine.logTime.next, null);
});

test('new sessions and leases are rejected at the limit until one is closed', (t) => {
  for (const [opening, ending, open] of [
    ['session.open', 'session.close', openSession],
    ['lease.grant', 'lease.revoke', grantLease],
  ] as const) {
    const machine = createMemoryStateMachine({ ...LIMITS, sessions: 2, leases: 2 });
    const [first] = [open(machine), open(machine)];
    const fields = request({ op: opening, ttl: 5 });
    t.like(machine.check(fields), { code: 'BUSY', outcome: 'rejected' });
    const [kind = ''] = opening.split('.');
    apply(machine, { op: ending, [kind]: first });
    t.is(machine.check(fields), null);
  }
});
