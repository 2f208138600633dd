/**
 * Checks what this build promises to the users of earlier releases, which it compiles from the git history:
 *
 * - The data of every release opens whole, and random logs have the same results as in each recorded release.
 * - The programs of the last release keep working, and the changelog has each of its names that is gone.
 *
 * `--from` names a single build or commit to compare with.
 *
 *     npm run check -- release [--from PATH|COMMIT] [--seeds 20] [--record]
 */
import { spawnSync } from 'node:child_process';
import { existsSync, globSync, readFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { parseFlags, parsePositive } from '../../e2e/soak/harness.ts';
import { findChanges, judge, readJudgements } from './api-changes.ts';
import { readReference } from './api-reference.ts';
import { type Build, bundleRelease, compileRelease, loadBuild } from './build.ts';
import { listLogVersions, nameLog, runLog } from './random-log.ts';
import { createRecord, formatObservation, hashResults, readRecord, writeRecord } from './record.ts';
import { LAST_RELEASE, RECORDED_RELEASES, RELEASES } from './releases.ts';
import { findUnannounced } from './removed-names.ts';
import { runPrograms } from './run-programs.ts';

const flags = parseFlags({
  from: { type: 'string' },
  seeds: { type: 'string', default: '20' },
  record: { type: 'boolean', default: false },
});
const seeds = parsePositive('--seeds', flags.seeds);
const current = await loadBuild('.');

function findDifference(previous: Build): string | null {
  for (let seed = 1; seed <= seeds; seed += 1) {
    for (const versions of listLogVersions(previous.NEWEST_VERSION)) {
      if (hashResults(previous, versions, seed) === hashResults(current, versions, seed)) continue;
      const expected = runLog(previous, versions, seed).map(formatObservation);
      const found = runLog(current, versions, seed).map(formatObservation);
      const i = expected.findIndex((line, at) => line !== found[at]);
      if (i === -1) continue;
      const heading = `${nameLog(versions, seed)} differs at result ${i}`;
      return `${heading}:\nrelease ${previous.release}: ${expected[i]}\nthis build: ${found[i]}`;
    }
  }
  return null;
}

function checkRecord(previous: Build): string | null {
  if (isDeepStrictEqual(createRecord(previous), readRecord(previous.release))) return null;
  return `the record does not have the results of release ${previous.release}; if the logs have changed, run this command with --record`;
}

function compareLogs(previous: Build): void {
  if (flags.record) writeRecord(createRecord(previous));
  const problem = findDifference(previous) ?? checkRecord(previous);
  const logs = seeds * listLogVersions(previous.NEWEST_VERSION).length;
  console.log(problem ?? `${logs} logs have the same results as in release ${previous.release}`);
  if (problem !== null) process.exitCode = 1;
}

function compareReferences(directory: string): void {
  const [released, current] = [readReference(directory), readReference('.')];
  const changes = findChanges(released, current);
  const { accepted, problems } = judge(changes, readJudgements());
  for (const text of [...accepted, ...problems]) console.log(`${text}\n`);
  const unannounced = findUnannounced(released, current, readFileSync('CHANGELOG.md', 'utf8'));
  for (const name of unannounced)
    console.log(`${name} is gone; restore it, or name it in the newest entry of CHANGELOG.md`);
  console.log(
    `${released.size} released names have ${changes.length} changes, of which ${accepted.length} are accepted, and ${unannounced.length} unannounced removals`,
  );
  if (problems.length + unannounced.length > 0) process.exitCode = 1;
}

function openStoredData(): void {
  const files = globSync('test/integration/releases/*.{test,slow}.ts');
  const args = files.map((file) => `dist/${file.replace(/\.ts$/, '.js')}`);
  if (spawnSync('node_modules/.bin/ava', args, { stdio: 'inherit' }).status !== 0)
    process.exitCode = 1;
}

openStoredData();
const commits = RECORDED_RELEASES.map((release) => RELEASES[release]);
for (const source of flags.from === undefined ? commits : [flags.from]) {
  console.log(`comparing this build with ${source}, which takes a few minutes`);
  const directory = existsSync(source) ? source : compileRelease(source);
  const previous = await loadBuild(directory);
  compareLogs(previous);
  if (previous.release !== LAST_RELEASE) continue;
  compareReferences(directory);
  if (source === RELEASES[LAST_RELEASE]) bundleRelease(source, directory);
  for (const build of [directory, '.']) if (!runPrograms(build)) process.exitCode = 1;
}
