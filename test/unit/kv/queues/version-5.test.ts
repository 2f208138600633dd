import test from 'ava';
import type { ResultFields } from '../../../../lib/kv/operations/reads.ts';
import type { KvStateMachine } from '../../../../lib/kv/state-machine.ts';
import { amplifies } from '../../../../lib/protocol/client/amplification.ts';
import {
  advanceTime,
  apply,
  createMemoryStateMachine,
  enableVersion,
  grantLease,
  measure,
  openSession,
  put,
  read,
  request,
  type TestRequest,
  txn,
} from '../state-machine-fixture.ts';

const create = (version = 5): KvStateMachine => enableVersion(createMemoryStateMachine(), version);
const write = (machine: KvStateMachine, fields: TestRequest): ResultFields =>
  apply(machine, fields)[0] as ResultFields;
const expiredKeys = (machine: KvStateMachine, ms: number): readonly string[] =>
  advanceTime(machine, ms).map(({ key }) => key);
const expire = (key: string, ttl?: number): TestRequest => ({ op: 'expire', key, ttl });

test('each feature of version 5 is rejected and has no effect at version 4', (t) => {
  const machine = create(4);
  write(machine, put('a', 1));
  const steps = [
    expire('a', 5),
    { op: 'increment', key: 'b', ttl: 5 },
    { op: 'cas', key: 'a', expect: { created: 1 }, value: 2 },
  ];
  const guarded = txn([{ key: 'a', expect: { created: 1 } }], [put('b', 1)]);
  for (const fields of [...steps, ...steps.map((step) => txn([], [step])), guarded])
    t.regex(String(write(machine, fields)['message']), /requires cluster version 5/);
  t.is(machine.rev, 1);
});

test('a session caches a version error exactly as earlier releases do', (t) => {
  const machine = create(4);
  const fields = { ...expire('a', 5), session: openSession(machine), seq: 1 };
  t.like(machine.check(request(fields), 4), { requiresVersion: 5 });
  write(machine, fields);
  t.deepEqual(write(enableVersion(machine, 5), fields), {
    ok: false,
    code: 'BAD_REQUEST',
    message:
      'expire: this operation requires cluster version 5, but the cluster is at version 4; ' +
      'it is enabled once every node runs a release that supports it',
    outcome: 'rejected',
  });
});

test('increment applies its TTL only when it creates the key', (t) => {
  const machine = create();
  const hit = { op: 'increment', key: 'window', ttl: 1000 };
  write(machine, put('permanent', 1));
  write(machine, { ...hit, key: 'permanent' });
  t.like(write(machine, hit), { value: 1 });
  t.deepEqual(expiredKeys(machine, 900), []);
  t.like(write(machine, hit), { value: 2 });
  t.deepEqual(expiredKeys(machine, 500), ['window']);
  t.like(write(machine, hit), { value: 1 });
});

test('expire sets, replaces and clears the lifetime of a key, and keeps its value', (t) => {
  const machine = create();
  const lease = grantLease(machine, 100);
  apply(
    machine,
    put('set', 'x'),
    { ...put('cleared', 1), ttl: 100 },
    { ...put('leased', 1), lease },
  );
  t.like(write(machine, expire('missing', 100)), { found: false, rev: 3 });
  t.like(write(machine, expire('set', 100)), { found: true, rev: 4 });
  apply(machine, expire('cleared'), expire('leased', 5000));
  t.like(read(machine, { op: 'get', key: 'set' }), { value: 'x', created: 1, version: 2 });
  t.deepEqual(expiredKeys(machine, 1000), ['set']);
  t.deepEqual(expiredKeys(machine, 5000), ['leased']);
  t.like(read(machine, { op: 'range' }), { entries: [{ key: 'cleared' }] });
});

test('the condition created holds across writes, but not after the key is created again', (t) => {
  const machine = create();
  const guarded = txn([{ key: 'a', expect: { created: 1 } }], []);
  apply(machine, put('a', 1), put('a', 2));
  t.like(write(machine, guarded), { succeeded: true });
  write(machine, { op: 'delete', key: 'a' });
  t.like(write(machine, guarded), { succeeded: false });
  write(machine, put('a', 1));
  t.like(write(machine, guarded), { succeeded: false });
});

test('a txn cannot multiply a large value with expire steps', (t) => {
  const machine = create();
  write(machine, put('a', 'x'.repeat(1 << 20)));
  const steps = [put('b', 1), expire('a', 5), expire('a', 6)];
  t.like(write(machine, txn([], steps)), { code: 'TOO_LARGE' });
  t.is(machine.rev, 1);
  t.like(write(machine, txn([], steps.slice(0, 2))), { succeeded: true });
});

test('expire needs disk space for the value, but does not count against the quota', (t) => {
  const machine = create();
  // A key of 1 byte and a value of 475 bytes make a row of 500.
  for (const key of ['a', 'b', 'c']) write(machine, put(key, 'x'.repeat(472)));
  t.like(measure(machine, expire('a')), { writtenBytes: 500, growth: 0 });
  t.like(measure(machine, expire('a', 5)), { growth: 0 });
  const both = txn([], [expire('a'), expire('b')], [expire('c')]);
  t.like(measure(machine, both), { writtenBytes: 1000, growth: 0 });
  t.true(amplifies(request(both), 'high'));
  t.false(amplifies(request(txn([], [put('expire', 1)])), 'high'));
});
