import test from 'ava';
import type { Message } from '../../../lib/raft/message.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { isUpToDate, type NodeId, type Term } from '../../../lib/raft/types.ts';
import fc from '../../support/fast-check.ts';
import { append, entryId, formatEntryIds, from, heartbeat } from './builders.ts';
import { snapshotReceived } from './snapshot-fixture.ts';
import { leader, TestNode } from './test-node.ts';

/** Tests of how a follower appends entries and resolves log conflicts (thesis §3.5). */

const TERM = 9;

/** A reference implementation of the conflict hint, on an array of terms. */
function expectedHint(
  log: readonly Term[],
  index: number,
  term: Term,
): { index: number; term: Term } {
  const position = log.slice(0, index).findLastIndex((entryTerm) => entryTerm <= term);
  return { index: position + 1, term: log[position] ?? 0 };
}

/**
 * A random AppendEntries. Its `prev` is `offsetFromEnd` entries before the end of the log, and each
 * of `termIncrements` adds one entry.
 */
const randomAppend = fc.record({
  offsetFromEnd: fc.integer({ min: -2, max: 5 }),
  isPrevTermEqual: fc.boolean(),
  termIncrements: fc.array(fc.integer({ min: 0, max: 2 }), { maxLength: 5 }),
});

test('a follower log matches a reference model under random AppendEntries messages', async (t) => {
  await fc.assert(
    fc.property(fc.array(randomAppend, { maxLength: 30 }), (messages) => {
      const n2 = new TestNode(2, { term: TERM });
      const model: Term[] = [];
      for (const { offsetFromEnd, isPrevTermEqual, termIncrements } of messages) {
        const index = Math.max(0, model.length - offsetFromEnd);
        const termInLog = model[index - 1] ?? 0;
        let term = index === 0 ? 0 : Math.max(1, isPrevTermEqual ? termInLog : termInLog - 1);
        const prev = `${index}/${term}`;
        const terms = termIncrements.map((increment) => {
          term = Math.min(TERM, Math.max(1, term + increment));
          return term;
        });
        const hasPrev = index <= model.length && entryId(prev).term === termInLog;
        const [reply] = n2.repliesTo(1, append(TERM, prev, terms.join(' ')));
        if (hasPrev) {
          const conflictAt = terms.findIndex((entryTerm, i) => model[index + i] !== entryTerm);
          if (conflictAt >= 0)
            model.splice(index + conflictAt, Infinity, ...terms.slice(conflictAt));
          t.like(reply, { result: 'matched', index: index + terms.length });
          t.deepEqual(n2.output.messages, [], 'an acknowledgement waits for the disk');
        } else {
          t.like(reply, {
            result: 'conflict',
            hint: expectedHint(model, index, entryId(prev).term),
          });
          t.is(n2.output.write, null);
        }
        t.is(n2.log, model.join(' '));
      }
    }),
    { numRuns: 200 },
  );
});

test('a follower acknowledges duplicate entries without writing them again', (t) => {
  const n2 = new TestNode(2, { term: 1 });
  const first = n2.receive(1, append(1, '0/0', '1 1 1 1 1', 4));
  const duplicate = n2.receive(1, append(1, '0/0', '1 1 1 1 1', 4));
  t.is(duplicate.write, null);
  t.deepEqual(
    duplicate.messagesAfterSync,
    first.messagesAfterSync,
    'the reply waits for the write in progress',
  );
  t.like(n2.repliesTo(1, append(1, '0/0', '1 1 1', 2)), [{ index: 3 }]);
  t.like(n2.status, { last: 5, commit: 4 }, 'an older message does not truncate the log');
});

test('messages that are delivered again after a restart change nothing', (t) => {
  const messages = [
    { kind: 'RequestVote', term: 2, last: entryId('0/0') },
    append(2, '0/0', '1 2', 1),
    append(2, '2/2', '2', 2),
    heartbeat(2, 3, '3/2'),
  ] as const;
  const beforeRestart = new TestNode(2);
  for (const message of messages) beforeRestart.receive(1, message);
  const { log, vote } = beforeRestart;
  const afterRestart = new TestNode(2, { log, vote });
  for (const message of messages) {
    t.like(afterRestart.receive(1, message), {
      write: null,
      protocolErrors: [],
      status: { term: 2, last: 3 },
    });
  }
});

const COMMITS: readonly [
  log: string,
  prev: string,
  sent: string,
  leaderCommit: number,
  commit: number,
][] = [
  ['', '0/0', '1 1', 1, 1],
  ['', '0/0', '1 1', 7, 2],
  ['1 1', '0/0', '1', 7, 1],
  ['1 1 1', '3/1', '', 2, 2],
  ['1 1 1 2 2', '3/1', '', 5, 3],
  ['1', '3/3', '3', 3, 0],
];
for (const [log, prev, sent, leaderCommit, commit] of COMMITS) {
  test(`a follower with [${log}] commits ${commit} on receiving [${sent}] after ${prev} with commit ${leaderCommit}`, (t) => {
    const n2 = new TestNode(2, { log, term: TERM });
    t.is(n2.receive(1, append(TERM, prev, sent, leaderCommit)).status.commit, commit);
  });
}

