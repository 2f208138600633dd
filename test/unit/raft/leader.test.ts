import test from 'ava';
import {
  type EntryKind,
  makeEntry,
  payloadOf,
  RECORD_HEADER_BYTES,
} from '../../../lib/raft/log/entry.ts';
import { CLOCK_STEP_MS, decodeClock, encodeClock } from '../../../lib/raft/log-clock.ts';
import type { Output } from '../../../lib/raft/output.ts';
import { append, entryId, formatEntryIds, from, heartbeat } from './builders.ts';
import { snapshotReceived } from './snapshot-fixture.ts';
import { leader, stableLeader, TestNode } from './test-node.ts';

/** What a leader commits, takes and tells, and when it stops (thesis §3.6, §6.2). */

const FIVE = [1, 2, 3, 4, 5];

const COMMITS: readonly [log: string, acked: readonly number[], commit: number][] = [
  ['', [], 0],
  ['', [1], 0],
  ['', [1, 1], 1],
  ['1 2', [3], 0],
  ['1 2', [3, 3], 3],
  ['1 2', [2, 2, 2, 2], 0],
  ['1 2', [3, 2, 2, 2], 0],
  ['1 2', [1, 2, 3, 3], 3],
];
for (const [log, acked, commit] of COMMITS) {
  test(`R18: a leader of five after [${log}], acknowledged at ${acked.join(' ')}, commits ${commit}`, (t) => {
    const n1 = leader({ log, voters: FIVE });
    for (const [i, index] of acked.entries()) n1.receiveAck(i + 2, index);
    t.is(n1.status.commit, commit);
  });
}

test('R13 R25: entries of earlier terms are committed together with those of the own, in order', (t) => {
  const n1 = leader({ log: '1 2' });
  n1.propose(7);
  n1.sync();
  t.is(formatEntryIds(n1.receiveAck(2).applyBatch?.entries), '1/1 2/2 3/3 4/3');
});

test('one follower that acknowledges again and again is still one, and learners are none', (t) => {
  const n1 = leader({ voters: FIVE, learners: [6, 7] });
  for (const id of [2, 2, 2, 6, 7]) t.is(n1.receiveAck(id).status.commit, 0);
  t.is(n1.receiveAck(3).status.commit, 1);
});

test('R39: a leader counts itself when its own disk has it, and applies nothing sooner', (t) => {
  const n1 = new TestNode(1);
  n1.winElection();
  t.is(n1.receiveAck(2).status.commit, 0, 'on one disk of three');
  t.like(n1.receiveAck(3), { status: { commit: 1 }, applyBatch: null }, 'two followers have it');
  t.is(n1.sync().applyBatch?.upTo, 1);
});

test('commit never falls, whatever comes late', (t) => {
  const n1 = leader();
  n1.propose(1, 2);
  n1.sync();
  t.is(n1.receiveAck(2, 3).status.commit, 3);
  t.is(n1.receiveAck(2, 1).status.commit, 3);
  t.is(n1.receiveAck(3, 1).status.commit, 3);
});

/** Proposes one command for each size of its record. */
function proposesBytes(n1: TestNode, ...sizes: readonly number[]): Output {
  const proposals = sizes.map((bytes, i) => ({
    requestId: 10 + i,
    payload: new Uint8Array(bytes - RECORD_HEADER_BYTES),
  }));
  return n1.turn({ kind: 'Proposed', proposals });
}

const TAKEN: readonly [held: number, sizes: readonly number[], isTaken: boolean][] = [
  [0, [1000], true],
  [0, [5000], true],
  [0, [500, 600], true],
  [500, [500], true],
  [500, [501], false],
  [500, [200, 200, 100], true],
  [500, [200, 200, 101], false],
  [5000, [24], false],
];
for (const [held, sizes, isTaken] of TAKEN) {
  const does = isTaken ? 'takes' : 'refuses';
  test(`R31: holding ${held} of 1000 uncommitted bytes a leader ${does} ${sizes.join(' + ')}`, (t) => {
    const n1 = stableLeader({ settings: { uncommittedBytesMax: 1000 } });
    if (held > 0) proposesBytes(n1, held);
    const { accepted, rejected, write } = proposesBytes(n1, ...sizes);
    t.is(accepted.length, isTaken ? 1 : 0);
    t.is(write !== null, isTaken, 'what is refused leaves no trace');
    const requestIds = sizes.map((_, i) => 10 + i);
    t.deepEqual(rejected, isTaken ? [] : [{ requestIds, reason: 'Busy', leader: 1 }]);
    n1.receiveAck(2);
    n1.receiveAck(3);
    t.is(proposesBytes(n1, 900).accepted.length, 1, 'committed entries make room again');
  });
}

