import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { evaluateMutant, type MutantResult } from './evaluate.ts';
import { createInjectionFlags } from './inject.ts';
import { MUTANTS, type Mutant, selectMutants } from './registry.ts';
import { computeScore, formatResult, formatScore } from './report.ts';

const MAIN = fileURLToPath(new URL('./main.js', import.meta.url));
const { signal } = new AbortController();
/** Of each other hunter one that it finds at once, and the rule that gives it away. */
const QUICK: readonly (readonly [detector: string, name: string, rule: RegExp])[] = [
  ['explore', 'leader-counts-what-it-has-not-stored', /not on the disks of a quorum/],
  ['crash-states', 'batches-are-not-synced', /after any crash the log opens/],
  ['watches', 'a-gap-is-no-gap', /hands over \d+ after \d+, where \d+ comes next/],
  ['sim', 'commit-not-waited-for', /, its disk is in|which its disk lacks/],
];

test.serial('each other hunter finds what is planted in its ground', async (t) => {
  for (const [detector, name, rule] of QUICK) {
    const { finding, isReached } = await hunted(named(name), detector, 30);
    t.regex(finding?.rule ?? '', rule, name);
    t.true(isReached, name);
  }
});

test.serial(
  'a bug that no hunter comes by is told as such, and not as one that survives',
  async (t) => {
    const mutant = { ...named('alarm-never-rings'), detectors: ['watches'] };
    const chased = await hunted(mutant, 'watches', 0.2);
    t.like(chased, { finding: null, isReached: false });
    t.regex(formatResult(chased), /NOBODY COMES BY: watches$/);
  },
);

test.serial('the program tells the score as JSON', async (t) => {
  const only = ['--only', 'commit-not-waited-for', '--hunters', 'sim', '--seconds', '3'];
  const { stdout } = await promisify(execFile)(process.execPath, [MAIN, ...only, '--json']);
  const { planted, killed, mutants } = JSON.parse(stdout);
  t.deepEqual([planted, killed], [1, 1]);
  t.like(mutants[0], { killed: true, kind: 'invariant', detectors: ['sim'] });
});

test.serial('exploration tells the shortest way to a bug', async (t) => {
  const name = 'leader-counts-what-it-has-not-stored';
  const planted = await createInjectionFlags(name, named(name));
  const program = fileURLToPath(new URL('../model-check/main.js', import.meta.url));
  const explored = promisify(execFile)(process.execPath, [...planted, program, '--json']);
  const { stdout } = await t.throwsAsync<Error & { stdout: string }>(explored);
  const { rule, lines } = JSON.parse(stdout).found;
  t.regex(rule, /not on the disks of a quorum/);
  t.is(lines.length, 16, 'seven steps and what became of each, the last one, and the rule');
  t.true(lines.at(-1).endsWith(rule), 'the story ends with the rule that breaks');
});

test('mutants are chosen by name and by chapter; all if nothing is said', (t) => {
  t.deepEqual(selectMutants([]), MUTANTS);
  const chosen = selectMutants(['disk', 'read-without-a-round']).map(({ group }) => group);
  t.deepEqual([...new Set(chosen)], ['reads', 'disk']);
  t.throws(() => selectMutants(['disk', 'no-such']), { message: 'no mutant is called no-such' });
});

test('the score counts who was killed, by what and by whom, and who survives', (t) => {
  const [mutant] = MUTANTS as [Mutant];
  const finding = { kind: 'invariant', rule: 'InvariantViolation: commit falls; but n1' } as const;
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
    'processor time until killed: median 2.0 s, at most 3.0 s',
    `survive: ${mutant.name}, ${mutant.name}`,
    `nobody comes by: ${mutant.name}`,
  ]);
});

function named(name: string): Mutant {
  return selectMutants([name])[0] as Mutant;
}

function hunted(mutant: Mutant, detector: string, seconds: number) {
  return evaluateMutant(mutant, { detectors: [detector], seconds, firstSeed: 1, signal });
}