const HEARTBEATS: readonly [log: string, leaderCommit: string, commit: number][] = [
  ['1 1 2', '3/2', 3],
  ['1 1 2', '2/1', 2],
  ['1 1 2', '2/2', 0],
  ['1 1 2', '3/3', 0],
  ['1 1', '3/1', 0],
];
for (const [log, leaderCommit, commit] of HEARTBEATS) {
  test(`a follower with [${log}] commits ${commit} when a heartbeat announces ${leaderCommit}`, (t) => {
    const n2 = new TestNode(2, { log, term: TERM });
    const { status, write, messagesAfterSync } = n2.receive(1, heartbeat(TERM, 5, leaderCommit));
    t.is(status.commit, commit);
    t.deepEqual([write, messagesAfterSync], [null, []], 'a heartbeat causes no write');
    t.like(n2.sentTo(1), [{ kind: 'HeartbeatReply', round: 5, last: n2.end }]);
  });
}

test('a follower reports a protocol error instead of overwriting committed entries', (t) => {
  const n2 = new TestNode(2, { log: '1 1 1', applied: 2, term: 2 });
  t.is(
    n2.receive(1, append(2, '3/1', '', 1)).status.commit,
    2,
    'the commit index does not decrease',
  );
  const { protocolErrors, messagesAfterSync, write } = n2.receive(1, append(2, '1/1', '2'));
  t.regex(protocolErrors.join(), /node 1 tried to overwrite committed entries after index 1/);
  t.deepEqual([messagesAfterSync, write], [[], null]);
});

test('entries are applied only when they are both committed and durable', (t) => {
  const n2 = new TestNode(2, { term: 1 });
  t.is(
    n2.receive(1, append(1, '0/0', '1', 1)).applyBatch,
    null,
    'the entry is committed but not durable',
  );
  n2.receive(1, append(1, '1/1', '1 1', 2));
  t.is(
    formatEntryIds(n2.sync(1).applyBatch?.entries),
    '1/1',
    'each write counts when it completes',
  );
  t.is(formatEntryIds(n2.sync().applyBatch?.entries), '2/1', 'the last entry is not committed');
  t.is(formatEntryIds(n2.receive(1, heartbeat(1, 1, '3/1')).applyBatch?.entries), '3/1');
});

test('an overwritten entry is durable only when the last write to its index completes', (t) => {
  const n1 = new TestNode(1);
  for (const [id, term] of [
    [2, 1],
    [3, 2],
    [4, 3],
  ] as const) {
    n1.receive(id, append(term, '0/0', String(term)));
  }
  n1.receive(4, heartbeat(3, 1, '1/3'));
  t.is(n1.status.commit, 1);
  t.is(n1.sync(1).applyBatch, null);
  t.is(n1.sync(1).applyBatch, null);
  t.is(formatEntryIds(n1.sync(1).applyBatch?.entries), '1/3');
});

test('an apply batch omits entries that are no longer cached', (t) => {
  const n2 = new TestNode(2, { log: '1 1 1 1', tail: 1 });
  const { applyBatch } = n2.receive(1, heartbeat(1, 1, '4/1'));
  t.is(applyBatch?.upTo, 4);
  t.is(formatEntryIds(applyBatch?.entries), '4/1');
});

test('each message from the leader restarts the election timer, but one from a stale leader does not', (t) => {
  for (const message of [heartbeat(5, 1), append(5, '0/0', '1'), append(5, '5/1', '1')]) {
    const n2 = new TestNode(2, { term: 5 });
    for (let i = 0; i < 3; i += 1) t.true(n2.after(290, from(1, message)).wakeAt >= n2.now + 300);
    const { wakeAt } = n2.output;
    t.like(n2.repliesTo(3, { ...message, term: 4 }), [{ term: 5 }]);
    t.is(n2.output.wakeAt, wakeAt);
  }
});

for (const message of [append(1, '0/0', '1'), heartbeat(1, 5, '0/0')]) {
  test(`a node reports a protocol error and ignores ${message.kind} from a second leader in a term`, (t) => {
    const n2 = new TestNode(2, { term: 1 });
    n2.receive(1, heartbeat(1, 1));
    for (const node of [n2, leader()]) {
      const { status } = node;
      const { protocolErrors, messages, messagesAfterSync, write } = node.receive(3, message);
      t.deepEqual(protocolErrors, [
        'node 3 claims to be the leader of term 1, but node 1 is the leader of that term',
      ]);
      t.deepEqual([messages, messagesAfterSync, write], [[], [], null]);
      t.is(node.status, status);
    }
  });
}

