import test from 'ava';
import { LEASE_KEYS_MAX } from '../../../lib/kv/keys/leases.ts';
import {
  apply,
  createMemoryStateMachine,
  grantLease,
  openSession,
  put,
  request,
  txn,
} from './state-machine-fixture.ts';

/** Applies one session write for each kind of error that a session can cache. */
function applyFailingWrites() {
  const machine = createMemoryStateMachine();
  const session = openSession(machine);
  const lease = grantLease(machine);
  const leased = Array.from({ length: LEASE_KEYS_MAX }, (_, i) => ({ ...put(`k${i}`, 1), lease }));
  apply(machine, put('large', Buffer.alloc(700_000)), ...leased);
  const get = { op: 'get', key: 'large' };
  const writes = [
    { ...put('a', 1), lease: 9999 },
    { ...put('a', 1), lease },
    txn([], [get, get]),
    get,
  ].map((write, i) => ({ ...write, session, seq: i + 1 }));
  return { machine, writes, replies: apply(machine, ...writes) };
}

test('cached error replies are stored with the same bytes as in older releases', (t) => {
  // Computed by commit b21ec64e from the same entries.
  const digest = '5b0e6390b66b9af072729f5c04fb874104a7fcabce3fda0a2c7bbaf0e0811bbf';
  t.is(applyFailingWrites().machine.digest(), digest);
});

test('clients get the reworded message on the first attempt and on a retry', (t) => {
  const { machine, writes, replies } = applyFailingWrites();
  t.like(replies, [
    { message: 'lease 9999 has expired or does not exist; grant a new lease' },
    { message: 'lease 2 cannot hold more than 1024 keys; use another lease for the rest' },
    { message: 'the results of this txn could exceed 1048576 bytes; read less data in one txn' },
    { message: 'get is not a write' },
  ]);
  t.deepEqual(apply(machine, ...writes), replies);
});

test('an unknown session gets the reworded message before and after it is proposed', (t) => {
  const machine = createMemoryStateMachine();
  const write = { ...put('a', 1), session: 2 ** 48, seq: 1 };
  const message = `session ${2 ** 48} has expired or does not exist; open a new session`;
  t.like(machine.check(request(write)), { message });
  t.like(apply(machine, write), [{ message }]);
});
