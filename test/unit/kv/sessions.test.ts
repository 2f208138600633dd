import test from 'ava';
import type { KvStateMachine } from '../../../lib/kv/state-machine.ts';
import { LEASE_KEYS_MAX } from '../../../lib/kv/tables/leases.ts';
import { REPLIES_BYTES_MAX, REPLIES_MAX } from '../../../lib/kv/tables/reply-cache.ts';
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
} from './state-machine-fixture.ts';

/** The same write as number `seq` of a session. */
function within(session: number, seq: number, asked: TestRequest, acked?: number): TestRequest {
  return { ...asked, session, seq, ...(acked !== undefined && { acked }) };
}

const COUNT: TestRequest = { op: 'cas', key: 'n', expect: { absent: true }, value: 1 };

test('values in a kept reply come back as they went in', (t) => {
  const machine = createMemoryStateMachine();
  const session = openSession(machine);
  apply(machine, put('a', { x: [1.5, null, Buffer.from('b')] }), put('b', 1));
  const swap = within(session, 1, { op: 'cas', key: 'a', expect: { absent: true }, value: 1 });
  const steps = [
    { op: 'get', key: 'a' },
    { op: 'get', key: 'b' },
  ];
  const look = within(session, 2, txn([], steps));
  const first = apply(machine, swap, look);
  t.deepEqual(apply(machine, put('a', 0), swap, look).slice(1), first);
});

test(`the newest ${REPLIES_MAX} replies are kept without being acknowledged`, (t) => {
  const machine = createMemoryStateMachine();
  const session = openSession(machine);
  for (let seq = 1; seq <= REPLIES_MAX + 1; seq++) apply(machine, within(session, seq, COUNT));
  t.like(apply(machine, within(session, 1, COUNT))[0], { ok: false, outcome: 'unknown' });
  t.deepEqual(apply(machine, within(session, 2, COUNT)), [
    { ok: true, swapped: false, current: 1, rev: 1, index: 3 },
  ]);
});

test('large replies are kept as far as they fit, the newest always', (t) => {
  const machine = createMemoryStateMachine();
  const session = openSession(machine);
  const bytes = REPLIES_BYTES_MAX / 2;
  apply(machine, put('n', 'x'.repeat(bytes)));
  const [one, two, three] = [1, 2, 3].map((seq) => within(session, seq, COUNT)) as TestRequest[];
  const [, , last] = apply(machine, one as TestRequest, two as TestRequest, three as TestRequest);
  t.like(apply(machine, two as TestRequest)[0], { ok: false, outcome: 'unknown' });
  t.deepEqual(apply(machine, three as TestRequest), [last]);
});

test('a session lives on by being kept, and ends by being closed', (t) => {
  const machine = createMemoryStateMachine();
  const session = openSession(machine, 500);
  for (let i = 0; i < 5; i++) {
    advanceTime(machine, 400);
    t.like(apply(machine, { op: 'session.keep', session })[0], { ok: true, session, ttl: 500 });
    advanceTime(machine, 400);
    t.like(apply(machine, within(session, 1, put('a', 1)))[0], { ok: true, rev: 1 }, 'by a repeat');
  }
  t.like(apply(machine, { op: 'session.close', session })[0], { ok: true, session });
  t.like(apply(machine, { op: 'session.close', session })[0], { code: 'SESSION_EXPIRED' });
  t.is(machine.logTime.next, null, 'nothing is left to end');
});

test('a digest tells sessions apart by what they keep', (t) => {
  const [a, b] = [createMemoryStateMachine(), createMemoryStateMachine()];
  for (const machine of [a, b]) openSession(machine);
  apply(a, within(1, 1, { op: 'delete', key: 'x' }));
  apply(b, { op: 'delete', key: 'x' });
  t.not(a.digest(), b.digest());
});

test('log time is wanted in front of what begins or prolongs a life, and of nothing else', (t) => {
  const machine = createMemoryStateMachine();
  const isTimed = (asked: TestRequest): boolean => machine.logTime.isTimed(request(asked));
  for (const asked of [
    { op: 'session.open' },
    { op: 'session.keep', session: 1 },
    within(1, 1, put('a', 1)),
    { op: 'lease.grant', ttl: 5 },
    { op: 'lease.keep', lease: 1 },
  ]) {
    t.true(isTimed(asked), asked.op);
  }
  for (const asked of [put('a', 1), { op: 'lease.revoke', lease: 1 }]) {
    t.false(isTimed(asked), asked.op);
  }
});

function leased(key: string, lease: number): TestRequest {
  return { ...put(key, 1), lease };
}

function keys(machine: KvStateMachine): readonly string[] {
  const { entries } = read(machine, { op: 'range' });
  return (entries as readonly { key: string }[]).map(({ key }) => key);
}

test('a swap puts a key under a lease, lets it keep the one that it has, or takes it away', (t) => {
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

test('a swap under a lease that has ended says so, whatever the key is', (t) => {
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

test(`a lease holds ${LEASE_KEYS_MAX} keys, so that they can all go at once`, (t) => {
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

test('what is too much for one clock entry ends with the next', (t) => {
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

test('no more sessions and leases are let in than there may be, and none is ended for another', (t) => {
  for (const [opening, ending, open] of [
    ['session.open', 'session.close', openSession],
    ['lease.grant', 'lease.revoke', grantLease],
  ] as const) {
    const machine = createMemoryStateMachine({ ...LIMITS, sessions: 2, leases: 2 });
    const [first] = [open(machine), open(machine)];
    const asked = request({ op: opening, ttl: 5 });
    t.like(machine.check(asked), { code: 'BUSY', outcome: 'rejected' });
    const [kind = ''] = opening.split('.');
    apply(machine, { op: ending, [kind]: first });
    t.is(machine.check(asked), null);
  }
});
