import test from 'ava';
import {
  type BatchFields,
  decodeEvent,
  exactProgressTopic,
  progressTopic,
} from '../../../lib/protocol/events.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { Output } from '../../../lib/raft/output.ts';
import type { ConfigurationAt } from '../../../lib/raft/types.ts';
import type { NodeContext } from '../../../lib/server/context.ts';
import { EventPublisher } from '../../../lib/server/events/publisher.ts';
import { PROGRESS_INTERVAL_MS, WatchProgress } from '../../../lib/server/events/watch-progress.ts';
import type { Applied, StateMachine } from '../../../lib/storage/state-machine.ts';
import { FakeNetwork } from '../../support/fake-network.ts';
import { manualClock } from '../../support/manual-clock.ts';

/** Creates the event publisher of a node whose state machine is at `rev`. */
function setUp(rev: number, ...subscriptions: readonly string[]) {
  const network = new FakeNetwork();
  network.subscriptions = subscriptions;
  const clock = manualClock();
  const stateMachine = { applied: 0, rev };
  const context = {
    network,
    clock,
    stateMachine: stateMachine as unknown as StateMachine,
    identity: { cluster: 'test', node: 2, incarnation: 1 },
    startedAt: 0,
    version: '0',
  } as unknown as NodeContext;
  const publisher = new EventPublisher(context, { electionDelayMs: 0 });
  const configurations: ConfigurationAt[] = [{ index: 0, configuration: votersOnly([1]) }];
  const status = {
    role: 'follower',
    term: 1,
    leader: 1,
    commit: 0,
    configurations,
    configurationIndex: 0,
  };
  const leader = { isHeard: true, commit: { index: 0, term: 1 } };
  const role = { name: 'follower', lastContactAt: 0 };
  const state = { status, role, commit: 0, leaderCommit: leader.commit, now: 0 };
  return {
    clock,
    configurations,
    leader,
    publisher,
    network,
    stateMachine,
    turn: (ms = PROGRESS_INTERVAL_MS) => {
      state.now = clock.now();
      if (leader.isHeard) role.lastContactAt = state.now;
      publisher.onTurn({ status, state } as unknown as Output);
      clock.advance(ms);
    },
    /** @param keys the keys to change, and functions to call between the changes. */
    apply: (...keys: readonly (string | (() => void))[]) => {
      const changes = keys.flatMap((key) => {
        if (typeof key === 'function') {
          key();
          return [];
        }
        stateMachine.rev += 1;
        return { rev: stateMachine.rev, key, value: key === 'gone' ? null : pack(1) };
      });
      const count = changes.length;
      publisher.onApplied([{ index: 1, reply: null, changes, count } satisfies Applied]);
    },
    /** Applies one log entry for each list of keys. */
    applyEntries: (...entries: readonly (readonly string[])[]) => {
      const toChange = (key: string) => ({ rev: ++stateMachine.rev, key, value: pack(1) });
      publisher.onApplied(
        entries.map((keys) => ({ index: 1, reply: null, changes: keys.map(toChange) })),
      );
    },
    published: (topicPrefix: string) =>
      network.published.splice(0).flatMap(({ topic, body }) => {
        const decoded = decodeEvent(Buffer.from(topic), body);
        if (typeof decoded === 'string') throw new Error(decoded);
        const { node: _, at: __, seq: ___, ...fields } = decoded.event;
        return topic.startsWith(topicPrefix) ? [{ topic, ...fields }] : [];
      }),
  };
}

test('a change event has no `after` field when its key is not under a watched prefix', (t) => {
  const { apply, published } = setUp(0, 'kv.');
  apply('a', 'gone');
  t.deepEqual(published('kv.'), [
    { topic: 'kv.a', rev: 1, key: 'a', value: 1 },
    { topic: 'kv.gone', rev: 2, key: 'gone', deleted: true },
  ]);
});

test('a change event under a watched prefix names the preceding change', (t) => {
  const { apply, published, network } = setUp(7, 'mark.a', 'kv.a');
  apply('b', 'a1', 'a2');
  t.deepEqual(published('kv.a'), [
    { topic: 'kv.a1', rev: 9, key: 'a1', value: 1, after: [[1, 7]] },
    { topic: 'kv.a2', rev: 10, key: 'a2', value: 1, after: [[1, 9]] },
  ]);
  network.subscriptions = ['mark.a', 'mark.', 'kv.'];
  apply('c');
  t.deepEqual(published('kv.c'), [
    { topic: 'kv.c', rev: 11, key: 'c', value: 1, after: [[0, 10]] },
  ]);
});

