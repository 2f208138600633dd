import test from 'ava';
import fc from 'fast-check';
import type { Message } from '../../../lib/raft/message.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { isUpToDate, type NodeId, type Term } from '../../../lib/raft/types.ts';
import { append, entryId, formatEntryIds, from, heartbeat } from './builders.ts';
import { snapshotReceived } from './snapshot-fixture.ts';
import { leader, TestNode } from './test-node.ts';

/** How a follower takes entries, and finds with its leader the place where their logs part (§3.5). */

const TERM = 9;

/** The last entry of a plain log that may be in a log which has `term` at `index`. */
function hintOf(log: readonly Term[], index: number, term: Term): { index: number; term: Term } {
  const at = log.slice(0, index).findLastIndex((one) => one <= term);
  return { index: at + 1, term: log[at] ?? 0 };
}

const message = fc.record({
  back: fc.integer({ min: -2, max: 5 }),
  isSame: fc.boolean(),
  rises: fc.array(fc.integer({ min: 0, max: 2 }), { maxLength: 5 }),
});

test('R15 N08: a log is what a plain row of terms would be, whatever it is sent', (t) => {
  fc.assert(
    fc.property(fc.array(message, { maxLength: 30 }), (messages) => {
      const n2 = new TestNode(2, { term: TERM });
      const plain: Term[] = [];
      for (const { back, isSame, rises } of messages) {
        const index = Math.max(0, plain.length - back);
        const here = plain[index - 1] ?? 0;
        let term = index === 0 ? 0 : Math.max(1, isSame ? here : here - 1);
        const prev = `${index}/${term}`;
        const terms = rises.map((by) => {
          term = Math.min(TERM, Math.max(1, term + by));
          return term;
        });
        const holds = index <= plain.length && entryId(prev).term === here;
        const [reply] = n2.repliesTo(1, append(TERM, prev, terms.join(' ')));
        if (holds) {
          const parting = terms.findIndex((one, i) => plain[index + i] !== one);
          if (parting >= 0) plain.splice(index + parting, Infinity, ...terms.slice(parting));
          t.like(reply, { result: 'matched', index: index + terms.length });
          t.deepEqual(
            n2.output.messages,
            [],
            'an acknowledgement is a promise: it waits for the disk',
          );
        } else {
          t.like(reply, { result: 'conflict', hint: hintOf(plain, index, entryId(prev).term) });
          t.is(n2.output.write, null);
        }
        t.is(n2.log, plain.join(' '));
      }
    }),
    { numRuns: 200 },
  );
});

test('R30: the same entries again are acknowledged again, and not written again', (t) => {
  const n2 = new TestNode(2, { term: 1 });
  const first = n2.receive(1, append(1, '0/0', '1 1 1 1 1', 4));
  const again = n2.receive(1, append(1, '0/0', '1 1 1 1 1', 4));
  t.is(again.write, null);
  t.deepEqual(
    again.messagesAfterSync,
    first.messagesAfterSync,
    'it waits for the write that is under way',
  );
  t.like(n2.repliesTo(1, append(1, '0/0', '1 1 1', 2)), [{ index: 3 }]);
  t.like(n2.status, { last: 5, commit: 4 }, 'what an older message does not name stays');
});

test('N12: mail of a former life that comes again after a restart changes nothing', (t) => {
  const mail = [
    { kind: 'RequestVote', term: 2, last: entryId('0/0') },
    append(2, '0/0', '1 2', 1),
    append(2, '2/2', '2', 2),
    heartbeat(2, 3, '3/2'),
  ] as const;
  const before = new TestNode(2);
  for (const message of mail) before.receive(1, message);
  const { log, vote } = before;
  const after = new TestNode(2, { log, vote });
  for (const message of mail) {
    t.like(after.receive(1, message), {
      write: null,
      protocolErrors: [],
      status: { term: 2, last: 3 },
    });
  }
});