test('acknowledgements to two leaders in one turn each carry the right term', (t) => {
  const n2 = new TestNode(2, { term: 1 });
  const { messagesAfterSync } = n2.turn(
    from(1, append(1, '0/0', '1 1')),
    from(3, append(2, '1/1', '2')),
  );
  t.deepEqual(
    messagesAfterSync.map(({ to, message }) => [to, message.term]),
    [
      [1, 1],
      [3, 2],
    ],
  );
  t.is(n2.log, '1 2');
});

test('a follower acknowledges its commit index when a message starts in its compacted log', (t) => {
  const n2 = new TestNode(2, { term: 3 });
  n2.receive(1, heartbeat(3, 1));
  n2.turn(snapshotReceived('4/3'));
  n2.receive(1, append(3, '4/3', '3 3 3', 6));
  for (const [prev, log] of [
    ['2/2', ''],
    ['3/3', '3 3'],
    ['0/0', '1 1'],
  ] as const) {
    t.like(n2.repliesTo(1, append(3, prev, log, 6)), [{ result: 'matched', index: 6 }]);
    t.is(n2.output.write, null);
  }
  t.like(n2.repliesTo(1, append(3, '4/2')), [{ result: 'conflict', rejected: 4 }]);
});

/** Elects node 1 in `term` and replicates its log to node 2, counting the rejections. */
function converge(
  log: string,
  followerLog: string,
  term: Term,
): { rejections: number; isEqual: boolean } {
  const n1 = new TestNode(1, { log, term: term - 1 });
  const n2 = new TestNode(2, { log: followerLog, term: term - 1 });
  n1.winElection();
  let rejections = 0;
  for (let round = 0; round < 20 && n1.sentTo(2).length > 0; round += 1) {
    n2.receive(1, ...n1.sentTo(2));
    rejections += n2.sentTo(1).filter(isRejection).length;
    n1.receive(2, ...n2.sentTo(1));
  }
  return { rejections, isEqual: n1.log === n2.log };
}

function isRejection(message: Message): boolean {
  return message.kind === 'AppendEntriesReply' && message.result === 'conflict';
}

const DIVERGENT_LOGS: readonly [log: string, followerLog: string, rejections: number][] = [
  ['1 3 3 3 5 5 5 5', '1 1 1 1 2 2', 1],
  ['1 2 2 4 4 4 4', '1 2 2 3 3 3 3 3', 1],
  ['1 1 1 4 5', '1 1 1 4 4 4 4', 1],
  ['1 2 3 4 5 6 7 8', '', 1],
  ['', '1 2 3 4 5 6 7 8', 0],
  // The logs have alternating terms that the other one lacks.
  ['1 1 2 2 5 5 7 7 7 7 7 7', '1 1 2 3 4 4 6 6', 3],
];
for (const [log, followerLog, rejections] of DIVERGENT_LOGS) {
  const noun = rejections === 1 ? 'rejection' : 'rejections';
  test(`a follower with [${followerLog}] converges to [${log}] after ${rejections} ${noun}`, (t) => {
    t.deepEqual(converge(log, followerLog, 9), { rejections, isEqual: true });
  });
}

/** Returns all logs with at most `length` entries and terms up to `term`. */
function logsUpTo(length: number, term: Term): readonly (readonly Term[])[] {
  if (length === 0) return [[]];
  const shorter = logsUpTo(length - 1, term);
  const longest = shorter.filter((log) => log.length === length - 1);
  const longer = longest.flatMap((log) => {
    const lowestTerm = log.at(-1) ?? 1;
    return Array.from({ length: term - lowestTerm + 1 }, (_, i) => [...log, lowestTerm + i]);
  });
  return [...shorter, ...longer];
}

/** Returns true if two logs satisfy the Log Matching Property. */
function satisfiesLogMatching(a: readonly Term[], b: readonly Term[]): boolean {
  const lastSharedPosition = a.findLastIndex((term, i) => b[i] === term);
  return a.slice(0, lastSharedPosition + 1).every((term, i) => b[i] === term);
}

test('resolving a conflict takes at most one rejection per divergent term, plus one', (t) => {
  const end = (log: readonly Term[]) => ({ index: log.length, term: log.at(-1) ?? 0 });
  const logs = logsUpTo(4, 4);
  let pairs = 0;
  for (const log of logs) {
    for (const followerLog of logs) {
      if (!satisfiesLogMatching(log, followerLog) || !isUpToDate(end(log), end(followerLog)))
        continue;
      pairs += 1;
      const { rejections, isEqual } = converge(log.join(' '), followerLog.join(' '), 5);
      const divergentTerms = new Set(followerLog.filter((term, i) => log[i] !== term)).size;
      if (!isEqual || rejections > divergentTerms + 1) {
        return t.fail(`replicating [${log}] over [${followerLog}] took ${rejections} rejections`);
      }
    }
  }
  t.true(pairs > 500, `${pairs} pairs`);
});