test('a batch subscriber receives the changes that were applied together in one event', (t) => {
  const { apply, published } = setUp(7, 'batch.1.a', 'batch.0.', 'batch.1.c', 'batch.9.a');
  apply('b', 'a1', 'gone');
  const [b, a] = [
    { rev: 8, key: 'b', value: 1 },
    { rev: 9, key: 'a1', value: 1 },
  ];
  t.deepEqual(published('batch.'), [
    {
      topic: 'batch.0.',
      after: 7,
      rev: 10,
      changes: [b, a, { rev: 10, key: 'gone', deleted: true }],
      boundaries: true,
    },
    { topic: 'batch.1.a', after: 7, rev: 9, changes: [a], boundaries: true },
  ]);
  apply('a2');
  t.like(published('batch.1'), [{ after: 9, rev: 11 }]);
});

test('events mark the changes that a later change of the same log entry follows', (t) => {
  const { applyEntries, published, network } = setUp(0, 'batch.1.a');
  applyEntries(['a1', 'b', 'a2', 'b'], ['a3'], ['a4'.padEnd(40_000), 'a5'.padEnd(40_000)]);
  const marks = published('batch.').map((fields) =>
    (fields as unknown as BatchFields).changes.map(({ rev, continues }) => [rev, continues]),
  );
  t.deepEqual(marks, [
    [
      [1, true],
      [3, undefined],
      [5, undefined],
      [6, true],
    ],
    [[7, undefined]],
  ]);
  network.subscriptions = ['kv.'];
  applyEntries(['a', 'b']);
  t.deepEqual(published('kv.'), [
    { topic: 'kv.a', rev: 8, key: 'a', value: 1, continues: true },
    { topic: 'kv.b', rev: 9, key: 'b', value: 1 },
  ]);
});

test('the progress of the node is published only to subscribers of its exact topic', (t) => {
  const { turn, published, network } = setUp(4, '');
  turn();
  t.deepEqual(published('watch.'), []);
  network.subscriptions = ['watch.progress'];
  turn();
  t.like(published('watch.'), [{ rev: 4, every: PROGRESS_INTERVAL_MS }]);
});

test('a batch event ends at a gap in the revs', (t) => {
  const { apply, published, stateMachine } = setUp(0, 'batch.0.');
  apply('a', () => (stateMachine.rev = 9), 'b');
  t.like(published('batch.'), [
    { after: 0, rev: 1 },
    { after: 9, rev: 10 },
  ]);
});

test('a batch event is split at 64 KiB, and each part continues from the previous one', (t) => {
  const { apply, published } = setUp(0, 'batch.0.');
  apply(...Array.from({ length: 200 }, (_, i) => `${i}`.padEnd(1000)));
  const batches = published('batch.').map((fields) => {
    const { after, rev, changes } = fields as unknown as BatchFields;
    return [after, rev, changes.length];
  });
  t.deepEqual(batches, [
    [0, 65, 65],
    [65, 130, 65],
    [130, 195, 65],
    [195, 200, 5],
  ]);
});

test('progress notifications are published at their interval, with or without changes', (t) => {
  const { turn, apply, published } = setUp(0, 'mark.a');
  turn();
  t.deepEqual(published('mark.'), [
    { topic: 'mark.a', rev: 0, last: 0, every: PROGRESS_INTERVAL_MS, batches: true },
  ]);
  apply('a', 'b');
  turn(PROGRESS_INTERVAL_MS - 1);
  t.deepEqual(published('mark.'), []);
  turn(1);
  t.deepEqual(published('mark.'), [
    { topic: 'mark.a', rev: 2, last: 1, every: PROGRESS_INTERVAL_MS, batches: true },
  ]);
});

test('progress notifications include the cluster ID once it is committed', (t) => {
  const { turn, published, configurations } = setUp(0, 'mark.a');
  turn();
  t.false('history' in (published('mark.')[0] ?? {}));
  const configuration = { ...votersOnly([1]), version: 3, history: 77 };
  configurations.push({ index: 1, configuration });
  turn();
  t.false('history' in (published('mark.')[0] ?? {}), 'the cluster ID is not committed yet');
  configurations.splice(0, 2, { index: 0, configuration });
  turn();
  t.like(published('mark.')[0], { history: 77 });
});

test('after a snapshot install, a progress notification reports the new rev as the last change', (t) => {
  const { turn, apply, published, stateMachine } = setUp(0, 'mark.a');
  apply('a');
  stateMachine.rev = 500;
  turn();
  t.like(published('mark.')[0], { rev: 500, last: 500 });
});

test('exact progress is published for a new subscription, and then only if the rev advances', (t) => {
  const { turn, apply, published } = setUp(3, 'progress.1.a', 'batch.1.a', 'progress.9.a');
  const fields = { topic: 'progress.1.a', every: PROGRESS_INTERVAL_MS, batches: true };
  for (let i = 0; i < 20; i += 1) turn();
  t.deepEqual(published('progress.'), [{ ...fields, rev: 3, last: 3 }]);
  apply('a', 'b');
  for (let i = 0; i < 20; i += 1) turn();
  t.deepEqual(published('progress.'), [{ ...fields, rev: 5, last: 4 }]);
});

