import test from 'ava';
import type { Input } from '../../../lib/raft/input.ts';
import { maxDelayMs } from '../../../lib/raft/input-priority.ts';
import { SETTINGS } from './builders.ts';
import { proposed, stableLeader, TestNode } from './test-node.ts';

const delayOf = ({ output }: TestNode, input: Input): number => maxDelayMs(output.state, input);
const read: Input = { kind: 'ReadIndexRequested', requestIds: [9] };

test('a proposal waits a tenth of a heartbeat interval, and only while entries are uncommitted', (t) => {
  const n1 = stableLeader();
  t.is(delayOf(n1, proposed([2])), 0);
  n1.propose(1);
  n1.sync();
  t.is(delayOf(n1, proposed([2])), SETTINGS.heartbeatMs / 10);
  n1.receiveAck(2);
  t.is(delayOf(n1, proposed([2])), 0);
});

test('a large proposal does not wait for the batch in flight', (t) => {
  const n1 = stableLeader();
  n1.propose(1);
  const proposals = [{ requestId: 2, payload: new Uint8Array(32 << 10) }];
  t.is(delayOf(n1, { kind: 'Proposed', proposals }), 0);
});

test('a read waits for the round in flight, unless it asks for the lease', (t) => {
  const n1 = stableLeader();
  t.is(delayOf(n1, read), 0);
  n1.read(7);
  t.is(delayOf(n1, read), Number.POSITIVE_INFINITY);
  t.is(delayOf(n1, { ...read, byLease: true }), 0);
  n1.receiveHeartbeatReply(2);
  t.is(delayOf(n1, read), 0);
});

test('a follower rejects proposals and reads without delay', (t) => {
  const n2 = new TestNode(2, { log: '1 1' });
  t.deepEqual([delayOf(n2, proposed([1])), delayOf(n2, read)], [0, 0]);
});
