import test from 'ava';
import type { Message } from '../../../lib/raft/message.ts';
import type { RoleName } from '../../../lib/raft/state/status.ts';
import type { NodeId, Term } from '../../../lib/raft/types.ts';
import { append, entryId, from, heartbeat } from './builders.ts';
import { snapshot } from './snapshot-fixture.ts';
import { leader, TestNode } from './test-node.ts';

/** Pre-votes, votes, and what becomes of terms (thesis §3.4, §9.6). */

const NOWHERE = entryId('0/0');
const FIVE: readonly NodeId[] = [1, 2, 3, 4, 5];

const requestVote = (term: Term, last = '0/0'): Message => {
  return { kind: 'RequestVote', term, last: entryId(last) };
};
const preVote = (term: Term, last = '0/0'): Message => {
  return { kind: 'PreVote', term, last: entryId(last) };
};
const voted = (term: Term, granted = true): Message => {
  return { kind: 'RequestVoteReply', term, granted };
};
const preVoted = (term: Term, granted = true): Message => {
  return { kind: 'PreVoteReply', term, granted };
};

/** A server that has stood in its next term, and has its own vote on disk. */
function candidate(voters: readonly NodeId[]): TestNode {
  const n1 = new TestNode(1, { voters });
  n1.campaign();
  n1.sync();
  return n1;
}

test('E30: a vote counts once, however often it comes, and that of a stranger never', (t) => {
  const n1 = candidate(FIVE);
  n1.receive(2, voted(1), voted(1), voted(1));
  n1.receive(8, voted(1));
  t.is(n1.receive(9, voted(1)).status.role, 'candidate');
});

test("E19: a candidate's own vote counts when it is on disk, like anybody's", (t) => {
  const n1 = new TestNode(1);
  const { messages, messagesAfterSync } = n1.campaign();
  t.is(messages.length, 0, 'nobody is asked before that');
  t.is(messagesAfterSync.length, 2);
  t.is(n1.receive(2, voted(1)).status.role, 'candidate', 'one of three, so far');
  t.is(n1.sync().status.role, 'leader');

  const alone = new TestNode(1, { voters: [1] });
  t.is(alone.timeout().status.role, 'candidate');
  t.like(alone.sync().status, { role: 'leader', commit: 0 });
  t.is(alone.sync().status.commit, 1);
});

test('E18 E25: a vote that reaches its disk late counts for nothing once the candidate has given way', (t) => {
  const n1 = new TestNode(1, { voters: [1], learners: [2] });
  n1.timeout();
  n1.receive(2, append(1, '0/0', '1'));
  t.like(n1.sync().status, { role: 'follower', leader: 2 });
});

test('E26 E29: votes of a term that is over do not count, nor do pre-votes', (t) => {
  const n1 = new TestNode(1);
  n1.campaign();
  n1.campaign();
  n1.sync();
  t.is(n1.status.term, 2);
  t.is(n1.receive(2, voted(1), preVoted(2)).status.role, 'candidate');
});

const CHOICES: readonly [vote: NodeId | null, candidate: NodeId, granted: boolean][] = [
  [null, 2, true],
  [null, 3, true],
  [2, 2, true],
  [3, 3, true],
  [2, 3, false],
  [3, 2, false],
];
for (const [vote, candidate, granted] of CHOICES) {
  const does = granted ? 'votes' : 'does not vote';
  test(`E10: who voted for ${vote ?? 'nobody'} in a term ${does} for ${candidate} in it`, (t) => {
    const n1 = new TestNode(1, { term: 1, vote });
    t.like(n1.repliesTo(candidate, requestVote(1)), [{ term: 1, granted }]);
    t.is(n1.output.write !== null, granted && vote === null, 'the same vote is not written twice');
    t.is(n1.vote, vote ?? candidate);
  });
}

const ENDS: readonly [log: string, last: string, granted: boolean][] = [
  ['1', '1/1', true],
  ['1', '2/1', true],
  ['1 1', '1/1', false],
  ['1 1', '1/2', true],
  ['2', '1/1', false],
  ['2', '2/1', false],
  ['', '0/0', true],
  ['1', '0/0', false],
];
for (const [log, last, granted] of ENDS) {
  const does = granted ? 'votes' : 'does not vote';
  test(`E14: a voter with [${log}] ${does} for a log that ends at ${last}`, (t) => {
    for (const asked of [requestVote(3, last), preVote(3, last)]) {
      t.like(new TestNode(1, { log, term: 2 }).repliesTo(2, asked), [{ granted }]);
    }
  });
}

