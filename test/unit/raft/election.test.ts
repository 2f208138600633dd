import test from 'ava';
import type { Message } from '../../../lib/raft/message.ts';
import type { RoleName } from '../../../lib/raft/state/status.ts';
import type { NodeId, Term } from '../../../lib/raft/types.ts';
import { append, entryId, from, heartbeat } from './builders.ts';
import { snapshot } from './snapshot-fixture.ts';
import { leader, TestNode } from './test-node.ts';

/** Tests of pre-votes, votes and terms (thesis §3.4, §9.6). */

const EMPTY_LOG = entryId('0/0');
const FIVE_VOTERS: readonly NodeId[] = [1, 2, 3, 4, 5];

const requestVote = (term: Term, last = '0/0'): Message => {
  return { kind: 'RequestVote', term, last: entryId(last) };
};
const preVote = (term: Term, last = '0/0'): Message => {
  return { kind: 'PreVote', term, last: entryId(last) };
};
const voteReply = (term: Term, granted = true): Message => {
  return { kind: 'RequestVoteReply', term, granted };
};
const preVoteReply = (term: Term, granted = true): Message => {
  return { kind: 'PreVoteReply', term, granted };
};

/** Creates a candidate whose own vote is durable. */
function candidate(voters: readonly NodeId[]): TestNode {
  const n1 = new TestNode(1, { voters });
  n1.campaign();
  n1.sync();
  return n1;
}

test('a candidate counts duplicate votes once and ignores votes from non-members', (t) => {
  const n1 = candidate(FIVE_VOTERS);
  n1.receive(2, voteReply(1), voteReply(1), voteReply(1));
  n1.receive(8, voteReply(1));
  t.is(n1.receive(9, voteReply(1)).status.role, 'candidate');
});

test('a candidate counts its own vote only once it is durable', (t) => {
  const n1 = new TestNode(1);
  const { messages, messagesAfterSync } = n1.campaign();
  t.is(messages.length, 0, 'no vote request is sent before the write');
  t.is(messagesAfterSync.length, 2);
  t.is(
    n1.receive(2, voteReply(1)).status.role,
    'candidate',
    'only one of three votes counts so far',
  );
  t.is(n1.sync().status.role, 'leader');

  const soleVoter = new TestNode(1, { voters: [1] });
  t.is(soleVoter.timeout().status.role, 'candidate');
  t.like(soleVoter.sync().status, { role: 'leader', commit: 0 });
  t.is(soleVoter.sync().status.commit, 1);
});

test('a candidate that has become a follower ignores its own vote when the write completes', (t) => {
  const n1 = new TestNode(1, { voters: [1], learners: [2] });
  n1.timeout();
  n1.receive(2, append(1, '0/0', '1'));
  t.like(n1.sync().status, { role: 'follower', leader: 2 });
});

test('a candidate ignores pre-votes and votes from an earlier term', (t) => {
  const n1 = new TestNode(1);
  n1.campaign();
  n1.sync();
  n1.campaign();
  n1.sync();
  t.is(n1.status.term, 2);
  t.is(n1.receive(2, voteReply(1), preVoteReply(2)).status.role, 'candidate');
});

const VOTES: readonly [vote: NodeId | null, candidate: NodeId, granted: boolean][] = [
  [null, 2, true],
  [null, 3, true],
  [2, 2, true],
  [3, 3, true],
  [2, 3, false],
  [3, 2, false],
];
for (const [vote, candidate, granted] of VOTES) {
  const verb = granted ? 'votes' : 'does not vote';
  test(`a node that voted for ${vote ?? 'no candidate'} ${verb} for ${candidate} in the same term`, (t) => {
    const n1 = new TestNode(1, { term: 1, vote });
    t.like(n1.repliesTo(candidate, requestVote(1)), [{ term: 1, granted }]);
    t.is(n1.output.write !== null, granted && vote === null, 'the same vote is not written twice');
    t.is(n1.vote, vote ?? candidate);
  });
}

const LOG_COMPARISONS: readonly [log: string, last: string, granted: boolean][] = [
  ['1', '1/1', true],
  ['1', '2/1', true],
  ['1 1', '1/1', false],
  ['1 1', '1/2', true],
  ['2', '1/1', false],
  ['2', '2/1', false],
  ['', '0/0', true],
  ['1', '0/0', false],
];
for (const [log, last, granted] of LOG_COMPARISONS) {
  const verb = granted ? 'votes' : 'does not vote';
  test(`a voter with [${log}] ${verb} for a log that ends at ${last}`, (t) => {
    for (const request of [requestVote(3, last), preVote(3, last)]) {
      t.like(new TestNode(1, { log, term: 2 }).repliesTo(2, request), [{ granted }]);
    }
  });
}

