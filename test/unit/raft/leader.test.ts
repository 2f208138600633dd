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

/** Tests of commits, proposals, heartbeats and stepping down (thesis §3.6, §6.2). */

const FIVE_VOTERS = [1, 2, 3, 4, 5];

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
  test(`a leader of five voters with log [${log}] has commit index ${commit} after acknowledgements of [${acked.join(' ')}]`, (t) => {
    const n1 = leader({ log, voters: FIVE_VOTERS });
    for (const [i, index] of acked.entries()) n1.receiveAck(i + 2, index);
    t.is(n1.status.commit, commit);
  });
}

test('entries of earlier terms are committed in order together with entries of the current term', (t) => {
  const n1 = leader({ log: '1 2' });
  n1.propose(7);
  n1.sync();
  t.is(formatEntryIds(n1.receiveAck(2).applyBatch?.entries), '1/1 2/2 3/3 4/3');
});

test('duplicate acknowledgements count once, and those from learners do not count', (t) => {
  const n1 = leader({ voters: FIVE_VOTERS, learners: [6, 7] });
  for (const id of [2, 2, 2, 6, 7]) t.is(n1.receiveAck(id).status.commit, 0);
  t.is(n1.receiveAck(3).status.commit, 1);
});

test('a leader counts itself toward a commit, and applies an entry, only once the entry is durable', (t) => {
  const n1 = new TestNode(1);
  n1.winElection();
  t.is(n1.receiveAck(2).status.commit, 0, 'the entry is on one of three disks');
  t.like(n1.receiveAck(3), { status: { commit: 1 }, applyBatch: null }, 'two followers have it');
  t.is(n1.sync().applyBatch?.upTo, 1);
});

test('delayed acknowledgements never lower the commit index', (t) => {
  const n1 = leader();
  n1.propose(1, 2);
  n1.sync();
  t.is(n1.receiveAck(2, 3).status.commit, 3);
  t.is(n1.receiveAck(2, 1).status.commit, 3);
  t.is(n1.receiveAck(3, 1).status.commit, 3);
});

/** Proposes one command for each given record size. */
function proposeBytes(n1: TestNode, ...sizes: readonly number[]): Output {
  const proposals = sizes.map((bytes, i) => ({
    requestId: 10 + i,
    payload: new Uint8Array(bytes - RECORD_HEADER_BYTES),
  }));
  return n1.turn({ kind: 'Proposed', proposals });
}

const PROPOSALS: readonly [uncommitted: number, sizes: readonly number[], isAccepted: boolean][] = [
  [0, [1000], true],
  [0, [5000], true],
  [0, [500, 600], true],
  [500, [500], true],
  // A large proposal is accepted whenever a small one is, so small ones cannot starve it.
  [999, [24], true],
  [999, [5000], true],
  [999, [200, 200, 101], true],
  [1000, [24], false],
  [1000, [200, 200, 101], false],
  [5000, [24], false],
];
for (const [uncommitted, sizes, isAccepted] of PROPOSALS) {
  const verb = isAccepted ? 'accepts' : 'rejects';
  test(`a leader with ${uncommitted} of 1000 uncommitted bytes ${verb} proposals of ${sizes.join(' + ')} bytes`, (t) => {
    const n1 = stableLeader({ settings: { uncommittedBytesMax: 1000 } });
    if (uncommitted > 0) proposeBytes(n1, uncommitted);
    const { accepted, rejected, write } = proposeBytes(n1, ...sizes);
    t.is(accepted.length, isAccepted ? 1 : 0);
    t.is(write !== null, isAccepted, 'a rejected proposal causes no write');
    const requestIds = sizes.map((_, i) => 10 + i);
    t.deepEqual(rejected, isAccepted ? [] : [{ requestIds, reason: 'Busy', leader: 1 }]);
    n1.receiveAck(2);
    n1.receiveAck(3);
    t.is(proposeBytes(n1, 900).accepted.length, 1, 'committing entries frees capacity');
  });
}