const COMMITS: readonly [log: string, prev: string, news: string, told: number, commit: number][] =
  [
    ['', '0/0', '1 1', 1, 1],
    ['', '0/0', '1 1', 7, 2],
    ['1 1', '0/0', '1', 7, 1],
    ['1 1 1', '3/1', '', 2, 2],
    ['1 1 1 2 2', '3/1', '', 5, 3],
    ['1', '3/3', '3', 3, 0],
  ];
for (const [log, prev, news, told, commit] of COMMITS) {
  test(`R14 N08: [${log}] that gets [${news}] after ${prev} with commit ${told} commits ${commit}`, (t) => {
    const n2 = new TestNode(2, { log, term: TERM });
    t.is(n2.receive(1, append(TERM, prev, news, told)).status.commit, commit);
  });
}

const BEATS: readonly [log: string, told: string, commit: number][] = [
  ['1 1 2', '3/2', 3],
  ['1 1 2', '2/1', 2],
  ['1 1 2', '2/2', 0],
  ['1 1 2', '3/3', 0],
  ['1 1', '3/1', 0],
];
for (const [log, told, commit] of BEATS) {
  test(`R27: [${log}] that hears that ${told} is committed commits ${commit}`, (t) => {
    const n2 = new TestNode(2, { log, term: TERM });
    const { status, write, messagesAfterSync } = n2.receive(1, heartbeat(TERM, 5, told));
    t.is(status.commit, commit);
    t.deepEqual([write, messagesAfterSync], [null, []], 'a beat costs the disk nothing');
    t.like(n2.sentTo(1), [{ kind: 'HeartbeatReply', round: 5, last: n2.end }]);
  });
}

test('whoever would replace what is committed gets no answer, and the operator an alarm', (t) => {
  const n2 = new TestNode(2, { log: '1 1 1', applied: 2, term: 2 });
  t.is(n2.receive(1, append(2, '3/1', '', 1)).status.commit, 2, 'nor is it ever un-committed');
  const { protocolErrors, messagesAfterSync, write } = n2.receive(1, append(2, '1/1', '2'));
  t.regex(protocolErrors.join(), /server 1 would replace committed entries after index 1/);
  t.deepEqual([messagesAfterSync, write], [[], null]);
});

test('R14 R34: entries are released for applying when they are committed and stored', (t) => {
  const n2 = new TestNode(2, { term: 1 });
  t.is(n2.receive(1, append(1, '0/0', '1', 1)).applyBatch, null, 'committed, and not stored');
  n2.receive(1, append(1, '1/1', '1 1', 2));
  t.is(formatEntryIds(n2.sync(1).applyBatch?.entries), '1/1', 'each write counts when it is done');
  t.is(formatEntryIds(n2.sync().applyBatch?.entries), '2/1', 'the last is not committed');
  t.is(formatEntryIds(n2.receive(1, heartbeat(1, 1, '3/1')).applyBatch?.entries), '3/1');
});

