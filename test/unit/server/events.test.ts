import test from 'ava';
import { type BatchFields, decodeEvent, progressTopic } from '../../../lib/protocol/events.ts';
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

/** The feed of a node that is at `rev`; what it publishes besides roles and commits. */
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
  const publisher = new EventPublisher(context);
  const configurations: ConfigurationAt[] = [{ index: 0, configuration: votersOnly([1]) }];
  const view = { role: 'follower', term: 1, leader: 1, commit: 0, configurations };
  return {
    configurations,
    network,
    stateMachine,
    turn: (ms = PROGRESS_INTERVAL_MS) => {
      clock.advance(ms);
      publisher.onOutput({ view } as unknown as Output);
    },
    /** @param keys that change, and what happens between. */
    apply: (...keys: readonly (string | (() => void))[]) => {
      const changes = keys.flatMap((key) => {
        if (typeof key === 'function') {
          key();
          return [];
        }
        stateMachine.rev += 1;
        return { rev: stateMachine.rev, key, value: key === 'gone' ? null : pack(1) };
      });
      publisher.onApplied([{ index: 1, reply: null, changes } satisfies Applied]);
    },
    told: (start: string) =>
      network.published.splice(0).flatMap(({ topic, body }) => {
        const decoded = decodeEvent(Buffer.from(topic), body);
        if (typeof decoded === 'string') throw new Error(decoded);
        const { node: _, at: __, seq: ___, ...fields } = decoded.event;
        return topic.startsWith(start) ? [{ topic, ...fields }] : [];
      }),
  };
}

test('changes of keys that nobody watches say nothing of what came before them', (t) => {
  const { apply, told } = setUp(0, 'kv.');
  apply('a', 'gone');
  t.deepEqual(told('kv.'), [
    { topic: 'kv.a', rev: 1, key: 'a', value: 1 },
    { topic: 'kv.gone', rev: 2, key: 'gone', deleted: true },
  ]);
});

test('a change of a watched key says what came before it, from the first batch on', (t) => {
  const { apply, told, network } = setUp(7, 'mark.a', 'kv.a');
  apply('b', 'a1', 'a2');
  t.deepEqual(told('kv.a'), [
    { topic: 'kv.a1', rev: 9, key: 'a1', value: 1, after: [[1, 7]] },
    { topic: 'kv.a2', rev: 10, key: 'a2', value: 1, after: [[1, 9]] },
  ]);
  network.subscriptions = ['mark.a', 'mark.', 'kv.'];
  apply('c');
  t.deepEqual(told('kv.c'), [{ topic: 'kv.c', rev: 11, key: 'c', value: 1, after: [[0, 10]] }]);
});

test('whoever wants batches gets what was applied together in one', (t) => {
  const { apply, told } = setUp(7, 'batch.1.a', 'batch.0.', 'batch.1.c', 'batch.9.a');
  apply('b', 'a1', 'gone');
  const [b, a] = [
    { rev: 8, key: 'b', value: 1 },
    { rev: 9, key: 'a1', value: 1 },
  ];
  t.deepEqual(told('batch.'), [
    {
      topic: 'batch.0.',
      after: 7,
      rev: 10,
      changes: [b, a, { rev: 10, key: 'gone', deleted: true }],
    },
    { topic: 'batch.1.a', after: 7, rev: 9, changes: [a] },
  ]);
  apply('a2');
  t.like(told('batch.1'), [{ after: 9, rev: 11 }]);
});

test('a batch ends where changes are missing', (t) => {
  const { apply, told, stateMachine } = setUp(0, 'batch.0.');
  apply('a', () => (stateMachine.rev = 9), 'b');
  t.like(told('batch.'), [
    { after: 0, rev: 1 },
    { after: 9, rev: 10 },
  ]);
});

test('a batch is full with 64 KiB, and the next one goes on after it', (t) => {
  const { apply, told } = setUp(0, 'batch.0.');
  apply(...Array.from({ length: 200 }, (_, i) => `${i}`.padEnd(1000)));
  const batches = told('batch.').map((fields) => {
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

test('marks come at their interval, whether anything changes or not', (t) => {
  const { turn, apply, told } = setUp(0, 'mark.a');
  turn();
  t.deepEqual(told('mark.'), [
    { topic: 'mark.a', rev: 0, last: 0, every: PROGRESS_INTERVAL_MS, batches: true },
  ]);
  apply('a', 'b');
  turn(PROGRESS_INTERVAL_MS - 1);
  t.deepEqual(told('mark.'), []);
  turn(1);
  t.deepEqual(told('mark.'), [
    { topic: 'mark.a', rev: 2, last: 1, every: PROGRESS_INTERVAL_MS, batches: true },
  ]);
});

test('marks name the history of the cluster once it has one for good', (t) => {
  const { turn, told, configurations } = setUp(0, 'mark.a');
  turn();
  t.false('history' in (told('mark.')[0] ?? {}));
  const configuration = { ...votersOnly([1]), version: 3, history: 77 };
  configurations.push({ index: 1, configuration });
  turn();
  t.false('history' in (told('mark.')[0] ?? {}), 'it is not committed');
  configurations.splice(0, 2, { index: 0, configuration });
  turn();
  t.like(told('mark.')[0], { history: 77 });
});

test('a state that was replaced whole is marked as one of which nothing is known', (t) => {
  const { turn, apply, told, stateMachine } = setUp(0, 'mark.a');
  apply('a');
  stateMachine.rev = 500;
  turn();
  t.like(told('mark.')[0], { rev: 500, last: 500 });
});

function createProgress(rev: number, ...prefixes: readonly string[]) {
  const progress = new WatchProgress<{ readonly rev: number; readonly key: string }>(rev);
  progress.setSubscriptions(prefixes.map(progressTopic), []);
  return progress;
}

test('of very many prefixes each has its turn, less often, and says how often', (t) => {
  const prefixes = Array.from({ length: 250 }, (_, i) => `p${i}/`);
  const progress = createProgress(0, ...prefixes);
  const told = [
    progress.nextNotifications(),
    progress.nextNotifications(),
    progress.nextNotifications(),
  ];
  t.deepEqual(
    told.map((some) => some.length),
    [100, 100, 100],
  );
  t.is(new Set(told.flat().map(({ prefix }) => prefix)).size, 250);
  t.is(told[0]?.[0]?.every, 3 * PROGRESS_INTERVAL_MS);
});

test('lengths are bytes of UTF-8, and a key that is shorter has no such prefix', (t) => {
  const progress = createProgress(0, 'é', 'éé');
  t.deepEqual(progress.record({ rev: 1, key: 'é' }), [[2, 0]]);
  t.deepEqual(progress.record({ rev: 2, key: 'éé1' }), [
    [2, 1],
    [4, 0],
  ]);
});
