import test from 'ava';
import { evaluateMutant } from './evaluate.ts';
import { type Mutant, selectMutants } from './registry.ts';

/** Bugs that only wide inputs expose, each with the random check that must find it. */
const CASES: readonly (readonly [name: string, detector: string, rule: RegExp])[] = [
  [
    'update-overwrites-a-concurrent-write',
    'calls',
    /an update was lost|a watch delivered the value/,
  ],
  ['redeclared-cron-job-keeps-its-time-zone', 'queue-model', /^AssertionError.*step \d+, after/],
  [
    'full-follower-commits-its-stale-tail',
    'steps',
    /committed log of n\d lacks the committed entry/,
  ],
];

for (const [name, detector, rule] of CASES) {
  test.serial(`the random check ${detector} kills the mutant ${name}`, async (t) => {
    t.timeout(600_000);
    const [mutant] = selectMutants([name]) as [Mutant];
    const { signal } = new AbortController();
    const options = { detectors: [detector], seconds: 90, firstSeed: 1, signal };
    const { finding, isReached } = await evaluateMutant(mutant, options);
    t.regex(finding?.rule ?? 'the mutant survived', rule);
    t.true(isReached);
    t.log(`killed by seed ${finding?.seed}`);
  });
}
