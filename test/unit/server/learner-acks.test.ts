import test from 'ava';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Envelope } from '../../../lib/raft/message.ts';
import type { RaftStatus } from '../../../lib/raft/state/status.ts';
import { LearnerAcks } from '../../../lib/server/peers/learner-acks.ts';
import { SpaceGauges } from '../../../lib/server/service/space/gauges.ts';

function status(commit: number, voters = [1], version = 5) {
  const configuration = { ...votersOnly(voters), version };
  const configurations = [{ index: 0, configuration }];
  return { id: 2, commit, configuration, configurations } as unknown as RaftStatus;
}

const ack = (index: number): Envelope => {
  return {
    from: 2,
    to: 1,
    message: { kind: 'AppendEntriesReply', term: 1, result: 'matched', index },
  };
};

function setUp() {
  const [stateMachine, gauges] = [{ applied: 0, rev: 0 }, new SpaceGauges()];
  gauges.set({ roomAtIndex: Infinity });
  return {
    stateMachine,
    gauges,
    acks: new LearnerAcks({ stateMachine, space: { gauges } as never }),
  };
}

test('a learner acknowledges entries once it has applied those that are committed', (t) => {
  const { stateMachine, acks } = setUp();
  const vote: Envelope = {
    ...ack(0),
    message: { kind: 'RequestVoteReply', term: 1, granted: true },
  };
  t.deepEqual(acks.filter([ack(10), vote], status(10)), [vote]);
  acks.filter([ack(30)], status(20));
  t.deepEqual(acks.release(status(20)), []);
  stateMachine.applied = 10;
  t.deepEqual(acks.release(status(20)), [ack(10)]);
  stateMachine.applied = 20;
  t.deepEqual(acks.release(status(20)), [ack(30)]);
});

test('a learner without disk space acknowledges nothing, and keeps one of repeated replies', (t) => {
  const { stateMachine, gauges, acks } = setUp();
  stateMachine.applied = 10;
  gauges.set({ roomAtIndex: 9 });
  for (let i = 0; i < 100; i += 1) acks.filter([ack(10)], status(10));
  t.deepEqual(acks.release(status(10)), []);
  gauges.set({ roomAtIndex: 10 });
  t.deepEqual(acks.release(status(10)), [ack(10)]);
});

test('a voter delays nothing, not even what it kept as a learner', (t) => {
  const { acks } = setUp();
  acks.filter([ack(10)], status(10));
  t.deepEqual(acks.filter([ack(11)], status(10, [1, 2])), [ack(11)]);
  t.deepEqual(acks.release(status(10, [1, 2])), [ack(10)]);
});

test('from version 6, a learner that is not ready acknowledges at once, and again when it is', (t) => {
  const { stateMachine, gauges, acks } = setUp();
  gauges.set({ roomAtIndex: 0 });
  for (let index = 1; index <= 100; index += 1) {
    const sent = acks.filter([ack(index)], status(index, [1], 6));
    t.deepEqual(sent, [{ ...ack(index), message: { ...ack(index).message, notReady: true } }]);
  }
  stateMachine.applied = 100;
  t.deepEqual(acks.release(status(100, [1], 6)), []);
  gauges.set({ roomAtIndex: 100 });
  t.deepEqual(acks.release(status(100, [1], 6)), [ack(1), ack(100)]);
});
