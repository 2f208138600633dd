import test from 'ava';
import type { ResultFields } from '../../../../lib/kv/operations/reads.ts';
import type { KvStateMachine } from '../../../../lib/kv/state-machine.ts';
import {
  advanceTime,
  apply,
  createMemoryStateMachine,
  enableVersion,
  grantLease,
  openSession,
  put,
  request,
  type TestRequest,
  txn,
} from '../state-machine-fixture.ts';

const DAY_MS = 86_400_000;
const create = (version = 7): KvStateMachine => enableVersion(createMemoryStateMachine(), version);
const write = (machine: KvStateMachine, fields: TestRequest): ResultFields =>
  apply(machine, fields)[0] as ResultFields;
const hit = (key: string): TestRequest => ({ op: 'increment', key, ttl: 1000 });

test('increment with a TTL reports the log time that is left of the TTL or lease', (t) => {
  const machine = create();
  apply(machine, put('permanent', 1), { ...put('leased', 1), lease: grantLease(machine, 5000) });
  t.like(write(machine, hit('window')), { value: 1, remaining: 1000 });
  advanceTime(machine, 300);
  t.like(write(machine, txn([], [hit('window')])), { results: [{ value: 2, remaining: 700 }] });
  t.like(write(machine, hit('leased')), { remaining: 4700 });
  t.false('remaining' in write(machine, hit('permanent')));
  t.false('remaining' in write(machine, { op: 'increment', key: 'window' }));
  advanceTime(machine, 750);
  t.like(write(machine, hit('window')), { value: 4, remaining: 0 });
});

test('a repeated increment gets its stored result, which has no remaining before version 7', (t) => {
  const machine = create(6);
  const session = openSession(machine);
  const [before, after] = [1, 2].map((seq) => ({ ...hit('window'), session, seq }));
  t.like(write(machine, before as TestRequest), { value: 1, remaining: undefined });
  enableVersion(machine, 7);
  t.like(write(machine, after as TestRequest), { value: 2, remaining: 1000 });
  advanceTime(machine, 300);
  t.like(write(machine, before as TestRequest), { value: 1, remaining: undefined });
  t.like(write(machine, after as TestRequest), { value: 2, remaining: 1000 });
});

test('a TTL above a year requires version 7, and expires on time', (t) => {
  const [machine, ttl] = [create(6), 400 * DAY_MS];
  const steps = [
    { ...put('put', 1), ttl },
    { op: 'cas', key: 'cas', expect: { absent: true }, value: 1, ttl },
    { ...hit('counter'), ttl },
    { op: 'expire', key: 'year', ttl },
  ];
  const writes = [...steps, txn([], steps), { op: 'lease.grant', ttl }];
  t.like(write(machine, { ...put('year', 1), ttl: 365 * DAY_MS }), { ok: true });
  for (const fields of writes) {
    t.like(machine.check(request(fields), 6), { requiresVersion: 7 });
    t.like(write(machine, fields), { code: 'BAD_REQUEST' });
  }
  enableVersion(machine, 7);
  for (const fields of writes) t.like(write(machine, fields), { ok: true });
  t.is(advanceTime(machine, 399 * DAY_MS).length, 0);
  t.is(advanceTime(machine, 2 * DAY_MS).length, 4);
});
