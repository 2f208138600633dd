import test from 'ava';
import { SKIPPED_ROWS_MAX } from '../../../lib/kv/time/expiry-index.ts';
import { CLOCK_STEP_MS } from '../../../lib/raft/log-clock.ts';
import {
  advanceTime,
  apply,
  createMemoryStateMachine,
  grantLease,
  LIMITS,
  openSession,
} from './state-machine-fixture.ts';

test('the next expiry skips renewed leases and sessions, and the state does not change', (t) => {
  const machine = createMemoryStateMachine();
  const [lease, session] = [grantLease(machine, 5000), openSession(machine, 6000)];
  grantLease(machine, 10_000);
  const findNext = (): number => {
    const digest = machine.digest();
    machine.logTime.skipRenewed?.();
    t.is(machine.digest(), digest);
    return (machine.logTime.next as number) - CLOCK_STEP_MS;
  };
  t.is(findNext(), 5000);
  advanceTime(machine, 3000);
  apply(machine, { op: 'lease.keep', lease });
  t.is(findNext(), 6000, 'the session is next');
  apply(machine, { op: 'session.keep', session });
  t.is(findNext(), 8000, 'the renewed lease is next');
  grantLease(machine, 1000);
  t.is(machine.logTime.next, 4000 + CLOCK_STEP_MS, 'a new lease counts at once');
});

test('a node that has skipped renewed leases applies entries like one that has not', (t) => {
  const digests = [true, false].map((skips) => {
    const machine = createMemoryStateMachine();
    const lease = grantLease(machine, 5000);
    advanceTime(machine, 3000);
    apply(machine, { op: 'lease.keep', lease });
    if (skips) machine.logTime.skipRenewed?.();
    advanceTime(machine, 3000);
    return machine.digest();
  });
  t.is(digests[0], digests[1]);
});

test('the next expiry is not later than a lease behind too many renewed ones', (t) => {
  const machine = createMemoryStateMachine({ ...LIMITS, leases: 2 * SKIPPED_ROWS_MAX });
  const renewed = Array.from({ length: SKIPPED_ROWS_MAX + 1 }, () => grantLease(machine, 5000));
  grantLease(machine, 6000);
  advanceTime(machine, 3000);
  apply(machine, ...renewed.map((lease) => ({ op: 'lease.keep', lease })));
  machine.logTime.skipRenewed?.();
  t.is(machine.logTime.next, 5000 + CLOCK_STEP_MS);
});
