import test from 'ava';
import type { Input } from '../../../lib/raft/input.ts';
import type { Entry } from '../../../lib/raft/log/entry.ts';
import type { Message } from '../../../lib/raft/message.ts';
import { entries, entryId, from } from './builders.ts';
import { leader, stableLeader, type TestNode } from './test-node.ts';

/** What a leader sends to whom, and when again (thesis §3.5, §10.2). */

/** What AppendEntries to server 2 the last turn said: `after 1: 2 3`. */
function sent(n1: TestNode): readonly string[] {
  return n1.sentTo(2).flatMap((m) => {
    if (m.kind !== 'AppendEntries') return [];
    return `after ${m.prev.index}: ${m.entries.map(({ index }) => index).join(' ') || 'nothing'}`;
  });
}

test('a new leader guesses that all have its log, learners too, and asks one thing at a time', (t) => {
  const n1 = leader({ log: '1 1 2', voters: [1, 3], learners: [2] });
  n1.propose(7);
  t.deepEqual(sent(n1), [], 'it has sent its first entry, and waits for the answer');
  n1.receiveAck(2, 4);
  t.deepEqual(sent(n1), ['after 4: 5']);
});

test('R11: commands are stored and sent in the turn in which they were proposed', (t) => {
  const n1 = stableLeader();
  const { accepted, write, messages } = n1.propose(70, 71);
  t.deepEqual(accepted, [{ requestIds: [70, 71], first: 2, term: 1 }]);
  t.is(write?.entries.length, 2);
  t.deepEqual(
    messages.map(({ to }) => to),
    [2, 3],
  );
  t.deepEqual(sent(n1), ['after 1: 2 3']);
  t.is(n1.status.commit, 1);
  n1.receiveAck(2, 3);
  t.deepEqual(sent(n1), [], 'and once');
});

test('followers that need the same entries get the very same ones: they are encoded once', (t) => {
  const [a, b] = stableLeader()
    .propose(70)
    .messages.map(({ message }) => message);
  t.true(a?.kind === 'AppendEntries' && b?.kind === 'AppendEntries' && a.entries === b.entries);
});

/** A leader with five messages of one command each for server 2, of which some are on their way. */
function streaming(settings: Record<string, number>): {
  n1: TestNode;
  isSent: readonly boolean[];
} {
  const n1 = stableLeader({ settings });
  const isSent = [1, 2, 3, 4, 5].map((requestId) => {
    n1.propose(requestId);
    return sent(n1).length > 0;
  });
  return { n1, isSent };
}

const [RECORD] = entries('1');
const BYTES = RECORD?.record.length ?? 0;

const ROOM: readonly [what: string, settings: Record<string, number>, inFlight: number][] = [
  ['as many messages', { inflightMessagesMax: 2 }, 2],
  ['as many bytes', { inflightBytesMax: 3 * BYTES }, 3],
];
for (const [what, settings, inFlight] of ROOM) {
  test(`R26 R29: a leader sends without waiting until ${what} are in flight as may be`, (t) => {
    t.deepEqual(
      streaming(settings).isSent,
      [0, 1, 2, 3, 4].map((i) => i < inFlight),
    );
  });
}

const FREED: readonly [acked: number, messages: number][] = [
  [1, 0],
  [2, 1],
  [3, 2],
  [4, 3],
];
for (const [acked, messages] of FREED) {
  test(`R29: with 2 to 4 in flight, and no more allowed, acknowledging ${acked} makes room for ${messages}`, (t) => {
    const { n1 } = streaming({ inflightMessagesMax: 3, messageBytesMax: 1 });
    n1.propose(6, 7);
    n1.receiveAck(2, acked);
    t.deepEqual(sent(n1), ['after 4: 5', 'after 5: 6', 'after 6: 7'].slice(0, messages));
  });
}

test('a backlog goes in as few messages as it takes', (t) => {
  const n1 = stableLeader({ settings: { messageBytesMax: 2 * BYTES } });
  n1.propose(1, 2, 3, 4, 5);
  t.deepEqual(sent(n1), ['after 1: 2 3', 'after 3: 4 5', 'after 5: 6']);
});

const HINTS: readonly [hint: string, after: number][] = [
  ['9/6', 9],
  ['4/4', 4],
  ['7/4', 5],
  ['10/3', 3],
  ['10/5', 7],
  ['0/0', 0],
  ['99/99', 9],
];
for (const [hint, after] of HINTS) {
  test(`R22: a leader with [1 1 1 4 4 5 5 6 6 6] that hears of ${hint} asks next after ${after}`, (t) => {
    const n1 = leader({ log: '1 1 1 4 4 5 5 6 6 6' });
    n1.receiveConflict(2, 10, hint);
    t.regex(sent(n1).join(), new RegExp(`^after ${after}: `));
  });
}

