import test from 'ava';
import { tellConfiguration } from '../../../lib/diagnostics/format.ts';
import { type Entry, makeEntry } from '../../../lib/raft/log/entry.ts';
import { ROUNDS_MAX } from '../../../lib/raft/membership/catch-up.ts';
import type { Change } from '../../../lib/raft/membership/change.ts';
import { encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Outcome } from '../../../lib/raft/output.ts';
import { committedHistory, committedVersion } from '../../../lib/raft/state/configurations.ts';
import type { Configuration, NodeId } from '../../../lib/raft/types.ts';
import { append, heartbeat, type Recovered } from './builders.ts';
import { add, memberOf } from './membership-fixture.ts';
import { taken } from './snapshot-fixture.ts';
import { leader, OneServer, settledLeader } from './test-node.ts';

/** Who takes part, and how that changes: joint consensus and learners (thesis §4). */

/** The effective configuration: `n1,n2<n1,n2,n3+n4` are voters to come, voters that go, learners. */
function members(one: OneServer): string {
  return tellConfiguration(one.view.configuration);
}

/** An operator asks for a change; the entry it makes is stored at once. */
function change(n1: OneServer, token: number, ...changes: readonly Change[]): Outcome {
  const outcome = n1.isToChange(token, ...changes);
  if (outcome.write) n1.syncs();
  return outcome;
}

/** Followers acknowledge all there is; what the leader appends then is stored at once. */
function agree(n1: OneServer, ...ids: readonly NodeId[]): Outcome {
  let outcome = n1.outcome;
  for (const id of ids) {
    outcome = n1.acked(id);
    if (outcome.write) n1.syncs();
  }
  return outcome;
}

/** Time passes, and n2 answers every beat. */
function pass(n1: OneServer, ms: number): void {
  for (let left = ms; left > 0; left -= 50) {
    n1.after(Math.min(left, 50));
    n1.beatAnswered(2);
  }
}

const remove = (id: NodeId): Change => ({ kind: 'remove', id });

test('M02 M04: a change of voters is complete when its joint configuration is left, and that is told once', (t) => {
  const n1 = settledLeader({ voters: [1, 2, 3, 4] });
  change(n1, 7, remove(4));
  t.is(members(n1), 'n1,n2,n3<n1,n2,n3,n4', 'effective when it is appended');
  t.deepEqual(agree(n1, 2).reconfigured, []);
  t.is(members(n1), 'n1,n2,n3<n1,n2,n3,n4', 'two of four are no majority');
  t.deepEqual(agree(n1, 3).reconfigured, []);
  t.is(members(n1), 'n1,n2,n3');
  t.deepEqual(agree(n1, 2).reconfigured, [{ token: 7, index: 3 }]);
  t.deepEqual(agree(n1, 3).reconfigured, []);
});

test('M02: a learner is added by the voters there are, without a joint configuration', (t) => {
  const n1 = settledLeader();
  t.deepEqual(change(n1, 7, add(4, 'learner')).reconfigured, []);
  t.is(members(n1), 'n1,n2,n3+n4');
  t.deepEqual(agree(n1, 2).reconfigured, [{ token: 7, index: 2 }]);
});

test('M10: what is so already is complete at once', (t) => {
  const { reconfigured, write } = settledLeader().isToChange(7, { kind: 'promote', id: 2 });
  t.deepEqual([reconfigured, write], [[{ token: 7, index: 0 }], null]);
});

test('M34: there is one change at a time, and none but by a leader that has committed an entry', (t) => {
  const n1 = settledLeader();
  change(n1, 7, add(4, 'learner'));
  t.like(change(n1, 8, remove(3)).refused, [{ tokens: [8], reason: 'ConfigInProgress' }]);
  t.like(change(leader(), 7, remove(3)).refused, [{ tokens: [7], reason: 'ConfigInProgress' }]);
  t.like(change(new OneServer(1), 7, remove(3)).refused, [{ tokens: [7], reason: 'NotLeader' }]);
});

test('nobody is removed without whom those who answer would be no majority', (t) => {
  const n1 = settledLeader();
  pass(n1, 1000);
  const { refused } = change(n1, 7, remove(2));
  t.like(refused, [{ tokens: [7], reason: 'NotReady' }]);
  t.regex(refused[0]?.why ?? '', /start server 3 first, or remove it/);
  t.deepEqual(change(n1, 8, remove(3)).refused, [], 'who is silent may go');
});

