import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import type { NodeId } from '../../lib/raft/types.ts';
import { ScenarioRunner } from './runner.ts';

/** The scripts stand beside the source of this file; compiled, it lies under dist/. */
const FOLDER = join(import.meta.dirname, '../../../test/scenarios');
/** A story begins with the rules that it is about. */
const TITLE = /^# ((?:[A-Z]\d\d ?)+: .*(?:\n# .*)*)/;

/** `ACCEPT=1` writes down what happened; the difference is what there is to review. */
for (const name of readdirSync(FOLDER).filter((file) => file.endsWith('.txt'))) {
  const path = join(FOLDER, name);
  const scenarios = readFileSync(path, 'utf8').split(/\n(?=# (?:[A-Z]\d\d ?)+: )/);
  const transcribe = (scenario: string): string => new ScenarioRunner().transcribe(scenario);
  if (process.env['ACCEPT']) writeFileSync(path, scenarios.map(transcribe).join('\n'));
  for (const scenario of scenarios) {
    const [, title = ''] = TITLE.exec(scenario) ?? [];
    test(title.replaceAll('\n# ', ' '), (t) => t.is(transcribe(scenario), scenario));
  }
}

/** A server crashes before a step of a story, when so many jobs of its disk are done. */
type Crash = {
  readonly id: NodeId;
  readonly step: number;
  readonly survivors: number;
  /** It comes back at once, in time for what goes on; or when the others have gone on without it. */
  readonly restartsImmediately: boolean;
};

/**
 * Plays `story` with one crash in it. A step is a turn, or a sync and the turn of its receipts; so a
 * crash comes between what a turn decides and what is done of it, before a sync, when some of what
 * waits for it is on disk and nobody has heard of it, and after what was sworn has left.
 *
 * @returns how many steps there were, and how many jobs the disk had when the server crashed.
 */
function runWithCrash(
  runner: ScenarioRunner,
  scenario: string,
  crash: Crash,
): { steps: number; jobs: number } {
  const { cluster } = runner;
  let steps = 0;
  let jobs = 0;
  cluster.beforeStep = () => {
    steps += 1;
    if (steps !== crash.step) return;
    ({ jobs } = cluster.node(crash.id));
    cluster.node(crash.id).crash(crash.survivors);
    if (crash.restartsImmediately) cluster.nodes.get(crash.id)?.restart();
  };
  for (const line of scenario.split('\n')) {
    // nobody asks a server that is down
    const target = / n(\d)/.exec(line)?.[1];
    if (target === undefined || cluster.isUp(Number(target))) runner.run(line);
  }
  cluster.beforeStep = () => {};
  return { steps, jobs };
}

/**
 * The others go on, the server comes back, and clients write again: then there is one leader, all members
 * have its log, and all of that is committed.
 *
 * @param sizes how many members there may be.
 * @returns what is wrong, or null.
 */
function checkRecovery(
  runner: ScenarioRunner,
  id: NodeId,
  sizes: readonly number[],
): string | null {
  const { cluster } = runner;
  runner.run('run 1500');
  if (!cluster.isUp(id)) cluster.nodes.get(id)?.restart();
  runner.run('run 1500');
  const [leader, ...others] = runner.leaders;
  if (leader === undefined || others.length > 0) return `leaders: ${runner.leaders}`;
  runner.run(`propose n${leader} 9\nrun 100`);
  const { voters, learners } = cluster.node(leader).status.configuration;
  const ids = [...voters, ...learners];
  if (!sizes.includes(ids.length)) return `members: ${ids}`;
  runner.checkCommittedEntries(ids);
  const nodes = ids.map((one) => cluster.node(one));
  if (new Set(nodes.map(({ log }) => log.hashAt(log.last))).size !== 1) return 'logs differ';
  if (nodes.some(({ log, applied }) => applied !== log.last)) return 'not all is committed';
  const done = cluster.ids.flatMap((one) => cluster.node(one).done);
  if (!done.includes(9)) return 'the last command has not taken effect';
  return new Set(done).size === done.length ? null : `a command took effect twice: ${done}`;
}

/** An election, commands and a read, a few ms apart; n3 is the first whose timeout comes. */
const WORKLOAD = 'run 440\npropose n3 1\nrun 5\npropose n3 2 3\nread n3 4\nrun 60';
/** Three voters, and five learners that have the log. */
const WITH_LEARNERS = `
cluster 3 spares=5
elect n1 n2 n3
settle
change n1 1 learner:n4 learner:n5 learner:n6 learner:n7 learner:n8
settle
`;
/** All voters are replaced in one step (thesis figure 4.8). */
const REPLACE_VOTERS =
  'change n1 7 promote:n4 promote:n5 promote:n6 promote:n7 promote:n8 remove:n1 remove:n2 remove:n3\nrun 300';

for (const [title, ids, before, scenario, sizes] of [
  [
    'E32 P09: wherever a server crashes, nothing that was promised is forgotten, and all comes right',
    [1, 3],
    'cluster 3',
    WORKLOAD,
    [3],
  ],
  [
    'M23 M33: wherever a server crashes while all voters are replaced, neither half decides alone',
    [1, 2, 4],
    WITH_LEARNERS,
    REPLACE_VOTERS,
    [5, 8],
  ],
] as const) {
  test(title, (t) => {
    let crashes = 0;
    for (let step = 1, steps = 1; step <= Math.min(steps, 60); step += 1) {
      const id = ids[step % ids.length] as NodeId;
      for (let survivors = 0, jobs = 0; survivors <= jobs; survivors += 1) {
        const runner = new ScenarioRunner();
        runner.run(before);
        const crash = { id, step, survivors, restartsImmediately: (step + survivors) % 2 === 0 };
        ({ steps, jobs } = runWithCrash(runner, scenario, crash));
        const error = checkRecovery(runner, id, sizes);
        if (error !== null) return t.fail(`${JSON.stringify(crash)}: ${error}`);
        crashes += 1;
      }
    }
    t.true(crashes > 60, `${crashes} crashes`);
  });
}

test('R02 R10: an election, ten commands and a second of quiet take few messages', (t) => {
  const runner = new ScenarioRunner();
  const { sent } = runner.cluster.queue;
  /** How many messages, and entries in them, `script` takes. */
  const cost = (script: string): { messages: number; entries: number } => {
    const start = sent.length;
    runner.run(script);
    const envelopes = sent.slice(start).map(({ message }) => message);
    const entries = envelopes.flatMap((m) => (m.kind === 'AppendEntries' ? m.entries : []));
    return { messages: envelopes.length, entries: entries.length };
  };
  t.true(cost('cluster 3\nrun 480').messages <= 30, 'one asks, two answer, twice; then it beats');
  runner.run('run 500');
  const commands = cost(Array.from({ length: 10 }, (_, i) => `propose n3 ${i + 1}`).join('\n'));
  const rest = cost('settle');
  t.is(commands.entries + rest.entries, 20, 'each command crosses each link once');
  t.true(commands.messages + rest.messages <= 42);
  runner.run('run 200');
  t.true(cost('run 1000').messages <= 80, 'twenty beats for two followers, and their answers');
});
