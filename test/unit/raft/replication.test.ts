import test from 'ava';
import type { Input } from '../../../lib/raft/input.ts';
import type { Entry } from '../../../lib/raft/log/entry.ts';
import type { Message } from '../../../lib/raft/message.ts';
import { entries, entryId, from } from './builders.ts';
import { leader, stableLeader, type TestNode } from './test-node.ts';

/** Tests of replication, flow control and retransmission (thesis §3.5, §10.2). */

/** Formats the last turn's AppendEntries messages to node 2, such as `after 1: 2 3`. */
function sentAppends(n1: TestNode): readonly string[] {
  return n1.sentTo(2).flatMap((m) => {
    if (m.kind !== 'AppendEntries') return [];
    return `after ${m.prev.index}: ${m.entries.map(({ index }) => index).join(' ') || 'nothing'}`;
  });
}

test('a new leader probes each follower, including learners, with one message at a time', (t) => {
  const n1 = leader({ log: '1 1 2', voters: [1, 3], learners: [2] });
  n1.propose(7);
  t.deepEqual(sentAppends(n1), [], 'the first probe has not been answered yet');
  n1.receiveAck(2, 4);
  t.deepEqual(sentAppends(n1), ['after 4: 5']);
});

test('a leader writes and sends commands in the turn in which they are proposed', (t) => {
  const n1 = stableLeader();
  const { accepted, write, messages } = n1.propose(70, 71);
  t.deepEqual(accepted, [{ requestIds: [70, 71], first: 2, term: 1 }]);
  t.is(write?.entries.length, 2);
  t.deepEqual(
    messages.map(({ to }) => to),
    [2, 3],
  );
  t.deepEqual(sentAppends(n1), ['after 1: 2 3']);
  t.is(n1.status.commit, 1);
  n1.receiveAck(2, 3);
  t.deepEqual(sentAppends(n1), [], 'the entries are sent only once');
});

test('followers that need the same entries share one array, so it is encoded once', (t) => {
  const [a, b] = stableLeader()
    .propose(70)
    .messages.map(({ message }) => message);
  t.true(a?.kind === 'AppendEntries' && b?.kind === 'AppendEntries' && a.entries === b.entries);
});

/** Proposes five commands in separate turns and reports which were sent to node 2 immediately. */
function proposeInSeparateTurns(settings: Record<string, number>): {
  n1: TestNode;
  isSent: readonly boolean[];
} {
  const n1 = stableLeader({ settings });
  const isSent = [1, 2, 3, 4, 5].map((requestId) => {
    n1.propose(requestId);
    return sentAppends(n1).length > 0;
  });
  return { n1, isSent };
}

const [SAMPLE_ENTRY] = entries('1');
const RECORD_BYTES = SAMPLE_ENTRY?.record.length ?? 0;

const LIMITS: readonly [description: string, settings: Record<string, number>, inFlight: number][] =
  [
    ['message limit', { inflightMessagesMax: 2 }, 2],
    ['byte limit', { inflightBytesMax: 3 * RECORD_BYTES }, 3],
  ];
for (const [description, settings, inFlight] of LIMITS) {
  test(`a leader pipelines entries until it reaches the in-flight ${description}`, (t) => {
    t.deepEqual(
      proposeInSeparateTurns(settings).isSent,
      [0, 1, 2, 3, 4].map((i) => i < inFlight),
    );
  });
}

const SENDS_AFTER_ACK: readonly [acked: number, messages: number][] = [
  [1, 0],
  [2, 1],
  [3, 2],
  [4, 3],
];
for (const [acked, messages] of SENDS_AFTER_ACK) {
  test(`with entries 2 to 4 in flight at the limit, acknowledging index ${acked} lets the leader send ${messages} more`, (t) => {
    const { n1 } = proposeInSeparateTurns({ inflightMessagesMax: 3, messageBytesMax: 1 });
    n1.propose(6, 7);
    n1.receiveAck(2, acked);
    t.deepEqual(sentAppends(n1), ['after 4: 5', 'after 5: 6', 'after 6: 7'].slice(0, messages));
  });
}

test('a leader sends a backlog in as few messages as the size limit allows', (t) => {
  const n1 = stableLeader({ settings: { messageBytesMax: 2 * RECORD_BYTES } });
  n1.propose(1, 2, 3, 4, 5);
  t.deepEqual(sentAppends(n1), ['after 1: 2 3', 'after 3: 4 5', 'after 5: 6']);
});

const HINTS: readonly [hint: string, prevIndex: number][] = [
  ['9/6', 9],
  ['4/4', 4],
  ['7/4', 5],
  ['10/3', 3],
  ['10/5', 7],
  ['0/0', 0],
  ['99/99', 9],
];
for (const [hint, prevIndex] of HINTS) {
  test(`a leader with [1 1 1 4 4 5 5 6 6 6] probes after index ${prevIndex} given the hint ${hint}`, (t) => {
    const n1 = leader({ log: '1 1 1 4 4 5 5 6 6 6' });
    n1.receiveConflict(2, 10, hint);
    t.regex(sentAppends(n1).join(), new RegExp(`^after ${prevIndex}: `));
  });
}

test('a leader ignores stale rejections', (t) => {
  const n1 = stableLeader({ log: '1 1 1 1' });
  n1.propose(1);
  n1.propose(2);
  n1.receiveConflict(2, 4, '1/1');
  t.deepEqual(sentAppends(n1), [], 'that index has been acknowledged since');
  n1.receiveConflict(2, 6, '1/1');
  t.deepEqual(sentAppends(n1), ['after 5: 6 7'], 'a message was lost');
  n1.receiveConflict(2, 6, '1/1');
  t.deepEqual(sentAppends(n1), [], 'the rejection does not answer the current probe');
});