test('R31: entries of an earlier leader take room as well, and own ones keep no client out', (t) => {
  const settings = { uncommittedBytesMax: 60 };
  const n1 = leader({ log: '1 1 1', settings });
  t.is(proposesBytes(n1, 24).accepted.length, 0);
  n1.receiveAck(2);
  t.is(proposesBytes(n1, 24).accepted.length, 1);

  const fresh = leader({ settings });
  fresh.turn({ kind: 'ExpiryDue' });
  t.is(proposesBytes(fresh, 500).accepted.length, 1);
  t.is(proposesBytes(fresh, 24).accepted.length, 0);
});

test('only a leader takes commands; others name the leader they follow', (t) => {
  const n2 = new TestNode(2);
  t.deepEqual(n2.propose(7).rejected, [{ requestIds: [7], reason: 'NotLeader', leader: null }]);
  n2.receive(1, heartbeat(1, 1));
  t.deepEqual(n2.propose(7).rejected, [{ requestIds: [7], reason: 'NotLeader', leader: 1 }]);
});

test('what is accepted and lost in one turn is still accepted: nobody knows what becomes of it', (t) => {
  const payload = new Uint8Array([1, 2, 3]);
  const { accepted, rejected, write } = stableLeader().turn(
    { kind: 'Proposed', proposals: [{ requestId: 7, payload }] },
    from(3, heartbeat(2, 1)),
  );
  t.deepEqual([accepted, rejected], [[{ requestIds: [7], first: 2, term: 1 }], []]);
  payload.fill(9);
  const [entry] = write?.entries ?? [];
  t.deepEqual([...(entry?.record.slice(RECORD_HEADER_BYTES) ?? [])], [1, 2, 3], 'it was copied');
});

test('commands side by side become the entries that they would be one by one', (t) => {
  const texts = ['a', 'bc', '', 'x'.repeat(100), 'd'];
  const ends = texts.map((_, i) => texts.slice(0, i + 1).join('').length);
  const alone = { requestId: 3, payload: Buffer.from('alone') };
  const run = { requestId: 7, payload: Buffer.from(texts.join('')), ends };
  const singles = texts.map((text, i) => ({ requestId: 7 + i, payload: Buffer.from(text) }));
  const [together, apart] = [
    [alone, run, alone],
    [alone, ...singles, alone],
  ].map((proposals) => stableLeader().turn({ kind: 'Proposed', proposals }));
  t.deepEqual(together?.accepted, apart?.accepted);
  const records = ({ write }: Output) => write?.entries.map(({ record }) => record);
  t.deepEqual(records(together as Output), records(apart as Output));
});

test('E07: one beat an interval is published for all; it names what is committed, and nothing is mailed', (t) => {
  const n1 = stableLeader({ log: '1 2' });
  n1.propose(1, 2, 3, 4, 5, 6, 7, 8, 9, 10);
  n1.after(10);
  for (const id of [2, 3]) n1.receiveHeartbeatReply(id);
  t.is(n1.after(49).heartbeat, null);
  const { heartbeat, messages, wakeAt } = n1.after(1);
  t.like(heartbeat, { kind: 'Heartbeat', commit: entryId('3/3') });
  t.deepEqual(messages, []);
  t.is(wakeAt, n1.now + 50);
  t.not(n1.after(500).heartbeat, null);
  t.is(n1.turn().heartbeat, null, 'who was held up does not make up for what it missed');
});

test('a new commit index is told after a fifth of an interval', (t) => {
  const n1 = leader();
  n1.receiveAck(2);
  t.is(n1.after(9.9).heartbeat, null);
  t.like(n1.after(0.1).heartbeat, { commit: entryId('1/1') });
});

test('the next write of somebody who waits for each tells the commit of the last, and a lone one a beat', (t) => {
  const n1 = stableLeader({ log: '1' });
  n1.after(50);
  n1.after(10);
  for (let put = 1; put < 10; put += 1) {
    n1.propose(put);
    n1.after(1);
    n1.sync();
    t.is(n1.receiveAck(2).heartbeat, null);
    t.is(n1.after(0.5).heartbeat, null);
  }
  t.like(n1.after(0.5).heartbeat, { commit: n1.end });
});

test('under load the next entries tell the commit, or a beat a fifth of an interval after the last ones', (t) => {
  const n1 = stableLeader({ log: '1' });
  n1.after(50);
  const load = Array.from({ length: 20 }, (_, i) => i + 1);
  for (let sent = 0; sent < 3; sent += 1) {
    n1.propose(...load);
    t.is(n1.after(9).heartbeat, null);
    n1.sync();
    n1.receiveAck(2);
    t.is(n1.after(0.5).heartbeat, null);
  }
  t.not(n1.after(0.5).heartbeat, null);
});