// Log regression: a follower loses durable entries through a restored copy or a power failure.

/** Runs heartbeat rounds to which `follower` replies with a log that ends with `last`. */
function replyWithLog(n1: TestNode, follower: NodeId, last: string, rounds = 5): Output {
  for (let i = 0; i < rounds; i += 1) {
    n1.after(50);
    n1.receiveHeartbeatReply(follower, entryId(last));
  }
  return n1.output;
}

/** Creates a leader of term 2 with the log `1 1 2 2 2`, all of which node 2 has acknowledged. */
function ackedLeader(voters: readonly NodeId[] = [1, 2, 3]): TestNode {
  const n1 = leader({ log: '1 1', voters });
  n1.propose(1, 2);
  n1.sync();
  n1.receiveAck(2, 5);
  replyWithLog(n1, 2, '5/2');
  return n1;
}

const REPLIES: readonly [description: string, last: string, hasLost: boolean][] = [
  ['all acknowledged entries', '5/2', false],
  ['additional entries', '6/2', false],
  ['fewer entries', '3/2', true],
  ['an empty log', '0/0', true],
  ['other entries from an earlier term', '9/1', true],
];
for (const [description, last, hasLost] of REPLIES) {
  test(`a leader ${hasLost ? 'reports a' : 'reports no'} log regression if heartbeat replies show ${description}`, (t) => {
    const { logRegressions, protocolErrors } = replyWithLog(ackedLeader(), 2, last);
    t.deepEqual(logRegressions, hasLost ? [{ id: 2, ackedIndex: 5 }] : []);
    t.is(protocolErrors.length, hasLost ? 1 : 0);
  });
}

test('a reply to a heartbeat from before the acknowledgement is not a log regression', (t) => {
  const n1 = leader({ log: '1 1' });
  replyWithLog(n1, 2, '2/1');
  const { round } = n1;
  n1.receiveAck(2);
  replyWithLog(n1, 2, '3/2');
  for (let i = 0; i < 10; i += 1) {
    n1.after(50);
    t.deepEqual(n1.receiveHeartbeatReply(2, entryId('2/1'), round).logRegressions, []);
  }
});

test('a follower with a log regression does not count toward commits until it recovers', (t) => {
  const n1 = ackedLeader([1, 2, 3, 4, 5]);
  replyWithLog(n1, 2, '3/2');
  t.is(n1.receiveAck(3, 5).status.commit, 0);
  t.deepEqual(replyWithLog(n1, 2, '5/2').logRegressions, []);
  t.is(n1.status.commit, 5);
});

test('replies from a stale copy are not reported while the original follower also replies', (t) => {
  const n1 = ackedLeader();
  for (let i = 0; i < 10; i += 1) {
    t.deepEqual(replyWithLog(n1, 2, '3/2', 1).logRegressions, []);
    if (i < 5) replyWithLog(n1, 2, '5/2', 1);
    else n1.receiveAck(2, 5);
  }
});

test('a lagging follower rejects a candidate that is missing a committed entry', (t) => {
  const n2 = new TestNode(2, { log: '1 1 1' });
  t.is(
    n2.receive(1, heartbeat(1, 1, '5/1')).status.commit,
    0,
    'the follower does not have that entry',
  );
  n2.after(300);
  for (const [term, last, granted] of [
    [2, '4/1', false],
    [3, '5/1', true],
  ] as const) {
    const request = { term, last: entryId(last) };
    t.like(n2.repliesTo(3, { kind: 'PreVote', ...request }), [{ granted }]);
    t.like(n2.repliesTo(3, { kind: 'RequestVote', ...request }), [{ granted }]);
  }
});

test('a follower that is missing a committed entry does not campaign, and warns if no leader appears', (t) => {
  const n2 = new TestNode(2, { log: '1 1 1' });
  n2.receive(1, heartbeat(1, 1, '5/1'));
  const { status, warnings } = n2.timeout();
  t.like(
    status,
    { role: 'follower', leader: null },
    'clients are not redirected to the lost leader',
  );
  t.deepEqual([n2.sentTo(3), warnings], [[], []]);
  for (let i = 0; i < 20; i += 1) n2.timeout();
  t.is(n2.status.role, 'follower');
  t.regex(
    n2.output.warnings.join(),
    /^cannot start an election: entry 5 is committed, .* log ends at index 3/,
  );
});
