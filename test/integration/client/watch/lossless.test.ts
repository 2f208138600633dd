import test, { type ExecutionContext } from 'ava';
import type { Change, WatchItem } from '../../../../lib/client/client.ts';
import {
  ScenarioRunner,
  type ScenarioStep,
} from '../../../sim/scenarios/models/watch/scenario-runner.ts';
import fc from '../../../support/fast-check.ts';
import { watchScenario } from './scenario.ts';

/** Applies the items to an empty map, and returns the revision of each key. */
function applyItems(items: readonly WatchItem[]): Map<string, number> {
  const mirror = new Map<string, number>();
  for (const item of items) {
    if ('reread' in item) {
      if (item.reread === 'begin') mirror.clear();
    } else if (item.deleted) mirror.delete(item.key);
    else mirror.set(item.key, item.rev);
  }
  return mirror;
}

function assertOrdered(t: ExecutionContext, items: readonly WatchItem[]): void {
  let last = 0;
  let rereads: number | null = null;
  for (const item of items) {
    if ('reread' in item) {
      rereads = item.reread === 'begin' ? item.rev : null;
      t.true(item.rev >= last, 'revisions must not decrease');
      last = item.rev;
    } else if (rereads !== null) t.true(item.rev <= rereads);
    else {
      t.true(item.rev > last, 'each change must arrive once and in order');
      last = item.rev;
    }
  }
}

test('a watch delivers each change once and in order despite lost, duplicated and reordered events', async (t) => {
  let gaps = 0;
  await fc.assert(
    fc.property(watchScenario, fc.nat(3), ({ steps, prefix, bufferBytes }, since) => {
      const runner = new ScenarioRunner(prefix, since, bufferBytes, false);
      for (const it of steps) if (it.do !== 'compact') runner.run(it as ScenarioStep);
      gaps += steps.some((it) => it.do === 'drop') ? 1 : 0;
      runner.settle();
      t.deepEqual(runner.consumed, [...runner.cluster.changes(prefix, since)]);
    }),
    { numRuns: 2000 },
  );
  t.true(gaps > 100);
});

test('a watch without since starts at the revision of its first reply', async (t) => {
  await fc.assert(
    fc.property(watchScenario, ({ steps, prefix, bufferBytes }) => {
      const runner = new ScenarioRunner(prefix, null, bufferBytes, false);
      runner.cluster.write('a');
      runner.run({ do: 'reply', node: 0, limit: 1 });
      for (const it of steps) if (it.do !== 'compact') runner.run(it as ScenarioStep);
      runner.settle();
      t.deepEqual(runner.consumed, [...runner.cluster.changes(prefix, 1)]);
    }),
    { numRuns: 500 },
  );
});

test('compaction ends a watch after the earlier changes, without skipping any', async (t) => {
  let lost = 0;
  await fc.assert(
    fc.property(watchScenario, ({ steps, prefix, bufferBytes }) => {
      const runner = new ScenarioRunner(prefix, 0, bufferBytes, false);
      for (const it of steps) runner.run(it as ScenarioStep);
      runner.settle();
      const all = runner.cluster.changes(prefix, 0);
      t.deepEqual(runner.consumed, all.slice(0, runner.consumed.length));
      if (runner.lostAt === null) t.is(runner.consumed.length, all.length);
      else {
        lost += 1;
        t.true((runner.state.deliveredRev ?? 0) < runner.lostAt);
      }
    }),
    { numRuns: 1000 },
  );
  t.true(lost > 50);
});

test('a watch with onCompacted: reread converges to the contents of the cluster', async (t) => {
  let rereads = 0;
  await fc.assert(
    fc.property(watchScenario, ({ steps, prefix, bufferBytes }) => {
      const runner = new ScenarioRunner(prefix, 0, bufferBytes, true);
      for (const it of steps) runner.run(it as ScenarioStep);
      runner.settle();
      assertOrdered(t, runner.consumed);
      rereads += runner.consumed.some((item) => 'reread' in item) ? 1 : 0;
      t.deepEqual(
        [...applyItems(runner.consumed)].sort(),
        [...applyItems(runner.cluster.changes(prefix, 0) as Change[])].sort(),
      );
    }),
    { numRuns: 1000 },
  );
  t.true(rereads > 50);
});

test('each batch of a watch ends with the keys as they were between two log entries', async (t) => {
  let batches = 0;
  await fc.assert(
    fc.property(watchScenario, ({ steps, prefix, bufferBytes }) => {
      const runner = new ScenarioRunner(prefix, 0, bufferBytes, true);
      for (const it of steps) runner.run(it as ScenarioStep);
      runner.settle();
      const { cluster, consumed, boundaries } = runner;
      const format = (items: readonly WatchItem[]): string => [...applyItems(items)].sort().join();
      for (const count of boundaries) {
        const end = cluster.entryEnd(consumed[count - 1]?.rev ?? 0);
        const expected = cluster.changes(prefix, 0).filter(({ rev }) => rev <= end);
        t.is(format(consumed.slice(0, count)), format(expected));
      }
      t.true(boundaries.has(consumed.length), 'the last batch must end');
      batches += boundaries.size;
    }),
    { numRuns: 500, seed: 1 },
  );
  t.true(batches > 1000);
});

test('a watch with a stalled consumer buffers at most bufferBytes plus one reply', (t) => {
  const bufferBytes = 1000;
  const pageBytes = 10 * 80;
  const runner = new ScenarioRunner('', 0, bufferBytes, false);
  for (let i = 0; i < 2000; i += 1) {
    runner.run({ do: 'write', key: 'a' });
    runner.run({ do: 'apply', node: 0, count: 1 });
    if (i % 7 === 0) runner.run({ do: 'drop', count: 1 });
    runner.run({ do: 'receive', count: 1 });
    runner.run({ do: 'reply', node: 0, limit: 10 });
  }
  t.true(runner.peakBytes <= bufferBytes + pageBytes, `${runner.peakBytes}`);
  runner.settle();
  t.deepEqual(runner.consumed, [...runner.cluster.changes('', 0)]);
});

test('progress notifications advance a watch whose keys do not change', (t) => {
  const runner = new ScenarioRunner('c', 0, 1000, false);
  runner.run({ do: 'reply', node: 0, limit: 1 });
  for (let i = 0; i < 10; i += 1) runner.run({ do: 'write', key: 'a' });
  runner.run({ do: 'apply', node: 0, count: 10 });
  runner.run({ do: 'notify', node: 0 });
  runner.run({ do: 'receive', count: 99 });
  t.is(runner.state.deliveredRev, 10);
});