test('a node keeps its vote when it becomes a follower in the same term, and clears it in a new term', (t) => {
  const n1 = new TestNode(1);
  n1.campaign();
  n1.receive(2, append(1, '0/0', '1'));
  t.like(n1.repliesTo(3, requestVote(1, '5/1')), [{ granted: false }]);
  const n2 = new TestNode(2, { log: '1' });
  n2.receive(1, requestVote(2, '2/1'));
  n2.timeout();
  n2.receive(1, append(2, '2/1', '2'));
  t.like(
    n2.repliesTo(3, requestVote(2, '5/1')),
    [{ granted: false }],
    'the vote survives a pre-vote phase',
  );
  t.is(n2.receive(1, append(3, '1/1', '3')).write?.hard?.vote, null);
});

test('granting a vote restarts the election timer, but rejecting one does not', (t) => {
  const n1 = new TestNode(1, { log: '1 1' });
  const { wakeAt } = n1.output;
  t.is(n1.after(wakeAt - 1, from(2, requestVote(7))).wakeAt, wakeAt);
  t.true(n1.receive(2, requestVote(7, '2/1')).wakeAt >= n1.now + 300);
});

test('a node outside its own configuration follows and votes, but never campaigns', (t) => {
  const n2 = new TestNode(2, { voters: [1, 3] });
  t.like(n2.receive(1, append(1, '0/0', '1')).status, { role: 'follower', leader: 1 });
  for (let i = 0; i < 5; i += 1) t.deepEqual(n2.timeout().messages, []);
  t.like(n2.repliesTo(3, requestVote(2, '1/1')), [{ granted: true }]);
});

test('a learner never campaigns, but grants votes because its configuration may be stale', (t) => {
  const n4 = new TestNode(4, { learners: [4] });
  for (let i = 0; i < 4; i += 1) t.deepEqual(n4.timeout().messages, []);
  t.is(n4.status.role, 'follower');
  t.like(n4.repliesTo(1, requestVote(1)), [{ granted: true }]);
});

test('election timeouts are spread evenly over their range, so nodes rarely time out together', (t) => {
  const timeouts = Array.from({ length: 5000 }, (_, seed) => {
    return new TestNode(1, { seed: seed + 1 }).output.wakeAt;
  });
  const deciles = timeouts.map((ms) => Math.floor((ms - 300) / 30));
  for (let decile = 0; decile < 10; decile += 1) {
    const count = deciles.filter((value) => value === decile).length;
    t.true(
      count > 400 && count < 600,
      `${count} of 5000 timeouts fall in decile ${decile} of the range`,
    );
  }
  t.true(deciles.every((decile) => decile >= 0 && decile < 10));
  let collisions = 0;
  for (let i = 0; i < deciles.length; i += 5) {
    const [first, second] = deciles.slice(i, i + 5).sort((a, b) => a - b);
    if (first === second) collisions += 1;
  }
  t.true(collisions < 300, `the first two of five nodes collide in ${collisions} of 1000 trials`);
});

test('repeated pre-votes with high terms do not affect a leader or its follower', (t) => {
  const n2 = new TestNode(2);
  n2.receive(1, append(1, '0/0', '1'));
  for (const node of [leader(), n2]) {
    const { status, wakeAt } = node.output;
    for (let i = 1; i <= 50; i += 1) {
      t.is(node.receive(9, preVote(1000 * i, '99/999')).write, null);
    }
    t.is(node.status, status);
    t.is(node.output.wakeAt, wakeAt);
  }
});

test("a granted pre-vote carries the requested term, and a rejected one carries the voter's term", (t) => {
  for (const [term, reply] of [
    [9, { term: 9, granted: true }],
    [2, { term: 2, granted: false }],
    [1, { term: 2, granted: false }],
  ] as const) {
    t.like(new TestNode(1, { term: 2 }).repliesTo(2, preVote(term, '9/8')), [reply]);
  }
});

test('a pre-candidate adopts a higher term from a rejection and retries from that term', (t) => {
  const n1 = new TestNode(1, { log: '1 1 1' });
  n1.timeout();
  t.like(n1.receive(2, preVoteReply(5, false)).status, { term: 5, role: 'follower' });
  t.deepEqual(n1.timeout().messages, [], 'it waits until that term is durable');
  n1.sync();
  t.like(n1.timeout().messages[0]?.message, { kind: 'PreVote', term: 6 });
});

test('a pre-candidate rejected by a majority becomes a follower and retries after a timeout', (t) => {
  const n1 = new TestNode(1);
  n1.timeout();
  n1.receive(2, preVoteReply(0, false));
  t.like(n1.receive(3, preVoteReply(0, false)).status, { role: 'follower', leader: null, term: 0 });
  for (let i = 0; i < 3; i += 1)
    t.like(n1.timeout().messages[0]?.message, { kind: 'PreVote', term: 1 });
  t.is(n1.status.term, 0);
});

