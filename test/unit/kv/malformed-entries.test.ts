import test from 'ava';
import { FastPathBatch, splitRequests } from '../../../lib/protocol/client/fast-batch.ts';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import { makeEntries } from '../../../lib/raft/log/entry.ts';
import { expandApplied } from '../../../lib/storage/state-machine.ts';
import { nested } from '../../verification/fuzz/targets/network/generate-request.ts';
import {
  apply,
  createMemoryStateMachine,
  grantLease,
  openSession,
  put,
  request,
  txn,
} from './state-machine-fixture.ts';

const TOO_WIDE = 2 ** 48;

test('a retried txn gets its first reply when that holds a value of the maximum depth', (t) => {
  const machine = createMemoryStateMachine();
  const session = openSession(machine);
  apply(machine, put('deep', nested(512)));
  const write = { ...txn([], [{ op: 'range', prefix: 'deep' }]), session, seq: 1 };
  const [first, retry] = apply(machine, write, write);
  t.like(first, { ok: true, succeeded: true });
  t.is(JSON.stringify(retry), JSON.stringify(first));
});

test('a write is rejected before it is proposed if a number in it exceeds 48 bits', (t) => {
  const machine = createMemoryStateMachine();
  const [session, lease] = [openSession(machine), grantLease(machine)];
  const leased = { ...put('a', 1), lease: TOO_WIDE + lease };
  const cases = [
    [{ ...put('a', 1), session, seq: TOO_WIDE - 1 }, undefined],
    [{ ...put('a', 1), session, seq: TOO_WIDE }, 'BAD_REQUEST'],
    [{ ...put('a', 1), session: TOO_WIDE + session, seq: 1 }, 'SESSION_EXPIRED'],
    [{ op: 'session.close', session: TOO_WIDE + session }, 'SESSION_EXPIRED'],
    [{ op: 'lease.revoke', lease: TOO_WIDE + lease }, 'LEASE_EXPIRED'],
    [leased, 'LEASE_EXPIRED'],
    [txn([], [], [leased]), 'LEASE_EXPIRED'],
  ] as const;
  for (const [write, code] of cases) {
    const { frame } = request(write);
    t.is(machine.check(request(write))?.code, code);
    // The fast path skips `check`, so it must decline what `check` rejects.
    t.is(splitRequests(Buffer.from(frame), 1024)[0] instanceof FastPathBatch, code === undefined);
  }
});

test('entries with a seq beyond 48 bits are applied and leave their session usable', (t) => {
  const machine = createMemoryStateMachine();
  const session = openSession(machine);
  apply(machine, put('large', 'x'.repeat(200_000)));
  // Two such replies overflow the reply cache, which then has to evict one.
  const read = txn([], [{ op: 'get', key: 'large' }]);
  const seqs = [TOO_WIDE + 9, TOO_WIDE + 8, TOO_WIDE + 7, 1];
  const replies = apply(machine, ...seqs.map((seq) => ({ ...read, session, seq })));
  t.like(replies, [{ ok: true }, { ok: true }, { ok: true }, { ok: true }]);
});

test('an entry with a session ID beyond 48 bits does not close another session', (t) => {
  const machine = createMemoryStateMachine();
  const session = openSession(machine);
  const replies = apply(
    machine,
    { op: 'session.close', session: TOO_WIDE + session },
    { op: 'session.keep', session },
  );
  t.like(replies, [{ code: 'SESSION_EXPIRED' }, { ok: true }]);
});

test('a truncated put in the log is rejected, whether or not another entry follows it', (t) => {
  const whole = encodeRequest(1, 'put', { value: 1, key: 'k'.repeat(300) });
  for (let length = 0; length < whole.length; length += 1) {
    const cut = { payload: whole.subarray(0, length) };
    const entries = makeEntries(1, 1, 'command', [cut, { payload: whole }, cut]);
    const replies = expandApplied(createMemoryStateMachine().apply(entries)).map(
      ({ reply }) => reply,
    );
    t.like(replies, [{ code: 'BAD_REQUEST' }, { rev: 1 }, { code: 'BAD_REQUEST' }]);
  }
});
