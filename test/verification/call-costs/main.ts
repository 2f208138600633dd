/**
 * Runs random programs of calls that are not awaited on a build and on a reference build, and compares
 * their round trips, log entries and failed calls (docs/internals/testing.md).
 *
 *     npm run check -- calls [--seed 1] [--seeds 150] [--build PATH|COMMIT]
 *       [--reference PATH|COMMIT|none] [--cluster-version N] [--shrink] [--verbose]
 */
import { existsSync } from 'node:fs';
import { parseFlags, parsePositive } from '../../e2e/soak/harness.ts';
import { compileRelease } from '../previous-release/build.ts';
import { RELEASES } from '../previous-release/releases.ts';
import { type Build, startBuild } from './build.ts';
import { checkProgram, type Verdict } from './check.ts';
import { describeProgram } from './describe.ts';
import { generatePrograms } from './generate.ts';
import { chooseTxnMix } from './mix.ts';
import type { Program } from './program.ts';
import { checkQueueProgram } from './queue-check.ts';
import { generateQueueProgram, type QueueProgram, STEADY_PROGRAMS } from './queue-programs.ts';
import { shrink } from './shrink.ts';

/** The first cluster version that has every generated operation. */
const VERSION_MIN = 5;
/** One in this many seeds also runs through a follower, while another client reads. */
const FOLLOWER_SHARE = 3;

const flags = parseFlags({
  seed: { type: 'string', default: '1' },
  seeds: { type: 'string', default: '150' },
  build: { type: 'string' },
  reference: { type: 'string' },
  'cluster-version': { type: 'string' },
  shrink: { type: 'boolean', default: false },
  verbose: { type: 'boolean', default: false },
});
const firstSeed = parsePositive('--seed', flags.seed);
const seeds = parsePositive('--seeds', flags.seeds);
const heldVersion = flags['cluster-version'];
const versionMax = heldVersion ? parsePositive('--cluster-version', heldVersion) : Infinity;
if (versionMax < VERSION_MIN) {
  console.error(`--cluster-version must be at least ${VERSION_MIN}, but it is ${versionMax}`);
  process.exit(2);
}

const builds: Build[] = [];

async function start(source: string, size: 1 | 3 = 1): Promise<Build> {
  const directory = existsSync(source) ? source : compileRelease(source);
  builds.push(await startBuild(directory, versionMax, size));
  return builds.at(-1) as Build;
}

function print(heading: string, description: string, { violations, counts }: Verdict): void {
  console.log(`${heading}: ${description}\n    ${counts}`);
  for (const { rule, message } of violations) console.log(`    ${rule}: ${message}`);
}

function nameRun(subject: string, { reader }: Build, { violations }: Verdict): string {
  return `${subject} ${violations.length > 0 ? 'FAILED' : 'passed'}${reader ? ' through a follower' : ''}`;
}

function formatCommand(seed: number): string {
  const kept = (['build', 'reference', 'cluster-version'] as const).flatMap((name) =>
    flags[name] === undefined ? [] : ` --${name} ${flags[name]}`,
  );
  return `npm run check -- calls --seed ${seed} --seeds 1 --shrink${kept.join('')}`;
}

/** Returns whether a program stays within the limits. */
async function check(
  seed: number,
  program: Program,
  build: Build,
  reference: Build | null,
): Promise<boolean> {
  let verdict = await checkProgram(program, build, reference);
  // The gravest rule is listed last.
  const rule = verdict.violations.at(-1)?.rule;
  if (rule || flags.verbose)
    print(nameRun(`seed ${seed}`, build, verdict), describeProgram(program), verdict);
  if (rule === undefined) return true;
  if (flags.shrink) {
    const smallest = await shrink(program, async (smaller) => {
      const next = await checkProgram(smaller, build, reference);
      const fails = next.violations.some((it) => it.rule === rule);
      if (fails) verdict = next;
      return fails;
    });
    print('  shrunk', describeProgram(smallest), verdict);
  }
  console.log(`  repeat with: ${formatCommand(seed)}`);
  return false;
}

/** Like `check`, for the calls of queues. The costs of a steady mix, which has no seed, are always printed. */
async function checkQueues(
  seed: number | null,
  program: QueueProgram,
  build: Build,
  reference: Build | null,
): Promise<boolean> {
  const verdict = await checkQueueProgram(program, build, reference);
  const hasPassed = verdict.violations.length === 0;
  if (!hasPassed || flags.verbose || seed === null)
    print(
      nameRun(seed === null ? 'steady load' : `seed ${seed}`, build, verdict),
      program.name,
      verdict,
    );
  if (!hasPassed) console.log(`  repeat with: ${formatCommand(seed ?? firstSeed)}`);
  return hasPassed;
}

try {
  const [build, follower] = [await start(flags.build ?? '.'), await start(flags.build ?? '.', 3)];
  const hasReference = flags.reference !== 'none';
  const reference = hasReference ? await start(flags.reference ?? RELEASES['0.7.0']) : null;
  // Each reference is the last release that kept no order for those calls.
  const queueReference =
    hasReference && !flags.reference ? await start(RELEASES['0.9.0']) : reference;
  for (const program of STEADY_PROGRAMS)
    if (!(await checkQueues(null, program, build, queueReference))) process.exitCode = 1;
  const failed = new Set<number>();
  for (let seed = firstSeed; seed < firstSeed + seeds; seed += 1) {
    const usesFollower = seed % FOLLOWER_SHARE === 0;
    for (const program of generatePrograms(seed))
      if (!(await check(seed, program, build, reference))) failed.add(seed);
    const others = [generatePrograms(seed)[1], ...generatePrograms(seed, chooseTxnMix)];
    for (const program of usesFollower ? others : [])
      if (!(await check(seed, program, follower, null))) failed.add(seed);
    if (
      !(await checkQueues(seed, generateQueueProgram(seed), usesFollower ? follower : build, null))
    )
      failed.add(seed);
  }
  console.log(`${failed.size} of ${seeds} seeds failed at cluster version ${build.clusterVersion}`);
  if (failed.size > 0) process.exitCode = 1;
} finally {
  await Promise.all(builds.map((it) => it.close()));
}