test("an earlier leader's commands count toward the uncommitted limit, but internal entries never block clients", (t) => {
  const settings = { uncommittedBytesMax: 60 };
  const n1 = leader({ log: '1 1 1', settings });
  t.is(proposeBytes(n1, 24).accepted.length, 0);
  n1.receiveAck(2);
  t.is(proposeBytes(n1, 24).accepted.length, 1);

  const leaderWithoutCommands = leader({ settings });
  leaderWithoutCommands.turn({ kind: 'ExpiryDue' });
  t.is(proposeBytes(leaderWithoutCommands, 500).accepted.length, 1);
  t.is(proposeBytes(leaderWithoutCommands, 24).accepted.length, 0);
});

test('a follower rejects proposals and names its leader', (t) => {
  const n2 = new TestNode(2);
  t.deepEqual(n2.propose(7).rejected, [{ requestIds: [7], reason: 'NotLeader', leader: null }]);
  n2.receive(1, heartbeat(1, 1));
  t.deepEqual(n2.propose(7).rejected, [{ requestIds: [7], reason: 'NotLeader', leader: 1 }]);
});

test('a proposal stays accepted if the leader is deposed in the same turn', (t) => {
  const payload = new Uint8Array([1, 2, 3]);
  const { accepted, rejected, write } = stableLeader().turn(
    { kind: 'Proposed', proposals: [{ requestId: 7, payload }] },
    from(3, heartbeat(2, 1)),
  );
  t.deepEqual([accepted, rejected], [[{ requestIds: [7], first: 2, term: 1 }], []]);
  payload.fill(9);
  const [entry] = write?.entries ?? [];
  t.deepEqual(
    [...(entry?.record.slice(RECORD_HEADER_BYTES) ?? [])],
    [1, 2, 3],
    'the payload was copied',
  );
});

test('packed commands produce the same entries as separate proposals', (t) => {
  const texts = ['a', 'bc', '', 'x'.repeat(100), 'd'];
  const ends = texts.map((_, i) => texts.slice(0, i + 1).join('').length);
  const standalone = { requestId: 3, payload: Buffer.from('alone') };
  const packed = { requestId: 7, payload: Buffer.from(texts.join('')), ends };
  const singles = texts.map((text, i) => ({ requestId: 7 + i, payload: Buffer.from(text) }));
  const [packedOutput, separateOutput] = [
    [standalone, packed, standalone],
    [standalone, ...singles, standalone],
  ].map((proposals) => stableLeader().turn({ kind: 'Proposed', proposals }));
  t.deepEqual(packedOutput?.accepted, separateOutput?.accepted);
  const records = ({ write }: Output) => write?.entries.map(({ record }) => record);
  t.deepEqual(records(packedOutput as Output), records(separateOutput as Output));
});

test('a leader broadcasts one heartbeat per interval that names the last committed entry, and sends no direct messages', (t) => {
  const n1 = stableLeader({ log: '1 2' });
  n1.propose(1, 2, 3, 4, 5, 6, 7, 8, 9, 10);
  n1.after(50);
  for (const id of [2, 3]) n1.receiveHeartbeatReply(id);
  t.is(n1.after(49).heartbeat, null);
  const { heartbeat, messages, wakeAt } = n1.after(1);
  t.like(heartbeat, { kind: 'Heartbeat', commit: entryId('3/3') });
  t.deepEqual(messages, []);
  t.is(wakeAt, n1.now + 50);
  t.not(n1.after(500).heartbeat, null);
  t.is(n1.turn().heartbeat, null, 'missed heartbeats are not sent late');
});

test('a leader announces a new commit index after a fifth of a heartbeat interval', (t) => {
  const n1 = leader();
  n1.receiveAck(2);
  t.is(n1.after(9.9).heartbeat, null);
  t.like(n1.after(0.1).heartbeat, { commit: entryId('1/1') });
});