test('an acknowledgement of an unsent index is a protocol error and commits nothing', (t) => {
  const n1 = leader();
  t.regex(
    n1.receiveAck(2, 99).protocolErrors.join(),
    /node 2 acknowledged index 99, which was never sent/,
  );
  t.is(n1.status.commit, 0);
});

test('a leader ignores replies from an earlier term and steps down on replies from a later one', (t) => {
  for (const reply of [
    { kind: 'AppendEntriesReply', result: 'matched', index: 2 },
    { kind: 'AppendEntriesReply', result: 'conflict', rejected: 2, hint: entryId('0/0') },
    { kind: 'HeartbeatReply', round: 1, last: entryId('1/1') },
    { kind: 'RequestVoteReply', granted: false },
    { kind: 'PreVoteReply', granted: false },
  ] as const) {
    const n1 = leader({ log: '1 1' });
    const { status } = n1;
    t.deepEqual(n1.repliesTo(2, { ...reply, term: 1 } as Message), [], reply.kind);
    t.is(n1.status, status);
    t.like(n1.receive(2, { ...reply, term: 3 } as Message).status, { role: 'follower', term: 3 });
  }
});

test('a leader recovers a lost acknowledgement with an empty AppendEntries', (t) => {
  const n1 = stableLeader();
  n1.propose(7);
  n1.sync();
  n1.after(50);
  n1.receiveHeartbeatReply(2);
  t.deepEqual(sentAppends(n1), ['after 2: nothing']);
  t.is(n1.receiveAck(2, 2).status.commit, 2);
});

test('a leader resends entries that are missing from the reply to a later heartbeat', (t) => {
  const n1 = stableLeader();
  n1.propose(7);
  const { round } = n1;
  n1.after(49);
  n1.read(8);
  n1.receiveHeartbeatReply(2, entryId('1/1'));
  t.deepEqual(sentAppends(n1), [], 'the entries may still be in flight within one interval');
  n1.after(31);
  n1.receiveHeartbeatReply(2, entryId('1/1'), round);
  t.deepEqual(sentAppends(n1), [], 'a reply to an earlier heartbeat proves nothing');
  n1.receiveHeartbeatReply(2, entryId('1/1'));
  t.deepEqual(sentAppends(n1), ['after 1: 2']);
});

test('a leader pauses replication to an unreachable follower until it replies to a heartbeat', (t) => {
  const n1 = stableLeader();
  n1.propose(7);
  n1.turn({ kind: 'Unreachable', peer: 2 });
  n1.propose(8);
  t.deepEqual(sentAppends(n1), []);
  n1.after(50);
  n1.receiveHeartbeatReply(2, entryId('1/1'));
  t.deepEqual(sentAppends(n1), ['after 1: 2 3']);
});

test('a leader repeats a lost probe at the same index', (t) => {
  const n1 = leader({ log: '1 1 1 1 1' });
  n1.turn({ kind: 'Unreachable', peer: 2 });
  n1.after(50);
  n1.receiveHeartbeatReply(2, entryId('5/1'));
  t.deepEqual(sentAppends(n1), ['after 5: 6']);
});

function loaded(loadedEntries: readonly Entry[]): Input {
  return { kind: 'EntriesLoaded', to: 2, entries: loadedEntries };
}

/** Creates a leader with eight entries, only the last few cached, and an empty follower 2. */
function leaderWithUncachedLog(): TestNode {
  const n1 = leader({ log: '1 1 1 1 1 1 1', tail: 2 });
  n1.receiveConflict(2, 7, '0/0');
  return n1;
}

test('a leader loads uncached entries from disk once and then sends them', (t) => {
  const n1 = leaderWithUncachedLog();
  t.like(n1.output.loads, [{ to: 2, from: 1 }]);
  t.deepEqual(sentAppends(n1), []);
  t.deepEqual(n1.propose(7).loads, [], 'no second load starts while one is in progress');
  n1.turn(loaded(entries('1 1 1')));
  t.deepEqual(sentAppends(n1), ['after 0: 1 2 3']);
});

const STALE_LOADS: readonly [description: string, loadedEntries: readonly Entry[]][] = [
  ['starts at the wrong index', entries('1 1', 3)],
  ['has overwritten entries', entries('9 9')],
  ['is empty', []],
];
for (const [description, loadedEntries] of STALE_LOADS) {
  test(`a leader discards and repeats a load that ${description}`, (t) => {
    const n1 = leaderWithUncachedLog();
    t.is(n1.turn(loaded(loadedEntries)).loads.length, 1);
    t.deepEqual(sentAppends(n1), []);
  });
}

test('a leader does not send loaded entries to a follower that has become unreachable', (t) => {
  const n1 = leaderWithUncachedLog();
  t.deepEqual(n1.turn({ kind: 'Unreachable', peer: 2 }, loaded(entries('1 1 1'))).loads, []);
  t.deepEqual(sentAppends(n1), []);
});

test('a node that is elected and deposed in one turn persists its no-op entry and the new term, and sends nothing', (t) => {
  const n1 = leader();
  n1.after(600);
  n1.campaign();
  n1.sync();
  const { status, write, messages } = n1.turn(
    from(2, { kind: 'RequestVoteReply', term: 2, granted: true }),
    from(2, { kind: 'HeartbeatReply', term: 4, round: 0, last: entryId('0/0') }),
  );
  t.like(status, { role: 'follower', term: 4 });
  t.deepEqual(write?.hard, { term: 4, vote: null });
  t.is(n1.log, '1 2');
  t.deepEqual(messages, []);
});