test('E27 E28: whoever gives way in its own term keeps its vote; in a newer one it has another', (t) => {
  const n1 = new TestNode(1);
  n1.campaign();
  n1.receive(2, append(1, '0/0', '1'));
  t.like(n1.repliesTo(3, requestVote(1, '5/1')), [{ granted: false }]);
  const n2 = new TestNode(2, { log: '1' });
  n2.receive(1, requestVote(2, '2/1'));
  n2.timeout();
  n2.receive(1, append(2, '2/1', '2'));
  t.like(n2.repliesTo(3, requestVote(2, '5/1')), [{ granted: false }], 'it asked for pre-votes');
  t.is(n2.receive(1, append(3, '1/1', '3')).write?.hard?.vote, null);
});

test('who grants a vote waits for its candidate to win, who refuses one does not', (t) => {
  const n1 = new TestNode(1, { log: '1 1' });
  const { wakeAt } = n1.output;
  t.is(n1.after(wakeAt - 1, from(2, requestVote(7))).wakeAt, wakeAt);
  t.true(n1.receive(2, requestVote(7, '2/1')).wakeAt >= n1.now + 300);
});

test('Q07: who is no voter in its own configuration follows and votes, but never stands', (t) => {
  const n2 = new TestNode(2, { voters: [1, 3] });
  t.like(n2.receive(1, append(1, '0/0', '1')).status, { role: 'follower', leader: 1 });
  for (let i = 0; i < 5; i += 1) t.deepEqual(n2.timeout().messages, []);
  t.like(n2.repliesTo(3, requestVote(2, '1/1')), [{ granted: true }]);
});

test('E23 M29: a learner never stands, and votes when asked: its configuration may be old', (t) => {
  const n4 = new TestNode(4, { learners: [4] });
  for (let i = 0; i < 4; i += 1) t.deepEqual(n4.timeout().messages, []);
  t.is(n4.status.role, 'follower');
  t.like(n4.repliesTo(1, requestVote(1)), [{ granted: true }]);
});

test('E13: election timeouts are spread over their range, so that servers rarely wake together', (t) => {
  const waits = Array.from({ length: 5000 }, (_, seed) => {
    return new TestNode(1, { seed: seed + 1 }).output.wakeAt;
  });
  const tenths = waits.map((ms) => Math.floor((ms - 300) / 30));
  for (let tenth = 0; tenth < 10; tenth += 1) {
    const part = tenths.filter((one) => one === tenth).length;
    t.true(part > 400 && part < 600, `${part} of 5000 wait for ${tenth} tenths of it`);
  }
  t.true(tenths.every((tenth) => tenth >= 0 && tenth < 10));
  let collisions = 0;
  for (let i = 0; i < tenths.length; i += 5) {
    const [first, second] = tenths.slice(i, i + 5).sort((a, b) => a - b);
    if (first === second) collisions += 1;
  }
  t.true(collisions < 300, `${collisions} of 1000 times the first two of five are that close`);
});

test('Q15: whoever asks for pre-votes, again and again and in whatever term, moves nobody', (t) => {
  const n2 = new TestNode(2);
  n2.receive(1, append(1, '0/0', '1'));
  for (const one of [leader(), n2]) {
    const { status, wakeAt } = one.output;
    for (let i = 1; i <= 50; i += 1) {
      t.is(one.receive(9, preVote(1000 * i, '99/999')).write, null);
    }
    t.is(one.status, status);
    t.is(one.output.wakeAt, wakeAt);
  }
});

test('a grant in advance carries the term that was asked for, a refusal our own', (t) => {
  for (const [term, reply] of [
    [9, { term: 9, granted: true }],
    [2, { term: 2, granted: false }],
    [1, { term: 2, granted: false }],
  ] as const) {
    t.like(new TestNode(1, { term: 2 }).repliesTo(2, preVote(term, '9/8')), [reply]);
  }
});

test('who is refused with a newer term takes it, and asks again from there', (t) => {
  const n1 = new TestNode(1, { log: '1 1 1' });
  n1.timeout();
  t.like(n1.receive(2, preVoted(5, false)).status, { term: 5, role: 'follower' });
  t.like(n1.timeout().messages[0]?.message, { kind: 'PreVote', term: 6 });
});

test('a server that a majority would not have follows again, and asks anew after another timeout', (t) => {
  const n1 = new TestNode(1);
  n1.timeout();
  n1.receive(2, preVoted(0, false));
  t.like(n1.receive(3, preVoted(0, false)).status, { role: 'follower', leader: null, term: 0 });
  for (let i = 0; i < 3; i += 1)
    t.like(n1.timeout().messages[0]?.message, { kind: 'PreVote', term: 1 });
  t.is(n1.status.term, 0);
});

test('of two who ask at the same time the one with the lower id goes on, or they would split the vote', (t) => {
  for (const [id, rival, role] of [
    [2, 1, 'follower'],
    [2, 3, 'precandidate'],
    [2, 9, 'precandidate'],
  ] as const) {
    const n2 = new TestNode(id);
    n2.timeout();
    t.like(n2.repliesTo(rival, preVote(1, '0/0')), [{ granted: true }]);
    t.is(n2.status.role, role);
  }
});