test('a long heartbeat interval does not delay the announcement of a commit', (t) => {
  const n1 = leader({ settings: { heartbeatMs: 300, electionMsMin: 3000, electionMsMax: 6000 } });
  n1.receiveAck(2);
  t.like(n1.after(20).heartbeat, { commit: entryId('1/1') });
});

test('sequential writes each carry the previous commit, and a heartbeat announces the last one', (t) => {
  const n1 = stableLeader({ log: '1' });
  n1.after(50);
  n1.after(10);
  for (let requestId = 1; requestId < 10; requestId += 1) {
    n1.propose(requestId);
    // The disks are slower than the wait for the next write.
    t.is(n1.after(2.5).heartbeat, null);
    n1.sync();
    t.is(n1.receiveAck(2).heartbeat, null);
    t.is(n1.after(1).heartbeat, null);
  }
  t.like(n1.after(1).heartbeat, { commit: n1.end });
});

test('under load, a heartbeat announces the commit only a fifth of an interval after the last entries', (t) => {
  const n1 = stableLeader({ log: '1' });
  n1.after(50);
  const requestIds = Array.from({ length: 20 }, (_, i) => i + 1);
  for (let batch = 0; batch < 3; batch += 1) {
    n1.propose(...requestIds);
    t.is(n1.after(9).heartbeat, null);
    n1.sync();
    n1.receiveAck(2);
    t.is(n1.after(0.5).heartbeat, null);
  }
  t.not(n1.after(0.5).heartbeat, null);
});

test('a follower that missed more than three heartbeats also receives them directly', (t) => {
  const n1 = leader();
  for (const isSentDirectly of [false, false, true, true]) {
    const { heartbeat } = n1.after(50);
    t.deepEqual(n1.sentTo(2), isSentDirectly ? [heartbeat] : []);
    t.deepEqual(n1.sentTo(3), []);
    n1.receiveHeartbeatReply(3);
  }
  n1.receiveHeartbeatReply(2);
  n1.after(50);
  t.deepEqual(n1.sentTo(2), []);
});

test('a reply to a heartbeat round that was never sent is a protocol error', (t) => {
  const n1 = leader();
  const { protocolErrors } = n1.receiveHeartbeatReply(2, n1.end, 9);
  t.regex(protocolErrors.join(), /node 2 replied to heartbeat round 9, which was never sent/);
});

/** Sends a heartbeat every 50 ms for `ms`. The given nodes reply immediately. */
function runHeartbeats(n1: TestNode, ms: number, ...responsive: readonly number[]): void {
  for (let remainingMs = ms; remainingMs > 0 && n1.status.role === 'leader'; remainingMs -= 50) {
    n1.after(Math.min(remainingMs, 50));
    for (const id of responsive) if (n1.status.role === 'leader') n1.receiveHeartbeatReply(id);
  }
}

test('a leader steps down in the same term when no quorum replies for the maximum election timeout', (t) => {
  const n1 = leader({ voters: FIVE_VOTERS, learners: [6] });
  runHeartbeats(n1, 1000, 2, 3);
  runHeartbeats(n1, 550, 2, 6);
  t.is(n1.status.role, 'leader');
  const { status, wakeAt } = n1.after(50);
  t.like(status, { role: 'follower', leader: null, term: 1 });
  t.true(wakeAt >= n1.now + 300, 'it waits before campaigning again');
});

test('a reply that was queued while the leader was paused does not prevent its step-down', (t) => {
  const n1 = stableLeader();
  const { round } = n1;
  const reply = { kind: 'HeartbeatReply', term: 1, round, last: n1.end } as const;
  t.is(n1.after(600, from(2, reply)).status.role, 'follower');
});

test('a single-voter leader never loses its quorum', (t) => {
  t.is(leader({ voters: [1] }).after(100_000).status.role, 'leader');
});