test('R21: refusals that come late take back nothing that was acknowledged', (t) => {
  const n1 = stableLeader({ log: '1 1 1 1' });
  n1.propose(1);
  n1.propose(2);
  n1.receiveConflict(2, 4, '1/1');
  t.deepEqual(sent(n1), [], 'it has acknowledged that since');
  n1.receiveConflict(2, 6, '1/1');
  t.deepEqual(sent(n1), ['after 5: 6 7'], 'something was lost on the way');
  n1.receiveConflict(2, 6, '1/1');
  t.deepEqual(sent(n1), [], 'a probe is refused at its own place only');
});

test('acknowledging what was never sent is an alarm, and counts for nothing', (t) => {
  const n1 = leader();
  t.regex(
    n1.receiveAck(2, 99).protocolErrors.join(),
    /server 2 acknowledges index 99, which was never sent/,
  );
  t.is(n1.status.commit, 0);
});

test('R23: answers to a former term are not heard, of a later one depose', (t) => {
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

test('R27: a lost acknowledgement is asked for again by an empty message after all that was sent', (t) => {
  const n1 = stableLeader();
  n1.propose(7);
  n1.sync();
  n1.after(50);
  n1.receiveHeartbeatReply(2);
  t.deepEqual(sent(n1), ['after 2: nothing']);
  t.is(n1.receiveAck(2, 2).status.commit, 2);
});

test('R27: entries that were lost are sent again when a later beat is answered without them', (t) => {
  const n1 = stableLeader();
  n1.propose(7);
  const { round } = n1;
  n1.after(49);
  n1.read(8);
  n1.receiveHeartbeatReply(2, entryId('1/1'));
  t.deepEqual(sent(n1), [], 'they may be on their way, for less than an interval');
  n1.after(31);
  n1.receiveHeartbeatReply(2, entryId('1/1'), round);
  t.deepEqual(sent(n1), [], 'an answer to an earlier beat says nothing about them');
  n1.receiveHeartbeatReply(2, entryId('1/1'));
  t.deepEqual(sent(n1), ['after 1: 2']);
});

test('mail to a server out of reach is not tried again until it gives a sign of life', (t) => {
  const n1 = stableLeader();
  n1.propose(7);
  n1.turn({ kind: 'Unreachable', peer: 2 });
  n1.propose(8);
  t.deepEqual(sent(n1), []);
  n1.after(50);
  n1.receiveHeartbeatReply(2, entryId('1/1'));
  t.deepEqual(sent(n1), ['after 1: 2 3']);
});

test('a probe that was lost is sent again where it was: nothing is certain yet', (t) => {
  const n1 = leader({ log: '1 1 1 1 1' });
  n1.turn({ kind: 'Unreachable', peer: 2 });
  n1.after(50);
  n1.receiveHeartbeatReply(2, entryId('5/1'));
  t.deepEqual(sent(n1), ['after 5: 6']);
});

function loaded(all: readonly Entry[]): Input {
  return { kind: 'EntriesLoaded', to: 2, entries: all };
}

/** A leader of eight entries with only the last few in memory, whose follower 2 lacks them all. */
function forgetfulLeader(): TestNode {
  const n1 = leader({ log: '1 1 1 1 1 1 1', tail: 2 });
  n1.receiveConflict(2, 7, '0/0');
  return n1;
}

test('what memory no longer holds is read from the disk, once, and sent when it is there', (t) => {
  const n1 = forgetfulLeader();
  t.like(n1.output.loads, [{ to: 2, from: 1 }]);
  t.deepEqual(sent(n1), []);
  t.deepEqual(n1.propose(7).loads, [], 'while it is read nothing else is asked for');
  n1.turn(loaded(entries('1 1 1')));
  t.deepEqual(sent(n1), ['after 0: 1 2 3']);
});

const OF_NO_USE: readonly [what: string, all: readonly Entry[]][] = [
  ['entries of another place', entries('1 1', 3)],
  ['entries that were replaced meanwhile', entries('9 9')],
  ['no entries', []],
];
for (const [what, all] of OF_NO_USE) {
  test(`${what} that were read back are not sent, and what is needed is read again`, (t) => {
    const n1 = forgetfulLeader();
    t.is(n1.turn(loaded(all)).loads.length, 1);
    t.deepEqual(sent(n1), []);
  });
}

test('what was read for a follower that is out of reach by now is not sent', (t) => {
  const n1 = forgetfulLeader();
  t.deepEqual(n1.turn({ kind: 'Unreachable', peer: 2 }, loaded(entries('1 1 1'))).loads, []);
  t.deepEqual(sent(n1), []);
});

test('a whole leadership in one turn leaves a true record, and says nothing', (t) => {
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