test('R35: of writes to one place in the log only that of the last leader makes the entry stored', (t) => {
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

test('what memory no longer holds is released without its entries', (t) => {
  const n2 = new TestNode(2, { log: '1 1 1 1', tail: 1 });
  const { applyBatch } = n2.receive(1, heartbeat(1, 1, '4/1'));
  t.is(applyBatch?.upTo, 4);
  t.is(formatEntryIds(applyBatch?.entries), '4/1');
});

test('hearing the leader puts off the election, each time; one of an older term does not', (t) => {
  for (const message of [heartbeat(5, 1), append(5, '0/0', '1'), append(5, '5/1', '1')]) {
    const n2 = new TestNode(2, { term: 5 });
    for (let i = 0; i < 3; i += 1) t.true(n2.after(290, from(1, message)).wakeAt >= n2.now + 300);
    const { wakeAt } = n2.output;
    t.like(n2.repliesTo(3, { ...message, term: 4 }), [{ term: 5 }]);
    t.is(n2.output.wakeAt, wakeAt);
  }
});

for (const message of [append(1, '0/0', '1'), heartbeat(1, 5, '0/0')]) {
  test(`N06: there is one leader in a term: a ${message.kind} of another is an alarm, and does nothing`, (t) => {
    const n2 = new TestNode(2, { term: 1 });
    n2.receive(1, heartbeat(1, 1));
    for (const one of [n2, leader()]) {
      const { status } = one;
      const { protocolErrors, messages, messagesAfterSync, write } = one.receive(3, message);
      t.deepEqual(protocolErrors, ['server 3 claims to lead term 1, which server 1 leads']);
      t.deepEqual([messages, messagesAfterSync, write], [[], [], null]);
      t.is(one.status, status);
    }
  });
}

test('acknowledgements in one turn of two terms are each of their own', (t) => {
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

test('a log that begins after the place that is asked about says how far it is committed', (t) => {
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

/** Lets server 2 follow server 1, which leads `term`, until it has its log. */
function agree(log: string, other: string, term: Term): { refusals: number; isEqual: boolean } {
  const n1 = new TestNode(1, { log, term: term - 1 });
  const n2 = new TestNode(2, { log: other, term: term - 1 });
  n1.winElection();
  let refusals = 0;
  for (let round = 0; round < 20 && n1.sentTo(2).length > 0; round += 1) {
    n2.receive(1, ...n1.sentTo(2));
    refusals += n2.sentTo(1).filter(isRefusal).length;
    n1.receive(2, ...n2.sentTo(1));
  }
  return { refusals, isEqual: n1.log === n2.log };
}

function isRefusal(message: Message): boolean {
  return message.kind === 'AppendEntriesReply' && message.result === 'conflict';
}

const PAIRS: readonly [log: string, other: string, refusals: number][] = [
  ['1 3 3 3 5 5 5 5', '1 1 1 1 2 2', 1],
  ['1 2 2 4 4 4 4', '1 2 2 3 3 3 3 3', 1],
  ['1 1 1 4 5', '1 1 1 4 4 4 4', 1],
  ['1 2 3 4 5 6 7 8', '', 1],
  ['', '1 2 3 4 5 6 7 8', 0],
  // each has terms that the other lacks, in turn
  ['1 1 2 2 5 5 7 7 7 7 7 7', '1 1 2 3 4 4 6 6', 3],
];
for (const [log, other, refusals] of PAIRS) {
  test(`R22: [${other}] gets [${log}] after ${refusals} refusals: one skips a whole term`, (t) => {
    t.deepEqual(agree(log, other, 9), { refusals, isEqual: true });
  });
}

/** All logs of at most `length` entries of the terms up to `term`. */
function logsUpTo(length: number, term: Term): readonly (readonly Term[])[] {
  if (length === 0) return [[]];
  const shorter = logsUpTo(length - 1, term);
  const longest = shorter.filter((log) => log.length === length - 1);
  const longer = longest.flatMap((log) => {
    const least = log.at(-1) ?? 1;
    return Array.from({ length: term - least + 1 }, (_, i) => [...log, least + i]);
  });
  return [...shorter, ...longer];
}

/** Log Matching: logs that share an entry share all before it. */
function canBeInOneCluster(a: readonly Term[], b: readonly Term[]): boolean {
  const shared = a.findLastIndex((term, i) => b[i] === term);
  return a.slice(0, shared + 1).every((term, i) => b[i] === term);
}

test('R09 R17 R22: no two logs take more refusals than the follower has terms that differ, and one', (t) => {
  const end = (log: readonly Term[]) => ({ index: log.length, term: log.at(-1) ?? 0 });
  const logs = logsUpTo(4, 4);
  let pairs = 0;
  for (const log of logs) {
    for (const other of logs) {
      if (!canBeInOneCluster(log, other) || !isUpToDate(end(log), end(other))) continue;
      pairs += 1;
      const { refusals, isEqual } = agree(log.join(' '), other.join(' '), 5);
      const differing = new Set(other.filter((term, i) => log[i] !== term)).size;
      if (!isEqual || refusals > differing + 1) {
        return t.fail(`[${log}] over [${other}]: ${refusals} refusals`);
      }
    }
  }
  t.true(pairs > 500, `${pairs} pairs`);
});

/** A disk that loses what was durable: an old copy was put in place, or a power cut took writes. */

/** The next beats go out, and `by` answers them with a log that ends with `last`. */
function shows(n1: TestNode, by: NodeId, last: string, beats = 5): Output {
  for (let i = 0; i < beats; i += 1) {
    n1.after(50);
    n1.receiveHeartbeatReply(by, entryId(last));
  }
  return n1.output;
}

/** Leads term 2 with the log `1 1 2 2 2`, which server 2 has acknowledged. */
function leading(voters: readonly NodeId[] = [1, 2, 3]): TestNode {
  const n1 = leader({ log: '1 1', voters });
  n1.propose(1, 2);
  n1.sync();
  n1.receiveAck(2, 5);
  shows(n1, 2, '5/2');
  return n1;
}

const ANSWERS: readonly [what: string, last: string, hasLost: boolean][] = [
  ['all that it had acknowledged', '5/2', false],
  ['more', '6/2', false],
  ['less', '3/2', true],
  ['nothing', '0/0', true],
  ['other entries, of an earlier term', '9/1', true],
];
for (const [what, last, hasLost] of ANSWERS) {
  test(`a follower that answers later beats with ${what} ${hasLost ? 'has lost some' : 'is sound'}`, (t) => {
    const { logRegressions, protocolErrors } = shows(leading(), 2, last);
    t.deepEqual(logRegressions, hasLost ? [{ id: 2, ackedIndex: 5 }] : []);
    t.is(protocolErrors.length, hasLost ? 1 : 0);
  });
}

test('an answer to a beat from before the acknowledgement says nothing', (t) => {
  const n1 = leader({ log: '1 1' });
  shows(n1, 2, '2/1');
  const { round } = n1;
  n1.receiveAck(2);
  shows(n1, 2, '3/2');
  for (let i = 0; i < 10; i += 1) {
    n1.after(50);
    t.deepEqual(n1.receiveHeartbeatReply(2, entryId('2/1'), round).logRegressions, []);
  }
});

test('what a follower has lost is not on its disk, so nothing is committed by it until it is back', (t) => {
  const n1 = leading([1, 2, 3, 4, 5]);
  shows(n1, 2, '3/2');
  t.is(n1.receiveAck(3, 5).status.commit, 0);
  t.deepEqual(shows(n1, 2, '5/2').logRegressions, []);
  t.is(n1.status.commit, 5);
});

test('while the follower itself answers too, nobody takes its copy for it', (t) => {
  const n1 = leading();
  for (let i = 0; i < 10; i += 1) {
    t.deepEqual(shows(n1, 2, '3/2', 1).logRegressions, []);
    if (i < 5) shows(n1, 2, '5/2', 1);
    else n1.receiveAck(2, 5);
  }
});

test('D29: nobody who lacks what is committed helps another who does, whoever has lost it', (t) => {
  const n2 = new TestNode(2, { log: '1 1 1' });
  t.is(n2.receive(1, heartbeat(1, 1, '5/1')).status.commit, 0, 'it does not have that entry');
  n2.after(300);
  for (const [term, last, granted] of [
    [2, '4/1', false],
    [3, '5/1', true],
  ] as const) {
    const asked = { term, last: entryId(last) };
    t.like(n2.repliesTo(3, { kind: 'PreVote', ...asked }), [{ granted }]);
    t.like(n2.repliesTo(3, { kind: 'RequestVote', ...asked }), [{ granted }]);
  }
});

test('D29: nor does it stand, and says so when nobody else does', (t) => {
  const n2 = new TestNode(2, { log: '1 1 1' });
  n2.receive(1, heartbeat(1, 1, '5/1'));
  const { status, warnings } = n2.timeout();
  t.like(status, { role: 'follower', leader: null }, 'clients are not sent to who is gone');
  t.deepEqual([n2.sentTo(3), warnings], [[], []]);
  for (let i = 0; i < 20; i += 1) n2.timeout();
  t.is(n2.status.role, 'follower');
  t.regex(n2.output.warnings.join(), /^entry 5 is committed, and .* its log ends at 3/);
});
