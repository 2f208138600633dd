import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { SCENARIO_CYCLE } from '../../sim/run-scenario.ts';
import { CATALOG } from '../../sim/scenarios/catalog.ts';
import { evaluateMutant, type MutantResult } from './evaluate.ts';
import { createInjectionFlags } from './inject.ts';
import { MUTANTS, type Mutant, selectMutants } from './registry.ts';
import { computeScore, formatResult, formatScore } from './report.ts';

const MAIN = fileURLToPath(new URL('./main.js', import.meta.url));
const { signal } = new AbortController();
/** For each of these detectors, a mutant that it kills quickly and the expected violation. */
const QUICK: readonly (readonly [detector: string, name: string, rule: RegExp])[] = [
  ['explore', 'leader-counts-its-unpersisted-entries', /not on the disks of a quorum/],
  ['crash-states', 'batches-are-not-synced', /after any crash, the log opens/],
  ['watches', 'watch-ignores-gaps', /delivered rev \d+ after rev \d+, expected rev \d+/],
  ['workers', 'single-attempt-returns-for-lack-of-space', /has one attempt, but ran \d+ times/],
  ['sim', 'log-write-not-awaited', /, but its disk is in|which its disk lacks/],
];

test.serial('each detector kills a mutant in the code that it covers', async (t) => {
  for (const [detector, name, rule] of QUICK) {
    const { finding, isReached } = await evaluate(findMutant(name), detector, 30);
    t.regex(finding?.rule ?? '', rule, name);
    t.true(isReached, name);
  }
});

test.serial('a mutant that no detector executes is reported as not reached', async (t) => {
  const mutant = { ...findMutant('timers-never-fire'), detectors: ['watches'] };
  const result = await evaluate(mutant, 'watches', 0.2);
  t.like(result, { finding: null, isReached: false });
  t.regex(formatResult(result), /NOT REACHED by watches$/);
});

test.serial('the mutation runner prints the score as JSON', async (t) => {
  const only = ['--only', 'watch-ignores-gaps', '--detectors', 'watches', '--seconds', '0.2'];
  const { stdout } = await promisify(execFile)(process.execPath, [MAIN, ...only, '--json']);
  const { planted, killed, mutants } = JSON.parse(stdout);
  t.deepEqual([planted, killed], [1, 1]);
  t.like(mutants[0], { killed: true, kind: 'invariant', detectors: ['watches'] });
});

test.serial('the model checker reports the shortest trace to a violation', async (t) => {
  const name = 'leader-counts-its-unpersisted-entries';
  const flags = await createInjectionFlags(name, findMutant(name));
  const program = fileURLToPath(new URL('../model-check/main.js', import.meta.url));
  const explored = promisify(execFile)(process.execPath, [...flags, program, '--json']);
  const { stdout } = await t.throwsAsync<Error & { stdout: string }>(explored);
  const { rule, lines } = JSON.parse(stdout).found;
  t.regex(rule, /not on the disks of a quorum/);
  t.is(lines.length, 16, 'seven steps with their results, the last step, and the violation');
  t.true(lines.at(-1).endsWith(rule), 'the trace ends with the violation');
});

test.serial(
  'simulate finds a quorum read that one follower confirms, and replays it',
  async (t) => {
    const name = 'one-follower-confirms-a-quorum-read';
    const program = fileURLToPath(new URL('../../sim/command/main.js', import.meta.url));
    const command = [...(await createInjectionFlags(name, findMutant(name))), program];
    const findFailure = async (flags: readonly string[]) => {
      const run = promisify(execFile)(process.execPath, [...command, ...flags, '--json']);
      return JSON.parse((await t.throwsAsync<Error & { stdout: string }>(run)).stdout).failed;
    };
    const seed = CATALOG.findIndex(({ suite }) => suite === 'quorum-reads') % SCENARIO_CYCLE;
    const failed = await findFailure(['--seed', `${seed}`]);
    t.regex(failed.rule, /quorum read .* is 'new', not 'old'/);
    t.regex(failed.trace.join('\n'), /in scenario quorum-reads\/1: 5 nodes.*is leader of term/s);
    t.deepEqual(await findFailure(failed.replay.split(/simulate (?:-- )?/)[1].split(' ')), failed);
  },
);

test('mutants are selected by name or group, and all are selected by default', (t) => {
  t.deepEqual(selectMutants([]), MUTANTS);
  const chosen = selectMutants(['disk', 'read-without-heartbeat-round']).map(({ group }) => group);
  t.deepEqual([...new Set(chosen)], ['reads', 'disk']);
  t.throws(() => selectMutants(['disk', 'no-such']), {
    message: 'unknown mutant or group: no-such',
  });
});

test('the score counts kills by violation kind and detector, and lists the survivors', (t) => {
  const [mutant] = MUTANTS as [Mutant];
  const finding = {
    kind: 'invariant',
    rule: 'InvariantViolation: commit falls; state: n1',
  } as const;
  const found: MutantResult = {
    mutant,
    detectors: ['explore'],
    finding,
    isReached: true,
    cpuMs: 1000,
  };
  const score = computeScore([
    found,
    { ...found, detectors: ['explore', 'sim'], cpuMs: 3000 },
    { ...found, finding: null },
    { ...found, finding: null, isReached: false },
  ]);
  t.regex(formatResult(found), / 1\.0 explore invariant: commit falls$/);
  t.deepEqual(formatScore(score), [
    '2 of 4 killed: invariant 2; by explore 1, sim 1',
    'CPU time to kill: median 2.0 s, max 3.0 s',
    `survived: ${mutant.name}, ${mutant.name}`,
    `not reached: ${mutant.name}`,
  ]);
});

function findMutant(name: string): Mutant {
  return selectMutants([name])[0] as Mutant;
}

function evaluate(mutant: Mutant, detector: string, seconds: number) {
  return evaluateMutant(mutant, { detectors: [detector], seconds, firstSeed: 2, signal });
}
