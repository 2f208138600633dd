/**
 * Compares this build with earlier releases, which it compiles from the git history: the results of
 * random logs with each recorded release, and the API reference and ordinary programs with the newest
 * one. `--from` names a single build or commit instead.
 *
 *     npm run check -- release [--from PATH|COMMIT] [--seeds 20] [--record]
 */
import { existsSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { parseFlags, parsePositive } from '../../e2e/soak/harness.ts';
import { findChanges, judge, readJudgements } from './api-changes.ts';
import { readReference } from './api-reference.ts';
import { type Build, bundleRelease, compileRelease, loadBuild } from './build.ts';
import { listLogVersions, nameLog, runLog } from './random-log.ts';
import { createRecord, formatObservation, hashResults, readRecord, writeRecord } from './record.ts';
import { RECORDED_RELEASES, RELEASED_COMMITS } from './releases.ts';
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

async function compareLogs(directory: string): Promise<void> {
  const previous = await loadBuild(directory);
  if (flags.record) writeRecord(createRecord(previous));
  const problem = findDifference(previous) ?? checkRecord(previous);
  const logs = seeds * listLogVersions(previous.NEWEST_VERSION).length;
  console.log(problem ?? `${logs} logs have the same results as in release ${previous.release}`);
  if (problem !== null) process.exitCode = 1;
}

function compareReferences(directory: string): void {
  const released = readReference(directory);
  const changes = findChanges(released, readReference('.'));
  const { accepted, problems } = judge(changes, readJudgements());
  for (const text of [...accepted, ...problems]) console.log(`${text}\n`);
  console.log(
    `${released.size} released names have ${changes.length} changes, of which ${accepted.length} are accepted`,
  );
  if (problems.length > 0) process.exitCode = 1;
}

const sources = flags.from === undefined ? Object.values(RECORDED_RELEASES) : [flags.from];
for (const source of sources) {
  console.log(`comparing this build with ${source}, which takes a few minutes`);
  const directory = existsSync(source) ? source : compileRelease(source);
  await compareLogs(directory);
  if (source !== sources.at(-1)) continue;
  compareReferences(directory);
  if (source === RELEASED_COMMITS.at(-1)) bundleRelease(source, directory);
  for (const build of [directory, '.']) if (!runPrograms(build)) process.exitCode = 1;
}
