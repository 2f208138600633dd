import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import type { NodeId } from '../../lib/raft/types.ts';
import { ScenarioRunner } from './runner.ts';

/** The scripts are next to the source of this file, which runs from dist/. */
const SCENARIO_DIRECTORY = join(import.meta.dirname, '../../../test/scenarios');
/** Each scenario starts with a `# Scenario:` comment, which becomes the title of its test. */
const TITLE = /^# Scenario: (.*(?:\n# .*)*)/;

// Run with `ACCEPT=1` to rewrite the expected output, and then review the diff.
for (const name of readdirSync(SCENARIO_DIRECTORY).filter((file) => file.endsWith('.txt'))) {
  const path = join(SCENARIO_DIRECTORY, name);
  const read = (): string[] => readFileSync(path, 'utf8').split(/\n(?=# Scenario: )/);
  const transcribe = (scenario: string): string => new ScenarioRunner().transcribe(scenario);
  if (process.env['ACCEPT']) writeFileSync(path, read().map(transcribe).join('\n'));
  for (const scenario of read()) {
    const [, title = ''] = TITLE.exec(scenario) ?? [];
    test(title.replaceAll('\n# ', ' '), (t) => t.is(transcribe(scenario), scenario));
  }
}

/** A crash of node `id` before a step, in which `durableJobs` pending disk jobs reach the disk. */
type Crash = {
  readonly id: NodeId;
  readonly step: number;
  readonly durableJobs: number;
  /** Whether the node restarts immediately or only after the others have continued without it. */
  readonly restartsImmediately: boolean;
};

/**
 * Runs a scenario with one injected crash. A step is either a turn, or a sync together with the
 * turn that handles its acknowledgements. A crash can therefore occur before a write, after a write
 * that was never acknowledged, or after the dependent messages were sent.
 *
 * @returns The number of steps, and the number of disk jobs that were pending at the crash.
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
    cluster.node(crash.id).crash(crash.durableJobs);
    if (crash.restartsImmediately) cluster.nodes.get(crash.id)?.restart();
  };
  for (const line of scenario.split('\n')) {
    // Skip commands for a node that is down.
    const target = / n(\d)/.exec(line)?.[1];
    if (target === undefined || cluster.isUp(Number(target))) runner.run(line);
  }
  cluster.beforeStep = () => {};
  return { steps, jobs };
}

/**
 * Checks that the cluster recovers. After the crashed node has restarted and a client has written
 * again, there must be one leader, and all members must have applied its whole log.
 *
 * @param memberCounts The acceptable numbers of members.
 * @returns A description of the failure, or null.
 */
function checkRecovery(
  runner: ScenarioRunner,
  id: NodeId,
  memberCounts: readonly number[],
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
  if (!memberCounts.includes(ids.length)) return `members: ${ids}`;
  runner.checkCommittedEntries(ids);
  const nodes = ids.map((member) => cluster.node(member));
  if (new Set(nodes.map(({ log }) => log.hashAt(log.last))).size !== 1) return 'logs differ';
  if (nodes.some(({ log, applied }) => applied !== log.last)) return 'some entries are not applied';
  const acknowledged = cluster.ids.flatMap((member) => cluster.node(member).done);
  if (!acknowledged.includes(9)) return 'the last command has not taken effect';
  return new Set(acknowledged).size === acknowledged.length
    ? null
    : `a command took effect twice: ${acknowledged}`;
}

/** An election followed by commands and a read, a few milliseconds apart. n3 times out first. */
const WORKLOAD = 'run 440\npropose n3 1\nrun 5\npropose n3 2 3\nread n3 4\nrun 60';
/** Three voters and five learners that have caught up. */
const WITH_LEARNERS = `
cluster 3 spares=5
elect n1 n2 n3
settle
change n1 1 learner:n4 learner:n5 learner:n6 learner:n7 learner:n8
settle
`;
/** Replaces all voters in one change (thesis figure 4.8). */
const REPLACE_VOTERS =
  'change n1 7 promote:n4 promote:n5 promote:n6 promote:n7 promote:n8 remove:n1 remove:n2 remove:n3\nrun 300';

for (const [title, ids, setup, scenario, memberCounts] of [
  [
    'a cluster recovers without losing acknowledged data after a crash at any step',
    [1, 3],
    'cluster 3',
    WORKLOAD,
    [3],
  ],
  [
    'a cluster stays consistent after a crash at any step of replacing all voters',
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
      for (let durableJobs = 0, jobs = 0; durableJobs <= jobs; durableJobs += 1) {
        const runner = new ScenarioRunner();
        runner.run(setup);
        const crash = {
          id,
          step,
          durableJobs,
          restartsImmediately: (step + durableJobs) % 2 === 0,
        };
        ({ steps, jobs } = runWithCrash(runner, scenario, crash));
        const error = checkRecovery(runner, id, memberCounts);
        if (error !== null) return t.fail(`${JSON.stringify(crash)}: ${error}`);
        crashes += 1;
      }
    }
    t.true(crashes > 60, `${crashes} crashes`);
  });
}

test('an election, ten commands and an idle second stay within their message budgets', (t) => {
  const runner = new ScenarioRunner();
  const { sent } = runner.cluster.queue;
  /** Runs `script` and counts the messages sent and the entries in them. */
  const cost = (script: string): { messages: number; entries: number } => {
    const start = sent.length;
    runner.run(script);
    const envelopes = sent.slice(start).map(({ message }) => message);
    const entries = envelopes.flatMap((m) => (m.kind === 'AppendEntries' ? m.entries : []));
    return { messages: envelopes.length, entries: entries.length };
  };
  t.true(cost('cluster 3\nrun 480').messages <= 30, 'a pre-vote, a vote and the first heartbeats');
  runner.run('run 500');
  const commands = cost(Array.from({ length: 10 }, (_, i) => `propose n3 ${i + 1}`).join('\n'));
  const settling = cost('settle');
  t.is(commands.entries + settling.entries, 20, 'each command crosses each link once');
  t.true(commands.messages + settling.messages <= 42);
  runner.run('run 200');
  t.true(
    cost('run 1000').messages <= 88,
    'twenty heartbeats and two link checks to two followers, and their replies',
  );
});