test('a leader steps down when only its own disk completes no write for diskStallMs', (t) => {
  const n1 = stableLeader({ settings: { diskStallMs: 400 } });
  n1.propose(7);
  n1.propose(8);
  const { term, last: index } = n1.status;
  for (const id of [2, 3])
    n1.after(0, from(id, { kind: 'AppendEntriesReply', term, result: 'matched', index }));
  runHeartbeats(n1, 390, 2, 3);
  n1.sync(1);
  runHeartbeats(n1, 390, 2, 3);
  t.is(n1.status.role, 'leader', 'each completed write restarts the stall timer');
  runHeartbeats(n1, 10, 2, 3);
  t.is(n1.status.role, 'follower');
  t.deepEqual(n1.timeout().messages, [], 'it does not campaign while its disk is stalled');
  n1.sync();
  t.is(n1.timeout().status.role, 'precandidate', 'it campaigns once its disk has recovered');
});

test('a sole voter limits the entries that wait for its stalled disk', (t) => {
  const n1 = leader({ voters: [1], settings: { uncommittedBytesMax: 1 << 26 } });
  const ends = Array.from({ length: 1 << 15 }, (_, i) => i + 1);
  const proposals = [{ requestId: 10, payload: new Uint8Array(ends.length), ends }];
  n1.after(0, { kind: 'Proposed', proposals });
  t.deepEqual(n1.propose(7).rejected, []);
  n1.after(2000);
  t.like(n1.propose(8).rejected[0], { reason: 'Busy' });
});

test('a turn handles inputs before timeouts, and ignores a clock that goes backward', (t) => {
  const n1 = new TestNode(1);
  const { wakeAt } = n1.output;
  t.like(n1.after(wakeAt, from(2, heartbeat(1, 1))).status, { role: 'follower', leader: 2 });
  const next = n1.output.wakeAt;
  t.is(n1.after(-wakeAt).wakeAt, next);
});

