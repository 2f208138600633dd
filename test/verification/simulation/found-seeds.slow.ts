/** Seeds of long campaigns that reach a situation for which no script exists. */
import test from 'ava';
import { runScenario } from '../../sim/run-scenario.ts';
import { runSeed } from '../../sim/run-seed.ts';
import { findScenarios } from '../../sim/scenarios/catalog.ts';
import { runOnSmallDisks } from '../../sim/small-disks/run.ts';

test.serial('a node starts if its disk has filled up since a power failure', async (t) => {
  t.is((await runOnSmallDisks(792_176)).violation, null);
});

test.serial('the outdated status of a blocked leader makes no node safe to stop', async (t) => {
  t.is((await runSeed(270_105_089, { keep: [1, 2] })).violation, null);
});

test.serial('a duplicate process grants a leader lease in the name of its original', async (t) => {
  t.is((await runSeed(270_106_168, { keep: [2, 3, 4, 5, 6, 7, 8] })).violation, null);
});

test.serial('a queue drains although the leader sends one entry in each round trip', async (t) => {
  t.is((await runSeed(270_106_070)).violation, null);
});

for (const [title, name, seed] of [
  ['a backlog drains while a worker keeps its failed jobs', 'backlog/7', 270_105_014],
  ['the age of a queue is the same with and without its cache', 'queue-model', 750_209],
  ['a key expires one step after a clock entry that is 1 ms early', 'failover', 750_105],
  ['keyed jobs drain after a publish that arrives late', 'workers', 270_105_257],
] as const) {
  test.serial(title, async (t) => {
    t.plan(1);
    for (const scenario of findScenarios(name))
      t.is((await runScenario(scenario, seed)).violation, null);
  });
}