test('of two simultaneous pre-candidates, the one with the higher ID yields', (t) => {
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

test('a candidate restarts its election timer when its own vote is durable, and backs off after failed elections', (t) => {
  const n1 = new TestNode(1);
  n1.campaign();
  n1.after(290);
  n1.sync();
  t.true(n1.output.wakeAt - n1.now >= 300);
  for (const backoff of [2, 3, 4, 4]) {
    n1.campaign();
    n1.sync();
    const ms = n1.output.wakeAt - n1.now;
    t.true(ms >= 300 * backoff && ms <= 600 * backoff);
  }
});

test('a follower ignores vote requests for the minimum election timeout after hearing from a leader', (t) => {
  const n1 = new TestNode(1, { term: 1 });
  n1.receive(3, heartbeat(1, 1));
  const ignored = n1.after(299, from(2, requestVote(2)));
  t.deepEqual([ignored.messages, ignored.messagesAfterSync, ignored.write], [[], [], null]);
  n1.after(1);
  t.like(n1.repliesTo(2, requestVote(2)), [{ granted: true, term: 2 }]);
});

test('a follower grants votes to its own leader after that leader restarts', (t) => {
  const n1 = new TestNode(1, { term: 1 });
  n1.receive(3, heartbeat(1, 1));
  t.like(n1.repliesTo(3, preVote(2)), [{ granted: true }]);
  t.like(n1.repliesTo(3, requestVote(2)), [{ granted: true }]);
});

test('a leader grants neither pre-votes nor votes', (t) => {
  const n1 = leader();
  t.like(n1.repliesTo(2, preVote(9, '9/8')), [{ granted: false, term: 1 }]);
  t.deepEqual(n1.repliesTo(2, requestVote(9, '9/8')), []);
  t.like(n1.status, { role: 'leader', term: 1 });
});

const CAMPAIGNS: readonly [log: string, term: Term, lastEntry: string][] = [
  ['1', 2, '1/1'],
  ['1 2', 3, '2/2'],
  ['1 1 4', 6, '3/4'],
];
for (const [log, term, lastEntry] of CAMPAIGNS) {
  test(`a node with log [${log}] requests votes in term ${term} with last entry ${lastEntry}`, (t) => {
    const n1 = new TestNode(1);
    n1.receive(2, append(term - 1, '0/0', log));
    n1.sync();
    n1.campaign();
    t.like(n1.sentTo(2), [{ kind: 'RequestVote', term, last: entryId(lastEntry) }]);
  });
}

/** Creates node 1 in `role` with the given log. A candidate or leader is in the next term. */
function createNodeInRole(role: RoleName, log = ''): TestNode {
  if (role === 'leader') return leader({ log });
  const n1 = new TestNode(1, { log });
  if (role === 'precandidate') n1.timeout();
  if (role === 'candidate') n1.campaign();
  return n1;
}

const ROLES: readonly RoleName[] = ['follower', 'precandidate', 'candidate', 'leader'];

for (const role of ROLES) {
  test(`a ${role} follows a leader of a higher term, or of the same term unless it is the leader`, (t) => {
    for (const term of role === 'leader' ? [2, 7] : [1, 2, 7]) {
      const n1 = createNodeInRole(role);
      const isHigherTerm = n1.status.term < term;
      const { write, messages, status } = n1.receive(2, append(term, '0/0', '1'));
      t.like(status, { role: 'follower', leader: 2, term });
      t.is(write?.hard?.term, isHigherTerm ? term : undefined);
      t.deepEqual(messages, [], 'no reply is sent before the write is durable');
    }
  });
}

/**
 * Messages from an earlier term. A pre-vote rejection is omitted, because it counts even with a
 * lower term.
 */
const STALE_MESSAGES: readonly Message[] = [
  preVote(1),
  preVoteReply(1),
  requestVote(1),
  voteReply(1),
  append(1, '0/0', '1 1', 2),
  heartbeat(1, 9, '1/1'),
  { kind: 'AppendEntriesReply', term: 1, result: 'matched', index: 1 },
  { kind: 'AppendEntriesReply', term: 1, result: 'conflict', rejected: 1, hint: EMPTY_LOG },
  { kind: 'HeartbeatReply', term: 1, round: 1, last: EMPTY_LOG },
  { kind: 'InstallSnapshot', term: 1, snapshot: snapshot('9/1'), offset: 0, chunk: Buffer.of(1) },
];
for (const role of ROLES) {
  test(`a ${role} ignores messages from an earlier term and replies only with its own term`, (t) => {
    for (const message of STALE_MESSAGES) {
      const n1 = createNodeInRole(role, '2');
      const { status } = n1;
      const { write, snapshotActions, messages, messagesAfterSync, wakeAt } = n1.receive(
        2,
        message,
      );
      t.deepEqual([write, snapshotActions], [null, []], message.kind);
      t.is(n1.status, status, message.kind);
      t.true(wakeAt > n1.now);
      const sent = [...messages, ...messagesAfterSync];
      t.true(sent.length <= 1 && sent.every((envelope) => envelope.message.term === status.term));
    }
  });
}