test('a leader steps down and clears its vote on any leader message or reply with a higher term', (t) => {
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

// Log time: the leader records elapsed time in clock entries.

/** Returns the kind of each appended entry, or its milliseconds if it is a clock entry. */
function appended({ write }: Output): readonly (string | number)[] {
  return (write?.entries ?? []).map((entry) =>
    entry.kind === 'clock' ? decodeClock(payloadOf(entry)) : entry.kind,
  );
}

/** Proposes one command for each flag. A true flag marks a command that starts or renews a TTL. */
function proposeTimed(n1: TestNode, afterMs: number, ...timed: readonly boolean[]): Output {
  const payload = new Uint8Array([0x80]);
  const proposals = timed.map((isTimed, i) => {
    return { requestId: i + 1, payload, ...(isTimed && { timed: true }) };
  });
  return n1.after(afterMs, { kind: 'Proposed', proposals });
}

/** Signals that a TTL is about to expire. */
function expiryDue(n1: TestNode, afterMs: number): Output {
  return n1.after(afterMs, { kind: 'ExpiryDue' });
}

/** Creates a leader that has just appended a clock entry at a whole millisecond. */
function leaderWithClockEntry(): TestNode {
  const n1 = leader();
  expiryDue(n1, Math.ceil(n1.now) - n1.now);
  n1.sync();
  return n1;
}

test('a leader appends a clock entry before timed proposals and reports the indexes of the commands', (t) => {
  const n1 = leaderWithClockEntry();
  t.deepEqual(appended(proposeTimed(n1, 150, false, true)), [150, 'command', 'command']);
  t.deepEqual(n1.output.accepted, [{ requestIds: [1, 2], first: 4, term: 1 }]);
  t.deepEqual(
    appended(proposeTimed(stableLeader(), 280, false)),
    ['command'],
    'an untimed proposal gets no clock entry',
  );
});

test(`proposals trigger a clock entry at most every ${CLOCK_STEP_MS} ms, without losing time`, (t) => {
  const n1 = leaderWithClockEntry();
  const steps = [99.5, 0.4, 0.3, 60, 60.9].map((ms) => appended(proposeTimed(n1, ms, true)));
  t.deepEqual(steps, [['command'], ['command'], [100, 'command'], ['command'], [121, 'command']]);
});

test('a leader appends a clock entry when an expiry is due, however little time has passed', (t) => {
  const n1 = leaderWithClockEntry();
  t.deepEqual(
    [3.9, 0.05, 0.1].map((ms) => appended(expiryDue(n1, ms))),
    [[3], [0], [1]],
  );
  t.deepEqual(appended(expiryDue(new TestNode(1), 100)), [], 'a follower appends nothing');
});

test('a rejected proposal does not append a clock entry', (t) => {
  const n1 = leader({ settings: { uncommittedBytesMax: 30 } });
  proposeTimed(n1, 1, false);
  const { rejected, write } = proposeTimed(n1, 150, true);
  t.is(rejected.length, 1);
  t.is(write, null);
});

test('a clock payload survives encoding and decoding, and a malformed one counts as 0', (t) => {
  for (const ms of [0, 1, 65_536, 2 ** 48 - 1]) t.is(decodeClock(encodeClock(ms)), ms);
  t.is(decodeClock(new Uint8Array(5)), 0);
});

/**
 * Delivers entries of the given kinds after index `prev`, at time `now`, from the leader node 2.
 */
function receiveEntries(
  n1: TestNode,
  now: number,
  prev: number,
  ...kinds: readonly EntryKind[]
): void {
  const entries = kinds.map((kind, i) => {
    return makeEntry(prev + 1 + i, 1, kind, kind === 'clock' ? encodeClock(5) : undefined);
  });
  const message = { ...append(1, prev === 0 ? '0/0' : `${prev}/1`), entries };
  n1.after(now - n1.now, from(2, message));
  n1.sync();
}

/** Elects `n1` and returns the time from which its first clock entry measures. */
function clockStart(n1: TestNode): number {
  n1.winElection();
  const ms = appended(expiryDue(n1, 10)).find((entry) => typeof entry === 'number');
  return n1.now - Number(ms);
}

const CLOCK_STARTS: readonly [
  description: string,
  prev: number,
  kinds: readonly EntryKind[],
  expectedStart: number,
][] = [
  ['a clock entry', 1, ['clock'], 1000],
  ['a no-op entry', 1, ['noop'], 1000],
  ['a clock entry between commands', 1, ['command', 'clock', 'command'], 1000],
  ['the last no-op entry, ignoring later commands', 1, ['command'], 400],
  ['the last no-op entry, ignoring a duplicate of it', 0, ['noop'], 400],
];
for (const [description, prev, kinds, expectedStart] of CLOCK_STARTS) {
  test(`a new leader measures log time from when it received ${description}`, (t) => {
    const n1 = new TestNode(1);
    receiveEntries(n1, 400, 0, 'noop');
    receiveEntries(n1, 1000, prev, ...kinds);
    t.true(Math.abs(clockStart(n1) - expectedStart) < 1);
  });
}

test('a new leader measures log time from its startup, or from when it installed a snapshot', (t) => {
  t.true(clockStart(new TestNode(1, { log: '1 1 1' })) < 1);
  const n1 = new TestNode(1, { term: 1 });
  n1.after(250, snapshotReceived('9/1'));
  t.true(Math.abs(clockStart(n1) - 250) < 1);
});

test('a leader appends a clock entry before transferring leadership if TTLs are in use', (t) => {
  const transfer = (n1: TestNode): Output =>
    n1.after(40, { kind: 'TransferRequested', requestId: 7, to: 2 });
  t.deepEqual(appended(transfer(stableLeader())), [], 'this leader has appended no clock entry');
  const n1 = leaderWithClockEntry();
  for (const id of [2, 3]) n1.receiveAck(id);
  t.deepEqual(appended(transfer(n1)), [40]);
});