test('a server that has missed more than three beats gets them by mail as well', (t) => {
  const n1 = leader();
  for (const isMailed of [false, false, true, true]) {
    const { heartbeat } = n1.after(50);
    t.deepEqual(n1.sentTo(2), isMailed ? [heartbeat] : []);
    t.deepEqual(n1.sentTo(3), []);
    n1.receiveHeartbeatReply(3);
  }
  n1.receiveHeartbeatReply(2);
  n1.after(50);
  t.deepEqual(n1.sentTo(2), []);
});

test('answering a beat that was never published is an alarm', (t) => {
  const n1 = leader();
  const { protocolErrors } = n1.receiveHeartbeatReply(2, n1.end, 9);
  t.regex(protocolErrors.join(), /server 2 answers beat 9, which was never published/);
});

/** Beats every 50 ms for `ms`, which these servers answer at once. */
function lives(n1: TestNode, ms: number, ...answering: readonly number[]): void {
  for (let left = ms; left > 0 && n1.status.role === 'leader'; left -= 50) {
    n1.after(Math.min(left, 50));
    for (const id of answering) if (n1.status.role === 'leader') n1.receiveHeartbeatReply(id);
  }
}

test('Q03 Q06: a leader that no quorum has answered for the longest election timeout stops, in its term', (t) => {
  const n1 = leader({ voters: FIVE, learners: [6] });
  lives(n1, 1000, 2, 3);
  lives(n1, 550, 2, 6);
  t.is(n1.status.role, 'leader');
  const { status, wakeAt } = n1.after(50);
  t.like(status, { role: 'follower', leader: null, term: 1 });
  t.true(wakeAt >= n1.now + 300, 'it waits before it stands again');
});

test('Q06: an answer that waited while the leader was paused keeps nobody in office', (t) => {
  const n1 = stableLeader();
  const { round } = n1;
  const reply = { kind: 'HeartbeatReply', term: 1, round, last: n1.end } as const;
  t.is(n1.after(600, from(2, reply)).status.role, 'follower');
});

test('a lone leader need not hear anybody', (t) => {
  t.is(leader({ voters: [1] }).after(100_000).status.role, 'leader');
});

test('R39 D14: a leader whose disk has not finished anything for diskStallMs stops leading', (t) => {
  const n1 = stableLeader({ settings: { diskStallMs: 400 } });
  n1.propose(7);
  n1.propose(8);
  lives(n1, 390, 2, 3);
  n1.sync(1);
  lives(n1, 390, 2, 3);
  t.is(n1.status.role, 'leader', 'every write that is done gives it the same time for the next');
  lives(n1, 10, 2, 3);
  t.is(n1.status.role, 'follower');
  t.deepEqual(n1.timeout().messages, [], 'it does not stand');
  n1.sync();
  t.is(n1.timeout().status.role, 'precandidate', 'before its disk has moved');
});

test('what comes in the turn of a deadline is heard first, and time that goes back stands still', (t) => {
  const n1 = new TestNode(1);
  const { wakeAt } = n1.output;
  t.like(n1.after(wakeAt, from(2, heartbeat(1, 1))).status, { role: 'follower', leader: 2 });
  const next = n1.output.wakeAt;
  t.is(n1.after(-wakeAt).wakeAt, next);
});

test('whatever it is that names a newer term, a leader follows in that term, and has voted for nobody', (t) => {
  const last = entryId('0/0');
  for (const message of [
    append(9, '0/0', ''),
    heartbeat(9, 1),
    { kind: 'AppendEntriesReply', term: 9, result: 'matched', index: 0 },
    { kind: 'HeartbeatReply', term: 9, round: 1, last },
    { kind: 'RequestVoteReply', term: 9, granted: false },
    { kind: 'PreVoteReply', term: 9, granted: false },
  ] as const) {
    const n1 = leader();
    t.like(n1.receive(2, message).status, { term: 9, role: 'follower' }, message.kind);
    t.is(n1.vote, null);
  }
});

/** Log time: what has passed since something was written, as entries of the log. */

/** Kinds of what a turn appended; of clock entries how many ms they count. */
function appended({ write }: Output): readonly (string | number)[] {
  return (write?.entries ?? []).map((entry) =>
    entry.kind === 'clock' ? decodeClock(payloadOf(entry)) : entry.kind,
  );
}

/** Clients propose commands, some of which begin or prolong a life that ends by log time. */
function proposes(n1: TestNode, afterMs: number, ...timed: readonly boolean[]): Output {
  const payload = new Uint8Array([0x80]);
  const proposals = timed.map((isTimed, i) => {
    return { requestId: i + 1, payload, ...(isTimed && { timed: true }) };
  });
  return n1.after(afterMs, { kind: 'Proposed', proposals });
}