test('a subscriber of mark.PREFIX gets no progress of the prefixes that only the library watches', (t) => {
  const { turn, published } = setUp(0, 'mark.a', 'batch.2.ab', 'progress.2.ab');
  turn();
  t.deepEqual(
    published('mark.').map(({ topic }) => topic),
    ['mark.a'],
  );
});

test('the status is published twice a second, and in the interval after a change', (t) => {
  const { turn, apply, published } = setUp(0, 'watch.status');
  for (let i = 0; i < 11; i += 1) turn();
  const fields = { rev: 0, term: 1, leader: 1, membersIndex: 0 };
  t.like(
    published('watch.'),
    [1, 2, 3].map((round) => ({ ...fields, round })),
  );
  apply('a');
  turn();
  t.like(published('watch.'), [{ rev: 1, round: 4 }]);
});

test('the status names no leader while the node lags or does not hear from the leader', (t) => {
  const { turn, published, leader, stateMachine } = setUp(0, 'watch.status');
  const leaderAfterWait = (): unknown => {
    for (let i = 0; i < 6; i += 1) turn();
    return (published('watch.').at(-1) as { leader?: unknown }).leader;
  };
  t.is(leaderAfterWait(), 1);
  leader.commit.index = 5;
  t.is(leaderAfterWait(), null);
  stateMachine.applied = 5;
  t.is(leaderAfterWait(), 1);
  leader.isHeard = false;
  t.is(leaderAfterWait(), null);
});

test('the timer of the progress events ends with the last subscriber, and with the node', (t) => {
  for (const isStopped of [false, true]) {
    const { turn, network, clock, publisher } = setUp(0, 'watch.status');
    turn();
    if (isStopped) publisher.stop();
    else network.subscriptions = ['kv.'];
    clock.advance(PROGRESS_INTERVAL_MS);
    const fired = clock.firedCount();
    clock.advance(10_000);
    t.is(clock.firedCount(), fired);
  }
});

test('the notified rev advances only once a rotation has covered every prefix', (t) => {
  const topics = Array.from({ length: 250 }, (_, i) => exactProgressTopic(`p${i}/`));
  const progress = new WatchProgress(0);
  progress.setSubscriptions([], [], topics);
  progress.nextNotifications();
  progress.record({ rev: 1, key: 'other' });
  const notified: string[] = [];
  for (let i = 0; i < 10 && progress.notifiedRev === 0; i += 1)
    notified.push(...progress.nextNotifications().map(({ topic }) => topic));
  t.is(progress.notifiedRev, 1);
  t.deepEqual(notified.toSorted(), topics.toSorted());
});

function createProgress(rev: number, ...prefixes: readonly string[]) {
  const progress = new WatchProgress<{ readonly rev: number; readonly key: string }>(rev);
  progress.setSubscriptions(prefixes.map(progressTopic), [], []);
  return progress;
}

test('progress notifications rotate through many prefixes and report the longer interval', (t) => {
  const prefixes = Array.from({ length: 250 }, (_, i) => `p${i}/`);
  const progress = createProgress(0, ...prefixes);
  t.is(progress.nextNotifications().length, 250, 'new prefixes do not wait for their turn');
  const rounds = [
    progress.nextNotifications(),
    progress.nextNotifications(),
    progress.nextNotifications(),
  ];
  t.deepEqual(
    rounds.map((round) => round.length),
    [100, 100, 100],
  );
  t.is(new Set(rounds.flat().map(({ topic }) => topic)).size, 250);
  t.is(rounds[0]?.[0]?.fields.every, 3 * PROGRESS_INTERVAL_MS);
});

test('a changed prefix is notified out of turn, and a cancelled one never again', (t) => {
  const prefixes = Array.from({ length: 900 }, (_, i) => `p${i}/`);
  const progress = createProgress(0, ...prefixes);
  progress.nextNotifications();
  progress.record({ rev: 1, key: 'p800/a' });
  t.like(progress.nextNotifications()[0], { topic: 'mark.p800/', fields: { last: 1 } });
  progress.setSubscriptions(['mark.p800/', 'mark.new'], [], []);
  progress.record({ rev: 2, key: 'other' });
  const lastRevs = progress.nextNotifications().map(({ topic, fields }) => [topic, fields.last]);
  t.deepEqual(Object.fromEntries(lastRevs), { 'mark.new': 1, 'mark.p800/': 1 });
});

test('prefix lengths are reported in UTF-8 bytes, and a longer prefix does not match a key', (t) => {
  const progress = createProgress(0, 'é', 'éé');
  t.deepEqual(progress.record({ rev: 1, key: 'é' }), [[2, 0]]);
  t.deepEqual(progress.record({ rev: 2, key: 'éé1' }), [
    [2, 1],
    [4, 0],
  ]);
});
