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
import type { Program } from './program.ts';
import { shrink } from './shrink.ts';

/** The first cluster version that has every generated operation. */
const VERSION_MIN = 5;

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

function start(source: string): Promise<Build> {
  return startBuild(existsSync(source) ? source : compileRelease(source), versionMax);
}

function print(heading: string, program: Program, { violations, counts }: Verdict): void {
  console.log(`${heading}: ${describeProgram(program)}\n    ${counts}`);
  for (const { rule, message } of violations) console.log(`    ${rule}: ${message}`);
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
  if (rule || flags.verbose) print(`seed ${seed} ${rule ? 'FAILED' : 'passed'}`, program, verdict);
  if (rule === undefined) return true;
  if (flags.shrink) {
    const smallest = await shrink(program, async (smaller) => {
      const next = await checkProgram(smaller, build, reference);
      const fails = next.violations.some((it) => it.rule === rule);
      if (fails) verdict = next;
      return fails;
    });
    print('  shrunk', smallest, verdict);
  }
  console.log(`  repeat with: ${formatCommand(seed)}`);
  return false;
}

const build = await start(flags.build ?? '.');
let reference: Build | null = null;
try {
  if (flags.reference !== 'none') reference = await start(flags.reference ?? RELEASES['0.7.0']);
  const failed = new Set<number>();
  for (let seed = firstSeed; seed < firstSeed + seeds; seed += 1)
    for (const program of generatePrograms(seed))
      if (!(await check(seed, program, build, reference))) failed.add(seed);
  console.log(`${failed.size} of ${seeds} seeds failed at cluster version ${build.clusterVersion}`);
  if (failed.size > 0) process.exitCode = 1;
} finally {
  await Promise.all([build.close(), reference?.close()]);
}
