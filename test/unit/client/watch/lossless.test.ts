import test, { type ExecutionContext } from 'ava';
import fc from 'fast-check';
import type { Change, WatchItem } from '../../../../lib/client/client.ts';
import { watchScenario } from './scenario.ts';
import { ScenarioRunner, type ScenarioStep } from './scenario-runner.ts';

/** What a reader has who began with nothing and did what the items say. */
function mirrorOf(items: readonly WatchItem[]): Map<string, number> {
  const mirror = new Map<string, number>();
  for (const item of items) {
    if ('reread' in item) {
      if (item.reread === 'begin') mirror.clear();
    } else if (item.deleted) mirror.delete(item.key);
    else mirror.set(item.key, item.rev);
  }
  return mirror;
}

function inOrder(t: ExecutionContext, items: readonly WatchItem[]): void {
  let last = 0;
  let rereads: number | null = null;
  for (const item of items) {
    if ('reread' in item) {
      rereads = item.reread === 'begin' ? item.rev : null;
      t.true(item.rev >= last, 'never back');
      last = item.rev;
    } else if (rereads !== null) t.true(item.rev <= rereads);
    else {
      t.true(item.rev > last, 'each change once, in order');
      last = item.rev;
    }
  }
}

test('whatever is dropped, doubled, late or out of order: every change once, in order', (t) => {
  let gaps = 0;
  fc.assert(
    fc.property(watchScenario, fc.nat(3), ({ steps, prefix, bufferBytes }, since) => {
      const player = new ScenarioRunner(prefix, since, bufferBytes, false);
      for (const it of steps) if (it.do !== 'compact') player.run(it as ScenarioStep);
      gaps += steps.some((it) => it.do === 'drop') ? 1 : 0;
      player.settle();
      t.deepEqual(player.consumed, [...player.cluster.changes(prefix, since)]);
    }),
    { numRuns: 2000 },
  );
  t.true(gaps > 100);
});

test('from now on means from a rev between the call and its answer', (t) => {
  fc.assert(
    fc.property(watchScenario, ({ steps, prefix, bufferBytes }) => {
      const player = new ScenarioRunner(prefix, null, bufferBytes, false);
      player.cluster.write('a');
      player.run({ do: 'answer', node: 0, limit: 1 });
      for (const it of steps) if (it.do !== 'compact') player.run(it as ScenarioStep);
      player.settle();
      t.deepEqual(player.consumed, [...player.cluster.changes(prefix, 1)]);
    }),
    { numRuns: 500 },
  );
});

test('what was compacted ends a watch, after what came before it; nothing is skipped', (t) => {
  let lost = 0;
  fc.assert(
    fc.property(watchScenario, ({ steps, prefix, bufferBytes }) => {
      const player = new ScenarioRunner(prefix, 0, bufferBytes, false);
      for (const it of steps) player.run(it as ScenarioStep);
      player.settle();
      const all = player.cluster.changes(prefix, 0);
      t.deepEqual(player.consumed, all.slice(0, player.consumed.length));
      if (player.lostAt === null) t.is(player.consumed.length, all.length);
      else {
        lost += 1;
        t.true((player.state.deliveredRev ?? 0) < player.lostAt);
      }
    }),
    { numRuns: 1000 },
  );
  t.true(lost > 50);
});

test('or the keys are read anew, and whoever does what is told has what the cluster has', (t) => {
  let rereads = 0;
  fc.assert(
    fc.property(watchScenario, ({ steps, prefix, bufferBytes }) => {
      const player = new ScenarioRunner(prefix, 0, bufferBytes, true);
      for (const it of steps) player.run(it as ScenarioStep);
      player.settle();
      inOrder(t, player.consumed);
      rereads += player.consumed.some((item) => 'reread' in item) ? 1 : 0;
      t.deepEqual(
        [...mirrorOf(player.consumed)].sort(),
        [...mirrorOf(player.cluster.changes(prefix, 0) as Change[])].sort(),
      );
    }),
    { numRuns: 1000 },
  );
  t.true(rereads > 50);
});

test('while nobody takes anything, no more waits than the buffer and what one reply holds', (t) => {
  const bufferBytes = 1000;
  const pageBytes = 10 * 80;
  const player = new ScenarioRunner('', 0, bufferBytes, false);
  for (let i = 0; i < 2000; i += 1) {
    player.run({ do: 'write', key: 'a' });
    player.run({ do: 'apply', node: 0, count: 1 });
    if (i % 7 === 0) player.run({ do: 'drop', count: 1 });
    player.run({ do: 'hear', count: 1 });
    player.run({ do: 'answer', node: 0, limit: 10 });
  }
  t.true(player.peakBytes <= bufferBytes + pageBytes, `${player.peakBytes}`);
  player.settle();
  t.deepEqual(player.consumed, [...player.cluster.changes('', 0)]);
});

test('marks move a watch on though none of its keys changes, so that it is not compacted', (t) => {
  const player = new ScenarioRunner('c', 0, 1000, false);
  player.run({ do: 'answer', node: 0, limit: 1 });
  for (let i = 0; i < 10; i += 1) player.run({ do: 'write', key: 'a' });
  player.run({ do: 'apply', node: 0, count: 10 });
  player.run({ do: 'mark', node: 0 });
  player.run({ do: 'hear', count: 99 });
  t.is(player.state.deliveredRev, 10);
});