test('M15: with fewer voters, what waited for more of them is committed', (t) => {
  const n1 = settledLeader({ voters: [1, 2, 3, 4, 5] });
  change(n1, 7, remove(4), remove(5));
  n1.proposes(8);
  n1.syncs();
  n1.acked(3, 2);
  t.is(n1.acked(2, 3).view.commit, 2, 'n1 and n2 are two of five');
  t.is(members(n1), 'n1,n2,n3');
  t.is(n1.syncs().view.commit, 3, 'and two of three');
});

test('a learner is promoted once a round of catching up was short', (t) => {
  const n1 = settledLeader();
  change(n1, 7, add(4, 'voter'));
  agree(n1, 2);
  t.like(n1.view.catchingUp, [{ id: 4, round: 1, match: 0, target: 2 }]);
  n1.proposes(1, 2);
  pass(n1, 300);
  n1.acked(4, 2);
  t.is(members(n1), 'n1,n2,n3+n4^', 'that round took too long');
  t.like(n1.view.catchingUp, [{ round: 2, match: 2, target: 4 }]);
  pass(n1, 299);
  agree(n1, 2, 4);
  t.is(members(n1), 'n1,n2,n3,n4<n1,n2,n3');
  t.deepEqual(n1.view.catchingUp, []);
});

test('a learner that is too slow stays one, and that is told', (t) => {
  const n1 = settledLeader();
  change(n1, 7, add(4, 'voter'));
  agree(n1, 2);
  let notices: readonly string[] = [];
  for (let round = 1; round <= ROUNDS_MAX; round += 1) {
    n1.proposes(round);
    n1.syncs();
    pass(n1, 300);
    ({ notices } = n1.acked(4, n1.view.catchingUp[0]?.target));
  }
  t.is(notices.length, 1, `${notices}`);
  t.is(members(n1), 'n1,n2,n3+n4');
});

test('a learner that has not caught up is not promoted by hand either', (t) => {
  const n1 = settledLeader();
  change(n1, 7, add(4, 'learner'));
  agree(n1, 2);
  t.like(change(n1, 8, { kind: 'promote', id: 4 }).refused, [{ reason: 'NotReady' }]);
  agree(n1, 4);
  t.deepEqual(change(n1, 9, { kind: 'promote', id: 4 }).refused, []);
  t.is(members(n1), 'n1,n2,n3,n4<n1,n2,n3');
});

test('M13: a new leader goes on with who is to be promoted', (t) => {
  const n1 = settledLeader({ voters: [1, 2], learners: [3], promoting: [3] });
  agree(n1, 3);
  t.is(members(n1), 'n1,n2,n3<n1,n2');
});

test('M35: many learners that answer nothing keep nobody waiting', (t) => {
  const n1 = settledLeader({ learners: Array.from({ length: 20 }, (_, i) => i + 4) });
  n1.proposes(7);
  n1.syncs();
  t.is(n1.acked(2).view.commit, 2);
});

test('E30: what a server that was removed acknowledges counts no more', (t) => {
  const n1 = settledLeader({ voters: [1, 2, 3, 4, 5] });
  change(n1, 7, remove(4), remove(5));
  agree(n1, 2, 3);
  t.is(members(n1), 'n1,n2,n3');
  n1.proposes(8);
  n1.syncs();
  t.is(agree(n1, 4, 5).view.commit, 2, 'n1, n4 and n5 would have been three of five');
});

test('who was removed is told for one election timeout, and may come again after that', (t) => {
  const n1 = settledLeader({ learners: [4] });
  n1.acked(4);
  change(n1, 7, remove(4));
  n1.acked(2);
  t.like(n1.said(4), [{ kind: 'AppendEntries', entries: [], commit: 2 }]);
  t.like(change(n1, 8, add(4, 'learner')).refused, [{ reason: 'ConfigInProgress' }]);
  pass(n1, 600);
  t.deepEqual(change(n1, 9, add(4, 'learner')).refused, []);
});

/** The entry `index` of term 1, which makes this the configuration. */
function entryOf(index: number, configuration: Configuration): Entry {
  return makeEntry(index, 1, 'config', encodeConfiguration(configuration));
}

/** Server `id` gets from n1 the entry 1, which makes this the configuration; `commit` of it. */
function told(id: NodeId, next: Configuration, commit = 0, recovered: Recovered = {}): OneServer {
  const one = new OneServer(id, recovered);
  one.hears(1, { ...append(1, '0/0', '', commit), entries: [entryOf(1, next)] });
  return one;
}