test('votes may take as long as the disk does before they are asked for, and longer after each election in vain', (t) => {
  const n1 = new TestNode(1);
  n1.campaign();
  n1.after(290);
  n1.sync();
  t.true(n1.output.wakeAt - n1.now >= 300);
  for (const patience of [2, 3, 4, 4]) {
    n1.campaign();
    const ms = n1.output.wakeAt - n1.now;
    t.true(ms >= 300 * patience && ms <= 600 * patience);
  }
});

test('E17 Q02: who hears a leader takes no notice of a candidate, for the shortest election timeout', (t) => {
  const n1 = new TestNode(1, { term: 1 });
  n1.receive(3, heartbeat(1, 1));
  const ignored = n1.after(299, from(2, requestVote(2)));
  t.deepEqual([ignored.messages, ignored.messagesAfterSync, ignored.write], [[], [], null]);
  n1.after(1);
  t.like(n1.repliesTo(2, requestVote(2)), [{ granted: true, term: 2 }]);
});

test('the leader itself may ask those who hear it: it has restarted', (t) => {
  const n1 = new TestNode(1, { term: 1 });
  n1.receive(3, heartbeat(1, 1));
  t.like(n1.repliesTo(3, preVote(2)), [{ granted: true }]);
  t.like(n1.repliesTo(3, requestVote(2)), [{ granted: true }]);
});

test('a leader votes for nobody', (t) => {
  const n1 = leader();
  t.like(n1.repliesTo(2, preVote(9, '9/8')), [{ granted: false, term: 1 }]);
  t.deepEqual(n1.repliesTo(2, requestVote(9, '9/8')), []);
  t.like(n1.status, { role: 'leader', term: 1 });
});

const ASKED: readonly [log: string, term: Term, end: string][] = [
  ['1', 2, '1/1'],
  ['1 2', 3, '2/2'],
  ['1 1 4', 6, '3/4'],
];
for (const [log, term, end] of ASKED) {
  test(`E15: who was sent [${log}] asks to be voted for in term ${term}, with a log that ends at ${end}`, (t) => {
    const n1 = new TestNode(1);
    n1.receive(2, append(term - 1, '0/0', log));
    n1.campaign();
    t.like(n1.sentTo(2), [{ kind: 'RequestVote', term, last: entryId(end) }]);
  });
}

/** Server 1 in `role`, after a log of `log`; a candidate or leader is in the next term. */
function inRole(role: RoleName, log = ''): TestNode {
  if (role === 'leader') return leader({ log });
  const n1 = new TestNode(1, { log });
  if (role === 'precandidate') n1.timeout();
  if (role === 'candidate') n1.campaign();
  return n1;
}

const ROLES: readonly RoleName[] = ['follower', 'precandidate', 'candidate', 'leader'];

for (const role of ROLES) {
  test(`E05 E11: a ${role} follows whoever leads a newer term, or its own if it does not lead`, (t) => {
    for (const term of role === 'leader' ? [2, 7] : [1, 2, 7]) {
      const n1 = inRole(role);
      const isNews = n1.status.term < term;
      const { write, messages, status } = n1.receive(2, append(term, '0/0', '1'));
      t.like(status, { role: 'follower', leader: 2, term });
      t.is(write?.hard?.term, isNews ? term : undefined);
      t.deepEqual(messages, [], 'nothing is said that does not wait for the write');
    }
  });
}

/** All but the refusal of a pre-vote: it is of the voter's own term, which may be behind. */
const OLD: readonly Message[] = [
  preVote(1),
  preVoted(1),
  requestVote(1),
  voted(1),
  append(1, '0/0', '1 1', 2),
  heartbeat(1, 9, '1/1'),
  { kind: 'AppendEntriesReply', term: 1, result: 'matched', index: 1 },
  { kind: 'AppendEntriesReply', term: 1, result: 'conflict', rejected: 1, hint: NOWHERE },
  { kind: 'HeartbeatReply', term: 1, round: 1, last: NOWHERE },
  { kind: 'InstallSnapshot', term: 1, snapshot: snapshot('9/1'), offset: 0, chunk: Buffer.of(1) },
];
for (const role of ROLES) {
  test(`E06: a ${role} makes nothing of messages of a former term, and answers with its own`, (t) => {
    for (const message of OLD) {
      const n1 = inRole(role, '2');
      const { status } = n1;
      const { write, snapshotActions, messages, messagesAfterSync, wakeAt } = n1.receive(
        2,
        message,
      );
      t.deepEqual([write, snapshotActions], [null, []], message.kind);
      t.is(n1.status, status, message.kind);
      t.true(wakeAt > n1.now);
      const said = [...messages, ...messagesAfterSync];
      t.true(said.length <= 1 && said.every((mail) => mail.message.term === status.term));
    }
  });
}