/** Something ends about now. */
function elapses(n1: TestNode, afterMs: number): Output {
  return n1.after(afterMs, { kind: 'ExpiryDue' });
}

/** A leader that has just written time, to the millisecond. */
function punctual(): TestNode {
  const n1 = leader();
  elapses(n1, Math.ceil(n1.now) - n1.now);
  n1.sync();
  return n1;
}

test('what is timed is preceded by the time that has passed, and keeps an index of its own', (t) => {
  const n1 = punctual();
  t.deepEqual(appended(proposes(n1, 150, false, true)), [150, 'command', 'command']);
  t.deepEqual(n1.output.accepted, [{ requestIds: [1, 2], first: 4, term: 1 }]);
  t.deepEqual(appended(proposes(stableLeader(), 280, false)), ['command'], 'what is not timed');
});

test(`time is written at most every ${CLOCK_STEP_MS} ms, and none of it is lost`, (t) => {
  const n1 = punctual();
  const steps = [99.5, 0.4, 0.3, 60, 60.9].map((ms) => appended(proposes(n1, ms, true)));
  t.deepEqual(steps, [['command'], ['command'], [100, 'command'], ['command'], [121, 'command']]);
});

test('when something ends a leader writes what has passed, be it ever so little', (t) => {
  const n1 = punctual();
  t.deepEqual(
    [3.9, 0.05, 0.1].map((ms) => appended(elapses(n1, ms))),
    [[3], [0], [1]],
  );
  t.deepEqual(appended(elapses(new TestNode(1), 100)), [], 'nobody else does');
});

test('a refused proposal brings no time with it', (t) => {
  const n1 = leader({ settings: { uncommittedBytesMax: 30 } });
  proposes(n1, 1, false);
  const { rejected, write } = proposes(n1, 150, true);
  t.is(rejected.length, 1);
  t.is(write, null);
});

test('the payload of a clock entry is read as it was written, and nothing else is believed', (t) => {
  for (const ms of [0, 1, 65_536, 2 ** 48 - 1]) t.is(decodeClock(encodeClock(ms)), ms);
  t.is(decodeClock(new Uint8Array(5)), 0);
});

/** Server 1 hears at `now` from server 2, the leader of term 1, that has written `kinds` after `prev`. */
function hears(n1: TestNode, now: number, prev: number, ...kinds: readonly EntryKind[]): void {
  const entries = kinds.map((kind, i) => {
    return makeEntry(prev + 1 + i, 1, kind, kind === 'clock' ? encodeClock(5) : undefined);
  });
  const message = { ...append(1, prev === 0 ? '0/0' : `${prev}/1`), entries };
  n1.after(now - n1.now, from(2, message));
  n1.sync();
}

/** Elects `n1`, and has it write time. @returns since when the ms of that entry have passed. */
function countsFrom(n1: TestNode): number {
  n1.winElection();
  const ms = appended(elapses(n1, 10)).find((one) => typeof one === 'number');
  return n1.now - Number(ms);
}

const MARKS: readonly [what: string, prev: number, kinds: readonly EntryKind[], since: number][] = [
  ['a clock entry', 1, ['clock'], 1000],
  ['the entry that opened a term', 1, ['noop'], 1000],
  ['one of them among others', 1, ['command', 'clock', 'command'], 1000],
  ['the last of them, whatever commands it got since', 1, ['command'], 400],
  ['the last of them, though it is sent again', 0, ['noop'], 400],
];
for (const [what, prev, kinds, since] of MARKS) {
  test(`a new leader counts from when it received ${what}`, (t) => {
    const n1 = new TestNode(1);
    hears(n1, 400, 0, 'noop');
    hears(n1, 1000, prev, ...kinds);
    t.true(Math.abs(countsFrom(n1) - since) < 1);
  });
}

test('who began with an old log counts from its beginning, or from when a snapshot came', (t) => {
  t.true(countsFrom(new TestNode(1, { log: '1 1 1' })) < 1);
  const n1 = new TestNode(1, { term: 1 });
  n1.after(250, snapshotReceived('9/1'));
  t.true(Math.abs(countsFrom(n1) - 250) < 1);
});

test('before a leader hands over it writes what has passed, where something may end', (t) => {
  const handsOver = (n1: TestNode): Output =>
    n1.after(40, { kind: 'TransferRequested', requestId: 7, to: 2 });
  t.deepEqual(appended(handsOver(stableLeader())), [], 'it never wrote any');
  const n1 = punctual();
  for (const id of [2, 3]) n1.receiveAck(id);
  t.deepEqual(appended(handsOver(n1)), [40]);
});