test('M14 M37: a follower goes by the latest configuration in its log, and back when it is replaced', (t) => {
  const n2 = told(2, { ...votersOnly([1, 3]), learners: [4] });
  t.is(members(n2), 'n1,n3+n4');
  t.is(n2.view.configurationIndex, 1);
  n2.hears(3, append(2, '0/0', '2'));
  t.is(members(n2), 'n1,n2,n3', 'and who was to be removed is a member as before');
  t.is(n2.view.configurationIndex, 0);
});

test('a configuration that cannot be one is refused, with nothing changed', (t) => {
  for (const payload of ['', '{}', JSON.stringify(votersOnly([]))]) {
    const n2 = new OneServer(2);
    const entry = makeEntry(1, 1, 'config', Buffer.from(payload));
    const { alarms, sworn } = n2.hears(1, { ...append(1, '0/0'), entries: [entry] });
    t.is(alarms.length, 1);
    t.deepEqual([n2.log, sworn], ['', []]);
  }
});

test('M10: who learns that its removal is committed is out: it shows so, and does not stand', (t) => {
  const n3 = told(3, votersOnly([1, 2]));
  t.false(n3.view.isRemoved, 'it is not committed yet');
  t.true(n3.hears(1, heartbeat(1, 1, '1/1')).view.isRemoved);
  t.deepEqual(n3.wakes().free, []);
  n3.syncs();
  const { compact, view } = n3.turn(taken('1/1'));
  t.is(compact?.index, 1);
  t.true(view.isRemoved, 'also when its log has let go of the entry that says so');
});

test('M30: who never took part follows whoever leads, and is not removed', (t) => {
  t.like(told(9, votersOnly([1, 2]), 1, { voters: [] }).view, { commit: 1, isRemoved: false });
});

test('the configurations that the log may fall back to are shown, from where it starts', (t) => {
  const n1 = settledLeader();
  change(n1, 7, add(4, 'learner'));
  agree(n1, 2, 4);
  change(n1, 8, remove(3));
  agree(n1, 2, 3, 2);
  const shown = (): readonly string[] =>
    n1.view.configurations.map((one) => `${one.index} ${tellConfiguration(one.configuration)}`);
  const later = ['3 n1,n2<n1,n2,n3+n4', '4 n1,n2+n4'];
  t.deepEqual(shown(), ['0 n1,n2,n3', '2 n1,n2,n3+n4', ...later]);
  n1.turn(taken('3/1'));
  t.deepEqual(shown(), later);
});

/** The members say which version they speak, as 7. */
function tells(n1: OneServer, ...spoken: readonly number[]): void {
  const changes = spoken.map((version, i): Change => {
    return { kind: 'update', member: { ...memberOf(i + 1), version } };
  });
  change(n1, 7, ...changes);
}

const KNOWN: Recovered = { members: [1, 2, 3].map(memberOf) };

test('O01: a leader switches on what all have told, once that is committed, and not before', (t) => {
  const n1 = settledLeader(KNOWN);
  tells(n1, 2, 2);
  agree(n1, 2);
  t.is(members(n1), 'n1,n2,n3', 'n3 has not told');
  tells(n1, 2, 2, 2);
  t.is(members(n1), 'n1,n2,n3', 'what n3 speaks is not committed');
  n1.acked(3);
  t.is(members(n1), 'n1,n2,n3 v2');
  t.is(committedVersion(n1.view), 1, 'it is effective, and may not be used yet');
  n1.syncs();
  n1.acked(2);
  t.is(committedVersion(n1.view), 2);
});

test('O01: who leaves holds nothing back any more; from version 3 on the cluster has a history', (t) => {
  const n1 = settledLeader(KNOWN);
  tells(n1, 3, 3, 1);
  agree(n1, 2);
  change(n1, 8, remove(3));
  agree(n1, 2, 2, 2, 2, 2);
  t.regex(members(n1), /^n1,n2 v3 h\d+$/);
  const history = committedHistory(n1.view);
  change(n1, 9, add(4, 'learner'));
  agree(n1, 2);
  t.is(committedHistory(n1.view), history, 'which every change keeps');
});

test('a follower does not follow a leader that forgets what is switched on', (t) => {
  const n2 = told(2, { ...votersOnly([1, 2, 3]), version: 2 });
  const entries = [entryOf(2, votersOnly([1, 2, 3]))];
  const { alarms, sworn } = n2.hears(1, { ...append(1, '1/1'), entries });
  t.regex(alarms.join(), /version 1, after one of version 2: its leader runs an older program/);
  t.deepEqual([sworn, members(n2)], [[], 'n1,n2,n3 v2']);
});
